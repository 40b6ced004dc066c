"""Pages of a bucket in key order, read by walking the index.

A page costs as many rows as it has items and groups, whatever the bucket's size: a group under a
common prefix is left by seeking past it.
"""

import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from typing import Generic, NamedTuple, TypeVar, cast

from rs3gw.common import database
from rs3gw.common.database import own_connection
from rs3gw.storage import history, resolution, rows
from rs3gw.storage.core import listing
from rs3gw.storage.core.objects import NULL_VERSION, Entry
from rs3gw.storage.core.row_sums import dump
from rs3gw.storage.models import (
    Bucket,
)

# The largest page that S3 asks for, and the row that tells whether there is more.
BATCH_ROWS = 1001
PAGE_ROWS = 1000
ROWS_PER_ITEM = 4
_KEYS = (
    "SELECT {columns} FROM storage_objectversion "
    "WHERE bucket_id = %s AND is_latest AND state = 'live' AND key {op} %s {upper} "
    "ORDER BY bucket_id, key LIMIT %s"
)
_VERSIONS = (
    "SELECT {columns} FROM storage_objectversion "
    "WHERE bucket_id = %s AND state <> 'tombstone' AND key {op} %s {upper} "
    "ORDER BY bucket_id, key, hlc DESC, actor DESC, seq DESC LIMIT %s"
)
# The newest version of each key up to a time. The inner condition is spelled as in its index.
_KEYS_AT = (
    "SELECT {{columns}} FROM storage_objectversion v WHERE bucket_id = %s AND {state} "
    "AND hlc <= {until:d} AND key {{op}} %s {{upper}} AND NOT EXISTS ("
    "SELECT 1 FROM storage_objectversion n WHERE n.bucket_id = v.bucket_id AND n.key = v.key "
    "AND NOT (n.state = 'tombstone') AND n.hlc BETWEEN v.hlc AND {until:d} "
    "AND (n.hlc, n.actor, n.seq) > (v.hlc, v.actor, v.seq)) ORDER BY bucket_id, key LIMIT %s"
)
_OLDER = (
    f"SELECT {rows.ENTRY_COLUMNS} FROM storage_objectversion "  # noqa: S608  (our own columns)
    "WHERE bucket_id = %s AND state <> 'tombstone' AND key = %s "
    "AND (hlc, actor, seq) < (%s, %s, %s) "
    "ORDER BY hlc DESC, actor DESC, seq DESC LIMIT %s"
)
_POSITION = (
    "SELECT hlc, actor, seq FROM storage_objectversion WHERE bucket_id = %s AND key = %s "
    "AND version_id = %s ORDER BY hlc DESC, actor DESC, seq DESC LIMIT 1"
)
# SQLite's driver gives up Python's global lock for each value that it reads. Threads that read
# pages at the same time would switch thousands of times a page, so they take turns.
_sqlite_turn = threading.Lock()
ListPage = listing.Page[Entry]


class Listed(NamedTuple):
    """The columns that a listing needs; cheaper than an `Entry`.

    Attributes:
        headers: JSON of what differs from its default, as `ObjectHeaders.to_json` wrote it.
        checksums: JSON, by algorithm.
        listed_sum: Checksum of these columns; see `rs3gw.storage.core.row_sums`.
    """

    key: str
    etag: str
    size_bytes: int
    hlc: int
    headers: str
    checksums: str
    checksum_type: str
    listed_sum: int | None

    @classmethod
    def of(cls, entry: Entry) -> "Listed":
        return cls(
            entry.key,
            entry.etag,
            entry.size_bytes,
            entry.hlc,
            dump(entry.headers.to_json()),
            dump(dict(entry.checksums)),
            entry.checksum_type,
            None,
        )


# Faster than `Listed._make`, which is written in Python.
_listed = cast(Callable[[database.Row], Listed], partial(tuple.__new__, Listed))
E = TypeVar("E", Entry, Listed)


@dataclass(slots=True)
class VersionPage(listing.Page[Entry]):
    """A page of versions: by key, and the newest first within a key."""

    @property
    def next_key_marker(self) -> str:
        """Key or group after which the next page begins."""
        return self.next_start_after

    @property
    def next_version_marker(self) -> str:
        """Version after which the next page begins; "" when the last item is a group."""
        last = self.entries[-1] if self.entries else None
        return last.version_id if last is not None and last.key == self.next_start_after else ""


@dataclass(frozen=True, slots=True)
class _Range(Generic[E]):
    """A range of keys from `position` to before `end`, and how to convert its rows."""

    bucket_id: int
    columns: str
    make: Callable[[int, list[database.Row]], list[E]]
    position: str
    is_inclusive: bool
    end: str | None
    template: str = _KEYS

    def read(self, limit: int) -> list[E]:
        upper = "" if self.end is None else "AND key < %s"
        op = ">=" if self.is_inclusive else ">"
        statement = self.template.format(columns=self.columns, op=op, upper=upper)
        bounds: tuple[str, ...] = (
            (self.position,) if self.end is None else (self.position, self.end)
        )
        with _sqlite_turn if own_connection().vendor == "sqlite" else nullcontext():
            found = database.fetch_all(statement, (self.bucket_id, *bounds, limit))
        return self.make(self.bucket_id, found)

    def shows(self, entry: E) -> bool:
        """Return whether a row belongs on the page."""
        return True

    def rest_of_key(self, last: E, limit: int) -> list[E]:
        """Return up to `limit` further rows of the last key of a batch."""
        return []


class _VersionRange(_Range[Entry]):
    """The same with all versions of each key."""

    __slots__ = ()

    def shows(self, entry: Entry) -> bool:
        return _is_shown(entry)

    def rest_of_key(self, last: Entry, limit: int) -> list[Entry]:
        return _older_than(self.bucket_id, last.key, (last.hlc, last.actor, last.seq), limit)


class _PastRange(_Range[Entry]):
    """The same with the version that each key had at a time."""

    __slots__ = ()

    def shows(self, entry: Entry) -> bool:
        return not entry.is_delete_marker


def list_keys(
    *,
    bucket: Bucket,
    prefix: str = "",
    delimiter: str = "",
    start_after: str = "",
    max_keys: int = 1000,
    as_of: datetime | None = None,
) -> ListPage:
    """Return one page of the objects in key order, as in ListObjects: now, or at a past time."""
    if as_of is not None:
        return _list_past(bucket, as_of, prefix, delimiter, start_after, max_keys)
    make = (rows.ENTRY_COLUMNS, _entries)
    return _list(bucket, make, prefix, delimiter, start_after, max_keys)


def _list_past(
    bucket: Bucket, as_of: datetime, prefix: str, delimiter: str, start_after: str, max_keys: int
) -> ListPage:
    def winner(newest: Entry) -> Entry:
        # The newest version may have lost against a concurrent write.
        if newest.is_latest or not (bucket.resolution or newest.version_id == NULL_VERSION):
            return newest
        return history.entry_at(bucket, newest.key, as_of) or replace(newest, is_delete_marker=True)

    state = "state <> 'tombstone'" if bucket.resolution else "state = 'live'"
    walked = _PastRange(
        bucket.pk,
        rows.ENTRY_COLUMNS,
        lambda _, found: [winner(rows.to_entry(row)) for row in found],
        *_first_position(prefix, delimiter, start_after),
        listing.successor(prefix) if prefix else None,
        _KEYS_AT.format(state=state, until=history.last_hlc(as_of)),
    )
    page: ListPage = listing.Page(keys_max=max_keys)
    if max_keys:
        _fill(page, walked, prefix, delimiter)
    return page


def list_lines(
    *, bucket: Bucket, prefix: str, delimiter: str, start_after: str, max_keys: int
) -> listing.Page[Listed]:
    """Return the same page as `list_keys`, with only the columns that ListObjects needs."""
    make = (", ".join(Listed._fields), _lines)
    return _list(bucket, make, prefix, delimiter, start_after, max_keys)


def _entries(_: int, found: list[database.Row]) -> list[Entry]:
    return [rows.to_entry(row) for row in found]


def _lines(bucket_id: int, found: list[database.Row]) -> list[Listed]:
    rows.check_lines(bucket_id, found)
    return list(map(_listed, found))


def _list(
    bucket: Bucket,
    make: tuple[str, Callable[[int, list[database.Row]], list[E]]],
    prefix: str,
    delimiter: str,
    start_after: str,
    max_keys: int,
) -> listing.Page[E]:
    page: listing.Page[E] = listing.Page(keys_max=max_keys)
    position, is_inclusive = _first_position(prefix, delimiter, start_after)
    end = listing.successor(prefix) if prefix else None
    walked = _Range(bucket.pk, *make, position, is_inclusive, end)
    if max_keys > 0 and delimiter:
        _fill(page, walked, prefix, delimiter)
    elif max_keys > 0:
        found = walked.read(max_keys + 1)
        page.entries, page.is_truncated = found[:max_keys], len(found) > max_keys
        page.next_start_after = page.entries[-1].key if found else ""
    return page


def list_versions(
    *,
    bucket: Bucket,
    prefix: str = "",
    delimiter: str = "",
    key_marker: str = "",
    version_marker: str = "",
    max_keys: int = 1000,
) -> VersionPage:
    """Return one page of all versions and delete markers, as in ListObjectVersions."""
    page = VersionPage(keys_max=max_keys)
    if max_keys == 0:
        return page
    if key_marker and version_marker and key_marker.startswith(prefix):
        for entry in _older_versions(bucket, key_marker, version_marker, max_keys + 1):
            if not page.add_entry(entry.key, entry):
                return page
    position, is_inclusive = _first_position(prefix, delimiter, key_marker)
    end = listing.successor(prefix) if prefix else None
    made = (rows.ENTRY_COLUMNS, _entries)
    walked = _VersionRange(bucket.pk, *made, position, is_inclusive, end, _VERSIONS)
    _fill(page, walked, prefix, delimiter)
    return page


def all_versions(bucket: Bucket, prefix: str = "", *, after: str = "") -> Iterator[Entry]:
    """Yield all versions and delete markers of the keys after one, newest first within a key."""
    version_marker = ""
    while True:
        page = list_versions(
            bucket=bucket,
            prefix=prefix,
            key_marker=after,
            version_marker=version_marker,
            max_keys=PAGE_ROWS,
        )
        yield from page.entries
        if not page.is_truncated:
            return
        after, version_marker = page.next_key_marker, page.next_version_marker


def _older_versions(bucket: Bucket, key: str, version_id: str, limit: int) -> list[Entry]:
    marker = database.fetch_one(_POSITION, (bucket.pk, key, version_id))
    return [] if marker is None else _older_than(bucket.pk, key, marker, limit)


def _older_than(bucket_id: int, key: str, dot: Sequence[int], limit: int) -> list[Entry]:
    """Return the versions of a key before the one with this (hlc, actor, seq)."""
    found = database.fetch_all(_OLDER, (bucket_id, key, *dot, limit))
    return [entry for entry in map(rows.to_entry, found) if _is_shown(entry)]


def _is_shown(entry: Entry) -> bool:
    """Return False for a `null` version that lost against a concurrent write."""
    if entry.version_id != NULL_VERSION or entry.is_latest:
        return True
    return resolution.winning_row(entry.bucket_id, entry.key, entry.version_id) == entry.row_id


def _fill(page: listing.Page[E], walked: _Range[E], prefix: str, delimiter: str) -> None:
    batch_max = batch = min(BATCH_ROWS, page.keys_max + 1)
    while True:
        found = walked.read(batch)
        items_before = page.item_count()
        skip_to: str | None = None
        for entry in found:
            if (skip_to is not None and entry.key < skip_to) or not walked.shows(entry):
                continue
            group = listing.common_prefix(entry.key, prefix, delimiter)
            if group is None:
                added = page.add_entry(entry.key, entry)
            else:
                added, skip_to = page.add_group(group), listing.successor(group)
            if not added or (group is not None and skip_to is None):
                return
        if len(found) < batch:
            return
        last = found[-1]
        # Only the first key of a group is needed, so read small batches while groups are large.
        new_items = page.item_count() - items_before
        batch = min(batch_max, ROWS_PER_ITEM * (new_items or batch))
        if skip_to is not None and last.key < skip_to:
            walked = replace(walked, position=skip_to, is_inclusive=True)
            continue
        for entry in walked.rest_of_key(last, page.keys_max + 1):
            if not page.add_entry(entry.key, entry):
                return
        walked = replace(walked, position=last.key, is_inclusive=False)


def _first_position(prefix: str, delimiter: str, start_after: str) -> tuple[str, bool]:
    group = listing.common_prefix(start_after, prefix, delimiter) if start_after else None
    if group is not None and start_after.startswith(prefix):
        # The group of the marker was given on an earlier page; go on behind it.
        after_group = listing.successor(group)
        if after_group is not None:
            return after_group, True
    if start_after >= prefix and start_after:
        return start_after, False
    return prefix, True
