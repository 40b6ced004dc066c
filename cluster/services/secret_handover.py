"""Encrypts a secret for a node that shares only a join token with this region.

Both sides combine the token's key with a fresh X25519 key pair. So an attacker who has the token
and a recording of the exchange still cannot read the secret.
"""

from dataclasses import dataclass

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey

from rs3gw.common.crypto import secretbox
from rs3gw.common.errors import SealError

PURPOSE = "join-handover"
KEY_HEX_CHARS = 64


@dataclass(frozen=True, slots=True)
class Sealed:
    """A sealed secret, and its sender's public key in hexadecimal digits."""

    public_key: str
    text: str


def new_private_key() -> str:
    """Return a fresh private key in hexadecimal digits."""
    return X25519PrivateKey.generate().private_bytes_raw().hex()


def public_key_of(private_key: str) -> str:
    """Return the public half of a private key, both in hexadecimal digits."""
    private = X25519PrivateKey.from_private_bytes(bytes.fromhex(private_key))
    return private.public_key().public_bytes_raw().hex()


def seal(plaintext: bytes, *, public_key: str, token_key: str) -> Sealed:
    """Seal a secret for the node that has the private half of `public_key`.

    Raises:
        SealError: `public_key` is invalid.
    """
    own = new_private_key()
    master = _derive_shared_key(own, public_key, token_key)
    return Sealed(public_key_of(own), secretbox.seal_with(master, plaintext, purpose=PURPOSE))


def unseal(sealed: Sealed, *, private_key: str, token_key: str) -> bytes:
    """Decrypt the result of `seal`.

    Raises:
        SealError: It was not sealed for this node by somebody who knows the token's key.
    """
    master = _derive_shared_key(private_key, sealed.public_key, token_key)
    return secretbox.unseal_with(master, sealed.text, purpose=PURPOSE)


def _derive_shared_key(private_key: str, public_key: str, token_key: str) -> str:
    private = X25519PrivateKey.from_private_bytes(bytes.fromhex(private_key))
    try:
        shared = private.exchange(X25519PublicKey.from_public_bytes(bytes.fromhex(public_key)))
    except ValueError:
        raise SealError("The other side's public key cannot be used.") from None
    ends = sorted([public_key_of(private_key), public_key])
    return "/".join([token_key, shared.hex(), *ends])
