"""`rs3gw setup` in empty folders, again in the same folder, and with wrong input."""

import os
import pty
import shutil
import subprocess
import sys

import pytest

from cluster.core.token_states import format_token
from rs3gw.common.environment import env_file
from tests.helpers.nodes.cluster import MANAGE, free_base_port, wait_until
from tests.helpers.nodes.demo import user_environment
from tests.helpers.nodes.machines import Machine, token_in, wait_for_level
from tests.helpers.nodes.objects import read

JOIN_TOKEN = format_token("a" * 12, "b" * 43, "us-east-1", ["127.0.0.1:9"])


def run_setup(folder, *words, stdin=subprocess.DEVNULL):
    command = [sys.executable, MANAGE, "setup", *words]
    options = {"cwd": folder, "env": user_environment(), "stdin": stdin, "timeout": 300}
    return subprocess.run(command, capture_output=True, text=True, check=False, **options)


def settings_and_secrets(folder):
    files = [*folder.glob("rs3gw.*"), *folder.glob("rs3gw-secrets/*")]
    return {file.name: file.read_text() for file in files}


@pytest.fixture(scope="module")
def first():
    machine = Machine("east-1")
    try:
        machine.start_region()
        machine.wait_until_ready()
        yield machine
    finally:
        machine.remove()


def test_new_node_has_no_warning_and_private_secrets(first):
    wait_for_level(first, "ok")
    assert not [path for path in first.folder.iterdir() if path.stat().st_mode & 0o077]


def test_second_run_changes_only_what_it_is_told_to(first):
    with (first.folder / "rs3gw.env").open("a") as settings:
        settings.write("# Mine.\nRS3GW_ZONE=cellar\n")
    before = settings_and_secrets(first.folder)
    again = run_setup(first.folder, "--region=us-east-1", f"--address=127.0.0.1:{first.port}")
    assert "is set up already" in again.stdout
    assert first.printed_key[1] not in again.stdout
    assert settings_and_secrets(first.folder) == before

    assert "start it again" in run_setup(first.folder, "--set", "RS3GW_OIDC_NAME=it's #1").stdout
    text = (first.folder / "rs3gw.env").read_text()
    assert text.startswith(before["rs3gw.env"])
    assert env_file.parse(text)["RS3GW_OIDC_NAME"] == "it's #1"


@pytest.mark.parametrize(
    ("words", "advice"),
    [
        (["--region", "eu-west-1"], "cannot become eu-west-1"),
        (["--region", "EU West"], "lower-case"),
        (["--name", "other"], "cannot become other"),
        (["--address", "127.0.0.1.9000"], "Write 127.0.0.1:9000"),
        (["--address", "127.0.0.1:65535"], "the next port"),
        (["--set", "RS3GW_LOG_LEVL=debug"], "Did you mean RS3GW_LOG_LEVEL?"),
        (["--set", "RS3GW_LOG_LEVEL=loud"], "RS3GW_LOG_LEVEL"),
        (["--set", "RS3GW_ZONE=a\nRS3GW_REGION=b"], "one line"),
        (["--set", "RS3GW_DATA_DIR=elsewhere"], "may not find its objects"),
        (["--set", "RS3GW_TLS_CERT=/none", "--set", "RS3GW_TLS_KEY=/none"], "/none"),
        ([JOIN_TOKEN], "only an empty node"),
        ([JOIN_TOKEN[:-4]], "not a whole token"),
        ([""], "token is empty"),
    ],
)
def test_wrong_input_is_explained_and_changes_nothing(first, words, advice):
    before = settings_and_secrets(first.folder)
    done = run_setup(first.folder, *words)
    assert done.returncode == 1
    assert advice in " ".join(done.stderr.split())
    assert "Traceback" not in done.stderr
    assert settings_and_secrets(first.folder) == before


def test_first_node_without_its_disk_does_not_become_a_new_region(first, tmp_path):
    text = (first.folder / "rs3gw.env").read_text()
    (tmp_path / "rs3gw.env").write_text(text.replace(str(first.folder), str(tmp_path)))
    assert "Mount its disk" in " ".join(run_setup(tmp_path).stderr.split())
    assert not (tmp_path / "data").exists()


def test_terminal_is_asked_until_the_answer_is_valid(tmp_path):
    address = f"127.0.0.1:{free_base_port(1)}"
    keyboard, terminal = pty.openpty()
    try:
        os.write(keyboard, f"\nMy Home\nhome\n{address}\na, b\n".encode())
        assert "cannot be a name" in run_setup(tmp_path, stdin=terminal).stdout
    finally:
        os.close(keyboard)
        os.close(terminal)
    values = env_file.read(tmp_path / "rs3gw.env")
    assert (values["RS3GW_REGION"], values["RS3GW_BIND_ADDR"]) == ("home", address)
    assert values["RS3GW_BODY_DIRS"] == f"{tmp_path}/a,{tmp_path}/b"


def test_host_with_a_taken_name_joins_and_joins_again_after_losing_its_disk(first):
    second = Machine("east-2", first=first)
    # The same host name and port as the first node.
    address = f"127.0.0.2:{first.port}"
    second.node["s3_url"] = f"http://{address}"
    s3 = first.s3(first.printed_key)
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="cat", Body=b"x" * 100_000)
    token = token_in(first.shell("rs3gw join_token create --approved"))
    try:
        second.start(f"rs3gw setup {token} --address {address} && rs3gw serve")
        second.wait_until_ready()
        wait_until(lambda: read(second.s3(first.printed_key), "photos", "cat"), 60, "the copy")
        assert "is set up already" in run_setup(second.folder, token).stdout

        second.kill()
        shutil.rmtree(second.folder / "data")
        assert "Mount its disk" in " ".join(run_setup(second.folder).stderr.split())

        token = token_in(first.shell("rs3gw join_token create --approved"))
        second.start(f"rs3gw setup {token} && rs3gw serve")
        second.wait_until_ready()
        assert read(second.s3(first.printed_key), "photos", "cat") == b"x" * 100_000
    finally:
        second.remove()
