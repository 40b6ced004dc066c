"""Answers S3 listings of a bucket that is still being imported from MinIO's drives.

The listings show the bucket as it will be after the import. They merge two sources in key order:
the entries (stored versions) in this region's database, called "here", and the catalog, which lists
all versions on MinIO's drives and does not change. Each key is decided once from both sources, so a
key that is copied meanwhile is neither missed nor listed twice.

No key contains a NUL character, so a key with a NUL appended is the first position after a key.

A `ListedVersion` is a version in the catalog, and variables named `listed` hold such versions. A
*group* is a common prefix of an S3 listing. A page's `add_entry` and `add_group` return False if
the page is full.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import dropwhile
from typing import TYPE_CHECKING

from rs3gw.importing.buckets import fetch_on_read, import_jobs
from rs3gw.importing.core.import_plan import ListedVersion, Options
from rs3gw.importing.core.version_comparison import merged_versions
from rs3gw.importing.objects.exact_versions import listed_entry, with_preserved_date
from rs3gw.storage import listing, rows, selectors
from rs3gw.storage.core.key_order import Page, common_prefix, successor
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.listing import VersionPage, Visible
from rs3gw.storage.models import Bucket, ObjectVersion

if TYPE_CHECKING:
    from rs3gw.importing.drives.drive_source import DriveSource

# How many keys a walk reads first. The batch is small because the walk jumps past each common
# prefix, and discards the rest of the batch. Each further batch without a jump is twice as large.
FIRST_BATCH_KEYS = 2


def list_keys(
    *,
    bucket: Bucket,
    prefix: str,
    delimiter: str,
    start_after: str,
    max_keys: int,
    is_visible: Visible | None,
) -> Page[Entry]:
    """Return a page of current objects like `listing.list_keys`, with those not yet copied."""
    page: Page[Entry] = Page(keys_max=max_keys)
    if max_keys:
        walk = _Walk(bucket, _source_of(bucket), prefix, is_visible, has_versions=False)
        walk.fill(page, delimiter, start_after)
    return page


def list_versions(  # noqa: PLR0913  (the parameters of a listing)
    *,
    bucket: Bucket,
    prefix: str,
    delimiter: str,
    key_marker: str,
    version_marker: str,
    max_keys: int,
    is_visible: Visible | None,
) -> VersionPage:
    """Return a page of versions like `listing.list_versions`, with those not yet copied."""
    page = VersionPage(keys_max=max_keys)
    if not max_keys:
        return page
    walk = _Walk(bucket, _source_of(bucket), prefix, is_visible, has_versions=True)
    # A page that begins within a key first gets the remaining versions of that key.
    older = walk.older_than(key_marker, version_marker) if version_marker else []
    if all(page.add_entry(key_marker, entry) for entry in older):
        walk.fill(page, delimiter, key_marker)
    return page


def _source_of(bucket: Bucket) -> "DriveSource | None":
    """Return the source of the bucket's open import, or None if the import has ended."""
    job = fetch_on_read.open_import(bucket)
    return import_jobs.open_drives(Options.from_json(job.options)) if job else None


@dataclass(frozen=True, slots=True)
class _Walk:
    """Walks through the merged keys of one listing request.

    Attributes:
        is_visible: An optional filter for the entries.
        has_versions: Whether all versions are listed, or only the current objects.
    """

    bucket: Bucket
    # None if the import has just ended.
    source: "DriveSource | None"
    prefix: str
    is_visible: Visible | None
    has_versions: bool

    def fill(self, page: Page[Entry], delimiter: str, start_after: str) -> None:
        """Add the entries and common prefixes after `start_after` to a page, until it is full."""
        first, is_inclusive = listing.first_position(self.prefix, delimiter, start_after)
        position: str | None = first if is_inclusive else first + "\0"
        while position is not None:
            keys = self._keys_from(position)
            # The walk ends with these keys, unless a group makes it jump past the group's keys.
            position = None
            for key, entries in keys:
                if entries and (group := common_prefix(key, self.prefix, delimiter)) is not None:
                    position = successor(group) if page.add_group(group) else None
                    break
                if not all(page.add_entry(key, entry) for entry in entries):
                    return

    def older_than(self, key: str, version_id: str) -> list[Entry]:
        """Return the versions of a key that a listing shows after the marker `version_id`.

        This also works if a client has just deleted that version, provided that the catalog lists
        it.
        """
        if not key.startswith(self.prefix):
            return []
        here = self._entries([key])[key]
        listed = self.source.versions_of(key) if self.source else []
        shown, listed_ids = self._shown(listed, here), [one.version_id for one in listed]
        if any(one.version_id == version_id for one in shown):
            return list(dropwhile(lambda one: one.version_id != version_id, shown))[1:]
        if version_id in listed_ids:
            # The marker's version was deleted here. The catalog has the oldest version first.
            older = set(listed_ids[: listed_ids.index(version_id)])
            return [one for one in shown if one.version_id in older]
        # The catalog cannot tell the marker's place. If the database knows the version, list all
        # versions of the key rather than miss one.
        return shown if any(one.version_id == version_id for one in here) else []

    def _keys_from(self, first: str) -> Iterator[tuple[str, list[Entry]]]:
        """Yield each key with the prefix from `first` on, with the entries to list for that key."""
        count = FIRST_BATCH_KEYS
        while True:
            at_source = self.source.keys_from(first, count) if self.source else []
            listed = {versions[0].key: versions for versions in at_source}
            names = sorted({*listed, *self._names_here(first, count)})[:count]
            keys = [name for name in names if name.startswith(self.prefix)]
            here = self._entries(keys)
            yield from ((key, self._shown(listed.get(key, []), here[key])) for key in keys)
            if len(keys) < count:
                return
            first, count = keys[-1] + "\0", min(2 * count, selectors.KEYS_PER_BATCH)

    def _names_here(self, first: str, count: int) -> list[str]:
        """Return up to `count` keys in this region's database, from the position `first` on."""
        # PostgreSQL accepts no NUL in a text, so "from KEY + NUL on" is asked as "after KEY".
        bound = {"key__gt": first[:-1]} if first.endswith("\0") else {"key__gte": first}
        names = ObjectVersion.objects.filter(bucket=self.bucket, **bound).order_by("key")
        return list(names.values_list("key", flat=True).distinct()[:count])

    def _entries(self, keys: Sequence[str]) -> dict[str, list[Entry]]:
        """Return the stored entries of these keys, grouped by key."""
        by_key = defaultdict(list)
        for entry in rows.read_entries_of_keys(self.bucket.pk, keys):
            by_key[entry.key].append(entry)
        return by_key

    def _shown(self, listed: Sequence[ListedVersion], here: Sequence[Entry]) -> list[Entry]:
        """Merge one key's versions from the catalog and from here into entries, the newest first.

        A version that cannot be read from the drives has no id in the catalog, and is left out.
        """
        readable = [one for one in listed if one.version_id]
        # `keeps_deleted` keeps the imported versions that the catalog does not list.
        merged = merged_versions(readable, here, keeps_deleted=True)[::-1]
        entries = [
            replace(self._as_entry(one), is_latest=place == 0)
            for place, one in enumerate(merged if self.has_versions else merged[:1])
        ]
        shown = [one for one in entries if self.has_versions or not one.is_delete_marker]
        if self.is_visible is None:
            return shown
        return [one for one in shown if self.is_visible(one)]

    def _as_entry(self, one: Entry | ListedVersion) -> Entry:
        """Return a stored entry as it is, and a catalog's version as the entry it will become."""
        return (
            one if isinstance(one, Entry) else with_preserved_date(listed_entry(self.bucket, one))
        )
