"""A batch waits for the writers that it expects, but never for long."""

import threading

import pytest

from rs3gw.common import returning_writers
from rs3gw.common.returning_writers import COUNT_MIN, ReturningWriters


@pytest.fixture
def endless(monkeypatch):
    monkeypatch.setattr(returning_writers, "WAIT_SECONDS_MAX", 3600)
    monkeypatch.setattr(returning_writers, "WAIT_SECONDS_MIN", 3600)
    monkeypatch.setattr(returning_writers, "EXPECTED_SECONDS", 3600)


def start_waiting(count):
    writers = ReturningWriters()
    writers.expect(count)
    thread = threading.Thread(target=writers.wait, daemon=True)
    thread.start()
    return writers, thread


def has_ended(thread, seconds=30):
    thread.join(seconds)
    return not thread.is_alive()


def test_wait_ends_with_the_last_writer(endless):
    writers, thread = start_waiting(5)
    for _ in range(4):
        writers.count_arrival()
    assert not has_ended(thread, 0.05)
    writers.count_arrival()
    assert has_ended(thread)


def test_earlier_batch_does_not_end_the_next_wait(endless):
    writers = ReturningWriters()
    writers.expect(COUNT_MIN)
    writers.stop_waiting()
    writers.expect(COUNT_MIN)
    thread = threading.Thread(target=writers.wait, daemon=True)
    thread.start()
    assert not has_ended(thread, 0.05)
    writers.stop_waiting()
    assert has_ended(thread)


def test_few_writers_are_not_waited_for(endless):
    assert has_ended(start_waiting(COUNT_MIN - 1)[1])


@pytest.mark.parametrize("limit", ["WAIT_SECONDS_MAX", "WAIT_SECONDS_MIN"])
def test_wait_for_writers_that_never_return_has_a_limit(endless, monkeypatch, limit):
    monkeypatch.setattr(returning_writers, limit, 0.01)
    assert has_ended(start_waiting(100)[1])
