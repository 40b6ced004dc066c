"""SQLite syncs one commit while the next one runs, and nothing leaves the node before its sync."""

import errno
import os
import threading
from concurrent.futures import ThreadPoolExecutor, wait

import pytest
from django.db import OperationalError

from cluster.transport import PeerClient
from rs3gw.common import database, identity, returning_writers
from rs3gw.storage import clock_shards, commit
from rs3gw.storage.disks import body_references
from rs3gw.storage.errors import NotSynced
from rs3gw.storage.models import ClockShard
from tests.integration.server.raw import Recorder
from tests.servers import wait_until

pytestmark = pytest.mark.django_db(transaction=True)


@pytest.fixture(autouse=True)
def _clock():
    identity.ensure()
    clock_shards.init_clock()


def count_up():
    commit.run(lambda: database.execute("UPDATE storage_clockshard SET seq = seq + 1", ()))


def count():
    return ClockShard.objects.get().seq


def test_commits_proceed_during_fsync_but_outgoing_requests_wait(monkeypatch, servers):
    # As with several writers: a single one is synced by the thread that commits.
    monkeypatch.setattr(commit, "QUIET_COMMITS", 2**31)
    is_synced = threading.Event()
    monkeypatch.setattr(os, "fdatasync", lambda _: is_synced.wait(60))
    peer = PeerClient(f"127.0.0.1:{servers.start(Recorder()).port}", scope="s", secret="s" * 32)
    with ThreadPoolExecutor(4) as pool:
        waiting = [pool.submit(count_up)]
        wait_until(lambda: count() == 1, seconds=30, what="the first commit")
        waiting.append(pool.submit(count_up))
        wait_until(lambda: count() == 2, seconds=30, what="the second commit")
        waiting.append(pool.submit(peer.send_stream, "PUT", "/", [b"x"], 1))
        waiting.append(pool.submit(body_references.is_referenced, "0" * 64))
        early = wait(waiting, timeout=0.3).done
        is_synced.set()
    assert not early
    assert [future.exception() for future in waiting] == [None] * 4


def test_failed_sync_blocks_commits_until_wal_is_rewritten(monkeypatch):
    def fail(_):
        raise OSError(errno.EIO, "Input/output error")

    with monkeypatch.context() as failing:
        failing.setattr(os, "fdatasync", fail)
        with pytest.raises(NotSynced):
            count_up()
        for refused in (count_up, database.wait_for_sync):
            with pytest.raises(OperationalError, match="cannot sync"):
                refused()
    assert count() == 1

    offsets, pwrite = [], os.pwrite
    monkeypatch.setattr(os, "pwrite", lambda *args: offsets.append(args[2]) or pwrite(*args))
    count_up()
    assert (count(), offsets[0]) == (2, 0)


@pytest.mark.parametrize("may_wait", [True, False])
def test_commit_waits_for_returning_writers_until_another_change_comes(monkeypatch, may_wait):
    monkeypatch.setattr(returning_writers, "WAIT_SECONDS_MAX", 3600)
    monkeypatch.setattr(returning_writers, "EXPECTED_SECONDS", 3600)
    commit.returning_writers.expect(3 if may_wait else 100, busy_seconds=3600)
    has_run = threading.Event()
    with ThreadPoolExecutor() as pool:
        early = [pool.submit(commit.run, has_run.set, may_wait=True) for _ in range(2)]
        has_run_early = has_run.wait(0.2)
        commit.run(has_run.set, may_wait=may_wait)
        assert [one.result(30) for one in early] == [None, None]
    assert not has_run_early
