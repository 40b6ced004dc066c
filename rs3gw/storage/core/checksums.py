"""Computes S3's checksums and entity tags, and combines those of parts."""

import base64
import hashlib
from collections.abc import Callable, Collection, Iterable, Sequence
from functools import cache
from typing import Any

DIGEST_BYTES = {
    "crc32": 4,
    "crc32c": 4,
    "crc64nvme": 8,
    "md5": 16,
    "sha1": 20,
    "sha256": 32,
    "sha512": 64,
    "xxhash3": 8,
    "xxhash64": 8,
    "xxhash128": 16,
}
# An upload that names no algorithm may still be completed with one of these.
FIRST_ALGORITHMS = frozenset({"crc32", "crc32c", "crc64nvme", "sha1", "sha256"})
_XXHASHES = {
    "xxhash3": "new_xxhash3_64",
    "xxhash64": "new_xxhash64",
    "xxhash128": "new_xxhash3_128",
}
CRC_ALGORITHMS = frozenset({"crc32", "crc32c", "crc64nvme"})
ALGORITHMS = tuple(DIGEST_BYTES)


@cache
def crt() -> Any:
    """Return the checksums of awscrt, which needs a tenth of a second to load."""
    from awscrt import checksums

    return checksums


class Digests:
    """Computes the size and all digests of a body in one pass.

    Args:
        algorithms: Checksums that the client asked for, of `ALGORITHMS`.
        also: Those that the node needs: MD5 for the entity tag, SHA-256 to name the body.
    """

    def __init__(
        self, algorithms: Collection[str] = (), also: Collection[str] = ("md5", "sha256")
    ) -> None:
        self.size_bytes = 0
        self._algorithms = algorithms
        self._crcs: dict[str, int] = {}
        self._hashes: dict[str, Any] = {}
        for name in {*algorithms, *also}:
            if name in CRC_ALGORITHMS:
                self._crcs[name] = 0
            elif name in _XXHASHES:
                self._hashes[name] = getattr(crt().XXHash, _XXHASHES[name])()
            else:
                self._hashes[name] = getattr(hashlib, name)(usedforsecurity=False)
        self._updated = self._hashes

    def split_off_slow(self) -> list[Callable[[bytes], None]]:
        """Return the functions that update MD5 and SHA-256; `update` no longer calls them."""
        self._updated = dict(self._hashes)
        slow = [name for name in ("md5", "sha256") if name in self._hashes]
        return [self._updated.pop(name).update for name in slow]

    def update(self, data: bytes) -> None:
        self.size_bytes += len(data)
        for name, value in self._crcs.items():
            self._crcs[name] = getattr(crt(), name)(data, value)
        for state in self._updated.values():
            state.update(data)

    def finish(self) -> tuple[int, str, str, dict[str, str]]:
        """Return the size, MD5 and SHA-256 in hex ("" if not computed), and checksums in base64."""
        digests, checksums = {"md5": b"", "sha256": b""}, {}
        for name, value in self._crcs.items():
            digests[name] = value.to_bytes(DIGEST_BYTES[name])
        for name, state in self._hashes.items():
            digests[name] = state.finalize() if name in _XXHASHES else state.digest()
        for name in self._algorithms:
            checksums[name] = base64.b64encode(digests[name]).decode()
        return self.size_bytes, digests["md5"].hex(), digests["sha256"].hex(), checksums


def checksum_of(algorithm: str, data: bytes) -> str:
    """Return one checksum in base64."""
    digests = Digests([algorithm], also=())
    digests.update(data)
    return digests.finish()[3][algorithm]


def is_well_formed(algorithm: str, text: str) -> bool:
    """Return whether a text can be a checksum of this algorithm."""
    try:
        return len(base64.b64decode(text, validate=True)) == DIGEST_BYTES[algorithm]
    except ValueError:
        return False


def combine_all(algorithm: str, parts: Iterable[tuple[str, int]]) -> str:
    """Return the CRC of an object, from the CRC and size of each part; all CRCs in base64."""
    combine, total = getattr(crt(), f"combine_{algorithm}"), 0
    for text, size_bytes in parts:
        value = int.from_bytes(base64.b64decode(text), "big")
        total = combine(total, value, size_bytes)
    return base64.b64encode(total.to_bytes(DIGEST_BYTES[algorithm], "big")).decode()


def multipart_etag(part_md5s_hex: Sequence[str]) -> str:
    """Return the tag of an object in parts: the MD5 of the parts' MD5s, and their number."""
    joined = b"".join(bytes.fromhex(md5_hex) for md5_hex in part_md5s_hex)
    digest = hashlib.md5(joined, usedforsecurity=False).hexdigest()
    return f"{digest}-{len(part_md5s_hex)}"


def md5_of(chunks: Iterable[bytes]) -> str:
    """Return the MD5 of a stream of chunks, in hexadecimal digits."""
    digest = hashlib.md5(usedforsecurity=False)
    for chunk in chunks:
        digest.update(chunk)
    return digest.hexdigest()


def gives_etag(md5s_hex: Sequence[str], etag: str) -> bool:
    """Return whether an entity tag matches the MD5 of an object, or the MD5s of its parts."""
    return etag == multipart_etag(md5s_hex) if "-" in etag else [etag] == list(md5s_hex)


def is_hash(name: object) -> bool:
    """Return whether this can be the name of a body: a SHA-256 in hexadecimal digits."""
    return isinstance(name, str) and len(name) == 64 and not name.strip("0123456789abcdef")
