"""Compares each hit of a cache with a fresh read, and fails the test if they differ.

A hit needs no read while the database is as it was at the last one. Nothing is read while a test
counts queries or rows. `Expiring` is not checked, because its values may be out of date.
"""

import contextlib
import dataclasses
import sqlite3
import threading
import time
from collections.abc import Mapping
from functools import partial

import pytest
from django.db.models import Model

from rs3gw.common import database, traffic_tables
from rs3gw.common.cache import CachedByName
from rs3gw.common.commit_detection import CachedByMarks

# A thread that has committed a change tells the caches a moment later.
PAUSES_SECONDS = (0.001, 0.01, 0.1, 0.4)
# These write, like all that return nothing. To run them again would change what a test sees.
ACTIONS = (
    "replication.tasks._disk_round",
    "rs3gw.s3.tasks.<lambda>",
)
stale_hits = []
_read_at = {}
_is_off = threading.Event()


class _Thread(threading.local):
    loads = 0
    reads_fresh = False


_thread = _Thread()


@pytest.fixture(autouse=True)
def checked_caches():
    """Report at the end, since a view or a task would catch an error."""
    with pytest.MonkeyPatch.context() as patch:
        for kind in (CachedByName, CachedByMarks):
            patch.setattr(kind, "__call__", _checked(kind.__call__))
            patch.setattr(kind, "load", _counted(kind.load))
        yield
    found = sorted(set(stale_hits))
    stale_hits.clear()
    _read_at.clear()
    advice = "Code that changes these rows must call cache.invalidate(), or change the marks."
    assert not found, "\n".join([*found, advice])


@contextlib.contextmanager
def unchecked():
    """For a test that measures the work of the database, or that wants a stale value."""
    _is_off.set()
    try:
        yield
    finally:
        _is_off.clear()


def _counted(load):
    def count_and_load(*arguments, **named):
        _thread.loads += 1
        return load(*arguments, **named)

    return count_and_load


def _checked(look_up):
    def look_up_and_check(cached, /, *arguments, **named):
        if _thread.reads_fresh:
            return cached.read(*arguments, **named)
        state, loads = _database_state(), _thread.loads
        value = look_up(cached, *arguments, **named)
        key = (cached, arguments, *named.items())
        if state is None or _read_at.get(key) == state or _is_action(cached):
            return value
        _read_at[key] = state
        for seconds in PAUSES_SECONDS:
            if _thread.loads != loads:
                return value
            fresh = _read_fresh(partial(cached.read, *arguments, **named))
            if not (found := _difference(value, fresh)):
                return value
            time.sleep(seconds)
            value = look_up(cached, *arguments, **named)
        if _thread.loads == loads:
            stale_hits.append(f"{_name_of(cached)}{arguments}{found}")
        return value

    return look_up_and_check


def _name_of(cached):
    return f"{cached.read.__module__}.{getattr(cached.read, '__name__', '')}"


def _is_action(cached):
    returns = getattr(cached.read, "__annotations__", {}).get("return", object)
    return returns is None or _name_of(cached) in ACTIONS


def _database_state():
    """Return a value that differs after each change; None if this thread must not read now."""
    wrapper = database.thread_connection()
    raw = wrapper.connection
    is_counting = wrapper.force_debug_cursor or wrapper.execute_wrappers
    if raw is None or is_counting or wrapper.needs_rollback or _is_off.is_set():
        return None
    if wrapper.vendor != "sqlite":
        return object()
    if raw.row_factory or wrapper.open_iterators:
        return None
    try:
        (commits_of_others,) = raw.execute("PRAGMA data_version").fetchone()
    except sqlite3.Error:
        # The test has closed or damaged the database.
        return None
    return id(raw), raw.total_changes, commits_of_others, len(wrapper.atomic_blocks)


def _read_fresh(read):
    """Read past all caches, without an effect on what wakes a task or waits for a sync."""
    wrapper = database.thread_connection()
    _thread.reads_fresh, has_read = True, getattr(wrapper, "has_read", True)
    try:
        return traffic_tables.run_unwatched(read)
    finally:
        _thread.reads_fresh, wrapper.has_read = False, has_read


def _difference(cached, fresh):
    """Return where two values differ, and how; "" if they do not."""
    if cached is fresh or (callable(cached) and callable(fresh)):
        return ""
    ours, theirs = _parts(cached), _parts(fresh)
    if ours is None or theirs is None or ours.keys() != theirs.keys():
        return "" if cached == fresh else f" is cached as {cached!r:.300}, but is {fresh!r:.300}"
    for name, part in ours.items():
        if found := _difference(part, theirs[name]):
            return f"[{name!r}]{found}"
    return ""


def _parts(value):
    """Return the contents by name, since `==` compares only the key of a row."""
    if isinstance(value, Mapping):
        return value
    if isinstance(value, list | tuple):
        return dict(enumerate(value))
    if isinstance(value, Model):
        names = {one.attname for one in value._meta.concrete_fields} & vars(value).keys()
    elif dataclasses.is_dataclass(value):
        names = [one.name for one in dataclasses.fields(value) if one.compare]
    else:
        return None
    return {name: getattr(value, name) for name in names if not name.startswith("_")}
