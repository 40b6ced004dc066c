"""Bodies of other nodes stay in memory only while they are read, and within a limit."""

import hashlib

import pytest

from rs3gw.bodies import hot_bodies
from rs3gw.bodies.hot_bodies import HotBodies
from tests.helpers.nodes.cluster import wait_until


@pytest.fixture
def cache(monkeypatch, settings):
    settings.RS3GW_WEB_PROCESSES = 2
    monkeypatch.setattr(hot_bodies, "NODE_BYTES_MAX", 20)
    return HotBodies()


def is_kept(cache, data, reads=2, name=None):
    name = name or hashlib.sha256(data).hexdigest()
    for _ in range(reads):
        cache.offer(name, data)
    return cache.find(name) == data


def test_body_is_kept_from_its_second_read(cache):
    assert [is_kept(cache, b"body", reads=1) for _ in range(2)] == [False, True]


def test_damaged_body_is_not_kept(cache):
    assert not is_kept(cache, b"body", name="0" * 64)


def test_process_keeps_no_more_than_its_share(cache):
    assert [is_kept(cache, data) for data in (b"first", b"other", b"third")] == [True, True, False]


def test_body_that_nobody_reads_frees_its_memory(cache, monkeypatch):
    monkeypatch.setattr(hot_bodies, "PERIOD_SECONDS", 0.05)
    wait_until(lambda: is_kept(cache, b"deleted"), 30, "it is kept")
    wait_until(lambda: cache.size_bytes == 0, 30, "it is dropped")
