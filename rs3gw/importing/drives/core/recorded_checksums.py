"""Parses the additional S3 checksum, such as a CRC32, that MinIO has stored with an object.

A client can send such a checksum with an upload. The import from MinIO's drives uses it to verify
the bytes of an object whose entity tag is no MD5.

MinIO keeps the checksum in the object's internal attribute `crc`. The attribute begins with a
number whose bits give the algorithm and the checksum's type. The digest follows, and then the
number of parts if the object was a multipart upload. Both numbers are varints, with seven bits in
each byte.
"""

from typing import NamedTuple

from rs3gw.storage.core.checksums import DIGEST_BYTES

# The bit of the leading number that stands for each algorithm.
_ALGORITHMS = {2: "sha256", 4: "sha1", 8: "crc32", 16: "crc32c", 256: "crc64nvme"}
# Further bits: the object was a multipart upload; its digest covers the bytes of the whole object,
# and not the checksums of the parts.
_HAS_PARTS, _COVERS_WHOLE_OBJECT = 64, 512
# Five bytes of a varint hold any 32-bit number.
_NUMBER_BYTES_MAX = 5


class RecordedChecksum(NamedTuple):
    """The additional checksum that MinIO has stored with an object.

    Attributes:
        part_count: For a composite checksum, the number of part checksums from which the digest was
            computed. 0 if the digest was computed from the object's bytes.
    """

    algorithm: str
    digest: bytes
    part_count: int


def parse(packed: bytes) -> RecordedChecksum | None:
    """Decode the additional checksum that MinIO has stored with an object.

    The result is None if there is no checksum, or if its format is not known.
    """
    bits, rest = _split_number(packed)
    algorithm = next((name for bit, name in _ALGORITHMS.items() if bits & bit), None)
    if algorithm is None or len(rest) < DIGEST_BYTES[algorithm]:
        return None
    digest, rest = rest[: DIGEST_BYTES[algorithm]], rest[DIGEST_BYTES[algorithm] :]
    if not bits & _HAS_PARTS or bits & _COVERS_WHOLE_OBJECT:
        return RecordedChecksum(algorithm, digest, 0)
    part_count, _ = _split_number(rest)
    return RecordedChecksum(algorithm, digest, part_count) if part_count else None


def _split_number(packed: bytes) -> tuple[int, bytes]:
    """Decode a leading varint, and return it with the remaining bytes; (0, b"") if invalid."""
    number = 0
    for place, byte in enumerate(packed[:_NUMBER_BYTES_MAX]):
        number |= (byte & 0x7F) << (7 * place)
        if byte < 0x80:
            return number, packed[place + 1 :]
    return 0, b""
