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

from cryptography.exceptions import InvalidTag, UnsupportedAlgorithm
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305
from cryptography.hazmat.primitives.kdf.argon2 import Argon2id

from rs3gw.importing.core import xl_meta
from rs3gw.importing.core.import_plan import ListedVersion

_META_FILE = f"/{xl_meta.FILE_NAME}"
_FRAGMENT_BYTES = 16_384 + 16
_UNPACKED_BYTES_MAX = 512 * 2**20
# How many folders deep keys are searched below a name that `**` cannot handle.
_LEVELS_MAX = 8


def decrypt_with_password(data: bytes, password: str) -> bytes:
    """Return a response that MinIO has encrypted with the caller's secret key."""
    salt, method, nonce = data[:32], data[32:33], data[33:41]
    try:
        if method == b"\2":
            key = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, 8192)
        else:
            derivation = Argon2id(salt=salt, length=32, iterations=1, lanes=4, memory_cost=65_536)
            key = derivation.derive(password.encode())
        return decrypt_stream(
            ChaCha20Poly1305(key) if method == b"\1" else AESGCM(key), nonce, data[41:]
        )
    except UnsupportedAlgorithm:
        raise ValueError("unsupported encryption") from None


def decrypt_stream(cipher: AESGCM | ChaCha20Poly1305, nonce: bytes, data: bytes) -> bytes:
    """Decrypt the stream format that MinIO uses for admin responses and for its own files."""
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
    path = xl_meta.folder_of(key)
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
    plain = decrypt_stream(AESGCM(response[1:33]), bytes(8), response[33:])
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
    except zipfile.BadZipFile, zlib.error, EOFError, RuntimeError, TypeError:
        raise ValueError("unknown format") from None
    return {key: _majority_versions(lists) for key, lists in copies.items()}


def _key_of(path: str, bucket: str, prefix: str) -> str:
    """Return the key of a path that begins with the name of a drive."""
    start = path.index(f"/{bucket}/{prefix.removesuffix('/')}") + len(bucket) + 2
    return xl_meta.key_of(path[start:].removesuffix(_META_FILE))


def _majority_versions(copies: list[list[ListedVersion]]) -> list[ListedVersion]:
    counts = Counter(one for versions in copies for one in reversed(versions))
    agreed = [one for one, count in counts.items() if 2 * count >= len(copies)]
    return sorted(agreed, key=lambda one: one.modified_ms)


def _parse_versions(file: IO[bytes], key: str) -> list[ListedVersion]:
    """Return the versions in a metadata file, the newest first."""
    start = file.read(xl_meta.START_BYTES)
    index = start + file.read(xl_meta.index_end(start) - len(start))
    return [
        ListedVersion(
            key=key,
            version_id=version.version_id,
            is_delete=version.stored is None,
            modified_ms=version.modified_ns // 1_000_000,
        )
        for version in map(xl_meta.parse_version, xl_meta.parse_records(index))
        if not version.is_deleted
    ]
