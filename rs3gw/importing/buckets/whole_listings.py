"""Lists a bucket that is being imported: with the objects that have not arrived, or not at all.

A client such as `aws s3 sync --delete` takes a key that is not listed for deleted. So `list_keys`
and `list_versions` take the place of those of `storage.listing` during an import. They merge the
source's listing with the database ("here") in key order, and raise a 503 error if the source cannot
give its part. A version that is copied during a listing is neither missed nor listed twice.

A *group* is a common prefix of an S3 listing, such as "photos/".
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace

from replication.models import CopyJob
from rs3gw.importing.buckets import fetch_on_read, source_listings
from rs3gw.importing.buckets.source_listings import Query, SourceTooSlow
from rs3gw.importing.core.import_plan import ListedVersion, Options
from rs3gw.importing.objects.exact_versions import listed_entry, with_preserved_date
from rs3gw.storage import listing, rows, selectors
from rs3gw.storage.core.key_order import Page, common_prefix, successor
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.listing import VersionPage, Visible
from rs3gw.storage.models import Bucket, ObjectVersion

# A listing reads keys in batches, and this is the size of the first batch. It is small because the
# listing jumps past all keys of a group as soon as it meets the first, and then discards the rest
# of the batch. Each further batch without a jump is twice as large.
FIRST_BATCH_KEYS = 2


def list_keys(
    *,
    bucket: Bucket,
    prefix: str = "",
    delimiter: str = "",
    start_after: str = "",
    max_keys: int = 1000,
    is_visible: Visible | None = None,
) -> Page[Entry]:
    """Return a page of current objects (ListObjects), including those not yet copied."""
    job = _import_to_merge(bucket, has_versions=False)
    if job is None or not max_keys:
        return listing.list_keys(
            bucket=bucket,
            prefix=prefix,
            delimiter=delimiter,
            start_after=start_after,
            max_keys=max_keys,
            is_visible=is_visible,
        )
    page: Page[Entry] = Page(keys_max=max_keys)
    query = Query(bucket, prefix, delimiter, start_after, max_keys, has_versions=False)
    _Walk(job, query, is_visible).fill(page)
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
    """Return a page of versions (ListObjectVersions), including those not yet copied."""
    job = _import_to_merge(bucket, has_versions=True)
    if job is None or not max_keys:
        return listing.list_versions(
            bucket=bucket,
            prefix=prefix,
            delimiter=delimiter,
            key_marker=key_marker,
            version_marker=version_marker,
            max_keys=max_keys,
            is_visible=is_visible,
        )
    page = VersionPage(keys_max=max_keys)
    query = Query(bucket, prefix, delimiter, key_marker, max_keys, has_versions=True)
    walk = _Walk(job, query, is_visible)
    # A page that begins within a key first gets the remaining versions of that key.
    older = walk.older_than(key_marker, version_marker) if version_marker else []
    if _add_entries(page, key_marker, older):
        walk.fill(page)
    return page


def _import_to_merge(bucket: Bucket, *, has_versions: bool) -> CopyJob | None:
    """Return the import whose source completes a listing; None if the database has everything.

    Raises:
        NotArrived: The source cannot stand in for what has not been copied.
    """
    job = fetch_on_read.open_import(bucket)
    draws_ids = job is not None and not Options.from_json(job.options).is_exact
    if job is None or (has_versions and draws_ids and bucket.versioning):
        fetch_on_read.require_arrived(bucket)
    return job


def _add_entries(page: Page[Entry], key: str, entries: Sequence[Entry]) -> bool:
    """Add a key's entries to a page until the page is full; return whether all of them fitted."""
    return all(page.add_entry(key, entry) for entry in entries)


class _Walk:
    """Walks through the merged keys of one listing request.

    The walk goes on from a *position*, which is an inclusive lower bound for the next key.
    No key contains a NUL character, so the position just after a key is that key plus a NUL.
    """

    def __init__(self, job: CopyJob, query: Query, is_visible: Visible | None) -> None:
        self._job, self._query, self._is_visible = job, query, is_visible
        self._source = source_listings.open_listing(job, query)

    def fill(self, page: Page[Entry]) -> None:
        """Add entries and groups to a page, until it is full or a slow source cuts it short."""
        query = self._query
        first, is_inclusive = listing.first_position(
            query.prefix, query.delimiter, query.start_after
        )
        position: str | None = first if is_inclusive else first + "\0"
        try:
            while position is not None:
                position = self._fill_to_next_group(page, position)
        except SourceTooSlow:
            if not page.item_count():
                raise
            page.is_truncated = True

    def _fill_to_next_group(self, page: Page[Entry], first: str) -> str | None:
        """Add entries to a page, from the position `first` up to and including the next group.

        Return the position after all keys of that group, where the walk continues. Return None if
        the page is full, or no key can follow.
        """
        for key, listed, here in self._keys_from(first):
            if self._source.is_group(key):
                is_full = self._has_entries_in(key) and not page.add_group(key)
                return None if is_full else successor(key)
            entries = self._entries_to_show(key, listed, here)
            group = common_prefix(key, self._query.prefix, self._query.delimiter)
            # A key with nothing to show, such as a deleted key, must not make its group appear.
            if group is not None and entries:
                return successor(group) if page.add_group(group) else None
            if not _add_entries(page, key, entries):
                return None
        return None

    def _has_entries_in(self, group: str) -> bool:
        """Return whether a group of the source has a key that clients have not deleted here."""
        if not any(key.startswith(group) for key in self._keys_here(group, 1)):
            return True
        bucket = self._query.bucket
        here = listing.list_keys(
            bucket=bucket, prefix=group, max_keys=1, is_visible=self._is_visible
        )
        if here.entries:
            return True
        query = replace(self._query, prefix=group, delimiter="", start_after="", keys_max=1)
        inside = _Walk(self._job, query, self._is_visible)
        return any(inside._entries_to_show(*found) for found in inside._keys_from(group))

    def older_than(self, key: str, version_id: str) -> list[Entry]:
        """Return the versions of a key that a listing shows after the marker `version_id`.

        These are the older versions, the newest first. They are also found if a client has deleted
        the marker's version since the last page, provided that the source lists that version.
        """
        if not key.startswith(self._query.prefix):
            return []
        here = self._entries_here([key])[key]
        listed = self._source.versions_of(key)
        shown = self._entries_to_show(key, listed, here)
        shown_ids = [entry.version_id for entry in shown]
        if version_id in shown_ids:
            return shown[shown_ids.index(version_id) + 1 :]
        listed_ids = [version.version_id for version in listed]
        if version_id in listed_ids:
            # The marker's version was deleted here. The source has the oldest version first.
            older_ids = set(listed_ids[: listed_ids.index(version_id)])
            return [entry for entry in shown if entry.version_id in older_ids]
        # The marker's place is unknown, so show all versions rather than miss one.
        return shown

    def _keys_from(self, first: str) -> Iterator[tuple[str, list[ListedVersion], list[Entry]]]:
        """Yield each key with the prefix from `first` on, with its versions there and here."""
        count = FIRST_BATCH_KEYS
        while True:
            # Take the next `count` keys of each list, and keep the first `count` of their union.
            listed = {one[0].key: one for one in self._source.keys_from(first, count)}
            next_keys = sorted({*listed, *self._keys_here(first, count)})[:count]
            keys = [key for key in next_keys if key.startswith(self._query.prefix)]
            here = self._entries_here(keys)
            for key in keys:
                yield key, listed.get(key, []), here[key]
            if len(keys) < count:
                # The batch has reached the end of the bucket, or of the prefix.
                return
            first, count = keys[-1] + "\0", min(2 * count, selectors.KEYS_PER_BATCH)

    def _keys_here(self, first: str, count: int) -> list[str]:
        """Return up to `count` keys in this cluster's database, from the position `first` on."""
        # PostgreSQL accepts no NUL in a text, so "from KEY + NUL on" is asked as "after KEY".
        bound = {"key__gt": first[:-1]} if first.endswith("\0") else {"key__gte": first}
        versions = ObjectVersion.objects.filter(bucket=self._query.bucket, **bound).order_by("key")
        return list(versions.values_list("key", flat=True).distinct()[:count])

    def _entries_here(self, keys: Sequence[str]) -> dict[str, list[Entry]]:
        """Return the stored entries of the given keys, grouped by key; [] for a key without any."""
        by_key = defaultdict(list)
        for entry in rows.read_entries_of_keys(self._query.bucket.pk, keys):
            by_key[entry.key].append(entry)
        return by_key

    def _entries_to_show(
        self, key: str, listed: Sequence[ListedVersion], here: Sequence[Entry]
    ) -> list[Entry]:
        """Return the entries that the listing shows for a key, the newest first."""
        has_versions = self._query.has_versions
        newest_first = self._source.merge(key, listed, here)[::-1]
        entries = [
            replace(self._as_entry(version), is_latest=place == 0)
            for place, version in enumerate(newest_first if has_versions else newest_first[:1])
        ]
        shown = [entry for entry in entries if has_versions or not entry.is_delete_marker]
        return shown if self._is_visible is None else list(filter(self._is_visible, shown))

    def _as_entry(self, version: Entry | ListedVersion) -> Entry:
        """Convert a `ListedVersion` to an unsaved `Entry`; return a stored `Entry` unchanged."""
        if isinstance(version, Entry):
            return version
        # The entry has the modification date that the version has at the source.
        return with_preserved_date(listed_entry(self._query.bucket, version))
