"""Checks that the bytes read from MinIO's drives are those that the client once uploaded.

The import rebuilds each object from erasure-coded shards on several drives. MinIO has recorded up
to three things that can verify the result: the cipher's authentication tags if the object is
encrypted, the entity tag if it is an MD5, and an additional checksum such as a CRC32.

The shards' own checksums and a spare shard cannot verify the bytes. They show that each shard is
intact, but not that the right shards were put together in the right order.

An `OpenedObject` is one version on MinIO's drives. Its `object_key` is the encryption key, which is
empty if the object is not encrypted, and `listed.tag` is its entity tag (ETag).
"""

import base64
from collections.abc import Sequence
from typing import NamedTuple

from rs3gw.importing.core.import_plan import PartDigest, part_count_of
from rs3gw.importing.drives.core.stored_objects import OpenedObject
from rs3gw.storage.core.checksums import Digests, checksum_of, gives_etag


class Mismatch(ValueError):
    """The bytes read from MinIO's drives differ from those that the client wrote to MinIO."""


class Verdict(NamedTuple):
    """The result of comparing a version's bytes with MinIO's records, unless that is a `Mismatch`.

    Attributes:
        is_verified: True if a record matches the bytes, False if no record can be compared.
        digests: The size and MD5 of each part if the entity tag is a multipart tag, and otherwise
            of the whole object.
    """

    is_verified: bool
    digests: Sequence[PartDigest]


def can_be_refuted(opened: OpenedObject, *, has_random_etags: bool) -> bool:
    """Return whether MinIO has a record of a version that would reveal wrong bytes.

    `has_random_etags` says that MinIO ran with `--no-compat`, where entity tags look like MD5s but
    are random.
    """
    has_digest_as_etag = opened.has_comparable_etag and not has_random_etags
    return bool(opened.object_key) or has_digest_as_etag or opened.checksum is not None


class Comparison:
    """Hashes the decrypted bytes of one version, and compares the digests with MinIO's records.

    For each part in order, call `begin_part` and then `update` with its bytes. Then call `finish`.
    """

    def __init__(self, opened: OpenedObject, *, has_random_etags: bool) -> None:
        self._opened, self._has_random_etags = opened, has_random_etags
        checksum = opened.checksum
        # The additional checksum covers either the whole object, or each part if it has a
        # `part_count`. These two lists name the algorithms to compute for each case.
        of_whole = [checksum.algorithm] if checksum and not checksum.part_count else []
        self._of_parts = [checksum.algorithm] if checksum and checksum.part_count else []
        # The entity tag of a multipart upload is made from the MD5 of each part.
        self._has_md5_of_parts = bool(part_count_of(opened.listed.tag))
        self._whole = Digests(of_whole, also=() if self._has_md5_of_parts else ("md5",))
        self._parts: list[Digests] = []

    def begin_part(self) -> None:
        self._parts.append(Digests(self._of_parts, also=("md5",) if self._has_md5_of_parts else ()))

    def update(self, data: bytes) -> None:
        self._whole.update(data)
        self._parts[-1].update(data)

    def finish(self) -> Verdict:
        """Return whether a record verifies the bytes, or raise `Mismatch`."""
        opened = self._opened
        # `Digests.finish` returns the size, the MD5, the SHA-256, and the checksums by algorithm.
        whole = self._whole.finish()
        parts = [part.finish() for part in self._parts]
        hashed = parts if self._has_md5_of_parts else [whole]
        digests = [PartDigest(size_bytes, md5) for size_bytes, md5, _, _ in hashed]
        # Decryption has already checked the authentication tags of an encrypted object.
        if opened.object_key or gives_etag([one.md5 for one in digests], opened.listed.tag):
            return Verdict(is_verified=True, digests=digests)
        if checksum := opened.checksum:
            name = checksum.algorithm
            if checksum.part_count:
                # A checksum of parts is the checksum of the parts' checksums, joined together.
                of_parts = (base64.b64decode(checksums[name]) for *_, checksums in parts)
                computed = checksum_of(name, b"".join(of_parts))
            else:
                *_, checksums_of_whole = whole
                computed = checksums_of_whole[name]
            if base64.b64decode(computed) == checksum.digest:
                return Verdict(is_verified=True, digests=digests)
        # Nothing has matched. That is an error only if some record should have matched.
        if can_be_refuted(opened, has_random_etags=self._has_random_etags):
            raise Mismatch("its bytes do not match its entity tag or its checksum")
        return Verdict(is_verified=False, digests=digests)
