"""Compares the bytes of a version with what MinIO recorded when the version was written.

Three records can verify the bytes: the tags of the cipher, the entity tag, and an additional
checksum. The checksums of shards and a spare shard cannot. They show that each shard is intact,
but not that the right shards were put together in the right order.
"""

import base64
from collections.abc import Sequence
from typing import NamedTuple

from replication.regions.importing.core.import_plan import PartDigest, part_count_of
from replication.regions.importing.drives.core.stored_objects import OpenedObject
from rs3gw.storage.core.checksums import Digests, checksum_of, gives_etag


class Mismatch(ValueError):
    """The bytes read from MinIO's drives differ from those that the client wrote to MinIO."""


class Verdict(NamedTuple):
    """The result of comparing a version's bytes with MinIO's records, if no record disagrees.

    Attributes:
        digests: Of each part if the entity tag has parts, and otherwise of the whole.
    """

    is_verified: bool
    digests: Sequence[PartDigest]


def can_be_refuted(opened: OpenedObject, *, has_random_etags: bool) -> bool:
    """Return whether wrong bytes of a version would contradict one of its records."""
    has_digest_as_etag = opened.has_comparable_etag and not has_random_etags
    return bool(opened.object_key) or has_digest_as_etag or opened.checksum is not None


class Comparison:
    """Takes the decrypted bytes of one version in order, and judges them at the end."""

    def __init__(self, opened: OpenedObject, *, has_random_etags: bool) -> None:
        self._opened, self._has_random_etags = opened, has_random_etags
        checksum = opened.checksum
        of_whole = [checksum.algorithm] if checksum and not checksum.part_count else []
        self._of_parts = [checksum.algorithm] if checksum and checksum.part_count else []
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
        opened, whole = self._opened, self._whole.finish()
        parts = [part.finish() for part in self._parts]
        hashed = parts if self._has_md5_of_parts else [whole]
        digests = [PartDigest(size_bytes, md5) for size_bytes, md5, _, _ in hashed]
        # Bytes that could be decrypted have passed the tags of the cipher.
        if opened.object_key or gives_etag([one.md5 for one in digests], opened.listed.tag):
            return Verdict(is_verified=True, digests=digests)
        if checksum := opened.checksum:
            name = checksum.algorithm
            if checksum.part_count:
                of_parts = (base64.b64decode(checksums[name]) for *_, checksums in parts)
                computed = checksum_of(name, b"".join(of_parts))
            else:
                computed = whole[-1][name]
            if base64.b64decode(computed) == checksum.digest:
                return Verdict(is_verified=True, digests=digests)
        if can_be_refuted(opened, has_random_etags=self._has_random_etags):
            raise Mismatch("its bytes do not match its entity tag or its checksum")
        return Verdict(is_verified=False, digests=digests)
