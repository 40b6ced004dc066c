"""Encrypts ("seals") the secrets that are stored in the database or sent between nodes.

The cipher is AES-256-GCM, with keys that HKDF-SHA256 derives from a master secret. A sealed text is
`v1.` followed by base64url of nonce and ciphertext. `purpose` goes into the key and into the
associated data, so that a value sealed for one place cannot be moved to another.

There are two master secrets: RS3GW_SECRET_KEY for what stays on this node, and RS3GW_CLUSTER_SECRET
for what all nodes of the region must read. A node without a cluster secret uses its secret key for
both. If it later gets peers, it hands them the derived keys for the shared purposes, but never the
secret key itself.
"""

import base64
import secrets
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from django.conf import settings

from rs3gw.common import url_base64
from rs3gw.common.errors import SealError
from rs3gw.common.slots import Slot

PREFIX = "v1."
NONCE_BYTES = 12
# The purposes of the secrets that other nodes need, although a node without a cluster secret has
# sealed them with its own secret key.
SHARED_PURPOSES = (
    "access-key",
    "alert-channel",
    "backup-schedule",
    "former-pairing",
    "keyring",
    "notification-target",
    "pairing",
    "person",
    "s3-credentials",
)
# The keys that are derived from one secret, by purpose.
KeySet = Mapping[str, bytes]

# Returns the key sets, made by `shared_keys_of`, that the region's nodes have handed over.
handed_key_sets: Slot[[], Sequence[KeySet]] = Slot()


@lru_cache(maxsize=64)
def derive_key(master: str, purpose: str) -> bytes:
    """Return the 32-byte key of one purpose."""
    hkdf = HKDF(algorithm=SHA256(), length=32, salt=None, info=f"rs3gw/{purpose}".encode())
    return hkdf.derive(master.encode())


def shared_keys_of(master: str) -> KeySet:
    """Return the keys that open a lone node's shared secrets. They do not reveal `master`."""
    return {purpose: derive_key(master, purpose) for purpose in SHARED_PURPOSES}


def keys_for_cluster(purpose: str) -> Iterator[bytes]:
    """Yield every key that may have sealed a shared secret, the one for new secrets first.

    A node that began without a cluster secret has sealed with its own secret key. The keys of other
    such nodes come last, so that the database is read only if they are needed.
    """
    for master in filter(None, (settings.RS3GW_CLUSTER_SECRET, *node_secrets())):
        yield derive_key(master, purpose)
    if settings.RS3GW_CLUSTER_SECRET and purpose in SHARED_PURPOSES:
        yield from (keys[purpose] for keys in handed_key_sets() if purpose in keys)


def seal(plaintext: bytes, *, purpose: str) -> str:
    """Seal a secret that stays on this node, under RS3GW_SECRET_KEY."""
    return seal_with(settings.SECRET_KEY, plaintext, purpose=purpose)


def unseal(token: str, *, purpose: str) -> bytes:
    """Decrypt the result of `seal`.

    Raises:
        SealError: The text was changed, or sealed under another key or purpose.
    """
    return unseal_with_any(node_secrets(), token, purpose=purpose)


def node_secrets() -> Sequence[str]:
    """Return RS3GW_SECRET_KEY and its former values."""
    return (settings.SECRET_KEY, *settings.SECRET_KEY_FALLBACKS)


def reseal(token: str, *, purpose: str) -> str:
    """Seal a text again with the current RS3GW_SECRET_KEY, if a former one sealed it.

    Raises:
        SealError: No secret of this node decrypts it.
    """
    plaintext = unseal(token, purpose=purpose)
    try:
        unseal_with(settings.SECRET_KEY, token, purpose=purpose)
    except SealError:
        return seal(plaintext, purpose=purpose)
    return token


def seal_for_cluster(plaintext: bytes, *, purpose: str) -> str:
    """Seal a secret that travels to the other nodes, under RS3GW_CLUSTER_SECRET."""
    return seal_with(_cluster_master_secret(), plaintext, purpose=purpose)


def unseal_from_cluster(token: str, *, purpose: str) -> bytes:
    """Decrypt another node's result of `seal_for_cluster`.

    Raises:
        SealError: The text was changed, or the sender's cluster secret is not ours.
    """
    for key in keys_for_cluster(purpose):
        with suppress(SealError):
            return _unseal_with_key(key, token, purpose)
    raise SealError(
        "A secret of the region cannot be decrypted on this node. If the region began as a single "
        "node, upgrade all nodes and start that one: it then hands over its keys. If a secret was "
        "changed, add its former value to RS3GW_SECRET_KEY_FALLBACKS."
    )


def unseal_with_any(masters: Sequence[str], token: str, *, purpose: str) -> bytes:
    """Decrypt the result of `seal_with` with one of these secrets.

    Raises:
        SealError: The text was changed, or sealed with another secret.
    """
    for master in masters:
        with suppress(SealError):
            return unseal_with(master, token, purpose=purpose)
    raise SealError


def _cluster_master_secret() -> str:
    """Return the cluster secret, or the secret key on a node that has no cluster secret."""
    # A node without a cluster also seals secrets for future peers, in its log of changes. It hands
    # over the keys for them later.
    return settings.RS3GW_CLUSTER_SECRET or settings.SECRET_KEY


def seal_with(master: str, plaintext: bytes, *, purpose: str) -> str:
    """Encrypt with the key that is derived from `master` for this purpose, and return the text."""
    nonce = secrets.token_bytes(NONCE_BYTES)
    sealed = AESGCM(derive_key(master, purpose)).encrypt(nonce, plaintext, purpose.encode())
    return PREFIX + base64.urlsafe_b64encode(nonce + sealed).decode()


def unseal_with(master: str, token: str, *, purpose: str) -> bytes:
    """Decrypt the result of `seal_with`; raise `SealError` for a changed text or another secret."""
    return _unseal_with_key(derive_key(master, purpose), token, purpose)


def _unseal_with_key(key: bytes, token: str, purpose: str) -> bytes:
    """Decrypt a sealed text with an already derived key, or raise `SealError`."""
    try:
        raw = url_base64.decode(token.removeprefix(PREFIX))
        return AESGCM(key).decrypt(raw[:NONCE_BYTES], raw[NONCE_BYTES:], purpose.encode())
    except InvalidTag, ValueError:
        raise SealError from None
