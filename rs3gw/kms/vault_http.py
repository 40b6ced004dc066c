"""Sends one request to Vault or OpenBao, and turns its status into a result or an error."""

import json
import math
from collections.abc import Mapping
from email.utils import parsedate_to_datetime
from typing import Any, NamedTuple
from urllib.parse import urljoin

from django.conf import settings

from rs3gw.common import clock, connection_errors, process_state, shared_state
from rs3gw.common.crypto.named_keys import KeyUnavailable
from rs3gw.common.errors import Rs3gwError

TIMEOUT_SECONDS = 3.0
REDIRECTS_MAX = 2
RETRY_PAUSES_SECONDS = (0.1, 0.3, 0.6)
RETRY_AFTER_SECONDS_MAX = 60.0
NOT_LIKE_VAULT = "RS3GW_VAULT_ADDR does not answer like Vault"


class VaultRefused(Rs3gwError):
    code = "InvalidArgument"


class VaultDenied(VaultRefused):
    """Vault gives the same status for a token that has ended, and for a policy that forbids it."""


class VaultAway(KeyUnavailable):
    """A failure that other keys are likely to meet too."""


class _Response(NamedTuple):
    status_code: int
    headers: Mapping[str, str]
    body: bytes
    is_redirect: bool


_ERRORS = {400: VaultRefused, 403: VaultDenied, 503: VaultAway}
# By path: until when `Retry-After` holds, and the error that came with it.
_paused: dict[str, tuple[float, str]] = process_state.resettable(
    shared_state.in_supervisor(__name__, {})
)


def request(path: str, body: Mapping[str, str] | None, token: str) -> Any:
    """Return the JSON of Vault's answer; raises `VaultRefused` or `KeyUnavailable`."""
    until, problem = _paused.get(path, (-math.inf, ""))
    if clock.monotonic() < until:
        raise KeyUnavailable(problem)
    # With 412, a server that is behind has done nothing. Any other login may have counted.
    retried = (412, 500, 502, 504) if token else (412,)
    deadline = clock.monotonic() + TIMEOUT_SECONDS
    response = _send(path, body, token)
    for pause in RETRY_PAUSES_SECONDS:
        is_late = clock.monotonic() + pause > deadline
        if response.status_code not in retried or is_late or _retry_after_seconds(response):
            break
        clock.sleep(pause)
        response = _send(path, body, token)
    try:
        return _answer_in(response)
    except KeyUnavailable as error:
        if seconds := _retry_after_seconds(response):
            _paused.update({path: (clock.monotonic() + seconds, error.message)})
        raise


def _send(path: str, body: Mapping[str, str] | None, token: str) -> _Response:
    """Follow the redirects of a standby with the same method and body, but never out of TLS."""
    url = f"{settings.RS3GW_VAULT_ADDR.rstrip('/')}/v1/{path}"
    for _ in range(1 + REDIRECTS_MAX):
        response = _send_to(url, body, token)
        if not response.is_redirect:
            return response
        before, url = url, urljoin(url, response.headers["Location"])
        if _has_tls(before) and not _has_tls(url):
            raise VaultAway(
                "Vault redirects from https:// to an address without TLS, which would expose "
                "secrets. Give each server of Vault an api_addr with https://."
            )
    raise VaultAway("Vault keeps redirecting. Check the api_addr of its servers.")


def _has_tls(url: str) -> bool:
    return url.lower().startswith("https://")


def _send_to(url: str, body: Mapping[str, str] | None, token: str) -> _Response:
    # Keys of the keyring need no `requests`.
    from rs3gw.common.trusting_session import session_with_extra_cas

    headers = {"X-Vault-Token": token, "X-Vault-Namespace": settings.RS3GW_VAULT_NAMESPACE}
    try:
        with session_with_extra_cas() as session:
            # Without TLS, a proxy would see the token and the secrets.
            session.trust_env = _has_tls(url)
            got = session.request(
                "GET" if body is None else "POST",
                url,
                json=body,
                headers={"X-Vault-Request": "true", **{n: v for n, v in headers.items() if v}},
                timeout=TIMEOUT_SECONDS,
                allow_redirects=False,
            )
    except ValueError:
        raise VaultAway(f"{NOT_LIKE_VAULT}. Check it, and Vault's api_addr.") from None
    except OSError as error:
        reason = connection_errors.failure_reason(error)
        raise VaultAway(f"Vault cannot be reached: {reason}.") from None
    return _Response(got.status_code, got.headers, got.content, got.is_redirect)


def _answer_in(response: _Response) -> Any:
    status = response.status_code
    try:
        answer = json.loads(response.body)
        if status == 200:
            return answer
        said = " ".join(" ".join(answer["errors"]).split()).removeprefix("1 error occurred: * ")
    except ValueError, LookupError, TypeError:
        # The 403 of a proxy revokes no key.
        kind = VaultAway if status > 500 else KeyUnavailable
        raise kind(f"{NOT_LIKE_VAULT} (status {status}).") from None
    raise _ERRORS.get(status, KeyUnavailable)(f"Vault says: {said[:200].rstrip('.') or status}.")


def _retry_after_seconds(response: _Response) -> float:
    text = response.headers.get("Retry-After", "").strip()
    try:
        seconds = (
            int(text) if text.isdigit() else parsedate_to_datetime(text).timestamp() - clock.now()
        )
    except ValueError, OverflowError:
        return 0.0
    return max(0.0, min(seconds, RETRY_AFTER_SECONDS_MAX))
