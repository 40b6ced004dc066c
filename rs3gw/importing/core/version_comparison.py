"""Compares the versions of a key here with those at the source of an exact import.

An exact import copies all versions from another store with their ids and dates. A `ListedVersion`
is a version at the source. An `Entry` is a version stored here, or the tombstone of a deleted
version, and its `hlc` is the logical time of its write. Imported versions are ordered by their
dates at the source. What clients wrote here stays above them, whenever they arrive.
"""

from collections.abc import Iterable, Mapping, Sequence
from itertools import takewhile

from rs3gw.importing.core.import_plan import ListedVersion
from rs3gw.storage.core.objects import MODIFIED_MS, NULL_VERSION, Entry


def is_imported(entry: Entry) -> bool:
    """Return whether an import wrote the entry, rather than a client of this region."""
    return "etag" in entry.headers.imported


def version_sort_key(entry: Entry) -> tuple[bool, float]:
    """Return the sort key of a version within its key; the greatest is the current version."""
    return not is_imported(entry), entry.last_modified.timestamp()


def entries_by_version_id(entries: Iterable[Entry]) -> dict[str, Entry]:
    """Return the winning value for each version id: a client's write beats the import's."""
    ordered = sorted(entries, key=lambda entry: (not is_imported(entry), entry.hlc))
    return {entry.version_id: entry for entry in ordered}


def ordered_live_versions(entries: Iterable[Entry]) -> list[Entry]:
    """Return the versions that are not deleted, in the order that they should have."""
    live = [entry for entry in entries_by_version_id(entries).values() if not entry.is_tombstone]
    return sorted(live, key=lambda entry: (version_sort_key(entry), entry.hlc))


def out_of_order_versions(entries: Sequence[Entry]) -> list[Entry]:
    """Return the versions to rewrite, in this order, to restore a key's version order."""
    if not any(map(is_imported, entries)):
        return []
    last = {entry.version_id: entry for entry in sorted(entries, key=lambda entry: entry.hlc)}
    stored = iter(sorted(last.values(), key=lambda entry: entry.hlc))
    wanted = ordered_live_versions(entries)
    # `in` consumes the iterator, so this counts the versions that are in order already.
    placed = len(list(takewhile(lambda entry: entry in stored, wanted)))
    # The import may have raced with a delete on another node.
    deletes = [
        e
        for e in entries_by_version_id(entries).values()
        if e.is_tombstone and e != last[e.version_id]
    ]
    return deletes + wanted[placed:]


def is_missing(listed: ListedVersion, local: Mapping[str, Entry]) -> bool:
    """Return whether a source version must be fetched; `local` is from `entries_by_version_id`."""
    entry = local.get(listed.version_id)
    if entry is None:
        return True
    if not is_imported(entry) or entry.is_tombstone:
        return is_imported(entry)
    if listed.version_id != NULL_VERSION:
        return False
    # Only this version can be overwritten. HTTP headers have only whole seconds.
    age = listed.modified_ms // 1000 - int(entry.headers.imported.get(MODIFIED_MS, 0)) // 1000
    return age > 0 or (age == 0 and entry.headers.imported["etag"] != listed.mark["etag"])


def merged_versions(
    listed: Sequence[ListedVersion], entries: Sequence[Entry], *, keeps_unlisted_copies: bool
) -> list[Entry | ListedVersion]:
    """Return the versions that a key has once it is imported, the oldest first.

    Args:
        keeps_unlisted_copies: Whether an imported version stays although `listed` lacks it.
    """
    local = entries_by_version_id(entries)
    places = {one.version_id: place for place, one in enumerate(listed)}
    missing = {one.version_id: one for one in listed if is_missing(one, local)}
    here = [
        entry
        for entry in ordered_live_versions(entries)
        if entry.version_id not in missing
        and (keeps_unlisted_copies or not is_imported(entry) or entry.version_id in places)
    ]

    def order(one: Entry | ListedVersion) -> tuple[bool, int, int]:
        if isinstance(one, ListedVersion):
            return False, one.modified_ms, places[one.version_id]
        if not is_imported(one):
            return True, 0, 0
        return False, round(one.last_modified.timestamp() * 1000), places.get(one.version_id, -1)

    return sorted([*here, *missing.values()], key=order)


def has_newer_unversioned(listed: Iterable[ListedVersion], entries: Iterable[Entry]) -> bool:
    """Return whether a client's `null` version here hides a later `null` version at the source.

    Both have the same version id, and a client's write always wins, so the later write at the
    source can never be imported.
    """
    ours = entries_by_version_id(entries).get(NULL_VERSION)
    if ours is None or is_imported(ours):
        return False
    written_ms = ours.last_modified.timestamp() * 1000
    return any(one.version_id == NULL_VERSION and one.modified_ms > written_ms for one in listed)


def deleted_at_source(listed: Iterable[ListedVersion], entries: Iterable[Entry]) -> list[Entry]:
    """Return the imported versions that the source no longer lists."""
    listed_ids = {one.version_id for one in listed}
    return [
        e
        for e in ordered_live_versions(entries)
        if is_imported(e) and e.version_id not in listed_ids
    ]
