"""The installed package in an empty folder: its contents, and starting a node."""

import os
import re
import signal
import subprocess
import sys
import zipfile

import boto3
import psutil
import pytest
import requests
from django.core.management import call_command

from rs3gw.console.manual import manual_files
from rs3gw.version import VERSION
from tests.helpers.nodes.cluster import ROOT, free_base_port
from tests.helpers.server_process import is_running, without_settings
from tests.helpers.servers import wait_until

START_SECONDS = 60
DEMO_SECONDS = 200


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """What `pip install` puts into an environment, without the packages that ours needs."""
    made = tmp_path_factory.mktemp("wheel")
    build = ["wheel", "--quiet", "--no-deps", "--no-build-isolation", "--wheel-dir", str(made)]
    subprocess.run([sys.executable, "-m", "pip", *build, str(ROOT)], check=True)
    [wheel] = made.glob("*.whl")
    with zipfile.ZipFile(wheel) as packed:
        packed.extractall(made / "site")
    return made / "site"


@pytest.fixture
def run(site, tmp_path):
    """Start the installed command in an empty folder, with nothing set but its port."""
    folder = tmp_path / "disk #1 %41?"
    folder.mkdir()
    port = free_base_port(1)
    env = {
        **without_settings(),
        "PYTHONPATH": os.pathsep.join([str(site), os.environ.get("PYTHONPATH", "")]),
        "RS3GW_BIND_ADDR": f"127.0.0.1:{port}",
    }
    started = []

    def start(*words):
        command = [sys.executable, "-P", "-m", "rs3gw", *words]
        with (folder / "log").open("wb") as log:
            started.append(subprocess.Popen(command, cwd=folder, env=env, stdout=log, stderr=log))
        return started[-1], folder, f"http://127.0.0.1:{port}"

    yield start
    for process in started:
        process.kill()
        process.wait()


def test_one_command_starts_a_node_in_an_empty_folder(run):
    process, folder, url = run("serve")
    log = folder / "log"
    wait_until(lambda: "serving on" in log.read_text(), seconds=START_SECONDS, what="the start")
    text = log.read_text()
    key, secret = re.search(r"access key (\S+) secret (\S+)", text).groups()
    s3 = boto3.client(
        "s3",
        endpoint_url=url,
        region_name="us-east-1",
        aws_access_key_id=key,
        aws_secret_access_key=secret,
    )
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="a", Body=b"x" * 100_000)
    assert s3.get_object(Bucket="photos", Key="a")["Body"].read() == b"x" * 100_000

    user, password = re.search(r"user (\S+) password (\S+)", text).groups()
    with requests.Session() as browser:
        login = browser.get(f"{url}/admin/login/", timeout=90).text
        token = re.search(r'name="csrfmiddlewaretoken" value="(\w+)"', login)[1]
        form = {"username": user, "password": password, "csrfmiddlewaretoken": token}
        page = browser.post(f"{url}/admin/login/", data=form, timeout=90)
        assert "<h1>Overview</h1>" in page.text
        assert browser.get(f"{url}/static/console/theme.css", timeout=90).ok
        assert "Where this node keeps" in browser.get(f"{url}/admin/settings/", timeout=90).text
        for name in manual_files.files():
            assert browser.get(url + manual_files.url_of(name), timeout=90).ok, name
        page = browser.get(f"{url}/admin/docs/reference/console.md", timeout=90).text
        assert '<img src="/admin/docs/screenshots/checklist-light.png"' in page
        found = browser.get(f"{url}/admin/search/?q=bandwidth", timeout=90).text
        assert "/admin/docs/reference/bandwidth.md" in found

    data = folder / "data"
    assert data.stat().st_mode & 0o077 == 0
    assert (data / "secret-key").stat().st_mode & 0o077 == 0
    wait_until(lambda: "working" in log.read_text(), seconds=START_SECONDS, what="the worker")
    children = [child.pid for child in psutil.Process(process.pid).children(recursive=True)]
    process.send_signal(signal.SIGTERM)
    assert process.wait(60) == 0
    wait_until(lambda: not any(map(is_running, children)), seconds=10, what="the end of the node")


def test_demo_ends_when_another_terminal_stops_it(run, tmp_path):
    where = ("--dir", str(tmp_path / "demo"))
    port = str(free_base_port(1))
    process, folder, _ = run("devcluster", "up", *where, "--topology", "a:1", "--base-port", port)
    log = folder / "log"
    try:
        wait_until(lambda: "Ctrl-C" in log.read_text(), seconds=DEMO_SECONDS, what="the start")
    finally:
        call_command("devcluster", "down", *where)
    assert process.wait(60) == 0
    assert "The cluster was stopped." in log.read_text()


def test_help_works_without_configured_node(run):
    process, folder, _ = run("help", "--all")
    assert process.wait(60) == 0
    assert "devcluster" in (folder / "log").read_text()
    assert not (folder / "data").exists()


def test_help_says_where_the_files_of_the_manual_are(run, site):
    process, folder, _ = run("--help")
    assert process.wait(60) == 0
    assert f"  {site / 'rs3gw'}\n" in (folder / "log").read_text()
    assert (site / "rs3gw/docs/guide/install.md").is_file()


def test_version_includes_build_commit(run):
    asked = ["git", "-C", str(ROOT), "rev-parse", "--short=9", "HEAD"]
    head = subprocess.run(asked, capture_output=True, text=True, check=True).stdout.strip()
    process, folder, _ = run("version")
    assert process.wait(60) == 0
    assert (folder / "log").read_text() == f"{VERSION} ({head})\n"


def test_command_reports_missing_node_configuration(run):
    process, folder, _ = run("cluster_status")
    assert process.wait(60) != 0
    assert "RS3GW_SECRET_KEY" in (folder / "log").read_text().splitlines()[-1]
