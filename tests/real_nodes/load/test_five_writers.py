"""Five real quorum nodes with TLS and clients at all: what writes cost, and that all show them."""

import itertools
import os
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from types import SimpleNamespace

import pytest
import requests

from replication.log.visibility.promise_requests import READ_WAIT_SECONDS
from tests.faults.chaos.lab import shim
from tests.faults.crash.client import Client
from tests.helpers.line.sites import ACCESS_KEY, SECRET_KEY, START_SECONDS, create_bucket
from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.tapped_nodes import BUCKET, TappedNodes
from tests.helpers.nodes.wiretap import StreamTap

SMALL, MODEST = 4 * 1024, 100 * 1024
WRITES, CLIENTS = 200, 20
TOKEN = "the-token-for-the-metrics"
SETTINGS = {
    "RS3GW_REPLICATION_MODE": "quorum",
    "RS3GW_REPLICATION_FACTOR": "2",
    "RS3GW_METRICS_TOKEN": TOKEN,
    "RS3GW_HEARTBEAT_TIMEOUT": "120s",
    "RS3GW_WRITE_TIMEOUT": "50s",
}
# The most that all nodes together may use. Without batches, a write takes six frames and five
# commits. A body has up to three copies; each syncs its file, its folder and a new folder's parent.
FOR_A_WRITE = {
    SMALL: {"http": 0.5, "frames": 4, "commits": 3.5, "syncs": 3.5},
    MODEST: {"http": 0.5, "frames": 5, "commits": 4.5, "syncs": 4.5 + 9},
}
# Gossip, heartbeats, promises and saved progress go by the clock.
FOR_A_SECOND = {"http": 30, "frames": 60, "commits": 20, "syncs": 20}
METRICS = {
    'rs3gw_member_requests_total{way="frame"}': "frames",
    "rs3gw_write_lock_held_seconds_count": "commits",
    "rs3gw_backlog_events": "backlog",
}


class Clients:
    """Writes new objects, and collects in `missed` where a node did not show one."""

    def __init__(self):
        self.missed, self.longest_seconds = [], 0.0

    def write(self, node, size_bytes):
        key, body = os.urandom(8).hex(), os.urandom(size_bytes)

        def is_acknowledged():
            # On a stalled machine, a node may skip too many members for a moment.
            return self._ask(node, "PUT", key, body=body, expected=(200, 503)).status == 200

        wait_until(is_acknowledged, START_SECONDS, "a write is acknowledged")
        return key, body

    def look(self, node, key, body):
        def read():
            return self._ask(node, "GET", key, expected=(200, 404)).body == body

        def listed():
            page = self._ask(node, "GET", query=[("list-type", "2"), ("prefix", key)])
            return f"<Key>{key}</Key>".encode() in page.body

        # The first fetches what is missing, so each is first for some objects.
        for check in (read, listed) if body[0] % 2 else (listed, read):
            if not check():
                name = node.env["RS3GW_CLUSTER_NODE_ID"]
                self.missed.append(f"{key} of {len(body)} bytes is not {check.__name__} at {name}")

    def write_and_look(self, nodes, count=30):
        def one(number):
            first = number % len(nodes)
            written = self.write(nodes[first], (SMALL, MODEST)[number % 2])
            at_once(lambda node: self.look(node, *written), nodes[:first] + nodes[first + 1 :])

        at_once(one, range(count), threads=len(nodes))

    def _ask(self, node, method, key="", **options):
        started = time.monotonic()
        with closing(Client(node.port, keys=(ACCESS_KEY, SECRET_KEY))) as client:
            answer = client.ask(method, BUCKET, key, **options)
        self.longest_seconds = max(self.longest_seconds, time.monotonic() - started)
        return answer


def at_once(function, items, threads=CLIENTS):
    with ThreadPoolExecutor(threads) as pool:
        return list(pool.map(function, items))


def write_at_all(nodes, sizes):
    return at_once(lambda n: Clients().write(nodes[n % len(nodes)], sizes[n]), range(len(sizes)))


def assert_nothing_is_missed(story):
    """A member that is too slow counts as cut off, so a miss on a stalled machine shows nothing."""
    for _ in range(3):
        story(clients := Clients())
        if not clients.missed or clients.longest_seconds < READ_WAIT_SECONDS:
            break
    assert not clients.missed


def counts(five):
    """Return the sums of all nodes and the time, once every member has every write."""

    def without_backlog():
        found = Counter()
        for node in five.nodes:
            url, headers = f"{node.node['s3_url']}/metrics", {"Authorization": f"Bearer {TOKEN}"}
            lines = requests.get(url, headers=headers, timeout=START_SECONDS).text.splitlines()
            values = dict(line.rsplit(" ", 1) for line in lines)
            found.update({name: float(values[metric]) for metric, name in METRICS.items()})
        return not found.pop("backlog") and found

    found = wait_until(without_backlog, START_SECONDS, "every member has every write")
    found.update(http=sum(tap.http_requests for tap in five.taps), syncs=five.syncs.seen())
    found.update(seconds=time.monotonic())
    return found


@pytest.fixture(scope="module")
def five(tmp_path_factory):
    folder = tmp_path_factory.mktemp("syncs")
    syncs = shim.Shim(folder / "control", shim.build(folder))
    with closing(syncs), TappedNodes(StreamTap) as net:
        env = SETTINGS | syncs.env()
        first = net.start("node-0", "auto", env=env)
        first.wait_until_ready()
        create_bucket(first, BUCKET)
        nodes = [first, *(net.start(f"node-{n}", "auto", seed=first, env=env) for n in range(1, 5))]
        for node in nodes:
            node.wait_until_ready()

        def sees_all(node):
            members = node.api("GET", "/api/cluster/nodes")["nodes"]
            return [one["state"] for one in members] == ["active"] * len(nodes)

        wait_until(lambda: all(at_once(sees_all, nodes)), START_SECONDS, "all five are members")
        # So that writes overlap on the fastest machine too.
        syncs.rule("fsync", "delay", delay_ms=8)
        # This opens the streams.
        write_at_all(nodes, [SMALL, MODEST] * 40)
        yield SimpleNamespace(nodes=nodes, taps=net.taps, syncs=syncs)


@pytest.mark.parametrize("size_bytes", [SMALL, MODEST])
def test_concurrent_writes_share_frames_commits_and_syncs(five, size_bytes):
    before = counts(five)
    write_at_all(five.nodes, [size_bytes] * WRITES)
    used = counts(five) - before

    for name, each in FOR_A_WRITE[size_bytes].items():
        assert used[name] <= each * WRITES + FOR_A_SECOND[name] * used["seconds"], used
    # A client's writes follow each other, and two other members must sync each.
    assert min(used["frames"], used["commits"], used["syncs"]) >= 2 * WRITES / CLIENTS, used
    assert before["http"]


def test_every_node_shows_a_write_at_once(five):
    assert_nothing_is_missed(lambda clients: clients.write_and_look(five.nodes))


def test_emptied_bucket_is_deleted_while_other_writes_are_deferred(five):
    def story(number):
        nodes = itertools.islice(itertools.cycle(five.nodes), number, None)
        steps = [("PUT", ""), ("PUT", "k"), ("DELETE", "k"), ("DELETE", "")]
        for node, (method, key) in zip(nodes, steps, strict=False):
            Clients().write(node, SMALL)
            with closing(Client(node.port, keys=(ACCESS_KEY, SECRET_KEY))) as client:
                client.ask(method, f"emptied-{number}", key, expected=(200, 204))

    at_once(story, range(40), threads=10)


def test_every_node_shows_a_write_while_streams_end_within_frames(five, monkeypatch):
    for tap in five.taps:
        monkeypatch.setattr(tap, "cut_every", 15)

    def were_all_cut():
        assert_nothing_is_missed(lambda clients: clients.write_and_look(five.nodes))
        return all(tap.cuts >= 4 for tap in five.taps)

    wait_until(were_all_cut, START_SECONDS, "streams to every member are cut")


def test_thawed_member_shows_what_it_missed_and_the_others_show_its_writes(five):
    *others, member = five.nodes

    def story(clients):
        # Now it holds promises, and has given some.
        write_at_all(five.nodes, [SMALL] * 10)
        with member.frozen():
            written = write_at_all(others, [SMALL] * 8 + [MODEST] * 8)
        at_once(lambda one: clients.look(member, *one), written)
        clients.write_and_look(five.nodes, 20)

    assert_nothing_is_missed(story)
