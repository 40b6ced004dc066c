"""Pages of a bucket in key order, read by walking the index.

A page costs as many rows as it has items and groups, whatever the bucket's size: one seek skips all
keys under a common prefix.
"""

import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from typing import ClassVar, NamedTuple, cast

from rs3gw.common import clock, database
from rs3gw.storage import conflict_strategies, past_versions, rows, usage
from rs3gw.storage.core.key_order import Page, common_prefix, successor
from rs3gw.storage.core.objects import NULL_VERSION, Entry
from rs3gw.storage.core.row_sums import dump
from rs3gw.storage.models import Bucket

# The largest page that S3 asks for, and the row that tells whether there is more.
BATCH_ROWS = 1001
PAGE_ROWS = 1000
ROWS_PER_ITEM = 4
SEARCH_SECONDS = 0.3
_KEYS = (
    "SELECT {columns} FROM storage_objectversion "
    "WHERE bucket_id = %s AND is_latest AND state = 'live' AND key {op} %s {upper} "
    "ORDER BY bucket_id, key LIMIT %s"
)
# SQLite uses a partial index only for a condition that is spelled as in its definition.
_VERSIONS = (
    "SELECT {columns} FROM storage_objectversion "
    "WHERE bucket_id = %s AND NOT (state = 'tombstone') AND key {op} %s {upper} "
    "ORDER BY bucket_id, key, hlc DESC, actor DESC, seq DESC LIMIT %s"
)
_NEXT_KEY = (
    "(SELECT n.key FROM storage_objectversion n WHERE n.bucket_id = %s "
    "AND NOT (n.state = 'tombstone') AND n.key {after} {{upper}} ORDER BY n.key LIMIT 1)"
)
_ID_AT = (
    "(SELECT CASE WHEN {state} THEN n.id END FROM storage_objectversion n WHERE n.bucket_id = %s "
    "AND NOT (n.state = 'tombstone') AND n.key = k.name AND n.hlc <= {until:d} "
    "ORDER BY n.hlc DESC, n.actor DESC, n.seq DESC LIMIT 1)"
)
# The newest version of each key up to a time. It seeks from key to key, past their other versions.
_KEYS_AT = (
    "SELECT {{columns}} FROM storage_objectversion WHERE id IN ("  # noqa: S608  (our own SQL)
    f"WITH RECURSIVE k (name, row_count) AS (SELECT {_NEXT_KEY.replace('{after}', '{{op}} %s')}, 0 "
    f"UNION ALL SELECT {_NEXT_KEY.replace('{after}', '> k.name')}, "
    f"k.row_count + CASE WHEN {_ID_AT} IS NULL THEN 0 ELSE 1 END FROM k "
    "WHERE k.name IS NOT NULL AND k.row_count < %s) "
    f"SELECT {_ID_AT} FROM k WHERE k.row_count < %s) ORDER BY key"
)
_OLDER = (
    f"SELECT {rows.ENTRY_COLUMNS} FROM storage_objectversion "  # noqa: S608  (our own columns)
    "WHERE bucket_id = %s AND NOT (state = 'tombstone') AND key = %s "
    "AND hlc <= %s AND (hlc, actor, seq) < (%s, %s, %s) "
    "ORDER BY hlc DESC, actor DESC, seq DESC LIMIT %s"
)
_NEWER_NONCURRENT = (
    "SELECT 1 FROM storage_objectversion "
    "WHERE bucket_id = %s AND NOT (state = 'tombstone') AND key = %s "
    "AND hlc >= %s AND (hlc, actor, seq) > (%s, %s, %s) AND NOT is_latest "
    "AND (version_id <> 'null' OR id = %s) ORDER BY hlc DESC LIMIT 1 OFFSET %s"
)
_OF_KEYS = (
    f"SELECT {rows.ENTRY_COLUMNS} FROM storage_objectversion "  # noqa: S608  (our own columns)
    "WHERE bucket_id = %s AND NOT (state = 'tombstone') AND key IN ({marks}) "
    "ORDER BY bucket_id, key, hlc DESC, actor DESC, seq DESC LIMIT %s"
)
_KEY_NAMES = (
    "SELECT {columns} FROM storage_objectversion "
    "WHERE bucket_id = %s AND NOT (state = 'tombstone') AND key {op} %s {upper} "
    "ORDER BY bucket_id, key LIMIT %s"
)
_POSITION = (
    "SELECT hlc, actor, seq FROM storage_objectversion WHERE bucket_id = %s AND key = %s "
    "AND version_id = %s ORDER BY hlc DESC, actor DESC, seq DESC LIMIT 1"
)
# SQLite's driver gives up Python's global lock for each value that it reads. Threads that read
# pages at the same time would switch thousands of times a page, so they take turns.
_sqlite_read_lock = threading.Lock()


class ListingRow(NamedTuple):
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
    def of(cls, entry: Entry) -> ListingRow:
        return cls(
            entry.key,
            entry.etag,
            entry.size_bytes,
            entry.hlc,
            entry.headers.as_column,
            dump(dict(entry.checksums)),
            entry.checksum_type,
            None,
        )


# Faster than `ListingRow._make`, which is written in Python.
_to_listing_row = cast(Callable[[database.Row], ListingRow], partial(tuple.__new__, ListingRow))
# Whether the caller may learn of a version.
Visible = Callable[[Entry | ListingRow], bool]


@dataclass(slots=True)
class VersionPage(Page[Entry]):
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
class _Scan[E: (Entry, ListingRow)]:
    """Reads the keys under a prefix in batches, and converts their rows."""

    IS_BOUNDED: ClassVar[bool] = True
    bucket_id: int
    prefix: str
    template: str
    convert: Callable[[list[database.Row]], list[E]]
    columns: str = rows.ENTRY_COLUMNS
    is_visible: Visible | None = None
    # Narrower bounds than those of the prefix.
    start: str = ""
    end: str = ""

    def read(self, position: str, limit: int, *, is_inclusive: bool) -> list[E]:
        return self.convert(self.read_rows(position, limit, is_inclusive=is_inclusive))

    def read_rows(self, position: str, limit: int, *, is_inclusive: bool) -> list[database.Row]:
        if position < self.start:
            position, is_inclusive = self.start, True
        end = self.end or successor(self.prefix)
        upper = "" if end is None else "AND key < %s"
        bounds: list[str] = [position] if end is None else [position, end]
        op = ">=" if is_inclusive else ">"
        statement = self.template.format(columns=self.columns, op=op, upper=upper)
        takes_turns = self.IS_BOUNDED and database.thread_connection().vendor == "sqlite"
        with _sqlite_read_lock if takes_turns else nullcontext():
            return database.fetch_all(statement, self.parameters(bounds, limit))

    def parameters(self, bounds: Sequence[str], limit: int) -> tuple[object, ...]:
        """Return the parameters of the template; `bounds` has the first key, and maybe the end."""
        return (self.bucket_id, *bounds, limit)

    def shows(self, entry: E) -> bool:
        """Return whether a row belongs on the page."""
        return self.is_visible is None or self.is_visible(entry)

    def rest_of_key(self, last: E, limit: int) -> list[E]:
        """Return up to `limit` further rows of the last key of a batch."""
        return []


class _VersionScan(_Scan[Entry]):
    """Reads all versions of each key."""

    def shows(self, entry: Entry) -> bool:
        return _is_visible_in_listing(entry) and super().shows(entry)

    def rest_of_key(self, last: Entry, limit: int) -> list[Entry]:
        return _versions_older_than(
            self.bucket_id, last.key, (last.hlc, last.actor, last.seq), limit, self.is_visible
        )


class _HistoryScan(_Scan[Entry]):
    """Reads the version that each key had at an earlier time."""

    # It may pass over millions of keys, for which other listings must not wait.
    IS_BOUNDED = False

    def shows(self, entry: Entry) -> bool:
        return not entry.is_delete_marker and super().shows(entry)

    def parameters(self, bounds: Sequence[str], limit: int) -> tuple[object, ...]:
        bucket_id = self.bucket_id
        return (bucket_id, *bounds, bucket_id, *bounds[1:], bucket_id, limit, bucket_id, limit)


def list_keys(  # noqa: PLR0913  (the parameters of a listing)
    *,
    bucket: Bucket,
    prefix: str = "",
    delimiter: str = "",
    start_after: str = "",
    max_keys: int = 1000,
    as_of: datetime | None = None,
    is_visible: Visible | None = None,
) -> Page[Entry]:
    """Return one page of the objects in key order, as in ListObjects: now, or at a past time."""
    if as_of is None:
        return _list_page(
            _Scan(bucket.pk, prefix, _KEYS, _entries, is_visible=is_visible),
            delimiter,
            start_after,
            max_keys,
        )
    page: Page[Entry] = Page(keys_max=max_keys)
    if max_keys:
        scan = replace(_history_scan(bucket, prefix, as_of), is_visible=is_visible)
        _fill_page(page, scan, delimiter, start_after)
    return page


def search_past_folder(  # noqa: PLR0913  (the parameters of a listing)
    *,
    bucket: Bucket,
    prefix: str,
    as_of: datetime,
    start_after: str,
    resume_at: str,
    max_keys: int,
    is_visible: Visible | None,
) -> tuple[Page[Entry], str]:
    """Like `list_keys` with a time limit, because millions of keys may not have existed then.

    Returns:
        The page, and if the time ran out, the `resume_at` with which the search goes on.
    """
    page: Page[Entry] = Page(keys_max=max_keys, next_start_after=start_after)
    scan = replace(_history_scan(bucket, prefix, as_of), is_visible=is_visible)
    deadline = clock.monotonic() + SEARCH_SECONDS
    while True:
        start = max(resume_at, first_position(prefix, "/", page.next_start_after)[0])
        end = usage.batch_end_key(bucket.pk, start)
        resume_at = end if end and end.startswith(prefix) else ""
        _fill_page(page, replace(scan, start=start, end=resume_at), "/", page.next_start_after)
        if page.is_truncated or not resume_at:
            return page, ""
        if clock.monotonic() >= deadline:
            return page, resume_at


def _history_scan(bucket: Bucket, prefix: str, as_of: datetime) -> _HistoryScan:
    def winner(newest: Entry) -> Entry:
        # The newest version may have lost against a concurrent write.
        if newest.is_latest or not (bucket.resolution or newest.version_id == NULL_VERSION):
            return newest
        return past_versions.entry_at(bucket, newest.key, as_of) or replace(
            newest, is_delete_marker=True
        )

    state = "n.state <> 'tombstone'" if bucket.resolution else "n.state = 'live'"
    template = _KEYS_AT.format(state=state, until=past_versions.max_hlc_at(as_of))
    return _HistoryScan(
        bucket.pk, prefix, template, lambda batch: [winner(rows.to_entry(row)) for row in batch]
    )


def list_key_rows(
    *,
    bucket: Bucket,
    prefix: str,
    delimiter: str,
    start_after: str,
    max_keys: int,
    is_visible: Visible | None = None,
) -> Page[ListingRow]:
    """Return the same page as `list_keys`, with only the columns that ListObjects needs."""

    def lines(batch: list[database.Row]) -> list[ListingRow]:
        rows.verify_listing_rows(bucket.pk, batch)
        return list(map(_to_listing_row, batch))

    scan = _Scan(bucket.pk, prefix, _KEYS, lines, ", ".join(ListingRow._fields), is_visible)
    return _list_page(scan, delimiter, start_after, max_keys)


def _entries(batch: list[database.Row]) -> list[Entry]:
    return [rows.to_entry(row) for row in batch]


def _list_page[E: (Entry, ListingRow)](
    scan: _Scan[E], delimiter: str, start_after: str, max_keys: int
) -> Page[E]:
    page: Page[E] = Page(keys_max=max_keys)
    if max_keys > 0 and delimiter:
        _fill_page(page, scan, delimiter, start_after)
    elif max_keys > 0:
        # Without groups, one query gives the whole page.
        position, is_inclusive = first_position(scan.prefix, delimiter, start_after)
        entries = scan.read(position, max_keys + 1, is_inclusive=is_inclusive)
        if scan.is_visible is not None and not all(map(scan.is_visible, entries)):
            _fill_page(page, scan, delimiter, start_after)
            return page
        page.entries, page.is_truncated = entries[:max_keys], len(entries) > max_keys
        page.next_start_after = page.entries[-1].key if entries else ""
    return page


def list_versions(  # noqa: PLR0913  (the parameters of a listing)
    *,
    bucket: Bucket,
    prefix: str = "",
    delimiter: str = "",
    key_marker: str = "",
    version_marker: str = "",
    max_keys: int = 1000,
    is_visible: Visible | None = None,
) -> VersionPage:
    """Return one page of all versions and delete markers, as in ListObjectVersions."""
    page = VersionPage(keys_max=max_keys)
    if max_keys == 0:
        return page
    if key_marker and version_marker and key_marker.startswith(prefix):
        for entry in _older_versions(bucket, key_marker, version_marker, max_keys + 1, is_visible):
            if not page.add_entry(entry.key, entry):
                return page
    scan = _VersionScan(bucket.pk, prefix, _VERSIONS, _entries, is_visible=is_visible)
    _fill_page(page, scan, delimiter, key_marker)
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


def next_keys(bucket: Bucket, prefix: str, *, after: str) -> list[str]:
    """Return up to a page of the keys that have a version or delete marker; none at the end."""
    position, is_inclusive = first_position(prefix, "", after)
    scan = _Scan(bucket.pk, prefix, _KEY_NAMES, _entries, "key")
    found = scan.read_rows(position, PAGE_ROWS, is_inclusive=is_inclusive)
    return list(filter(is_valid_key, dict.fromkeys(key for (key,) in found)))


def is_valid_key(key: object) -> bool:
    """Return False for the key of a damaged row that no query can name."""
    return isinstance(key, str) and key.encode(errors="replace").decode() == key


def versions_of_keys(bucket: Bucket, keys: Sequence[str]) -> Iterator[Entry]:
    """Like `all_versions`, for up to a page of keys."""
    while keys:
        # Pad to a power of two, so that the driver caches only a few distinct statements.
        padded = [*keys, *[keys[0]] * ((1 << (len(keys) - 1).bit_length()) - len(keys))]
        statement = _OF_KEYS.format(marks=", ".join(["%s"] * len(padded)))
        page = _entries(database.fetch_all(statement, (bucket.pk, *padded, BATCH_ROWS)))
        yield from list(filter(_is_visible_in_listing, page))
        if len(page) < BATCH_ROWS:
            return
        while len(page) >= BATCH_ROWS:
            last = page[-1]
            dot = (last.hlc, last.actor, last.seq)
            page = _versions_older_than(bucket.pk, last.key, dot, BATCH_ROWS, None)
            yield from page
        keys = [key for key in keys if key > last.key]


def has_newer_noncurrent(entry: Entry, count: int) -> bool:
    """Return whether a listing has at least `count` > 0 noncurrent versions before this one."""
    key = (entry.bucket_id, entry.key)
    listed_null = conflict_strategies.winning_row(*key, NULL_VERSION)
    stamp = (entry.hlc, entry.actor, entry.seq)
    parameters = (*key, entry.hlc, *stamp, listed_null, count - 1)
    return database.fetch_one(_NEWER_NONCURRENT, parameters) is not None


def _older_versions(
    bucket: Bucket, key: str, version_id: str, limit: int, is_visible: Visible | None
) -> list[Entry]:
    marker = database.fetch_one(_POSITION, (bucket.pk, key, version_id))
    return [] if marker is None else _versions_older_than(bucket.pk, key, marker, limit, is_visible)


def _versions_older_than(
    bucket_id: int, key: str, dot: Sequence[int], limit: int, is_visible: Visible | None
) -> list[Entry]:
    """Return the versions of a key before the one with this (hlc, actor, seq)."""
    found: list[Entry] = []
    while len(found) < limit:
        older = _entries(database.fetch_all(_OLDER, (bucket_id, key, dot[0], *dot, limit)))
        found += filter(is_visible, filter(_is_visible_in_listing, older))
        if len(older) < limit:
            break
        dot = older[-1].hlc, older[-1].actor, older[-1].seq
    return found


def _is_visible_in_listing(entry: Entry) -> bool:
    """Return False for a `null` version that lost against a concurrent write."""
    if entry.version_id != NULL_VERSION or entry.is_latest:
        return True
    return (
        conflict_strategies.winning_row(entry.bucket_id, entry.key, entry.version_id)
        == entry.row_id
    )


def _fill_page[E: (Entry, ListingRow)](
    page: Page[E], scan: _Scan[E], delimiter: str, start_after: str
) -> None:
    """Add entries and groups to a page until it is full or the scan ends."""
    prefix = scan.prefix
    position, is_inclusive = first_position(prefix, delimiter, start_after)
    batch_max = batch = min(BATCH_ROWS, page.keys_max + 1)
    while True:
        entries = scan.read(position, batch, is_inclusive=is_inclusive)
        items_before = page.item_count()
        skip_to: str | None = None
        for entry in entries:
            if (skip_to is not None and entry.key < skip_to) or not scan.shows(entry):
                continue
            group = common_prefix(entry.key, prefix, delimiter)
            if group is None:
                added = page.add_entry(entry.key, entry)
            else:
                added, skip_to = page.add_group(group), successor(group)
            if not added or (group is not None and skip_to is None):
                return
        if len(entries) < batch:
            return
        last = entries[-1]
        # Only the first key of a group is needed, so read small batches while groups are large.
        new_items = page.item_count() - items_before
        batch = min(batch_max if new_items else BATCH_ROWS, ROWS_PER_ITEM * (new_items or batch))
        if skip_to is not None and last.key < skip_to:
            position, is_inclusive = skip_to, True
            continue
        if (following := _finish_key(page, scan, delimiter, last)) is None:
            return
        position, is_inclusive = following


def _finish_key[E: (Entry, ListingRow)](
    page: Page[E], scan: _Scan[E], delimiter: str, last: E
) -> tuple[str, bool] | None:
    """Add the further rows of a batch's last key; return where to go on, or None to stop."""
    rest = scan.rest_of_key(last, page.keys_max + 1)
    # The key's group is still missing if the rows in the batch were hidden.
    if rest and (group := common_prefix(last.key, scan.prefix, delimiter)) is not None:
        after_group = successor(group)
        return (after_group, True) if page.add_group(group) and after_group else None
    return (last.key, False) if all(page.add_entry(one.key, one) for one in rest) else None


def first_position(prefix: str, delimiter: str, start_after: str) -> tuple[str, bool]:
    """Return the key at which a page begins, and whether the page may include that key."""
    group = common_prefix(start_after, prefix, delimiter) if start_after else None
    if group is not None and start_after.startswith(prefix):
        # An earlier page has listed the marker's group; continue after it.
        after_group = successor(group)
        if after_group is not None:
            return after_group, True
    if start_after >= prefix and start_after:
        return start_after, False
    return prefix, True
