"""Makes, unwraps and rewraps the secret of a key's version."""

import hmac
import secrets

from rs3gw.common.crypto import keyring
from rs3gw.common.crypto.named_keys import KeyUnavailable
from rs3gw.kms import vault_client
from rs3gw.kms.key_registers import SecretValue
from rs3gw.kms.stored_keys import Key
from rs3gw.kms.vault_http import VaultRefused

NOT_ARRIVED = "This version of the encryption key has not arrived at this node. Retry."


def new_version(key_id: str, vault_key: str, number: int) -> dict[str, SecretValue]:
    """Return the register of a new secret. Vault must show that it unwraps it too."""
    if not vault_key:
        return _wrapped_by_keyring(key_id, secrets.token_bytes(keyring.KEY_BYTES), number)
    wrapped = vault_client.new_secret(vault_key)
    return _wrapped_by_vault(key_id, vault_client.unwrap(vault_key, wrapped), number, wrapped)


def rewrapped(key: Key, version: str) -> dict[str, SecretValue]:
    """Return the register of a secret under the newest key of the keyring or of Vault."""
    secret, stored = _open(key, version)
    if not key.value.vault_key:
        return _wrapped_by_keyring(key.id, secret, key.number_of(version))
    wrapped = vault_client.rewrap(key.value.vault_key, stored["vault_secret"])
    return _wrapped_by_vault(key.id, secret, key.number_of(version), wrapped)


def unwrap(key: Key, version: str) -> bytes:
    """Return a secret, without any cache; raises `VaultRefused` or `SealError`."""
    return _open(key, version)[0]


def _open(key: Key, version: str) -> tuple[bytes, SecretValue]:
    error: Exception = KeyUnavailable(NOT_ARRIVED)
    for stored in reversed(list(key.versions.get(version, {}).values())):
        secret = b""
        if key.value.vault_key:
            try:
                secret = vault_client.unwrap(key.value.vault_key, stored.get("vault_secret", ""))
            except VaultRefused as refusal:
                error = refusal
        elif wrapped := stored.get("keyring_secret"):
            secret = keyring.unwrap(wrapped["key_id"], wrapped["key"])
        if _version_of(key.id, secret) == version:
            return secret, stored
    raise error


def _version_of(key_id: str, secret: bytes) -> str:
    """A version is named after its secret, so a wrong one that another region adds is skipped."""
    return hmac.digest(secret, key_id.encode(), "sha256")[:12].hex()


def _wrapped_by_keyring(key_id: str, secret: bytes, number: int) -> dict[str, SecretValue]:
    name, wrapped = keyring.wrap(secret)
    value = SecretValue(number=number, keyring_secret={"key_id": name, "key": wrapped})
    return {f"{key_id}/{_version_of(key_id, secret)}/keyring": value}


def _wrapped_by_vault(
    key_id: str, secret: bytes, number: int, wrapped: str
) -> dict[str, SecretValue]:
    # `vault:v2:...`. Each version of Vault's key gets a register, since other regions only add.
    name = f"{key_id}/{_version_of(key_id, secret)}/{wrapped.rpartition(':')[0][:32]}"
    return {name: SecretValue(number=number, vault_secret=wrapped)}
