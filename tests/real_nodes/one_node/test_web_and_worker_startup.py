"""Web process and worker of a new node, started at once as by systemd, with settings in a file."""

import sys
import time

import pytest

from tests.helpers.nodes.cluster import ROOT, free_base_port
from tests.helpers.server_process import ServerProcess, without_settings
from tests.helpers.servers import wait_until

START_SECONDS = 60


@pytest.fixture
def run(tmp_path):
    port = free_base_port(1)
    (tmp_path / "rs3gw.env").write_text(
        f"RS3GW_DATA_DIR={tmp_path}/data\nRS3GW_BIND_ADDR=127.0.0.1:{port}\n"
        "RS3GW_SECRET_KEY='pa$$word #1 of at least 32 bytes'\n"
    )
    kept = without_settings()
    started = []

    def start(*words, **variables):
        log = tmp_path / f"log-{len(started)}"
        env = kept | {"RS3GW_ENV_FILE": str(tmp_path / "rs3gw.env")} | variables
        process = ServerProcess([sys.executable, ROOT / "manage.py", *words], env=env, log_file=log)
        started.append(process)
        return process, log

    yield start
    for process in started:
        process.stop()


def test_worker_waits_for_web_process_and_changed_node_id_is_refused(run):
    worker, told = run("worker")
    wait_until(
        lambda: "waiting for the web process" in told.read_text(),
        seconds=START_SECONDS,
        what="the wait",
    )
    web, _ = run("serve", "--init")
    wait_until(lambda: "working" in told.read_text(), seconds=START_SECONDS, what="the worker")
    time.sleep(3)  # Its ticks have come by then.
    assert (worker.poll(), web.poll()) == (None, None)
    lines = [line for line in told.read_text().splitlines() if " INFO " in line]
    assert "Traceback" not in told.read_text()
    assert len(lines) == 1, lines

    for words in (["worker"], ["serve"], ["cluster_status"]):
        refused, why = run(*words, RS3GW_CLUSTER_NODE_ID="later")
        assert refused.wait(START_SECONDS) != 0
        text = why.read_text()
        assert "keeps its name: set RS3GW_CLUSTER_NODE_ID=node-" in text
        assert "Traceback" not in text
