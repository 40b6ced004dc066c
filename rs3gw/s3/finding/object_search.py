"""Finds a bucket's current objects by a part of the key, by size and by date."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime
from itertools import compress, islice

from replication.repair import read_repair
from rs3gw.common import clock, database
from rs3gw.s3 import imported_objects, member_access
from rs3gw.s3.finding import index_batches
from rs3gw.s3.finding.core.name_folding import fold
from rs3gw.s3.finding.index_batches import CURRENT, Span, key_after
from rs3gw.storage import rows
from rs3gw.storage.core.key_order import Page, common_prefix, successor
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.listing import Visible
from rs3gw.storage.models import Bucket

CONTAINS_CHARS_MAX = 1024
ENTRIES_PER_QUERY = 128
_ENTRIES = (
    f"SELECT {rows.ENTRY_COLUMNS} FROM storage_objectversion "  # noqa: S608  (our own columns)
    f"WHERE bucket_id = %s AND {CURRENT} AND key IN"
)


@dataclass(frozen=True, slots=True)
class Criteria:
    """What an object must match. Each bound is included, except `modified_before`."""

    contains: str = ""
    size_min: int | None = None
    size_max: int | None = None
    modified_after: datetime | None = None
    modified_before: datetime | None = None

    def problems(self) -> dict[str, str]:
        """Return a message for each field that contradicts another."""
        problems = {}
        if self.size_max is not None and self.size_max < (self.size_min or 0):
            problems["size_max"] = "This is below the smallest size. Swap the two."
        after, before = self.modified_after, self.modified_before
        if after and before and before <= after:
            problems["modified_before"] = "Choose a time after the start of the period."
        return problems


@dataclass(slots=True)
class SearchPage(Page[Entry]):
    """One step of a search. It may be truncated although it is not full, or even empty."""

    # Whole batches only: an exact count would reveal keys that the caller may not see.
    searched_count: int = 0


def search(
    bucket: Bucket,
    criteria: Criteria,
    *,
    prefix: str = "",
    delimiter: str = "",
    start_after: str = "",
    limit: int,
) -> SearchPage:
    """Return the next matches in key order. A `delimiter` groups them as in a listing."""
    # Even with a delimiter, a search tells about the keys inside folders.
    is_visible = member_access.current_actor().listing_filter(bucket, prefix)
    read_repair.prepare_listing(bucket, prefix)
    imported_objects.require_arrived(bucket)
    page = SearchPage(keys_max=limit, next_start_after=start_after)
    _Search(bucket, criteria, prefix, delimiter, is_visible, page).run()
    return page


@dataclass(frozen=True, slots=True)
class _Search:
    bucket: Bucket
    criteria: Criteria
    prefix: str
    delimiter: str
    is_visible: Visible | None
    page: SearchPage

    def run(self) -> None:
        deadline = clock.monotonic() + index_batches.STEP_SECONDS
        page, span = self.page, Span.under(self.bucket, self.prefix)
        while (start := self._start()) is not None:
            span = span.starting_at(start)
            keys, matches = self._read(span)
            if not self._add(matches) or len(keys) < index_batches.BATCH_ROWS:
                return
            page.searched_count += len(keys)
            if clock.monotonic() >= deadline and self._pause(keys):
                return
            span = span.starting_at(key_after(keys[-1]))

    def _group(self, key: str) -> str | None:
        return common_prefix(key, self.prefix, self.delimiter)

    def _start(self) -> str | None:
        """Return the least key after the last listed key or group."""
        last = self.page.next_start_after
        return successor(last) if self._group(last) == last else key_after(last)

    def _read(self, span: Span) -> tuple[list[str], Iterable[str]]:
        """Return the keys of a batch, and those that match."""
        tests = {
            "size_bytes >= %s": self.criteria.size_min,
            "size_bytes <= %s": self.criteria.size_max,
            "last_modified >= %s": _as_stored(self.criteria.modified_after),
            "last_modified < %s": _as_stored(self.criteria.modified_before),
        }
        tests = {test: bound for test, bound in tests.items() if bound is not None}
        columns = ["key", f"({' AND '.join(tests)})"] if tests else ["key"]
        keys, *passed = span.read(columns, index_batches.BATCH_ROWS, list(tests.values()))
        part, candidates = fold(self.criteria.contains), compress(keys, *passed) if tests else keys
        return keys, (key for key in candidates if part in fold(key))

    def _add(self, keys: Iterable[str]) -> bool:
        """Put objects or their groups on the page; return False once it is full."""
        page = self.page
        for entry in self._entries(k for k in keys if self._group(k) != page.next_start_after):
            group = self._group(entry.key)
            if group == page.next_start_after:
                continue
            if not (page.add_group(group) if group else page.add_entry(entry.key, entry)):
                return False
        return True

    def _pause(self, keys: list[str]) -> bool:
        """End the page at the last key of a batch that the caller may see, if there is one."""
        # A key that equals its group would tell the next step that the group is listed.
        last = next(self._entries(key for key in reversed(keys) if self._group(key) != key), None)
        if last is None:
            return False
        if self._group(last.key) != self.page.next_start_after:
            self.page.next_start_after = max(last.key, self.page.next_start_after)
        self.page.is_truncated = True
        return True

    def _entries(self, keys: Iterator[str]) -> Iterator[Entry]:
        """Yield the visible objects with these keys, in the same order."""
        while some := list(islice(keys, ENTRIES_PER_QUERY)):
            found = map(rows.to_entry, database.fetch_where_in(_ENTRIES, [self.bucket.pk], some))
            by_key = {entry.key: entry for entry in filter(self.is_visible, found)}
            yield from (by_key[key] for key in some if key in by_key)


def _as_stored(moment: datetime | None) -> object:
    return database.thread_connection().ops.adapt_datetimefield_value(moment)
