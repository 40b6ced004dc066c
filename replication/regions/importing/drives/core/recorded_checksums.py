"""Parses the additional checksum, such as a CRC32, that MinIO keeps of an object's bytes.

The attribute begins with a number whose bits give the algorithm and the form. The digest follows,
and for an upload in parts the number of parts. Both numbers have seven bits in each byte.
"""

from typing import NamedTuple

from rs3gw.storage.core.checksums import DIGEST_BYTES

_ALGORITHMS = {2: "sha256", 4: "sha1", 8: "crc32", 16: "crc32c", 256: "crc64nvme"}
_HAS_PARTS, _COVERS_WHOLE_OBJECT = 64, 512
_NUMBER_BYTES_MAX = 5


class RecordedChecksum(NamedTuple):
    """A checksum of an object.

    Attributes:
        part_count: 0 if it was computed from the object's bytes. Otherwise it was computed from
            the checksums of so many parts.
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
    """Return the number that some bytes begin with, and the other bytes; 0 if there is none."""
    number = 0
    for place, byte in enumerate(packed[:_NUMBER_BYTES_MAX]):
        number |= (byte & 0x7F) << (7 * place)
        if byte < 0x80:
            return number, packed[place + 1 :]
    return 0, b""
