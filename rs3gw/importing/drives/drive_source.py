"""Reads a bucket straight from the drives of a stopped MinIO, as the source of an import.

An import copies a bucket into this rs3gw cluster ("here") while clients already use the bucket.
`DriveSource` serves the import in three ways:

- Listing. The import job pages through the keys (object names) with `list_keys`. They come from the
  *catalog* (`minio_catalog`), the result of a previous scan of the drives. The drives still have
  the versions that clients have since deleted here, so `without_deleted` filters these out.
- Copying. The job fetches each version with `read`, and then compares the MD5 of the bytes with the
  ETag. Only if the two differ does it call `verify`.
- Serving clients. `read_for_client` supplies an object that has not been copied yet.

MinIO cuts an object into *blocks*, and erasure-codes each block into one *shard* for each drive.
A `VersionReader` puts them together again. The drives may be damaged, so it offers two checks:

- To *verify* a version is to read all of it, and compare it with what MinIO saved at the upload:
  an ETag that is an MD5, or a checksum such as a CRC32. An encrypted version is verified by its
  decryption. A version that offers none of these is not *verifiable*.
- A *strict* read checks each block by itself: against a spare shard, or else against the shards'
  own checksums, which are slow to compute. This works for any version and any range.
"""

import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress

from replication.log.errors import EventRefused
from replication.models import TakenState
from replication.regions.s3_endpoints.parallel_transfers import window_of
from rs3gw.common import process_state
from rs3gw.importing.core.import_plan import (
    LISTED_MAX,
    WHOLE_BYTES_MAX,
    ListedVersion,
    PartDigest,
    SourceObject,
)
from rs3gw.importing.drives import minio_catalog, open_drives, taken_versions
from rs3gw.importing.drives.absent_versions import AbsentVersions
from rs3gw.importing.drives.core import stored_objects
from rs3gw.importing.drives.core.earlier_imports import Absence
from rs3gw.importing.drives.core.stored_objects import Unreadable
from rs3gw.importing.drives.core.verification import Mismatch, Verdict
from rs3gw.importing.drives.version_reads import VersionReader
from rs3gw.importing.drives.volume import Found
from rs3gw.importing.objects.import_source import BytesMismatch, Pace
from rs3gw.storage import selectors
from rs3gw.storage.models import ObjectVersion

# The largest object that is verified in full before a client gets a range of it.
VERIFIED_FIRST_BYTES_MAX = 2**30
# How many versions `_verified_block_crcs` may hold before it is emptied, to limit its memory.
VERIFIED_KEPT_MAX = 10_000
# The CRC32 of each block of the versions that this process has verified, by (bucket, version).
# They take four bytes for each MiB. `resettable` only registers the dict for tests to clear.
_verified_block_crcs: dict[tuple[str, ListedVersion], Sequence[int]] = process_state.resettable({})
# Locks, chosen by the hash of a version. Clients fetch the ranges of an object at the same time,
# and the lock lets only one of their threads verify the object.
_verification_locks = tuple(threading.Lock() for _ in range(64))


class DriveSource:
    """One bucket on MinIO's drives. It implements the protocol `import_source.Source`.

    Reading raises `EventRefused` if the drives cannot supply a version, and `BytesMismatch` if the
    bytes are wrong. A `pace` argument wraps a stream of chunks to keep it within a bandwidth limit.

    A `version_id` must be an ID from a listing. The protocol's default, "", matches no version.
    """

    def __init__(self, bucket: str) -> None:
        self._bucket = bucket
        # Explains why a version of the catalog is not here: it never arrived, it was deleted, or
        # the evidence does not decide between the two.
        self._absent_versions = AbsentVersions(bucket)
        # Each thread's cache of the last key's versions. A key may have thousands of versions, and
        # all are in one file, which should not be parsed again for each of them.
        self._last_key_cache = threading.local()
        # `window` limits how much the import job reads in parallel. Such limits are looked up by
        # the name of a remote region; the drives have no such name, and use "".
        self.window = window_of("", is_upload=False)

    def keys_from(self, first: str, count: int) -> list[list[ListedVersion]]:
        """Return the versions of `count` keys from `first` on, as one list for each key.

        The result has fewer keys only at the end of the bucket. Versions that clients may have
        deleted here are left out.
        """
        page: list[list[ListedVersion]] = []
        while len(page) < count:
            keys = minio_catalog.keys_from(self._bucket, first, count - len(page))
            if not keys:
                break
            page += self.without_deleted(keys)
            # Continue with the smallest possible name after the last key, as `position_after` does.
            first = _key_of(keys[-1]) + "\0"
        return page

    def without_deleted(self, keys: list[list[ListedVersion]]) -> list[list[ListedVersion]]:
        """Return the versions of these keys, without those that clients may have deleted here.

        MinIO's drives still have a version that a client has deleted here, and the import must not
        bring it back. So each version is treated as follows:

        - It has an `ObjectVersion` row here, even the tombstone of a delete: kept. That row tells
          the import what has become of the version.
        - It has no row, and is known never to have been copied: kept.
        - It has no row, but was or may have been copied: left out. A client may have deleted it,
          because a tombstone is removed after a while.

        A key with no remaining version is left out too.
        """
        key_names = [_key_of(versions) for versions in keys]
        # `taken_versions` records each version that the import has copied or failed to copy.
        copy_records = taken_versions.of_keys(self._bucket, key_names)
        if not key_names:
            return keys
        # `earlier_import` is set if an import of this bucket has no records, because release 0.5.0
        # kept none or because this node has lost them.
        if not copy_records and not self._absent_versions.earlier_import:
            # None of these versions was copied, so no client can have deleted a copy.
            return keys
        rows = ObjectVersion.objects.filter(
            bucket=selectors.find_bucket(self._bucket), key__in=key_names
        )
        versions_here = set(rows.values_list("key", "version_id"))

        def is_kept(version: ListedVersion) -> bool:
            if (version.key, version.version_id) in versions_here:
                return True
            absence = self._absent_versions.explain(
                version, taken_versions.record_of(copy_records, version)
            )
            return absence is Absence.NEVER_ARRIVED

        filtered_keys = (list(filter(is_kept, versions)) for versions in keys)
        return [versions for versions in filtered_keys if versions]

    def list_keys(
        self, after: str, *, has_versions: bool
    ) -> tuple[list[list[ListedVersion]], bool]:
        """Return the next page of keys, each with all its versions, and whether the listing ends.

        `has_versions=False` would allow a source to list only the newest versions, and is ignored.
        """
        keys = self.keys_from(minio_catalog.position_after(after), LISTED_MAX)
        return keys, len(keys) < LISTED_MAX

    def versions_of(self, key: str) -> list[ListedVersion]:
        """Return the versions of one key, without those that clients may have deleted here."""
        # The catalog answers with the next key if it does not have this one.
        listed_keys = minio_catalog.keys_from(self._bucket, key, 1)
        matching = [versions for versions in listed_keys if _key_of(versions) == key]
        return next(iter(self.without_deleted(matching)), [])

    def may_hide_key(self, key: str) -> bool:
        """Return whether a key would lie in a folder that the scan could not list."""
        return key.startswith(minio_catalog.unlisted_prefixes(self._bucket))

    def may_hide_keys(self, prefix: str) -> bool:
        """Return whether the drives may have keys with a prefix that the scan could not see."""
        scan = minio_catalog.state()
        if scan is not None and scan.hiding_drives:
            return True
        unlisted = minio_catalog.unlisted_prefixes(self._bucket)
        return prefix.startswith(unlisted) or any(one.startswith(prefix) for one in unlisted)

    def is_on_drives(self, key: str) -> bool:
        """Return whether the drives have a key, ignoring versions that clients may have deleted."""
        return bool(self.versions_of(key))

    def keys_below(self, key: str) -> list[list[ListedVersion]]:
        """Return the keys that the listing hides below an object: always none for this source.

        MinIO's S3 listing omits a key such as `a/b` while an object `a` exists. The catalog lists
        such keys like any other.
        """
        return []

    def head(self, key: str, version_id: str = "") -> SourceObject | None:
        """Return a version's headers; None if the version is missing or cannot be read."""
        with suppress(EventRefused):
            return self._describe(key, version_id)
        return None

    def part_sizes(self, listed: ListedVersion) -> Sequence[int]:
        """Return the sizes of the parts in which to fetch a version; empty to fetch it whole."""
        return self._describe(listed.key, listed.version_id).part_sizes

    def open(self, key: str, version_id: str = "") -> tuple[SourceObject, Iterator[bytes]]:
        """Return a version's headers, and an iterator over all its bytes."""
        source_object = self._describe(key, version_id)
        return source_object, self.read(source_object.listed, 0, source_object.listed.size_bytes)

    def read(self, listed: ListedVersion, start: int, length: int) -> Iterator[bytes]:
        """Yield a range of a version for the import job.

        The job verifies the whole object afterwards, so the strict check is used only for a version
        that is not verifiable.
        """
        with _reading(listed.key):
            reader = self._reader_if_unchanged(listed)
            yield from reader.read(start, length, is_strict=not reader.is_verifiable)

    def verify(self, found: SourceObject, parts: Sequence[PartDigest], pace: Pace) -> bool:
        """Verify the bytes that the import job has fetched, after their MD5 differed from the ETag.

        An ETag need not be an MD5, so the bytes may still be right. An encrypted object was already
        verified by its decryption. Any other verifiable object is read again and verified.

        Args:
            found: The headers of the object that the job has fetched.
            parts: The size and MD5 of each part that the job has fetched.

        Returns:
            True if the bytes are verified, and False if nothing can verify them.

        Raises:
            BytesMismatch: The second read fails verification, or differs from `parts`. `_reading`
                makes this error from a `Mismatch`.
        """
        with _reading(found.listed.key):
            reader = self._reader_if_unchanged(found.listed)
            # `opened` is the version's metadata, and `object_key` is its encryption key, if any.
            is_encrypted = bool(reader.opened.object_key)
            if is_encrypted:
                return True
            if not reader.is_verifiable:
                return False
            # The second read verifies only its own bytes. Equal digests show that the job has
            # fetched the same bytes.
            verdict = reader.verify(pace)
            if list(verdict.digests) != list(parts):
                raise Mismatch("two reads have given different bytes")
            return verdict.is_verified

    def verify_on_drives(self, listed: ListedVersion, pace: Pace) -> Verdict:
        """Read a whole version; return the MD5s of its parts, and whether it could be verified.

        These are the `digests` and `is_verified` of the `Verdict`. They tell the caller what a copy
        that is already stored here should contain. Unlike `verify`, this needs no fetched bytes.
        """
        with _reading(listed.key):
            return self._reader_if_unchanged(listed).verify(pace)

    def read_for_client(self, listed: ListedVersion, start: int, length: int) -> Iterator[bytes]:
        """Yield a range of an object for a client, with the best check that is affordable.

        Normally the whole object is verified before the first byte is sent, which makes the client
        wait. For an unencrypted, verifiable object, the check depends on the request:

            Request                                   Check
            all of an object of one block             verified in a single read, then sent
            all of an object over 64 MiB              verified while it is sent
            any other read of an object up to 1 GiB   verified first, then read again and sent
            a range of an object over 1 GiB           only a strict read

        The two sizes are `WHOLE_BYTES_MAX` and `VERIFIED_FIRST_BYTES_MAX`. Encrypted objects and
        unverifiable objects always get a strict read of just the range.
        """
        with _reading(listed.key):
            reader = self._reader_if_unchanged(listed)
            is_one_block = listed.size_bytes <= reader.opened.stored.block_bytes
            is_whole_object = length == listed.size_bytes
            is_long_download = length > WHOLE_BYTES_MAX
            is_encrypted = bool(reader.opened.object_key)
            if is_encrypted or not reader.is_verifiable:
                # Reading more than the range gains nothing: decryption verifies any range by
                # itself, and an unverifiable object has no checksum to compare with.
                yield from reader.read(start, length, is_strict=True)
            elif is_whole_object and (is_one_block or is_long_download):
                # This holds the last block back until all is verified. So a single block is still
                # verified before it is sent, and a long download with wrong bytes breaks off.
                yield from reader.read_and_verify()
            elif listed.size_bytes <= VERIFIED_FIRST_BYTES_MAX:
                # Verify the whole object, and then check that the range still has the same bytes.
                block_crcs = self._verify_unless_cached(reader)
                yield from reader.read_again(start, length, block_crcs)
            else:
                # The object is too large to verify for the sake of a range. Refuse it if the import
                # has failed on it, and otherwise rely on the strict check.
                self._require_no_failed_copy(listed)
                yield from reader.read(start, length, is_strict=True)

    def _verify_unless_cached(self, reader: VersionReader) -> Sequence[int]:
        """Verify a whole version unless it is in the cache; return the CRC32s of its blocks."""
        cache_key = self._bucket, reader.opened.listed
        with _verification_locks[hash(cache_key) % len(_verification_locks)]:
            block_crcs = _verified_block_crcs.get(cache_key)
            if block_crcs is None:
                block_crcs = reader.verify_blocks()
                if len(_verified_block_crcs) >= VERIFIED_KEPT_MAX:
                    _verified_block_crcs.clear()
                _verified_block_crcs[cache_key] = block_crcs
        return block_crcs

    def _require_no_failed_copy(self, listed: ListedVersion) -> None:
        """Raise `ValueError` if the import has recorded that it could not copy a version.

        A version that the import has not reached yet has no record, and passes.
        """
        copy_records = taken_versions.of_keys(self._bucket, [listed.key])
        record = taken_versions.record_of(copy_records, listed)
        # `MISSING` is the state of a version that could not be copied.
        if record is not None and record.state == TakenState.MISSING:
            raise ValueError("its import has found it damaged")

    def _describe(self, key: str, version_id: str) -> SourceObject:
        """Read a version's headers from the drives; raise `EventRefused` if that fails."""
        with _reading(key):
            return self._reader(key, version_id).opened.describe()

    def _reader_if_unchanged(self, listed: ListedVersion) -> VersionReader:
        """Return a reader for a version; raise `ValueError` if the version is not as listed."""
        reader = self._reader(listed.key, listed.version_id)
        if reader.opened.listed != listed:
            raise ValueError("MinIO has changed it")
        return reader

    def _reader(self, key: str, version_id: str) -> VersionReader:
        """Return a reader for a version; raise `ValueError` or `Unreadable` if that fails."""
        # The volume is all of MinIO's drives together.
        volume = open_drives.volume()
        if getattr(self._last_key_cache, "name", None) != key:
            self._last_key_cache.versions = volume.versions(self._bucket, key)
            self._last_key_cache.name = key
        on_drives: Found | None = self._last_key_cache.versions.get(version_id)
        # `held.version` is the version's metadata, and `stored` is its layout in parts and shards.
        # A delete marker has no such layout.
        if on_drives is None or on_drives.held.version.stored is None:
            raise ValueError("too few drives have it")
        metadata = on_drives.held.version
        opened = stored_objects.open_object(self._bucket, key, metadata, volume.master_key)
        return VersionReader(opened, on_drives)


def _key_of(versions: list[ListedVersion]) -> str:
    """Return the key that these versions all belong to."""
    return versions[0].key


@contextmanager
def _reading(key: str) -> Iterator[None]:
    """Translate errors of reading a key from the drives into the errors that `Source` promises."""
    try:
        yield
    except Mismatch as error:
        raise BytesMismatch(f"{key} is wrong on MinIO's drives: {error}") from None
    except (ValueError, Unreadable) as error:
        raise EventRefused(f"{key} cannot be read from MinIO's drives: {error}") from None
