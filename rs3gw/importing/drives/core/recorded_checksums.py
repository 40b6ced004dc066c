"""Parses the additional S3 checksum, such as a CRC32, that MinIO has stored with an object.

A client can send such a checksum with an upload (`x-amz-checksum-*`). When rs3gw imports objects
directly from MinIO's drives, it uses the checksum to verify an object whose ETag is not an MD5.

MinIO keeps the checksum in the object's internal attribute `crc`, whatever the algorithm is. The
value of the attribute has these fields:

1. a varint of flag bits, which give the algorithm and say how the digest was computed;
2. the digest, whose length depends on the algorithm;
3. only for a multipart upload, a varint with the number of parts.

For example, the byte 0x08 and four more bytes are the CRC32 of an object that was uploaded whole.
"""

from typing import NamedTuple

from rs3gw.storage.core.checksums import DIGEST_BYTES

# The flag bit that stands for each algorithm.
_ALGORITHMS = {2: "sha256", 4: "sha1", 8: "crc32", 16: "crc32c", 256: "crc64nvme"}
# The flag bit that says that the object was a multipart upload.
_HAS_PARTS = 64
# The flag bit that says that the digest of a multipart upload was computed from the object's bytes.
# Without it the checksum is "composite": the digest was computed from the checksums of the parts.
_COVERS_WHOLE_OBJECT = 512
# The longest varint that is accepted. Each byte has seven bits, so five hold any 32-bit number.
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

    `packed` is the value of the attribute `crc`. The result is None if the value is empty, is cut
    short, or names no known algorithm.
    """
    bits, rest = _split_number(packed)
    algorithm = next((name for bit, name in _ALGORITHMS.items() if bits & bit), None)
    if algorithm is None:
        return None
    digest_bytes = DIGEST_BYTES[algorithm]
    if len(rest) < digest_bytes:
        return None
    digest, after_digest = rest[:digest_bytes], rest[digest_bytes:]
    has_parts = bool(bits & _HAS_PARTS)
    covers_whole_object = bool(bits & _COVERS_WHOLE_OBJECT)
    if covers_whole_object or not has_parts:
        return RecordedChecksum(algorithm, digest, part_count=0)
    part_count, _ = _split_number(after_digest)
    # A composite checksum cannot be used without its number of parts.
    return RecordedChecksum(algorithm, digest, part_count) if part_count else None


def _split_number(packed: bytes) -> tuple[int, bytes]:
    """Decode a leading varint, and return it with the remaining bytes; (0, b"") if invalid."""
    # The lowest seven bits come first. The top bit of a byte says that another byte follows.
    number = 0
    for place, byte in enumerate(packed[:_NUMBER_BYTES_MAX]):
        number |= (byte & 0x7F) << (7 * place)
        if byte < 0x80:
            return number, packed[place + 1 :]
    return 0, b""
