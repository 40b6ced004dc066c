"""Web processes start with load and end without it, and an idle node loads no heavy modules."""

import contextlib
import re
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import psutil
import pytest
import requests
from prometheus_client.parser import text_string_to_metric_families

from tests.crash.client import Client
from tests.crash.node import CrashNode
from tests.servers import wait_until

BUCKET = "scaling"
TOKEN = "metrics-token-of-this-test"
CLIENTS = 16
# A node loads each of these on first use, or never.
HEAVY_MODULES = {
    "allauth.mfa.urls",
    "boto3",
    "botocore",
    "django.test",
    "drf_spectacular.openapi",
    "fido2",
    "jsonschema",
    "jwt",
    "psycopg",
    "redis",
    "requests",
    "rest_framework.serializers",
    "rs3gw.console.site",
    "rs3gw.urls",
    "urllib3",
}

pytestmark = pytest.mark.long


@pytest.fixture
def node(tmp_path):
    settings = {
        "RS3GW_WEB_PROCESSES": "2",
        "RS3GW_WEB_PROCESSES_MIN": "1",
        # Four requests at once are load, however little of a core this machine can spare.
        "RS3GW_HTTP_THREADS": "8",
        "RS3GW_WEB_QUIET": "1s",
        "RS3GW_METRICS_TOKEN": TOKEN,
        "RS3GW_INIT_BUCKETS": BUCKET,
        "PYTHONPROFILEIMPORTTIME": "1",
    }
    node = CrashNode(tmp_path, settings=settings)
    node.migrate()
    node.start()
    yield node
    node.stop()


def web_processes(node):
    return psutil.Process(node.process.pid).children()


def connections_by_process(node):
    """Return the ports of the clients that each web process has."""
    found = {}
    for process in web_processes(node):
        with contextlib.suppress(psutil.Error):
            found[process.pid] = {one.raddr.port for one in process.net_connections() if one.raddr}
    return found


def heads_counted(node):
    url, headers = f"http://127.0.0.1:{node.port}/metrics", {"Authorization": f"Bearer {TOKEN}"}
    text = requests.get(url, headers=headers, timeout=90).text
    return sum(
        sample.value
        for family in text_string_to_metric_families(text)
        for sample in family.samples
        if sample.name == "rs3gw_s3_requests_total" and sample.labels["operation"] == "HeadObject"
    )


def test_processes_follow_the_load_and_keep_connections_and_counts(node, request):
    clients = [Client(node.port) for _ in range(CLIENTS)]
    for client in clients:
        request.addfinalizer(client.close)
        client.connect()
    clients[0].ask("PUT", BUCKET, "key")
    own = [one for one in psutil.Process().net_connections() if one.status == "ESTABLISHED"]
    ports = {one.laddr.port for one in own if one.raddr.port == node.port}
    stop, sent = threading.Event(), Counter()

    def send_until_stopped(client):
        while not stop.is_set():
            client.ask("HEAD", BUCKET, "key")
            sent[client] += 1

    def are_spread():
        counts = [len(one) for one in connections_by_process(node).values()]
        return len(counts) == 2 and min(counts) >= CLIENTS // 4

    with ThreadPoolExecutor(CLIENTS) as pool:
        runs = pool.map(send_until_stopped, clients)
        try:
            wait_until(are_spread, seconds=30, what="two processes share the connections")
        finally:
            stop.set()
        list(runs)
    wait_until(lambda: len(web_processes(node)) == 1, seconds=30, what="one process is left")

    # The metrics load the admin and the API, so the process grows.
    grown = web_processes(node)
    assert heads_counted(node) == sent.total()
    wait_until(lambda: not grown[0].is_running(), seconds=30, what="it is replaced")
    for client in clients:
        client.ask("HEAD", BUCKET, "key")
    wait_until(
        lambda: list(connections_by_process(node).values()) == [ports],
        seconds=30,
        what="one process has the same connections as at first",
    )
    assert heads_counted(node) == sent.total() + CLIENTS
    assert "exited with status" not in (node.directory / "web.log").read_text()


def test_s3_and_health_checks_load_no_heavy_modules(node):
    client = Client(node.port)
    client.ask("PUT", BUCKET, "key")
    client.ask("GET", BUCKET, "key")
    client.close()
    assert requests.get(f"http://127.0.0.1:{node.port}/healthz/ready", timeout=30).ok
    log = (node.directory / "web.log").read_text()
    imported = set(re.findall(r"^import time:.*\| +(\S+)$", log, re.MULTILINE))
    assert "rs3gw.s3.operations" in imported
    assert imported & HEAVY_MODULES == set()
