"""Calls the transit engine of Vault or OpenBao, as the RS3GW_VAULT_* settings say.

None of its requests changes a key there, so a restored node may make them too.
"""

import base64
from urllib.parse import quote

from django.conf import settings

from rs3gw.common.crypto.named_keys import KeyUnavailable
from rs3gw.kms import vault_tokens
from rs3gw.kms.vault_http import NOT_LIKE_VAULT

NOT_CONNECTED = "This node is not connected to Vault. An admin must set RS3GW_VAULT_ADDR on it."


def new_secret(key: str) -> str:
    """Return 32 new random bytes, wrapped. Unlike `encrypt`, this never creates a mistyped key."""
    return _transit("datakey/wrapped", key, {}, "ciphertext")


def unwrap(key: str, wrapped: str) -> bytes:
    text = _transit("decrypt", key, {"ciphertext": wrapped}, "plaintext")
    try:
        return base64.b64decode(text)
    except ValueError:
        raise KeyUnavailable(f"{NOT_LIKE_VAULT}.") from None


def rewrap(key: str, wrapped: str) -> str:
    """Return a secret wrapped by the newest version of Vault's key."""
    return _transit("rewrap", key, {"ciphertext": wrapped}, "ciphertext")


def _transit(action: str, key: str, body: dict[str, str], field: str) -> str:
    if not settings.RS3GW_VAULT_ADDR:
        raise KeyUnavailable(NOT_CONNECTED)
    path = f"{settings.RS3GW_VAULT_MOUNT.strip('/')}/{action}/{quote(key, safe='')}"
    answer = vault_tokens.request_with_token(path, body)
    try:
        return str(answer["data"][field])
    except LookupError, TypeError:
        raise KeyUnavailable(f"{NOT_LIKE_VAULT}.") from None
