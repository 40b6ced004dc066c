"""SQLite syncs one commit while the next one runs, and nothing leaves the node before its sync."""

import errno
import os
import sqlite3
import threading
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing

import pytest
from django.db import OperationalError

from cluster.transport import PeerClient
from rs3gw.common import database, identity, returning_writers
from rs3gw.common.environment.database_url import database_settings
from rs3gw.common.sqlite.wal_sync import WalSync
from rs3gw.storage import clock_shards, commit
from rs3gw.storage.disks import body_references
from rs3gw.storage.errors import NotSynced
from rs3gw.storage.models import ClockShard
from tests.helpers.servers import wait_until
from tests.integration.server.raw import Recorder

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


@pytest.fixture
def linked_database(tmp_path):
    """Yield a symbolic link to an open database with a log, and the link's target."""
    link, target = tmp_path / "rs3gw.sqlite3", tmp_path / "elsewhere.sqlite3"
    link.symlink_to(target)
    with closing(sqlite3.connect(link)) as connection:
        connection.executescript("PRAGMA journal_mode=WAL; CREATE TABLE changes (number)")
        yield link, target


def test_log_of_a_linked_database_is_synced_beside_the_target(linked_database, monkeypatch):
    (link, target), synced = linked_database, []
    monkeypatch.setattr(os, "fdatasync", lambda file: synced.append(os.fstat(file).st_ino))
    WalSync(str(link)).sync(1)
    assert synced == [target.with_name(f"{target.name}-wal").stat().st_ino]
    assert database_settings(f"sqlite://{link}", connections_max=1)["NAME"] == str(target)


def test_missing_log_of_an_open_database_does_not_count_as_synced(linked_database):
    link, target = linked_database
    target.with_name(f"{target.name}-wal").unlink()
    with pytest.raises(OperationalError, match="cannot sync"):
        WalSync(str(link)).sync(1)
