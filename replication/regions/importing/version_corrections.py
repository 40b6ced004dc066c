"""Corrects the bytes of a stored version, or marks them as wrong.

The version is written again under its id and date, with its tags, access list and locks. The log
then carries it to the members and to other regions like any other write. The latest write of a key
is its current version, so the newer versions are written again after it, unchanged.

All keep their timestamps. So a correction does not undo what a client has written at a site that
could not be reached, and a bucket's history shows the right bytes for earlier times too.
"""

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace

from replication.bodies import body_reads
from replication.log.errors import WriteIndeterminate
from replication.log.writes import object_writes
from replication.regions.importing.core.import_plan import ListedVersion, SourceObject
from replication.regions.importing.exact_versions import read_key_entries, with_preserved_date
from replication.regions.importing.fetched_objects import ExactCopy, Transfer, import_version
from replication.regions.importing.import_source import Source
from replication.repair import read_repair
from rs3gw.storage.core import write_causes
from rs3gw.storage.core.objects import UNVERIFIED, WRONG_BYTES, Entry
from rs3gw.storage.models import Bucket


def fetch_again(
    source: Source, listed: ListedVersion, bucket: Bucket, stored: Entry, transfer: Transfer
) -> None:
    """Give a stored version the bytes of a version at the source; raises as `import_version`."""

    def save(_: SourceObject, fetched: Entry, inline: bytes | None) -> None:
        def with_fetched_bytes(entry: Entry) -> Entry:
            mark = UNVERIFIED if UNVERIFIED in fetched.headers.imported else ""
            headers = replace(
                entry.headers,
                encryption=fetched.headers.encryption,
                imported=_with_mark(entry.headers.imported, mark),
            )
            # The additional checksums of a client's copy were computed from the wrong bytes.
            entry = replace(entry, headers=headers, checksums={}, checksum_type="")
            return replace(entry, sha256=fetched.sha256, parts=fetched.parts)

        _rewrite(bucket, stored, with_fetched_bytes, inline)

    import_version(source, bucket, listed, transfer, ExactCopy(save, stored.headers.encryption))


def set_mark(bucket: Bucket, stored: Entry, mark: str) -> None:
    """Say in a version's entry what is known of its bytes: `WRONG_BYTES`, `UNVERIFIED`, or ""."""

    def with_mark(entry: Entry) -> Entry:
        imported = _with_mark(entry.headers.imported, mark)
        return replace(entry, headers=replace(entry.headers, imported=imported))

    if with_mark(stored) != stored:
        _fetch_moved_bodies([stored])
        _rewrite(bucket, stored, with_mark)


def write_again(bucket: Bucket, stored: Entry) -> None:
    """Write a version again as it is, so that the log sends it to the other regions once more."""
    _fetch_moved_bodies([stored])
    _rewrite(bucket, stored, lambda entry: entry)


def _with_mark(imported: Mapping[str, str], mark: str) -> dict[str, str]:
    others = {
        name: text for name, text in imported.items() if name not in (UNVERIFIED, WRONG_BYTES)
    }
    return others | {mark: "true"} if mark else others


def _rewrite(
    bucket: Bucket, stored: Entry, change: Callable[[Entry], Entry], inline: bytes | None = None
) -> None:
    """Write a changed version and the newer ones in one transaction, unless it is gone by then."""

    def make(current: Bucket) -> list[Entry]:
        versions = _from_version_on(current, stored)
        return list(map(_for_rewrite, [*map(change, versions[:1]), *versions[1:]]))

    read_repair.prepare_read(bucket, stored.key, is_behind=True)
    _fetch_moved_bodies(_from_version_on(bucket, stored)[1:])
    # The write is stored here, and on its way to the other nodes.
    with suppress(WriteIndeterminate):
        object_writes.write_entries(bucket, stored.key, make, inline, keeps_times=True)


def _from_version_on(bucket: Bucket, stored: Entry) -> list[Entry]:
    """Return a version and the newer ones of its key; nothing if it was deleted or overwritten."""
    entries = sorted(read_key_entries(bucket, stored.key), key=lambda one: (one.is_latest, one.hlc))
    winners = {entry.version_id: entry for entry in entries}
    live = [one for one in entries if one is winners[one.version_id] and not one.is_tombstone]
    for place, entry in enumerate(live):
        if entry.version_id == stored.version_id and entry.contents() == stored.contents():
            return live[place:]
    return []


def _fetch_moved_bodies(entries: list[Entry]) -> None:
    """Bring bodies back from their storage class, which keeps them only for the former write."""
    for entry in entries:
        if entry.headers.tier:
            body_reads.fetch_tiered_bodies(entry)


def _for_rewrite(entry: Entry) -> Entry:
    # With this cause, a standby does not take a delete marker for a new delete.
    cause = write_causes.UNDO if entry.is_delete_marker else ""
    return with_preserved_date(replace(entry, headers=replace(entry.headers, tier="", cause=cause)))
