"""The image's health check tells the truth about each kind of process, whose logs are all JSON."""

import json
import runpy
import sys
from functools import partial
from pathlib import Path

import psutil
import pytest
import requests

from rs3gw.common.background_tasks.worker_exits import CRASH_LOOP_EXITS
from tests.helpers.server_process import ServerProcess, without_settings
from tests.helpers.servers import free_port, wait_until
from tests.helpers.source_files import ROOT

START_SECONDS = 120
RS3GW = (sys.executable, str(ROOT / "manage.py"))
CELERY = (sys.executable, "-m", "celery", "--quiet", "-A", "rs3gw")


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Return a function that starts a process of one node, as a container would."""
    variables = {
        "RS3GW_DATA_DIR": str(tmp_path / "data"),
        "RS3GW_BIND_ADDR": f"127.0.0.1:{free_port()}",
        "RS3GW_SECRET_KEY": "a secret key of at least 32 bytes",
        "RS3GW_WEB_PROCESSES": "1",
        "RS3GW_LOG_FORMAT": "json",
        "RS3GW_REPLICATION_MODE": "",
    }
    for name in ("RS3GW_DATA_DIR", "RS3GW_BIND_ADDR"):
        monkeypatch.setenv(name, variables[name])
    started = []

    def start(*command):
        log_file = tmp_path / f"log-{len(started)}"
        env = without_settings() | variables
        started.append(ServerProcess(command, env=env, log_file=log_file, cwd=ROOT))
        return started[-1]

    start.url = f"http://{variables['RS3GW_BIND_ADDR']}"
    yield start
    for process in started:
        process.kill_all()


@pytest.fixture
def problem_of(tmp_path):
    """Return a function that runs the health check as if a process were a container's first."""
    problem = runpy.run_path(str(ROOT / "docker/health.py"))["problem"]
    problem.__globals__.update(PROCESSES=tmp_path / "proc", TIMEOUT_SECONDS=2)
    first_command = tmp_path / "proc/1/cmdline"
    first_command.parent.mkdir(parents=True)

    def copy_command(process):
        assert process.poll() is None, process.log()
        return first_command.write_bytes(Path(f"/proc/{process.pid}/cmdline").read_bytes()) > 0

    def check(process):
        # A process has no command line while it executes a new program. The health check would
        # then ask the S3 port, where the web process of this test answers in the worker's place.
        wait_until(partial(copy_command, process), seconds=20, what="it has a command line")
        return problem()

    return check


def wait_until_healthy(process, problem_of):
    wait_until(lambda: not problem_of(process), seconds=START_SECONDS, what="it is healthy")


def messages_of(process):
    """Return the messages in a log; fail if a line is not JSON."""
    return [json.loads(line)["message"] for line in process.log().splitlines()]


def test_worker_and_scheduler_are_healthy_without_a_port_unless_they_hang(run, problem_of):
    web = run(*RS3GW, "serve", "--init")
    wait_until_healthy(web, problem_of)
    for command in ((*RS3GW, "worker"), (*CELERY, "worker"), (*CELERY, "beat")):
        process = run(*command)
        wait_until_healthy(process, problem_of)
        with web.frozen():
            assert not problem_of(process)
        with process.frozen():
            # The threads of a process stop a moment after the signal.
            wait_until(partial(problem_of, process), seconds=20, what="it is unhealthy")
            assert "no answer from the worker" in problem_of(process)
        process.kill_all()


def test_node_turns_unhealthy_when_its_worker_crashes_again_and_again(run, problem_of):
    node = run(*RS3GW, "serve", "--init", "--worker")

    def wait_for_line(text, count):
        wait_until(lambda: node.log().count(text) == count, seconds=START_SECONDS, what=text)

    for count in range(1, CRASH_LOOP_EXITS + 1):
        wait_for_line('"working"', count)
        wait_until_healthy(node, problem_of)
        children = psutil.Process(node.pid).children()
        next(child for child in children if child.name() == "rs3gw worker").kill()
        wait_for_line("restarting it", count)

    assert "the worker crashes again and again" in problem_of(node)
    assert requests.get(f"{run.url}/healthz/live", timeout=30).ok
    node.kill_all()
    messages = messages_of(node)
    for start in ("serving on ", "access key ", "RS3GW_REPLICATION_MODE is empty"):
        assert sum(message.startswith(start) for message in messages) == 1
