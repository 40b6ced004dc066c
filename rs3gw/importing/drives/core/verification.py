"""Checks that the bytes read from MinIO's drives are the bytes that the client uploaded.

The import of a stopped MinIO rebuilds each object from erasure-coded shards on several drives.
MinIO's checksums of the shards, and its parity shards, show only that each shard is intact. They do
not show that the right shards were put together in the right order. So `version_reads` passes the
rebuilt bytes through a `Comparison`, which relies on three *records* that MinIO may have:

- the cipher's authentication tags, if the object is encrypted;
- the entity tag (ETag), if it is made from MD5s;
- an additional checksum, such as a CRC32.

An `OpenedObject` is one version of an object on MinIO's drives. Its `object_key` is the encryption
key (not the S3 key), which is empty if the object is not encrypted. Its `listed.tag` is the entity
tag. A "part" is a part of a multipart upload; any other object has a single part.
"""

import base64
from collections.abc import Sequence
from typing import NamedTuple

from rs3gw.importing.core.import_plan import PartDigest, part_count_of
from rs3gw.importing.drives.core.stored_objects import OpenedObject
from rs3gw.storage.core.checksums import Digests, checksum_of, gives_etag


class Mismatch(ValueError):
    """The bytes read from MinIO's drives differ from the bytes that the client uploaded."""


class Verdict(NamedTuple):
    """The result of comparing a version's bytes with MinIO's records. A mismatch raises instead.

    Attributes:
        is_verified: True if a record matches the bytes, False if no record can be compared.
        digests: The size and MD5 of each part if the entity tag is a multipart tag, and otherwise
            of the whole object.
    """

    is_verified: bool
    digests: Sequence[PartDigest]


def is_verifiable(opened: OpenedObject, *, has_random_etags: bool) -> bool:
    """Return whether MinIO has a record of a version that would reveal wrong bytes.

    `has_random_etags` says that MinIO ran with `--no-compat`, where entity tags look like MD5s but
    are random.
    """
    is_encrypted = bool(opened.object_key)
    # An entity tag is comparable if it has the form of an MD5, and its part count fits the object.
    has_digest_as_etag = opened.has_comparable_etag and not has_random_etags
    return is_encrypted or has_digest_as_etag or opened.checksum is not None


class _Hashed(NamedTuple):
    """The result of `Digests.finish`: hashes in hex, and checksums in base64 by their algorithm.

    `sha256` is not requested or used here. It only takes its place in the tuple.
    """

    size_bytes: int
    md5: str
    sha256: str
    checksums: dict[str, str]


class Comparison:
    """Hashes the decrypted bytes of one version, and compares the digests with MinIO's records.

    For each part in order, call `begin_part` and then `update` with its bytes. Then call `finish`.
    `has_random_etags` has the same meaning as in `is_verifiable`.
    """

    def __init__(self, opened: OpenedObject, *, has_random_etags: bool) -> None:
        self._opened, self._has_random_etags = opened, has_random_etags
        checksum = opened.checksum
        # The additional checksum is computed either over the whole object, or part by part. The
        # latter is the case if the checksum has a `part_count`.
        whole_algorithms = [checksum.algorithm] if checksum and not checksum.part_count else []
        self._part_algorithms = [checksum.algorithm] if checksum and checksum.part_count else []
        # The same two cases exist for the entity tag, independently of the checksum. A multipart
        # tag ends in "-" and the part count, and is made from the MD5 of each part.
        self._has_multipart_etag = bool(part_count_of(opened.listed.tag))
        whole_hashes = () if self._has_multipart_etag else ("md5",)
        # `Digests` computes the given checksums, and in addition the hashes named in `also`.
        self._whole = Digests(whole_algorithms, also=whole_hashes)
        self._parts: list[Digests] = []

    def begin_part(self) -> None:
        """Start the next part. An object without multipart upload needs one call too."""
        part_hashes = ("md5",) if self._has_multipart_etag else ()
        self._parts.append(Digests(self._part_algorithms, also=part_hashes))

    def update(self, data: bytes) -> None:
        """Hash the next bytes of the current part."""
        self._whole.update(data)
        self._parts[-1].update(data)

    def finish(self) -> Verdict:
        """Return whether a record verifies the bytes. One matching record is enough.

        Raises:
            Mismatch: No record matches, although MinIO has one that should.
        """
        opened = self._opened
        whole = _Hashed(*self._whole.finish())
        parts = [_Hashed(*part.finish()) for part in self._parts]
        etag_inputs = parts if self._has_multipart_etag else [whole]
        digests = [PartDigest(hashed.size_bytes, hashed.md5) for hashed in etag_inputs]
        md5s = [digest.md5 for digest in digests]
        # Decryption has already checked the authentication tags of an encrypted object.
        is_encrypted = bool(opened.object_key)
        # `gives_etag` says whether these MD5s result in the recorded entity tag.
        if (
            is_encrypted
            or gives_etag(md5s, opened.listed.tag)
            or self._matches_checksum(whole, parts)
        ):
            return Verdict(is_verified=True, digests=digests)
        # Nothing has matched. That is an error only if some record should have matched.
        if is_verifiable(opened, has_random_etags=self._has_random_etags):
            raise Mismatch("its bytes do not match its entity tag or its checksum")
        return Verdict(is_verified=False, digests=digests)

    def _matches_checksum(self, whole: _Hashed, parts: Sequence[_Hashed]) -> bool:
        """Return whether MinIO has recorded an additional checksum, and the bytes match it."""
        recorded = self._opened.checksum
        if not recorded:
            return False
        algorithm = recorded.algorithm
        if recorded.part_count:
            # A checksum of parts is the checksum of the parts' checksums, joined together.
            part_checksums = (base64.b64decode(part.checksums[algorithm]) for part in parts)
            computed = checksum_of(algorithm, b"".join(part_checksums))
        else:
            computed = whole.checksums[algorithm]
        return base64.b64decode(computed) == recorded.digest
