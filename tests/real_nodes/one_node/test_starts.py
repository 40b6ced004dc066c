"""Real starts on folders that are in use, foreign, or incomplete."""

import itertools
import json
import shutil
import subprocess
import sys

import pytest

from rs3gw.start import folder_locks
from tests.helpers.nodes.cluster import ROOT, free_base_port
from tests.helpers.server_process import START_SECONDS, ServerProcess, without_settings
from tests.helpers.servers import wait_until

RS3GW = [sys.executable, ROOT / "manage.py"]


def contents(folder):
    """Return all files, except the one in which SQLite's connections share memory."""
    files = (one for one in folder.rglob("*") if one.is_file() and not one.name.endswith("-shm"))
    return {path: path.read_bytes() for path in files}


def run(*words, **variables):
    """Return the status and the output of a command that ends by itself."""
    env = without_settings() | {name: str(value) for name, value in variables.items()}
    streams = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    done = subprocess.run([*RS3GW, *words], env=env, timeout=START_SECONDS, check=False, **streams)
    assert "Traceback" not in done.stdout
    return done.returncode, done.stdout


@pytest.fixture
def server(tmp_path):
    """Return a function that starts `rs3gw server` on some drives, at a new port."""
    started, ports = [], itertools.count(free_base_port(2))

    def start(*drives):
        address = f"127.0.0.1:{next(ports)}"
        env = without_settings() | {"RS3GW_WEB_PROCESSES": "1"}
        log = tmp_path / f"log-{len(started)}"
        process = ServerProcess(
            [*RS3GW, "server", "--address", address, *drives], env=env, log_file=log
        )
        process.ready = f"http://{address}/healthz/ready"
        started.append(process)
        return process

    yield start
    for process in started:
        process.stop()


def test_second_start_waits_for_the_owner_of_its_drives(server, tmp_path):
    drives = [tmp_path / f"d{number}" for number in (1, 2, 3)]
    on_drives = {"RS3GW_DATA_DIR": f"{tmp_path}/d{{1...3}}"}
    first = server(*drives)
    first.wait_for_answer(first.ready)
    wait_until(lambda: all(map(folder_locks.holder_of, drives)), seconds=30, what="all are locked")

    # Without the drive of the index, this one could only recover a second node.
    partial, second = server(tmp_path / "unmounted", *drives[1:]), server(*drives)
    for waiting in (partial, second):
        wait_until(lambda w=waiting: f"process {first.pid} on" in w.log(), seconds=60, what="it")
        assert not waiting.answers(waiting.ready)
    partial.stop()
    assert run("buckets", **on_drives)[0] == 0
    status, text = run("backup", "restore", "--from-disks", **on_drives)
    assert status == 1 and "is in use by the node" in text

    assert run("check", **on_drives)[1].count(f"is in use (process {first.pid}") == 4

    status, text = run("disks", "drain", drives[2], **on_drives)
    assert status == 0, text
    wait_until(lambda: not folder_locks.holder_of(drives[2]), seconds=90, what="the drive is freed")

    first.kill()
    second.wait_for_answer(second.ready)


@pytest.mark.parametrize("command", [("server", "FOLDER"), ("serve",), ("migrate",), ("check",)])
def test_folders_of_minio_without_its_system_folder_get_no_node(tmp_path, command):
    (tmp_path / "photos/cat.jpg").mkdir(parents=True)
    (tmp_path / "photos/cat.jpg/xl.meta").write_text("XL2 ")
    before = contents(tmp_path)
    words = [tmp_path if word == "FOLDER" else word for word in command]

    status, text = run(*words, RS3GW_DATA_DIR=tmp_path)

    assert status == 1 and "has data of MinIO" in text and contents(tmp_path) == before


def test_volume_of_minio_elsewhere_is_named(tmp_path):
    (volume := tmp_path / "bitnami").mkdir()
    status, text = run("server", tmp_path / "data", MINIO_DATA_DIR=volume)
    assert status == 1 and f"rs3gw server {volume}" in text


def test_check_changes_nothing_and_a_lost_database_is_not_taken_for_empty(tmp_path):
    data, copy = tmp_path / "data", tmp_path / "copy"

    def verdict(folder):
        before = contents(tmp_path)
        status, text = run("check", "--json", RS3GW_DATA_DIR=folder)
        assert contents(tmp_path) == before
        return status, json.loads(text)["verdict"]

    assert verdict(data) == (0, "create") and not data.exists()
    assert run("init-node", RS3GW_DATA_DIR=data)[0] == 0
    assert verdict(data) == (0, "go on")
    shutil.copytree(data, copy)
    assert verdict(copy) == (0, "start unconfirmed")

    for file in data.glob("rs3gw.sqlite3*"):
        file.unlink()
    assert verdict(data) == (1, "refuse")
    status, text = run("serve", RS3GW_DATA_DIR=data)
    assert status == 1 and "has run before, but its database is empty" in text


def test_check_reads_a_database_that_is_named_by_an_absolute_path(tmp_path):
    variables = {
        "RS3GW_DATA_DIR": tmp_path / "data",
        "RS3GW_DATABASE_URL": f"sqlite:///{tmp_path}/index.sqlite3",
        "RS3GW_SECRET_KEY": "a-key-for-this-test-only-0123456789abcdef",
    }
    assert run("init-node", **variables)[0] == 0
    before = contents(tmp_path)

    status, text = run("check", "--json", **variables)

    assert (status, json.loads(text)["verdict"]) == (0, "go on")
    assert contents(tmp_path) == before
