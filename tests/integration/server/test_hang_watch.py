"""A node whose data directory or database hangs says so, refuses writes, and comes back."""

import os
import threading

import pytest
from django.test import RequestFactory

from cluster import last_members
from cluster import tasks as cluster_tasks
from cluster.peer import views
from cluster.services import heartbeat_and_gossip, member_failures
from rs3gw.common import clock, hangs
from rs3gw.monitoring import health_checks
from rs3gw.server import app, hang_watch
from rs3gw.storage import commit, rows, write_health
from tests.helpers.servers import wait_until

pytestmark = pytest.mark.usefixtures("transactional_db")


@pytest.fixture
def notices(monkeypatch):
    """Give the node a member, which gets its notices."""
    sent = []

    def call(_, endpoint, notice):
        sent.append(views.receive_hang.function(views.Caller("node-2"), notice))

    monkeypatch.setattr(last_members, "addresses", lambda: ["node-2:9001"])
    monkeypatch.setattr(hang_watch, "call", call)
    return sent


@pytest.fixture
def block(monkeypatch):
    """Return a function that makes the disk or the database hang, until the returned event."""
    reached, released = threading.Event(), threading.Event()

    def make(part, watch):
        owner, name = (os, "fsync") if part == "disk" else (rows, "upsert_inline")
        works = getattr(owner, name)
        monkeypatch.setattr(owner, name, lambda *a: (reached.set(), released.wait(60), works(*a)))
        hangs.under_way.add(clock.monotonic() - 60)
        watch.tick()
        assert reached.wait(60)
        hangs.under_way.clear()
        return released

    yield make
    released.set()
    for thread in threading.enumerate():
        if thread.name == "test-write":
            thread.join(60)


def tick(watch, count):
    for _ in range(count):
        watch.tick()


def status_of(handler, method, path):
    statuses = []
    environ = RequestFactory().generic(method, path).environ
    handler(environ, lambda status, *_: statuses.append(int(status[:3])))
    return statuses[0]


def readiness():
    return health_checks.readiness(RequestFactory().get("/")).content.decode()


@pytest.mark.parametrize("part", ["disk", "database"])
def test_hanging_member_leaves_service_and_returns(notices, block, monkeypatch, settings, part):
    heartbeats, watch = [], hang_watch.HangWatch()
    monkeypatch.setattr(heartbeat_and_gossip, "heartbeat_tick", heartbeats.append)
    released = block(part, watch)
    tick(watch, 6)

    assert readiness() == f"{part} hangs"
    assert status_of(app.s3_port_app(), "PUT", "/photos/a") == 503
    assert status_of(app.cluster_port_app(), "GET", "/_cluster/ping") == 503
    with pytest.raises(hangs.NodeHangs):
        commit.run(list)
    cluster_tasks.heartbeat()
    assert not heartbeats
    wait_until(lambda: notices, seconds=10, what="the notice")
    cause, message = member_failures.read_all()["node-2"]
    assert cause == part and (str(settings.RS3GW_DATA_DIR) in message) == (part == "disk")

    released.set()
    wait_until(lambda: watch.tick() or not write_health.problem(), seconds=10, what="the return")
    commit.run(list)
    cluster_tasks.heartbeat()
    assert heartbeats


def test_lone_node_waits_for_the_whole_disk_timeout(block, monkeypatch):
    monkeypatch.setattr(last_members, "addresses", list)
    watch = hang_watch.HangWatch()
    block("disk", watch)

    tick(watch, 19)
    assert hangs.current() is None
    tick(watch, 1)
    assert hangs.current() is hangs.Part.DISK


def test_database_that_completes_other_writes_is_only_busy(notices, block):
    watch = hang_watch.HangWatch()
    block("database", watch)
    for _ in range(30):
        commit.completed.count += 1
        watch.tick()

    assert hangs.current() is None


def test_idle_node_makes_no_test_write(monkeypatch):
    watch, started = hang_watch.HangWatch(), []
    with monkeypatch.context() as patch:
        patch.setattr(threading.Thread, "start", started.append)
        tick(watch, 30)

    assert not started


def test_notice_of_an_unknown_part_is_ignored():
    views.receive_hang.function(views.Caller("node-2"), {"part": "fan", "text": "It hangs."})

    assert member_failures.read_all() == {}
