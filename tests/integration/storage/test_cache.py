"""Cached rows: read once, and again after any process of the node has changed one."""

import itertools
import subprocess
import sys

import pytest
from django.db import transaction

from rs3gw.common import cache, clock


@pytest.fixture
def read(monkeypatch):
    """A cached function that returns how often it ran, while the clock stands still."""
    monkeypatch.setattr(clock, "monotonic", lambda: 1000.0)
    runs = itertools.count(1)
    return cache.cached(lambda _: next(runs))


def test_invalidation_by_another_process_takes_effect_immediately(read):
    assert [read("a"), read("a")] == [1, 1]
    change = "from rs3gw.common import cache; cache.forget()"
    subprocess.run([sys.executable, "-c", change], check=True, timeout=120)
    assert [read("a"), read("a")] == [2, 2]


@pytest.mark.django_db(transaction=True)
def test_value_cached_before_commit_is_reloaded_after_it(read):
    with transaction.atomic():
        cache.invalidate()
        assert read("a") == 1
    assert read("a") == 2


def test_value_loaded_during_invalidation_is_not_cached(read):
    slow = cache.cached(lambda name: (read(name), cache.forget())[0])
    assert [slow("a"), slow("a")] == [1, 2]


def test_cache_is_bounded(read, monkeypatch):
    monkeypatch.setattr(cache, "ENTRIES_MAX", 3)
    assert [read(name) for name in "abcda"] == [1, 2, 3, 4, 5]
    assert read("long" * 100) != read("long" * 100)
