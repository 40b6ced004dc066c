"""Answers S3 listings of a bucket that is still being imported from MinIO's drives.

Clients use such a bucket while its objects are copied, so a listing must also show the objects that
have not arrived yet. The S3 list operations then call `list_keys` and `list_versions` of this
module, in place of those of `storage.listing`. Both functions merge two lists in key order:

- The *catalog* lists all versions on MinIO's drives, each as a `ListedVersion`, and does not
  change. A `DriveSource` reads it.
- This cluster's database, called *here*, has an `Entry` for each version that was already copied or
  that a client has written. It also has *tombstones*: entries that record a deleted version, and
  are never shown.

A copied version is in both lists, and the merge shows it once. So a version that is copied during
a listing is neither missed nor listed twice.

A *group* is a common prefix of an S3 listing, such as "photos/".
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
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

# A listing reads keys in batches, and this is the size of the first batch. It is small because the
# listing jumps past all keys of a group as soon as it meets the first, and then discards the rest
# of the batch. Each further batch without a jump is twice as large.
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
    """Return a page of current objects (ListObjects), including those not yet copied."""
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
    """Return a page of versions (ListObjectVersions), including those not yet copied."""
    page = VersionPage(keys_max=max_keys)
    if not max_keys:
        return page
    walk = _Walk(bucket, _source_of(bucket), prefix, is_visible, has_versions=True)
    # A page that begins within a key first gets the remaining versions of that key.
    older = walk.older_than(key_marker, version_marker) if version_marker else []
    if _add_entries(page, key_marker, older):
        walk.fill(page, delimiter, start_after=key_marker)
    return page


def _add_entries(page: Page[Entry], key: str, entries: Sequence[Entry]) -> bool:
    """Add a key's entries to a page until the page is full; return whether all of them fitted."""
    return all(page.add_entry(key, entry) for entry in entries)


def _source_of(bucket: Bucket) -> DriveSource | None:
    """Return the reader of the catalog for the bucket's import; None if the import has ended."""
    job = fetch_on_read.open_import(bucket)
    return import_jobs.open_drives(Options.from_json(job.options)) if job else None


@dataclass(frozen=True, slots=True)
class _Walk:
    """Walks through the merged keys of one listing request.

    The walk goes on from a *position*, which is an inclusive lower bound for the next key.
    No key contains a NUL character, so the position just after a key is that key plus a NUL.

    Attributes:
        is_visible: Returns whether the client may see an entry; None if all entries may be shown.
        has_versions: Whether all versions are listed, or only the current objects.
    """

    bucket: Bucket
    # None if the import has just ended. The walk then lists only the database.
    source: DriveSource | None
    prefix: str
    is_visible: Visible | None
    has_versions: bool

    def fill(self, page: Page[Entry], delimiter: str, start_after: str) -> None:
        """Add the entries and common prefixes after `start_after` to a page, until it is full."""
        first, is_inclusive = listing.first_position(self.prefix, delimiter, start_after)
        position: str | None = first if is_inclusive else first + "\0"
        while position is not None:
            position = self._fill_to_next_group(page, delimiter, position)

    def _fill_to_next_group(self, page: Page[Entry], delimiter: str, first: str) -> str | None:
        """Add entries to a page, from the position `first` up to and including the next group.

        Return the position after all keys of that group, where the walk continues. Return None if
        the page is full, or no key can follow.
        """
        for key, entries in self._keys_from(first):
            # A key with nothing to show, such as a deleted key, must not make its group appear.
            if not entries:
                continue
            group = common_prefix(key, self.prefix, delimiter)
            if group is not None:
                # `add_group` returns False if the page is full.
                return successor(group) if page.add_group(group) else None
            if not _add_entries(page, key, entries):
                return None
        return None

    def older_than(self, key: str, version_id: str) -> list[Entry]:
        """Return the versions of a key that a listing shows after the marker `version_id`.

        These are the older versions, the newest first. They are also found if a client has deleted
        the marker's version since the last page, provided that the catalog lists that version.
        """
        if not key.startswith(self.prefix):
            return []
        here = self._entries_here([key])[key]
        in_catalog = self.source.versions_of(key) if self.source else []
        shown = self._entries_to_show(in_catalog, here)
        shown_ids = [entry.version_id for entry in shown]
        if version_id in shown_ids:
            return shown[shown_ids.index(version_id) + 1 :]
        catalog_ids = [version.version_id for version in in_catalog]
        if version_id in catalog_ids:
            # The marker's version was deleted here. The catalog has the oldest version first.
            older_ids = set(catalog_ids[: catalog_ids.index(version_id)])
            return [entry for entry in shown if entry.version_id in older_ids]
        # The marker's place is unknown. If the database has that version as a tombstone, or as an
        # entry that `is_visible` rejects, show all versions rather than miss one. If the version is
        # not known at all, show none, so that the listing goes on with the next key.
        return shown if any(entry.version_id == version_id for entry in here) else []

    def _keys_from(self, first: str) -> Iterator[tuple[str, list[Entry]]]:
        """Yield each key with the prefix from `first` on, with the entries to list for that key."""
        count = FIRST_BATCH_KEYS
        while True:
            # Take the next `count` keys of each list, and keep the first `count` of their union.
            # The source returns one list of versions for each key.
            at_source = self.source.keys_from(first, count) if self.source else []
            catalog_by_key = {versions[0].key: versions for versions in at_source}
            next_keys = sorted({*catalog_by_key, *self._keys_here(first, count)})[:count]
            keys = [key for key in next_keys if key.startswith(self.prefix)]
            here = self._entries_here(keys)
            for key in keys:
                yield key, self._entries_to_show(catalog_by_key.get(key, []), here[key])
            if len(keys) < count:
                # The batch has reached the end of the bucket, or of the prefix.
                return
            first, count = keys[-1] + "\0", min(2 * count, selectors.KEYS_PER_BATCH)

    def _keys_here(self, first: str, count: int) -> list[str]:
        """Return up to `count` keys in this cluster's database, from the position `first` on."""
        # PostgreSQL accepts no NUL in a text, so "from KEY + NUL on" is asked as "after KEY".
        bound = {"key__gt": first[:-1]} if first.endswith("\0") else {"key__gte": first}
        versions = ObjectVersion.objects.filter(bucket=self.bucket, **bound).order_by("key")
        return list(versions.values_list("key", flat=True).distinct()[:count])

    def _entries_here(self, keys: Sequence[str]) -> dict[str, list[Entry]]:
        """Return the stored entries of the given keys, grouped by key; [] for a key without any."""
        by_key = defaultdict(list)
        for entry in rows.read_entries_of_keys(self.bucket.pk, keys):
            by_key[entry.key].append(entry)
        return by_key

    def _entries_to_show(
        self, in_catalog: Sequence[ListedVersion], here: Sequence[Entry]
    ) -> list[Entry]:
        """Merge one key's versions from the catalog and from here into entries, the newest first.

        A version that cannot be read from the drives has no id in the catalog, and is left out.
        Without `has_versions`, the result has only the newest version, unless that is a delete
        marker. Entries that `is_visible` rejects are left out too.
        """
        readable = [version for version in in_catalog if version.version_id]
        # The merge has each version id once: as an `Entry` if the version is stored here, and as a
        # `ListedVersion` if it has yet to be copied. Versions that clients have written here count
        # as newer than all of MinIO's, and a version that a client has deleted is left out. With
        # `keeps_unlisted_copies`, a copied version is shown even if the catalog does not have it.
        oldest_first = merged_versions(readable, here, keeps_unlisted_copies=True)
        newest_first = oldest_first[::-1]
        entries = [
            replace(self._as_entry(version), is_latest=place == 0)
            for place, version in enumerate(newest_first if self.has_versions else newest_first[:1])
        ]
        shown = [entry for entry in entries if self.has_versions or not entry.is_delete_marker]
        if self.is_visible is None:
            return shown
        return [entry for entry in shown if self.is_visible(entry)]

    def _as_entry(self, version: Entry | ListedVersion) -> Entry:
        """Convert a `ListedVersion` to an unsaved `Entry`; return a stored `Entry` unchanged."""
        if isinstance(version, Entry):
            return version
        # The entry has the modification date that the version had in MinIO.
        return with_preserved_date(listed_entry(self.bucket, version))
