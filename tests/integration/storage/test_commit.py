"""Group commit: changes are synced together, fail separately and are numbered without gaps."""

import threading

import pytest
from django.db import IntegrityError, connection

from rs3gw.common import clock, database
from rs3gw.common.logs import request_ids
from rs3gw.storage import clock_shards, commit, rows
from rs3gw.storage.models import ClockShard

pytestmark = pytest.mark.django_db(transaction=True)


def in_threads(count, work):
    errors = []

    def guarded(number):
        try:
            work(number)
        except Exception as error:
            errors.append(error)
        finally:
            connection.close()

    threads = [threading.Thread(target=guarded, args=(number,)) for number in range(count)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(timeout=60)
    assert not errors


def test_concurrent_changes_get_gapless_sequence_numbers():
    clock_shards.init_clock()
    taken = []

    def work(_):
        for _ in range(20):
            taken.append(commit.run(lambda: rows.allocate_stamp(0, clock.now_ms()))[0])

    in_threads(8, work)
    assert sorted(stamp.seq for stamp in taken) == list(range(1, 161))
    by_seq = sorted(taken, key=lambda stamp: stamp.seq)
    assert [stamp.hlc for stamp in by_seq] == sorted(stamp.hlc for stamp in taken)


def test_failing_change_does_not_roll_back_rest_of_batch():
    clock_shards.init_clock()
    outcomes = {}

    def work(number):
        def change():
            stamp, _ = rows.allocate_stamp(0, clock.now_ms())
            if number % 2:
                raise ValueError("refused")
            return stamp.seq

        try:
            outcomes[number] = commit.run(change)
        except ValueError:
            outcomes[number] = None

    in_threads(12, work)
    kept = sorted(seq for seq in outcomes.values() if seq is not None)
    assert kept == [1, 2, 3, 4, 5, 6]
    assert ClockShard.objects.get(shard=0).seq == 6


def test_failed_commit_is_not_retried():
    """On a retry, data that was never synced may appear to be synced."""
    clock_shards.init_clock()
    runs = []

    def change():
        runs.append(rows.allocate_stamp(0, clock.now_ms()))
        # That there is no such version is found out by the commit.
        database.execute(
            "INSERT INTO storage_partreference (version_id, sha256) VALUES (%s, '')", (9,)
        )

    with pytest.raises(IntegrityError):
        commit.run(change)
    assert len(runs) == 1
    assert ClockShard.objects.get(shard=0).seq == 0


def test_request_id_propagates_to_commit_thread():
    ids = request_ids.begin()
    assert commit.run(request_ids.current) == ids
    request_ids.end()


def test_clock_never_runs_backwards():
    clock_shards.init_clock()
    first, _ = commit.run(lambda: rows.allocate_stamp(0, 2_000_000_000_000))
    second, _ = commit.run(lambda: rows.allocate_stamp(0, 1_000_000_000_000))
    assert second.hlc == first.hlc + 1


def test_remote_timestamp_advances_clock():
    clock_shards.init_clock()
    commit.run(lambda: rows.observe_clock(0, 2_000_000_000_000 << 16))
    stamp, _ = commit.run(lambda: rows.allocate_stamp(0, 1_000_000_000_000))
    assert stamp.hlc > 2_000_000_000_000 << 16


def test_commit_callback_runs_after_change_is_visible():
    clock_shards.init_clock()
    seen, announced = [], threading.Event()

    def announce():
        in_threads(1, lambda _: seen.append(ClockShard.objects.get(shard=0).seq))
        announced.set()

    commit.run(lambda: rows.allocate_stamp(0, clock.now_ms()), then=announce)
    assert announced.wait(60)
    assert seen == [1]
