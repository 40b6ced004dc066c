"""Compares the versions of a key here with those at the source of an exact import.

Imported versions are ordered by their dates at the source. What clients wrote here stays above
them, whenever they arrive.
"""

from collections.abc import Iterable, Mapping, Sequence
from itertools import takewhile

from replication.regions.importing.core.import_plan import Listed
from rs3gw.storage.core.objects import MODIFIED_MS, NULL_VERSION, Entry


def is_imported(entry: Entry) -> bool:
    return "etag" in entry.headers.imported


def rank(entry: Entry) -> tuple[bool, float]:
    """Return the sort key of a version within its key; the greatest is the current version."""
    return not is_imported(entry), entry.last_modified.timestamp()


def by_id(entries: Iterable[Entry]) -> dict[str, Entry]:
    """Return the value that counts for each version id: a client's write beats the import's."""
    ordered = sorted(entries, key=lambda entry: (not is_imported(entry), entry.hlc))
    return {entry.version_id: entry for entry in ordered}


def in_order(entries: Iterable[Entry]) -> list[Entry]:
    """Return the versions that are not deleted, in the order that they should have."""
    live = [entry for entry in by_id(entries).values() if not entry.is_tombstone]
    return sorted(live, key=lambda entry: (rank(entry), entry.hlc))


def misplaced(entries: Sequence[Entry]) -> list[Entry]:
    """Return what must be written again, in this order, to put the versions of a key in order."""
    if not any(map(is_imported, entries)):
        return []
    last = {entry.version_id: entry for entry in sorted(entries, key=lambda entry: entry.hlc)}
    stored = iter(sorted(last.values(), key=lambda entry: entry.hlc))
    wanted = in_order(entries)
    # `in` consumes the iterator, so this counts the versions that are in order already.
    placed = len(list(takewhile(lambda entry: entry in stored, wanted)))
    # The import may have raced with a delete on another node.
    deletes = [e for e in by_id(entries).values() if e.is_tombstone and e != last[e.version_id]]
    return deletes + wanted[placed:]


def is_missing(listed: Listed, local: Mapping[str, Entry]) -> bool:
    """Return whether a version of the source is to be fetched; `local` is from `by_id`."""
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


def gone(listed: Iterable[Listed], entries: Iterable[Entry]) -> list[Entry]:
    """Return the imported versions that the source no longer lists."""
    listed_ids = {one.version_id for one in listed}
    return [e for e in in_order(entries) if is_imported(e) and e.version_id not in listed_ids]
