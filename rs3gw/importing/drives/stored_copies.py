"""Verifies and repairs an object version that was copied from the drives of a stopped MinIO.

rs3gw can start on MinIO's drives, and import their objects. The *copy* is the version that this
region (cluster) then stores, and the *original* is the version on MinIO's drives. Release 0.5.0 of
rs3gw could store a copy with wrong bytes. So the job that checks the imported objects calls
`check_and_repair`, and `is_verified` is called before MinIO's files are deleted.

Both functions work in two stages:

1. Hash the copy. The copy has kept MinIO's entity tag (ETag), which is usually made from the MD5
   of the bytes or of the parts. If the MD5s give that entity tag, the copy is right.
2. Otherwise read the original, verify the original against the checksums that MinIO recorded, and
   compare its MD5s with those of the copy.

`check_and_repair` records its finding in two ways:

- It returns a `TakenState`, such as `TakenState.REPAIRED`, for the report to the operator.
- It may change the copy's *mark*, a key in the dictionary `entry.headers.imported`. A copy has at
  most one mark: `WRONG_BYTES` (do not serve the copy) or `UNVERIFIED` (nothing could verify it).

The parameter `transfer` limits the rate of the reads from MinIO's drives, and can abort any read.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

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
        entry: The metadata of the stored version.
        originals: The versions on MinIO's drives that have the right bytes, each with the name of
            its bucket. An imported version has one original. A version that a client has made by
            copying may have several, or none.
    """

    bucket: Bucket
    entry: Entry
    originals: Sequence[tuple[str, ListedVersion]]


class _Original(NamedTuple):
    """A version on MinIO's drives that has been read, and does not contradict MinIO's checksums.

    Attributes:
        verdict: The digests of the bytes that were read. `verdict.is_verified` is True if they
            match what MinIO recorded, and False if MinIO recorded nothing to compare them with.
    """

    source: DriveSource
    version: ListedVersion
    verdict: Verdict

    @property
    def md5s(self) -> list[str]:
        """The MD5 of each part if the entity tag is a multipart tag, else the object's MD5."""
        return [part.md5 for part in self.verdict.digests]


def is_verified(copy: StoredCopy, transfer: Transfer) -> bool:
    """Read a copy, and return whether its bytes are proven right. Nothing is changed.

    False does not prove the copy wrong. It is also the result if the copy cannot be read, or if
    neither the entity tag nor a verified original can confirm its bytes.
    """
    copy_md5s = _read_stored_md5s(copy.entry, transfer)
    if copy_md5s is None:
        return False
    if gives_etag(copy_md5s, copy.entry.etag):
        return True
    original = _first_usable_original(copy, transfer)
    if original is None:
        return False
    return original.verdict.is_verified and original.md5s == copy_md5s


def check_and_repair(copy: StoredCopy, transfer: Transfer) -> TakenState:
    """Verify a stored copy, repair the copy if its bytes are wrong, and return its state.

    The repair fetches the bytes from MinIO's drives again.

    Returns:
        One of these values of `TakenState`:

        - `VERIFIED`: The copy matches its entity tag, or a verified original.
        - `REPAIRED`: The copy was replaced with a verified original.
        - `WRONG`: The copy counts as wrong, and was not repaired. It has the mark `WRONG_BYTES`.
        - `UNVERIFIED`: Nothing proves the bytes that are stored now right or wrong. They may have
          just been replaced: a copy that differs from an unverified original is fetched again too.

    Raises:
        Rs3gwError: This region cannot store the correction now, or the transfer was interrupted.
    """
    bucket, entry = copy.bucket, copy.entry
    copy_md5s = _read_stored_md5s(entry, transfer)
    # Stage 1, the usual case: the stored bytes give the entity tag.
    if copy_md5s is not None and gives_etag(copy_md5s, entry.etag):
        return _mark_and_return(copy, TakenState.VERIFIED)

    # Stage 2: compare the copy with an original.
    original = _first_usable_original(copy, transfer)
    if original is not None:
        source, version, verdict = original
        if original.md5s == copy_md5s:
            state = TakenState.VERIFIED if verdict.is_verified else TakenState.UNVERIFIED
            return _mark_and_return(copy, state)
        # The copy differs or is unreadable, so repair it. `fetch_again` also updates the mark. If
        # the fetch fails (`EventRefused`) or finds no room, the code below decides the state.
        with suppress(EventRefused, NoRoomForImport):
            version_corrections.fetch_again(source, version, bucket, entry, transfer)
            return TakenState.REPAIRED if verdict.is_verified else TakenState.UNVERIFIED

    # The copy was neither confirmed nor repaired. Decide whether it counts as wrong.
    if copy_md5s is None:
        # The copy is unreadable, so nothing new is known. Its present mark stays, and decides.
        return TakenState.WRONG if WRONG_BYTES in entry.headers.imported else TakenState.UNVERIFIED
    # If there is an original, its bytes differ from the copy's, and the repair has failed. The copy
    # then counts as wrong even if the original is unverified, because it should have MinIO's bytes.
    # Without an original, only the entity tag is left, which the copy has failed to match.
    differs_from_original = original is not None
    is_wrong = differs_from_original or _must_match_etag(copy)
    return _mark_and_return(copy, TakenState.WRONG if is_wrong else TakenState.UNVERIFIED)


def _mark_and_return(copy: StoredCopy, state: TakenState) -> TakenState:
    """Set or clear the mark `WRONG_BYTES` on a copy according to its state; return that state.

    A copy that is not wrong, and was not marked as wrong, is left alone.
    """
    if state is TakenState.WRONG:
        version_corrections.set_mark(copy.bucket, copy.entry, WRONG_BYTES)
    elif WRONG_BYTES in copy.entry.headers.imported:
        # The new mark replaces `WRONG_BYTES`, and "" leaves the copy without a mark.
        mark = UNVERIFIED if state is TakenState.UNVERIFIED else ""
        version_corrections.set_mark(copy.bucket, copy.entry, mark)
    return state


def _read_stored_md5s(entry: Entry, transfer: Transfer) -> list[str] | None:
    """Read a stored version, and return the MD5s that should give its entity tag.

    The result is None if this region cannot read or decrypt the bytes now.
    """
    try:
        # The chunks that are read pass through `pace`, which raises if the transfer is aborted.
        return body_reads.stored_md5s(entry, pace=transfer.read_stored)
    except StorageError, SealError:
        return None


def _first_usable_original(copy: StoredCopy, transfer: Transfer) -> _Original | None:
    """Read and verify a copy's originals in turn, and return the first usable original.

    The result is None if every original is unreadable or contradicts what MinIO recorded.
    """
    for bucket_name, version in copy.originals:
        source = DriveSource(bucket_name)
        # `verify_on_drives` raises `EventRefused` for an original that is unreadable or wrong.
        # The chunks pass through `transfer.read`, which limits their rate.
        with suppress(EventRefused):
            return _Original(source, version, source.verify_on_drives(version, transfer.read))
    return None


def can_prove_wrong() -> bool:
    """Return whether the settings allow taking an entity tag mismatch as proof of a wrong copy."""
    # With this setting, the operator says that MinIO's entity tags are not MD5s.
    if settings.RS3GW_MINIO_RANDOM_ETAGS:
        return False
    # Release 0.5.0 cannot have miscopied a MinIO with one drive, which has no erasure-coded shards
    # to mix up, and where that release compared the bytes with MinIO's own checksums. A mismatch
    # there is therefore no sign of a faulty import.
    return len(settings.RS3GW_MINIO_DRIVES) != 1


def _must_match_etag(copy: StoredCopy) -> bool:
    """Return whether a copy's entity tag must be the MD5 of its bytes or of its parts.

    If so, a mismatch proves that the copy is wrong, even if no original can be read.
    """
    entry = copy.entry
    if not can_prove_wrong():
        return False
    # This mark says that nothing could verify the bytes, not even the entity tag.
    if UNVERIFIED in entry.headers.imported:
        return False
    # A tag such as `<md5>-3` can be recomputed only if the copy is stored in 3 parts too. For an
    # object that is not multipart, both numbers are 0.
    if part_count_of(entry.etag) != len(entry.parts):
        return False
    if not entry.headers.encryption:
        return True
    # The copy is encrypted. If MinIO had encrypted the object, its entity tag need not be an MD5.
    # Only the original tells whether the encryption was MinIO's, or was added by this region.
    for bucket_name, version in copy.originals:
        # `head` gives None for an unreadable version. `has_md5` says whether its tag can be an MD5.
        metadata = DriveSource(bucket_name).head(version.key, version.version_id)
        if metadata is not None and metadata.has_md5:
            return True
    return False
