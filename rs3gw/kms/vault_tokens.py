"""Gets, renews and replaces the token of Vault, which the web processes of a node share."""

import math
from collections.abc import Mapping
from contextlib import nullcontext
from pathlib import Path
from typing import Any, NamedTuple

from django.conf import settings

from rs3gw.common import clock, process_state, shared_state, unchanged_files
from rs3gw.common.crypto.named_keys import KeyUnavailable
from rs3gw.common.environment import env
from rs3gw.common.errors import SettingError
from rs3gw.kms import login_turns, vault_http
from rs3gw.kms.core.login_budget import fingerprint
from rs3gw.kms.vault_http import VaultAway, VaultDenied, VaultRefused

FAILURE_RETRY_SECONDS = 5.0
REFUSAL_RETRY_SECONDS = 60.0
LOGIN_RETRY_SECONDS = 15.0
SERVICE_ACCOUNT_FILE = "/var/run/secrets/kubernetes.io/serviceaccount/token"


class _Token(NamedTuple):
    """Until `valid_until`, a token that may not look itself up counts as valid."""

    text: str
    renew_at: float
    valid_until: float = -math.inf


class _Refusals(dict[str, tuple[float, str]]):
    """By the fingerprint of a login: until when it is not repeated, and why."""


_tokens: dict[str, _Token] = process_state.resettable(shared_state.in_supervisor(__name__, {}))
_refusals = process_state.resettable(shared_state.in_supervisor(__name__, _Refusals()))


def request_with_token(path: str, body: Mapping[str, str]) -> Any:
    """Like `vault_http.request`, but `VaultDenied` always means that a policy forbids it."""
    token = _current()
    try:
        return vault_http.request(path, body, token.text)
    except VaultDenied as error:
        # OpenBao and some versions of Vault do not say which it is.
        if "invalid token" not in error.message and _is_valid(token):
            raise
    token = _replace(token)
    try:
        return vault_http.request(path, body, token.text)
    except VaultDenied:
        if not _is_valid(token):
            # It lacks the policy `default`. One revoked key must not cause a login each second.
            _keep(token._replace(valid_until=clock.monotonic() + REFUSAL_RETRY_SECONDS))
        raise


def _logs_in() -> bool:
    return bool(settings.RS3GW_VAULT_ROLE_ID or settings.RS3GW_VAULT_KUBERNETES_ROLE)


def _keep(token: _Token) -> _Token:
    _tokens.update({"": token})
    return token


def _current() -> _Token:
    token = _tokens.get("")
    if not _logs_in():
        # An agent may replace the file at any time.
        text = _read_token_file()
        token = token if token and token.text == text else _Token(text, -math.inf)
    if token is None:
        return _replace(None)
    if clock.monotonic() >= token.renew_at:
        _renew(token)
    return token


def _renew(token: _Token) -> None:
    """Other requests use the token meanwhile. If this fails, it is used until Vault refuses it."""
    token = _keep(token._replace(renew_at=clock.monotonic() + FAILURE_RETRY_SECONDS))
    try:
        renew_at = _token_in(vault_http.request("auth/token/renew-self", {}, token.text)).renew_at
    except VaultRefused:
        renew_at = clock.monotonic() + REFUSAL_RETRY_SECONDS
    except KeyUnavailable:
        return
    if _tokens.get("") == token:
        _keep(token._replace(renew_at=renew_at))


def _is_valid(token: _Token) -> bool:
    if clock.monotonic() >= token.valid_until:
        try:
            vault_http.request("auth/token/lookup-self", None, token.text)
        except VaultRefused:
            return False
    return True


def _replace(ended: _Token | None) -> _Token:
    if not _logs_in():
        raise KeyUnavailable(
            "Vault does not accept the token in RS3GW_VAULT_TOKEN_FILE. Put a valid one there, "
            "with the policy named default."
        )
    with login_turns.alone_on_this_node():
        token = _tokens.get("")
        if token and not (ended and ended.text == token.text):
            return token
        return _keep(_log_in())


def _log_in() -> _Token:
    if role := settings.RS3GW_VAULT_KUBERNETES_ROLE:
        method, body = "kubernetes", {"role": role, "jwt": _read_token_file()}
    else:
        role, secret = _reread("RS3GW_VAULT_ROLE_ID"), _reread("RS3GW_VAULT_SECRET_ID")
        method, body = "approle", {"role_id": role, "secret_id": secret}
    path = f"auth/{settings.RS3GW_VAULT_AUTH_MOUNT.strip('/') or method}/login"
    role = fingerprint(settings.RS3GW_VAULT_NAMESPACE, path, role)
    login = fingerprint(settings.RS3GW_VAULT_ADDR, role, *body.values())
    until, problem = _refusals.get(login, (-math.inf, ""))
    if clock.monotonic() >= until:
        try:
            # Vault locks no role of Kubernetes.
            with login_turns.counted(role, login) if method == "approle" else nullcontext():
                return _token_in(vault_http.request(path, body, ""))
        except VaultRefused as error:
            problem = f"This node cannot log in by {method}. {error.message}"
        _refusals.clear()
        _refusals.update({login: (clock.monotonic() + LOGIN_RETRY_SECONDS, problem)})
    raise VaultAway(problem)


def _token_in(answer: Any) -> _Token:
    try:
        seconds = answer["auth"]["lease_duration"] or math.inf
        return _Token(str(answer["auth"]["client_token"]), clock.monotonic() + seconds / 2)
    except LookupError, TypeError:
        raise VaultAway(f"{vault_http.NOT_LIKE_VAULT}.") from None


def _reread(name: str) -> str:
    """Return what a setting's file has now; if it is gone or empty, what it had at the start."""
    try:
        text = env.raw_value(name)
    except SettingError:
        text = None
    return text or str(getattr(settings, name))


def _read_token_file() -> str:
    path = Path(settings.RS3GW_VAULT_TOKEN_FILE or SERVICE_ACCOUNT_FILE)
    try:
        text = unchanged_files.read_bytes(path).decode("utf-8-sig", "replace").strip()
    except OSError as error:
        raise KeyUnavailable(f"RS3GW_VAULT_TOKEN_FILE cannot be read: {error.strerror}.") from None
    if not (text and text.isascii() and text.isprintable()):
        raise KeyUnavailable("RS3GW_VAULT_TOKEN_FILE must contain a token and nothing else.")
    return text
