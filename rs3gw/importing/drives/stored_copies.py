"""Verifies and repairs the copy that this region stores of an object from MinIO's drives.

Release 0.5.0 could store wrong bytes when it took over the drives of a stopped MinIO. The copy kept
MinIO's entity tag, which is usually the MD5 of the bytes or of the parts. So the check first hashes
the stored copy. If the MD5s do not give the entity tag, the check reads the "original" from MinIO's
drives, and compares that with the copy and with MinIO's other checksums.

An `Entry` is the metadata of a stored version. Its `headers.imported` may have the mark
`UNVERIFIED` (nothing can verify the bytes) or `WRONG_BYTES` (the version is not served). A
`Transfer` limits the rate of the reads, and can interrupt them.

A `Verdict` is the result of reading an original: its digests, and whether they match what MinIO
recorded. `EventRefused` means here that an original cannot be read or has wrong bytes.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from django.conf import settings

from replication.log.errors import EventRefused
from replication.models import TakenState
from rs3gw.bodies import body_reads
from rs3gw.common.errors import SealError
from rs3gw.importing.core.import_plan import ListedVersion, part_count_of
from rs3gw.importing.drives.core.verification import Verdict
from rs3gw.importing.drives.drive_source import DriveSource
from rs3gw.importing.objects import version_corrections
from rs3gw.importing.objects.fetched_objects import NoRoomForImport, Transfer
from rs3gw.storage.core.checksums import gives_etag
from rs3gw.storage.core.objects import UNVERIFIED, WRONG_BYTES, Entry
from rs3gw.storage.errors import StorageError
from rs3gw.storage.models import Bucket


@dataclass(frozen=True, slots=True)
class StoredCopy:
    """A version stored in this region that should have the bytes of a version on MinIO's drives.

    Attributes:
        originals: The versions on MinIO's drives that have the right bytes, each with the name of
            its bucket. An imported version has one original. A client's copy may have several, or
            none.
    """

    bucket: Bucket
    entry: Entry
    originals: Sequence[tuple[str, ListedVersion]]


def is_verified(copy: StoredCopy, transfer: Transfer) -> bool:
    """Read a copy, and return whether it matches what MinIO recorded. Nothing is changed."""
    md5s = _read_md5s(copy.entry, transfer)
    if md5s is None:
        return False
    if gives_etag(md5s, copy.entry.etag):
        return True
    found = _judge_original(copy, transfer)
    if found is None:
        return False
    _, _, verdict = found
    return verdict.is_verified and _md5s_of(verdict) == md5s


def check_and_repair(copy: StoredCopy, transfer: Transfer) -> TakenState:
    """Verify a stored copy, repair the copy if its bytes are wrong, and return its state.

    The repair fetches the bytes from MinIO's drives again. A wrong copy that cannot be repaired is
    marked with `WRONG_BYTES`, so that it is no longer served.

    Raises:
        Rs3gwError: This region cannot store the correction now, or the transfer was interrupted.
    """
    bucket, entry = copy.bucket, copy.entry
    md5s = _read_md5s(entry, transfer)
    # The usual case: the stored bytes give the entity tag.
    if md5s is not None and gives_etag(md5s, entry.etag):
        return _mark(copy, TakenState.VERIFIED)
    # Otherwise compare the copy with an original, and fetch the original if they differ.
    if found := _judge_original(copy, transfer):
        source, listed, verdict = found
        if _md5s_of(verdict) == md5s:
            return _mark(
                copy, TakenState.VERIFIED if verdict.is_verified else TakenState.UNVERIFIED
            )
        # If the fetch fails or finds no room, the copy is marked below until a check repairs it.
        with suppress(EventRefused, NoRoomForImport):
            version_corrections.fetch_again(source, listed, bucket, entry, transfer)
            return TakenState.REPAIRED if verdict.is_verified else TakenState.UNVERIFIED
    # The copy was neither confirmed nor repaired. If it cannot be read now, its mark stays.
    if md5s is None:
        return TakenState.WRONG if WRONG_BYTES in entry.headers.imported else TakenState.UNVERIFIED
    is_wrong = found is not None or _should_give_etag(copy)
    return _mark(copy, TakenState.WRONG if is_wrong else TakenState.UNVERIFIED)


def _mark(copy: StoredCopy, state: TakenState) -> TakenState:
    """Set or clear the mark `WRONG_BYTES` on a copy according to its state; return that state.

    The bytes stay as they are. A copy that is not wrong and has no such mark needs no write.
    """
    if state is TakenState.WRONG:
        version_corrections.set_mark(copy.bucket, copy.entry, WRONG_BYTES)
    elif WRONG_BYTES in copy.entry.headers.imported:
        mark = UNVERIFIED if state is TakenState.UNVERIFIED else ""
        version_corrections.set_mark(copy.bucket, copy.entry, mark)
    return state


def _read_md5s(entry: Entry, transfer: Transfer) -> list[str] | None:
    """Read a stored version, and return the MD5s that should give its entity tag.

    The result is None if this region cannot read or decrypt the bytes now.
    """
    try:
        return body_reads.stored_md5s(entry, pace=transfer.read_stored)
    except (StorageError, SealError):
        return None


def _judge_original(
    copy: StoredCopy, transfer: Transfer
) -> tuple[DriveSource, ListedVersion, Verdict] | None:
    """Read and verify a copy's originals in turn, and return the first usable original.

    The result is the original's source, its version and its verdict. It is None if every original
    is unreadable or contradicts what MinIO recorded.
    """
    for bucket, listed in copy.originals:
        source = DriveSource(bucket)
        with suppress(EventRefused):
            return source, listed, source.judge(listed, transfer.read)
    return None


def _md5s_of(verdict: Verdict) -> list[str]:
    return [part.md5 for part in verdict.digests]


def can_prove_wrong() -> bool:
    """Return whether a mismatch with the entity tag proves a copy from these drives wrong."""
    # A mismatch proves nothing if MinIO made random entity tags. Nor does it count for a MinIO with
    # one drive: it has no erasure-coded shards that release 0.5.0 could have mixed up, and that
    # release compared the bytes with MinIO's own checksums there.
    return not settings.RS3GW_MINIO_RANDOM_ETAGS and len(settings.RS3GW_MINIO_DRIVES) != 1


def _should_give_etag(copy: StoredCopy) -> bool:
    """Return whether a copy's entity tag must be the MD5 of its bytes or of its parts.

    If so, a mismatch proves that the copy is wrong, even if no original can be read.
    """
    entry = copy.entry
    if not can_prove_wrong():
        return False
    if UNVERIFIED in entry.headers.imported or part_count_of(entry.etag) != len(entry.parts):
        return False
    if not entry.headers.encryption:
        return True
    # An object that MinIO had encrypted may have any entity tag. Only MinIO's files tell whether
    # the encryption was MinIO's or was added here.
    heads = (DriveSource(name).head(one.key, one.version_id) for name, one in copy.originals)
    return any(head is not None and head.has_md5 for head in heads)
