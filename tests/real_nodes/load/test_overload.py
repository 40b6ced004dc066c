"""Overload and a frozen peer: acknowledged writes are kept, and the nodes recover."""

import http.client
import threading
import time
from collections import Counter
from urllib.parse import urlsplit

import pytest

from tests.helpers.nodes.cluster import DevCluster, wait_until
from tests.helpers.nodes.objects import body_of, list_all, put_many, wait_for_bodies
from tests.tools.bench.backlog_bench import Watch

# A process runs 28 requests and lets up to 128 wait; four times that come.
CLIENTS = 624
LOAD_SECONDS = 6.0
BACKLOG_EVENTS = 3_000
GROWTH_MIB_MAX = 100
RECOVERY_SECONDS = 5.0
OBJECT_BYTES = 4 * 1024


@pytest.fixture(scope="module")
def pair():
    """Two nodes of one region that answer before they copy."""
    settings = {"RS3GW_REQUESTS_QUEUE_MAX": "128"}
    with DevCluster(topology="us-east-1:2", mode="async", settings=settings) as running:
        running.wait_healthy()
        yield running


class Flood:
    """Clients that ask without a pause, each over one connection for as long as it lasts."""

    def __init__(self, url):
        parts = urlsplit(url)
        self._address, self._target = parts.netloc, f"{parts.path}?{parts.query}"
        self.answers = Counter()
        self.failures = []
        self._ending = threading.Event()
        self._threads = [threading.Thread(target=self._ask) for _ in range(CLIENTS)]

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self._ending.set()
        for thread in self._threads:
            thread.join(timeout=60)

    def _ask(self):
        connection = http.client.HTTPConnection(self._address, timeout=30)
        while not self._ending.is_set():
            try:
                connection.request("PUT", self._target, body=b"x" * 100)
                answer = connection.getresponse()
                body = answer.read()
            except OSError as error:
                self.failures.append(repr(error))
                connection.close()
                continue
            self.answers[answer.status] += 1
            says_to_wait = b"<Code>SlowDown</Code>" in body and answer.headers["Retry-After"]
            if answer.status != 200 and not says_to_wait:
                self.failures.append(body.decode())
        connection.close()


def test_fourfold_overload_returns_200_or_503_and_recovers(pair):
    first = pair.nodes[0]
    s3 = pair.s3(first, signature_version="s3v4")
    s3.create_bucket(Bucket="flood")
    params = {"Bucket": "flood", "Key": "k"}
    with Flood(s3.generate_presigned_url("put_object", Params=params)) as flood:
        deadline = time.monotonic() + LOAD_SECONDS
        wait_until(lambda: flood.answers[503] and flood.answers[200], 30, "some are turned away")
        while time.monotonic() < deadline:
            health = http.client.HTTPConnection(urlsplit(first["s3_url"]).netloc, timeout=10)
            health.request("GET", "/healthz/live")
            assert health.getresponse().status == 200
            health.close()
    assert flood.failures == []
    assert set(flood.answers) == {200, 503}
    wait_until(
        lambda: s3.put_object(**params, Body=b"after")["ResponseMetadata"]["HTTPStatusCode"] == 200,
        RECOVERY_SECONDS,
        "a write is answered again",
    )
    states = {state for state, _ in pair.members_seen(first).values()}
    assert states == {"active"}


def link_state(pair, node, destination):
    found = pair.api(node, "GET", "/api/cluster/links")["links"]
    return next(
        link["state"]
        for link in found
        if (link["destination"], link["traffic"]) == (destination, "data")
    )


def test_frozen_peer_is_skipped_and_catches_up(pair):
    first, second = pair.nodes
    name = second["node_id"]
    s3 = pair.s3(first)
    s3.create_bucket(Bucket="pause")
    wait_until(lambda: link_state(pair, first, name) == "closed", 30, "the link is closed")
    pair.command("pause", "--node", name)
    try:
        bodies = {f"{i:03}": body_of(f"pause {i}", OBJECT_BYTES) for i in range(100)}
        put_many(s3, "pause", bodies)
        wait_until(lambda: link_state(pair, first, name) == "open", 60, "the breaker opens")
    finally:
        pair.command("resume", "--node", name)
    wait_until(lambda: link_state(pair, first, name) == "closed", 30, "the breaker closes")
    wait_until(lambda: pair.waiting_events(first) == 0, 30, "the backlog drains")
    wait_for_bodies(pair.s3(second), "pause", bodies, 30, name)


def test_large_backlog_drains_without_failures(pair):
    first, second = pair.nodes
    s3 = pair.s3(first)
    s3.create_bucket(Bucket="backlog")
    with Watch(pair, pair.nodes) as calm:
        put_many(s3, "backlog", {f"before-{i}": b"x" for i in range(500)})
        wait_until(lambda: pair.waiting_events(first) == 0, 60, "nothing waits")
    pair.kill(second["node_id"])
    put_many(s3, "backlog", {f"late-{i:05}": b"late" for i in range(BACKLOG_EVENTS)})
    assert pair.waiting_events(first) >= BACKLOG_EVENTS
    pair.restart(second["node_id"])
    with Watch(pair, pair.status()["nodes"]) as watch:
        wait_until(lambda: pair.waiting_events(first) == 0, 300, "the backlog drains")
    assert watch.failures == 0
    for name, size_mib in watch.peak_mib.items():
        assert size_mib < calm.peak_mib[name] + GROWTH_MIB_MAX, name
    assert len(list_all(pair.s3(second), "backlog", "late-")) == BACKLOG_EVENTS
