"""Parses responses of MinIO's admin API: encrypted streams, and objects' metadata files.

Every function raises `ValueError` for data of another format.
"""

import hashlib
import io
import re
import struct
import zipfile
import zlib
from collections import Counter, defaultdict
from typing import IO
from uuid import UUID

from cryptography.exceptions import InvalidTag, UnsupportedAlgorithm
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305
from cryptography.hazmat.primitives.kdf.argon2 import Argon2id

from replication.regions.importing.core.import_plan import ListedVersion
from rs3gw.storage.core.objects import NULL_VERSION

# MinIO stores the key `a` in the file `a/xl.meta`, and `a/` in `a__XLDIR__/xl.meta`.
_META_FILE = "/xl.meta"
_FOLDER_SUFFIX = "__XLDIR__"
_FRAGMENT_BYTES = 16_384 + 16
_INDEX_BYTES_MAX = 16 * 2**20
_UNPACKED_BYTES_MAX = 512 * 2**20
_DELETE_MARKER = 2
# A version that only remembers data in a remote tier.
_IS_FREE = 1
# How many folders deep keys are searched below a name that `**` cannot handle.
_LEVELS_MAX = 8
_NUMBERS = dict(zip(range(0xCC, 0xD4), "BHIQbhiq", strict=True))
_LENGTHS = {0xC4: "B", 0xC5: "H", 0xC6: "I"}


def decrypt_with_password(data: bytes, password: str) -> bytes:
    """Return a response that MinIO has encrypted with the caller's secret key."""
    salt, method, nonce = data[:32], data[32:33], data[33:41]
    try:
        if method == b"\2":
            key = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, 8192)
        else:
            derivation = Argon2id(salt=salt, length=32, iterations=1, lanes=4, memory_cost=65_536)
            key = derivation.derive(password.encode())
        return _decrypt(ChaCha20Poly1305(key) if method == b"\1" else AESGCM(key), nonce, data[41:])
    except UnsupportedAlgorithm:
        raise ValueError("unsupported encryption") from None


def _decrypt(cipher: AESGCM | ChaCha20Poly1305, nonce: bytes, data: bytes) -> bytes:
    tag, plain = cipher.encrypt(nonce + bytes(4), b"", None), bytearray()
    for number, start in enumerate(range(0, max(len(data), 1), _FRAGMENT_BYTES), start=1):
        end = start + _FRAGMENT_BYTES
        associated = (b"\x80" if end >= len(data) else b"\0") + tag
        try:
            plain += cipher.decrypt(nonce + struct.pack("<I", number), data[start:end], associated)
        except InvalidTag:
            raise ValueError("wrong key, or incomplete data") from None
    return bytes(plain)


def metadata_glob(key: str) -> str:
    """Return the glob pattern for the metadata file of a key."""
    return _escaped_path(key) + _META_FILE


def metadata_globs_below(key: str) -> list[str]:
    """Return the glob patterns for the metadata files of all keys that begin with `key/`."""
    path = _escaped_path(key)
    if not set(key) & set("[\\"):
        return [f"{path}/**/*{_META_FILE}"]
    # For `**`, MinIO uses the names that it has found as patterns again.
    return [path + "/*" * levels + _META_FILE for levels in range(1, _LEVELS_MAX + 1)]


def _escaped_path(key: str) -> str:
    path = key[:-1] + _FOLDER_SUFFIX if key.endswith("/") else key
    # MinIO may refuse two dots in a row, and trims spaces.
    return re.sub(r"[*?\[ ]|(?<=\.)\.", r"[\g<0>]", path.replace("\\", "\\\\"))


def parse_inspect_response(
    response: bytes, bucket: str, prefix: str
) -> dict[str, list[ListedVersion]]:
    """Return the versions of each key in a response to `inspect-data`, the oldest first.

    They have no entity tag and no size. Every drive has a copy of a key's file; a version counts if
    at least half of them have it.

    Args:
        prefix: All keys in the response begin with it.
    """
    if response[:1] != b"\1":
        raise ValueError("unknown format")
    plain = _decrypt(AESGCM(response[1:33]), bytes(8), response[33:])
    copies: dict[str, list[list[ListedVersion]]] = defaultdict(list)
    try:
        with zipfile.ZipFile(io.BytesIO(plain)) as archive:
            if sum(one.file_size for one in archive.infolist()) > _UNPACKED_BYTES_MAX:
                raise ValueError("too large")
            for one in archive.infolist():
                if one.filename.endswith("-err.txt"):
                    raise ValueError("MinIO reports an error")
                if one.filename.endswith(_META_FILE):
                    key = _key_of(one.filename, bucket, prefix)
                    with archive.open(one) as file:
                        copies[key].append(_parse_versions(file, key))
    except (zipfile.BadZipFile, zlib.error, struct.error, EOFError, RuntimeError, TypeError):
        raise ValueError("unknown format") from None
    return {key: _majority_versions(lists) for key, lists in copies.items()}


def _key_of(path: str, bucket: str, prefix: str) -> str:
    """Return the key of a path that begins with the name of a drive."""
    start = path.index(f"/{bucket}/{prefix.removesuffix('/')}") + len(bucket) + 2
    name = path[start:].removesuffix(_META_FILE)
    return name.removesuffix(_FOLDER_SUFFIX) + "/" if name.endswith(_FOLDER_SUFFIX) else name


def _majority_versions(copies: list[list[ListedVersion]]) -> list[ListedVersion]:
    counts = Counter(one for versions in copies for one in reversed(versions))
    agreed = [one for one, count in counts.items() if 2 * count >= len(copies)]
    return sorted(agreed, key=lambda one: one.modified_ms)


def _parse_versions(file: IO[bytes], key: str) -> list[ListedVersion]:
    """Return the versions in a metadata file of format 1.3, the newest first."""
    if file.read(8) != b"XL2 \1\0\3\0":
        raise ValueError("unknown format of xl.meta")
    index = io.BytesIO(_read_bytes(file))
    _, _, count = (_read_int(index) for _ in range(3))
    versions = []
    for _ in range(count):
        # The header is an array, and the details follow it.
        header = io.BytesIO(_read_bytes(index)[1:])
        _read_bytes(index)
        version_id, modified_ns = UUID(bytes=_read_bytes(header)), _read_int(header)
        _signature, kind, flags = _read_bytes(header), _read_int(header), _read_int(header)
        if not flags & _IS_FREE:
            versions.append(
                ListedVersion(
                    key=key,
                    version_id=str(version_id) if version_id.int else NULL_VERSION,
                    is_delete=kind == _DELETE_MARKER,
                    modified_ms=modified_ns // 1_000_000,
                )
            )
    return versions


def _read_int(stream: IO[bytes]) -> int:
    """Read an integer of MessagePack."""
    first = _unpack(stream, "B")
    return first if first < 0x80 else _unpack(stream, _NUMBERS.get(first, ""))


def _read_bytes(stream: IO[bytes]) -> bytes:
    """Read a byte string of MessagePack."""
    length = _unpack(stream, _LENGTHS.get(_unpack(stream, "B"), ""))
    data = stream.read(min(length, _INDEX_BYTES_MAX))
    if len(data) != length:
        raise ValueError("incomplete xl.meta")
    return data


def _unpack(stream: IO[bytes], code: str) -> int:
    [number] = struct.unpack(f">{code}", stream.read(struct.calcsize(f">{code}")))
    return int(number)
