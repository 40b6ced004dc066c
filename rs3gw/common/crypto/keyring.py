"""The keys that encrypt the data keys of objects. The database alone reveals none of them.

`RS3GW_KEYRING` or `RS3GW_KEYRING_FILE` has one on each line: `name = base64 of 32 bytes`. The first
encrypts new data keys; the others still decrypt old ones. Without a keyring, the node derives a key
from the cluster secret, or from its secret key if it is alone. Those objects stay readable on every
node after a keyring or a cluster is set up.
"""

import base64
import hashlib
import logging
import os
import re
import secrets
import stat
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from django.conf import settings

from rs3gw.common.crypto import secretbox
from rs3gw.common.errors import SealError, SettingError

logger = logging.getLogger(__name__)

FILE_SETTING = "RS3GW_KEYRING_FILE"
KEY_BYTES = 32
NONCE_BYTES = 12
CLUSTER_KEY = "cluster"
PURPOSE = "keyring"
_LINE = re.compile(r"([A-Za-z0-9._-]{1,64})\s*=\s*(\S+)")


def wrap(data_key: bytes) -> tuple[str, str]:
    """Return the name of the first key, and `data_key` encrypted with it, in base64."""
    given = _configured_keys() or {CLUSTER_KEY: _derived_keys()[0]}
    name, key = next(iter(given.items()))
    return name, wrap_with(key, name, data_key)


def wrap_with(key: bytes, name: str, data_key: bytes) -> str:
    """Encrypt a data key with any key; `unwrap_with` needs the same `name`."""
    nonce = secrets.token_bytes(NONCE_BYTES)
    sealed = nonce + AESGCM(key).encrypt(nonce, data_key, name.encode())
    return base64.b64encode(sealed).decode()


def unwrap(name: str, wrapped: str) -> bytes:
    """Return the data key that `wrap` encrypted.

    Raises:
        SealError: This node has no key of that name, or another one.
    """
    if name != CLUSTER_KEY and name not in _configured_keys():
        raise SealError(
            f"The object was encrypted with the key {name!r}, which this node does not have. Add "
            "it to RS3GW_KEYRING on every node."
        )
    if data_key := unwrap_with(_candidate_keys(name), name, wrapped):
        return data_key
    raise SealError(
        f"The key {name!r} of this node is not the one that the object was encrypted with."
    )


def rewrap(name: str, wrapped: str) -> tuple[str, str]:
    """Return what `wrap` returned, rewrapped if only a former RS3GW_SECRET_KEY decrypts it.

    Raises:
        SealError: It was wrapped by a derived key, which this node does not have.
    """
    if name != CLUSTER_KEY:
        return name, wrapped
    data_key = unwrap(name, wrapped)
    former = [secretbox.derive_key(old, PURPOSE) for old in settings.SECRET_KEY_FALLBACKS]
    lasting = (key for key in _candidate_keys(name) if key not in former)
    return (name, wrapped) if unwrap_with(lasting, name, wrapped) else wrap(data_key)


def unwrap_with(keys: Iterable[bytes], name: str, wrapped: str) -> bytes:
    """Decrypt a data key with one of these keys; return b"" if none fits."""
    try:
        raw = base64.b64decode(wrapped, validate=True)
    except ValueError:
        return b""
    for key in keys:
        with suppress(InvalidTag, ValueError):
            return AESGCM(key).decrypt(raw[:NONCE_BYTES], raw[NONCE_BYTES:], name.encode())
    return b""


def check() -> None:
    """Read the keyring, so that a bad one stops the start; warn when everybody can read it.

    Raises:
        SettingError: It cannot be used.
    """
    _configured_keys()
    path = os.environ.get(FILE_SETTING, "")
    # Only a warning, because containers mount their secrets this way.
    if path and Path(path).stat().st_mode & stat.S_IROTH:
        logger.warning(
            "%s=%s can be read by every user of this host: chmod o-r", FILE_SETTING, path
        )


def fingerprint() -> str:
    """Return a text that changes with the keys, and reveals none."""
    keys = sorted(_configured_keys().items()), _derived_keys()
    return hashlib.sha256(repr(keys).encode()).hexdigest()[:16]


def _configured_keys() -> Mapping[str, bytes]:
    return _parse(settings.RS3GW_KEYRING) if settings.RS3GW_KEYRING else {}


def _derived_keys() -> list[bytes]:
    """Return the keys derived from this node's secrets, the current one first."""
    masters = filter(None, (settings.RS3GW_CLUSTER_SECRET, *secretbox.node_secrets()))
    return [secretbox.derive_key(master, PURPOSE) for master in masters]


def _candidate_keys(name: str) -> Iterator[bytes]:
    """Yield the keys that a key's name may refer to, the most likely key first."""
    if given := _configured_keys().get(name):
        yield given
    if name == CLUSTER_KEY:
        yield from secretbox.keys_for_cluster(PURPOSE)


@lru_cache(maxsize=4)
def _parse(text: str) -> Mapping[str, bytes]:
    keys: dict[str, bytes] = {}
    for number, line in enumerate(text.splitlines(), start=1):
        if not line.strip() or line.lstrip().startswith("#"):
            continue
        match = _LINE.fullmatch(line.strip())
        if not match or match[1] in keys:
            raise _keyring_error(f"line {number} is not `name = base64`, or repeats a key name")
        keys[match[1]] = _parse_key(number, match[2])
    if not keys:
        raise _keyring_error("it contains no key")
    return keys


def _parse_key(number: int, text: str) -> bytes:
    try:
        key = base64.b64decode(text, validate=True)
    except ValueError:
        key = b""
    if len(key) != KEY_BYTES:
        raise _keyring_error(f"the key in line {number} is not base64 of {KEY_BYTES} bytes")
    return key


def _keyring_error(reason: str) -> SettingError:
    return SettingError("RS3GW_KEYRING", "(hidden)", reason)
