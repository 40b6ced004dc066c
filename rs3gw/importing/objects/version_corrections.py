"""Corrects the bytes of an object version that was imported wrongly, or marks them as wrong.

After objects were copied from MinIO's drives, a job verifies the copies and calls these functions:

- `fetch_again` replaces the wrong bytes (the *body*) of a version.
- `set_mark` marks a version as `WRONG_BYTES`, so that it is not served, or as `UNVERIFIED`, if
  nothing could verify its bytes. A mark is a key in the dictionary `entry.headers.imported`.
- `write_again` resends a correction to other regions (clusters).

All three *rewrite* the version's `Entry`, its metadata: they store it again with the same ID, date,
tags, access list and locks. Replication carries the rewrite to the other nodes and regions.

Suppose a key has the versions v1, v2 and v3, and v2 is wrong. The rewrite keeps their order:

- A write supersedes the writes that its node already knows, so rewriting only v2 would make v2 the
  current version. Therefore the corrected v2 and then the unchanged v3 are written together.
- Between concurrent writes, the later timestamp (`hlc`) wins. A client may have written v4 on a
  node that could not be reached. So that v4 still wins, v2 and v3 get their old timestamps plus
  one, and not the present time. A read of the bucket as of a past time then gets the right bytes.
"""

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace

from replication.log.errors import WriteIndeterminate
from replication.log.writes import object_writes
from replication.repair import read_repair
from rs3gw.bodies import body_reads
from rs3gw.importing.core.import_plan import ListedVersion, SourceObject
from rs3gw.importing.objects.exact_versions import read_key_entries, with_preserved_date
from rs3gw.importing.objects.fetched_objects import ExactCopy, Transfer, import_version
from rs3gw.importing.objects.import_source import Source
from rs3gw.storage.core import write_causes
from rs3gw.storage.core.objects import UNVERIFIED, WRONG_BYTES, Entry
from rs3gw.storage.models import Bucket


def fetch_again(
    source: Source, listed: ListedVersion, bucket: Bucket, stored: Entry, transfer: Transfer
) -> None:
    """Replace the bytes of a stored version with the bytes of the original at the source.

    The stored version keeps its metadata and encryption, and loses its additional S3 checksums,
    such as a CRC32. If a client has meanwhile deleted or overwritten the version, the version is
    left alone, and no error says so. This raises the errors of `import_version`.

    Args:
        source: The store from which the version was imported.
        listed: The original version, as the source lists it.
        stored: The version in `bucket` whose bytes are wrong.
        transfer: Limits the bandwidth and the disk space that the fetch may use, and can abort it.
    """

    # The order of calls is: `import_version` (at the end) downloads the bytes, `save_download`
    # starts the rewrite, and `with_fetched_bytes` changes the entry inside the transaction.
    def save_download(_: SourceObject, fetched: Entry, inline: bytes | None) -> None:
        """Rewrite the stored version with the fetched bytes.

        Args:
            fetched: An entry that refers to the fetched bytes.
            inline: The bytes themselves if the object is so small that they are kept in the
                database; None if they are in files.
        """

        def with_fetched_bytes(entry: Entry) -> Entry:
            """Return the stored entry, changed so that it refers to the fetched bytes."""
            # `WRONG_BYTES` goes away. `UNVERIFIED` is set if nothing could verify the new bytes.
            mark = UNVERIFIED if UNVERIFIED in fetched.headers.imported else ""
            headers = replace(
                entry.headers,
                encryption=fetched.headers.encryption,
                imported=_with_mark(entry.headers.imported, mark),
            )
            # If a client has made this version by copying a wrong object, its additional checksums
            # were computed from the wrong bytes.
            entry = replace(entry, headers=headers, checksums={}, checksum_type="")
            # An entry refers to its bytes by their hash, or by the hashes of its parts.
            return replace(entry, sha256=fetched.sha256, parts=fetched.parts)

        _rewrite(bucket, stored, with_fetched_bytes, inline)

    # With `exact_copy`, `import_version` encrypts the bytes like the stored version, and hands the
    # result to `save_download` instead of writing a new version.
    exact_copy = ExactCopy(save=save_download, encryption=stored.headers.encryption)
    import_version(source, bucket, listed, transfer, exact_copy)


def set_mark(bucket: Bucket, stored: Entry, mark: str) -> None:
    """Mark a stored version with `WRONG_BYTES` or `UNVERIFIED`, or clear both marks with "".

    A version has at most one of the two marks, so the new mark replaces the other.
    """

    def with_mark(entry: Entry) -> Entry:
        imported = _with_mark(entry.headers.imported, mark)
        return replace(entry, headers=replace(entry.headers, imported=imported))

    if with_mark(stored) != stored:
        _recall_tiered_bodies([stored])
        _rewrite(bucket, stored, with_mark)


def write_again(bucket: Bucket, stored: Entry) -> None:
    """Rewrite a version unchanged, so that replication sends the version once more."""
    _recall_tiered_bodies([stored])
    _rewrite(bucket, stored, lambda entry: entry)


def _with_mark(imported: Mapping[str, str], mark: str) -> dict[str, str]:
    """Return `headers.imported` with `mark` as its only mark about the bytes; "" sets no mark."""
    others = {
        name: text for name, text in imported.items() if name not in (UNVERIFIED, WRONG_BYTES)
    }
    return {**others, mark: "true"} if mark else others


def _rewrite(
    bucket: Bucket, stored: Entry, change: Callable[[Entry], Entry], inline: bytes | None = None
) -> None:
    """Apply `change` to a stored version, and rewrite that version and all newer ones atomically.

    Nothing is written if the version was deleted or overwritten in the meantime.

    Args:
        inline: The new bytes of the version, if they are small enough to be kept in the database.
    """

    def make_entries(current_bucket: Bucket) -> list[Entry]:
        """Return the entries to write. This runs inside the transaction."""
        versions = _read_version_and_newer(current_bucket, stored)
        if not versions:
            return []
        to_correct, *newer = versions
        return [_prepare_for_rewrite(entry) for entry in [change(to_correct), *newer]]

    # First catch up on the changes of this key that other nodes have and this node lacks.
    # `is_behind` makes this node ask them even if it believes that it is up to date.
    read_repair.prepare_read(bucket, stored.key, is_behind=True)
    # `[1:]` skips `stored` itself: the caller has either recalled its body or supplied a new one.
    newer_versions = _read_version_and_newer(bucket, stored)[1:]
    _recall_tiered_bodies(newer_versions)
    # `WriteIndeterminate` means that too few nodes have confirmed the write. It is stored on this
    # node all the same, and replication still delivers it to the others.
    with suppress(WriteIndeterminate):
        # `keeps_times` gives each entry the timestamp directly after its old one.
        object_writes.write_entries(bucket, stored.key, make_entries, inline, keeps_times=True)


def _read_version_and_newer(bucket: Bucket, stored: Entry) -> list[Entry]:
    """Return a version and the newer versions of its key, the oldest first.

    The result is empty if the version was deleted or overwritten.
    """
    # Sort by time, but put the key's current version last.
    entries = sorted(
        read_key_entries(bucket, stored.key), key=lambda entry: (entry.is_latest, entry.hlc)
    )
    # After conflicting writes, a version id can have several entries, and the last in this order
    # wins. A tombstone is the entry that a deleted version leaves behind.
    winners = {entry.version_id: entry for entry in entries}
    live = [
        entry for entry in entries if entry is winners[entry.version_id] and not entry.is_tombstone
    ]
    for position, entry in enumerate(live):
        # `contents` gives the hashes and sizes of the bytes, which change in an overwrite.
        if entry.version_id == stored.version_id and entry.contents() == stored.contents():
            return live[position:]
    return []


def _recall_tiered_bodies(entries: list[Entry]) -> None:
    """Bring back the bodies that were moved to an external store (a tier), before a rewrite.

    A body's place in the tier belongs to the original write. A rewritten version cannot refer to
    that place, so its body must be on the nodes again.
    """
    for entry in entries:
        if entry.headers.tier:
            body_reads.fetch_tiered_bodies(entry)


def _prepare_for_rewrite(entry: Entry) -> Entry:
    """Prepare an entry for a rewrite: keep its date, and drop its reference to a storage tier."""
    # `cause` says why a write was made, and is "" for an ordinary write. With `UNDO`, another
    # region does not mistake a rewritten delete marker for a new delete.
    cause = write_causes.UNDO if entry.is_delete_marker else ""
    return with_preserved_date(replace(entry, headers=replace(entry.headers, tier="", cause=cause)))
