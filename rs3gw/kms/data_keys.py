"""Wraps and unwraps the data keys of objects with named keys."""

from functools import partial

from rs3gw.common.crypto import keyring
from rs3gw.common.crypto.named_keys import ALGORITHM, Encryption, KeyRefused, KeyUnavailable
from rs3gw.common.errors import SealError
from rs3gw.kms import key_secrets, secret_cache, services, stored_keys
from rs3gw.kms.core.key_names import DEFAULT_ALIAS
from rs3gw.kms.stored_keys import Key, KeyState

_REFUSALS = {
    KeyState.DISABLED: ("KMS.DisabledException", "The encryption key is disabled."),
    KeyState.PENDING_DELETION: (
        "KMS.KMSInvalidStateException",
        "The encryption key is pending deletion.",
    ),
    KeyState.DELETED: ("KMS.NotFoundException", "The encryption key was deleted."),
}


def wrap(data_key: bytes, account: str, reference: str, context: str) -> Encryption:
    """Return the `encryption` of a new object. An account's default key is made at first use."""
    key = stored_keys.find(account, reference)
    if key is None and account and stored_keys.bare_name(account, reference) == DEFAULT_ALIAS:
        key = services.create_default(account)
    if key is None:
        raise KeyRefused(
            "KMS.NotFoundException",
            f"Invalid keyId {reference[:200]!a}. The account has no such encryption key.",
        )
    version = key.newest_version
    return {
        "alg": ALGORITHM,
        "account": account,
        "arn": key.value.arn,
        "version": version,
        "wrapped": keyring.wrap_with(_secret(key, version), context, data_key),
        **({"context": context} if context else {}),
    }


def unwrap(encryption: Encryption) -> bytes:
    secret = _secret(_key_of(encryption), encryption["version"])
    context, wrapped = encryption.get("context", ""), encryption["wrapped"]
    if data_key := keyring.unwrap_with([secret], context, wrapped):
        return data_key
    raise SealError("The object's data key or its encryption context is damaged.")


def require_known(encryption: Encryption) -> None:
    """Refuse an object of another region or a backup until its key is here. It asks no Vault."""
    key = _key_of(encryption)
    if encryption["version"] not in key.versions and key.state is not KeyState.DELETED:
        raise KeyUnavailable(key_secrets.NOT_ARRIVED)


def _key_of(encryption: Encryption) -> Key:
    key = stored_keys.for_reading(encryption["arn"])
    if key is None:
        raise KeyUnavailable(key_secrets.NOT_ARRIVED)
    return key


def _secret(key: Key, version: str) -> bytes:
    if key.state in _REFUSALS:
        raise KeyRefused(*_REFUSALS[key.state])
    if not key.value.vault_key or version not in key.versions:
        return key_secrets.unwrap(key, version)
    name = key.value.vault_key, key.id, version
    answer = secret_cache.get(name, partial(key_secrets.unwrap, key, version))
    if answer.secret:
        return answer.secret
    # Vault's own words may name its paths, so only staff see them.
    if answer.is_revoked:
        raise KeyRefused("AccessDenied", "Vault refuses the use of the encryption key.")
    raise KeyUnavailable("The encryption key is in Vault, which is not available. Retry later.")
