"""Calls the transit engine of Vault or OpenBao, as the RS3GW_VAULT_* settings say.

None of its requests changes a key there, so a restored node may make them too.
"""

import base64
import math
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import quote

from django.conf import settings

from rs3gw.common import clock, connection_errors, process_state, unchanged_files
from rs3gw.common.crypto.named_keys import KeyUnavailable
from rs3gw.common.errors import Rs3gwError

TIMEOUT_SECONDS = 3.0
REDIRECTS_MAX = 2
RENEWAL_RETRY_SECONDS = 60.0
SERVICE_ACCOUNT_FILE = "/var/run/secrets/kubernetes.io/serviceaccount/token"
NOT_CONNECTED = "This node is not connected to Vault. An admin must set RS3GW_VAULT_ADDR on it."


class VaultRefused(Rs3gwError):
    code = "InvalidArgument"


class _Denied(VaultRefused):
    """Vault gives the same answer for a token that has ended, and for a policy that forbids it."""


class _Token(NamedTuple):
    text: str
    renew_at: float


_tokens: dict[str, _Token] = process_state.resettable({})


def new_secret(key: str) -> str:
    """Return 32 new random bytes, wrapped. Unlike `encrypt`, this never creates a mistyped key."""
    return _transit("datakey/wrapped", key, {}, "ciphertext")


def unwrap(key: str, wrapped: str) -> bytes:
    return base64.b64decode(_transit("decrypt", key, {"ciphertext": wrapped}, "plaintext"))


def rewrap(key: str, wrapped: str) -> str:
    """Return a secret wrapped by the newest version of Vault's key."""
    return _transit("rewrap", key, {"ciphertext": wrapped}, "ciphertext")


def _transit(action: str, key: str, body: dict[str, str], field: str) -> str:
    if not settings.RS3GW_VAULT_ADDR:
        raise KeyUnavailable(NOT_CONNECTED)
    path = f"{settings.RS3GW_VAULT_MOUNT.strip('/')}/{action}/{quote(key, safe='')}"
    try:
        token = _current_token()
        try:
            answer = _request(path, body, token)
        except _Denied:
            if _is_valid(token):
                raise
            answer = _request(path, body, _log_in())
        return str(answer["data"][field])
    except (LookupError, TypeError):
        raise KeyUnavailable("RS3GW_VAULT_ADDR does not answer like Vault.") from None


def _logs_in() -> bool:
    return bool(settings.RS3GW_VAULT_ROLE_ID or settings.RS3GW_VAULT_KUBERNETES_ROLE)


def _current_token() -> str:
    token = _tokens.get("")
    if not _logs_in():
        # An agent may replace the file at any time.
        text = _read_token_file()
        token = token if token and token.text == text else _Token(text, 0.0)
    if token is None:
        return _log_in()
    if clock.monotonic() >= token.renew_at:
        # One that cannot be renewed is used until Vault refuses it.
        renewed = _Token(token.text, clock.monotonic() + RENEWAL_RETRY_SECONDS)
        with suppress(VaultRefused):
            renewed = _token_in(_request("auth/token/renew-self", {}, token.text))
        _tokens[""] = renewed._replace(text=token.text)
    return token.text


def _log_in() -> str:
    if not _logs_in():
        raise KeyUnavailable("Vault does not accept the token in RS3GW_VAULT_TOKEN_FILE.")
    if role := settings.RS3GW_VAULT_KUBERNETES_ROLE:
        method, body = "kubernetes", {"role": role, "jwt": _read_token_file()}
    else:
        role, secret = settings.RS3GW_VAULT_ROLE_ID, settings.RS3GW_VAULT_SECRET_ID
        method, body = "approle", {"role_id": role, "secret_id": secret}
    mount = settings.RS3GW_VAULT_AUTH_MOUNT.strip("/") or method
    try:
        token = _tokens[""] = _token_in(_request(f"auth/{mount}/login", body, ""))
    except VaultRefused as error:
        raise KeyUnavailable(f"This node cannot log in by {method}. {error.message}") from None
    return token.text


def _token_in(answer: Any) -> _Token:
    seconds = answer["auth"]["lease_duration"] or math.inf
    return _Token(answer["auth"]["client_token"], clock.monotonic() + seconds / 2)


def _is_valid(token: str) -> bool:
    try:
        _request("auth/token/lookup-self", None, token)
    except VaultRefused:
        return False
    return True


def _read_token_file() -> str:
    path = Path(settings.RS3GW_VAULT_TOKEN_FILE or SERVICE_ACCOUNT_FILE)
    try:
        text = unchanged_files.read_bytes(path).decode("utf-8-sig", "replace").strip()
    except OSError as error:
        raise KeyUnavailable(f"RS3GW_VAULT_TOKEN_FILE cannot be read: {error.strerror}.") from None
    if not (text and text.isascii() and text.isprintable()):
        raise KeyUnavailable("RS3GW_VAULT_TOKEN_FILE must contain a token and nothing else.")
    return text


def _request(path: str, body: dict[str, str] | None, token: str) -> Any:
    # Keys of the keyring need no `requests`.
    from rs3gw.common.trusting_session import session_with_extra_cas

    address = settings.RS3GW_VAULT_ADDR.rstrip("/")
    headers = {"X-Vault-Token": token, "X-Vault-Namespace": settings.RS3GW_VAULT_NAMESPACE}
    try:
        with session_with_extra_cas() as session:
            # Without TLS, a proxy would see the token and the secrets.
            session.trust_env, session.max_redirects = address.startswith("https:"), REDIRECTS_MAX
            response = session.request(
                "GET" if body is None else "POST",
                f"{address}/v1/{path}",
                json=body,
                headers={"X-Vault-Request": "true", **{n: v for n, v in headers.items() if v}},
                timeout=TIMEOUT_SECONDS,
            )
    except OSError as error:
        reason = connection_errors.failure_reason(error)
        raise KeyUnavailable(f"Vault cannot be reached: {reason}.") from None
    try:
        answer = response.json()
        if response.status_code == 200:
            return answer
        said = " ".join(" ".join(answer["errors"]).split()).removeprefix("1 error occurred: * ")
    except (ValueError, LookupError, TypeError):
        message = f"RS3GW_VAULT_ADDR does not answer like Vault (status {response.status_code})."
        raise KeyUnavailable(message) from None
    kind = {400: VaultRefused, 403: _Denied}.get(response.status_code, KeyUnavailable)
    raise kind(f"Vault says: {said[:200].rstrip('.') or response.status_code}.")
