"""Verifies tokens of the OpenID Connect provider with the keys that it publishes."""

import json
import logging
import math
import threading
from collections.abc import Iterator
from functools import lru_cache
from typing import Any
from urllib.parse import urlsplit

import jwt
from django.conf import settings
from urllib3.exceptions import HTTPError

from cluster.errors import PeerError
from replication.regions import address_checks
from rs3gw.common import clock, process_state
from rs3gw.common.outgoing_proxy import proxies_for
from rs3gw.common.trusting_session import session_with_extra_cas
from rs3gw.s3.sts.core.claims import claim_values
from rs3gw.s3.sts.core.parameters_and_responses import StsError

logger = logging.getLogger(__name__)
# No HMAC: every application that has the client secret could sign such tokens.
ALGORITHMS = (
    "EdDSA",
    *(f"{kind}{bits}" for kind in ("RS", "PS", "ES") for bits in (256, 384, 512)),
)
DISCOVERY = "/.well-known/openid-configuration"
TIMEOUT_SECONDS = 5.0
DOCUMENT_BYTES_MAX = 2**20
SKEW_SECONDS = 60
CACHE_SECONDS = 300
# Tokens with unknown keys cause this many reads at once, and then one in RETRY_SECONDS.
FETCH_BURST = 5
RETRY_SECONDS = 10
# How long known keys are used while the provider is down.
STALE_SECONDS = 3600
_FAILURES = (OSError, HTTPError, PeerError, ValueError, KeyError, TypeError)


class _Provider:
    """This process's cache of the provider's discovery document and keys."""

    def __init__(self, url: str) -> None:
        self.url = url.removesuffix(DISCOVERY).rstrip("/")
        self.issuer = self.userinfo_url = ""
        self._keys: list[dict[str, Any]] = []
        self._next_read_at = self._read_at = -math.inf
        self._attempts = 0
        self._is_down = False
        self._lock = threading.Lock()

    def keys(self, key_id: str | None) -> Iterator[dict[str, Any]]:
        """Yield the keys with an id, or all for None: the known ones, then those of a new read.

        The caller stops at the key that fits, so only a token that none fits causes that read.
        """
        attempts, age_seconds = self._attempts, clock.monotonic() - self._read_at
        is_known = age_seconds < STALE_SECONDS and bool(self._matching(key_id))
        if is_known and age_seconds > CACHE_SECONDS:
            self._refresh(attempts, wait_seconds=0)
        known = self._matching(key_id) if is_known else []
        yield from known
        # A provider that hangs must not occupy more than one thread.
        self._refresh(attempts, wait_seconds=0 if self._is_down else TIMEOUT_SECONDS)
        if not is_known and clock.monotonic() - self._read_at > CACHE_SECONDS:
            raise _unreachable()
        yield from (key for key in self._matching(key_id) if key not in known)

    def _refresh(self, attempts_seen: int, *, wait_seconds: float) -> None:
        """Read the keys, unless that was tried since `attempts_seen` or too often lately."""
        if not self._lock.acquire(timeout=wait_seconds):
            return
        try:
            if self._attempts == attempts_seen and clock.monotonic() >= self._next_read_at:
                self._read()
                self._attempts += 1
                # A token bucket, which a failure empties.
                saved_seconds = 0 if self._is_down else (FETCH_BURST - 1) * RETRY_SECONDS
                earliest = max(self._next_read_at, clock.monotonic() - saved_seconds)
                self._next_read_at = earliest + RETRY_SECONDS
        finally:
            self._lock.release()

    def _matching(self, key_id: str | None) -> list[dict[str, Any]]:
        return [key for key in self._keys if key_id in (None, key.get("kid"))]

    def _read(self) -> None:
        try:
            described = self.get(self.url + DISCOVERY)
            keys = map(dict, self.get(str(described["jwks_uri"]))["keys"])
            self.issuer = str(described["issuer"])
            self.userinfo_url = str(described.get("userinfo_endpoint", ""))
            self._keys = [key for key in keys if key.get("use", "sig") == "sig"]
            self._read_at, self._is_down = clock.monotonic(), False
        except _FAILURES as error:
            self._is_down = True
            logger.warning("the keys of the provider %s cannot be read: %r", self.url, error)

    def get(self, url: str, bearer: str = "") -> dict[str, Any]:
        issuer, target = urlsplit(self.url), urlsplit(url)
        if target.scheme not in ("https", issuer.scheme):
            raise ValueError(f"{url} is not an https address")
        # The node's operator chose the issuer's host; the provider chose any other.
        if target.hostname != issuer.hostname:
            address_checks.resolve_and_check_host(
                target.hostname or "", 0, called=url, has_proxy=bool(proxies_for(url))
            )
        headers = {"Authorization": f"Bearer {bearer}"} if bearer else {}
        deadline, body = clock.monotonic() + TIMEOUT_SECONDS, b""
        with (
            session_with_extra_cas() as session,
            session.get(
                url, headers=headers, timeout=TIMEOUT_SECONDS, allow_redirects=False, stream=True
            ) as response,
        ):
            if bearer and 400 <= response.status_code < 500:
                raise _invalid("the provider refuses WebIdentityAccessToken")
            if response.status_code != 200:
                raise ValueError(f"{url} answers with status {response.status_code}")
            while piece := response.raw.read1(2**16, decode_content=True):
                body += piece
                if len(body) > DOCUMENT_BYTES_MAX or clock.monotonic() > deadline:
                    raise ValueError(f"the answer of {url} is too long or too slow")
        return dict(json.loads(body))


_provider = process_state.resettable(lru_cache(maxsize=1)(_Provider))


def verify_token(token: str, access_token: str = "") -> tuple[dict[str, Any], str]:
    """Return the claims of a valid token, and the audience that it is accepted for.

    Args:
        access_token: Adds the claims that the provider's UserInfo endpoint returns for it.

    Raises:
        StsError: InvalidIdentityToken, ExpiredTokenException or IDPCommunicationError.
    """
    provider = _provider(settings.RS3GW_OIDC_ISSUER)
    if not (token.isascii() and access_token.isascii() and access_token.isprintable()):
        raise _invalid("it contains invalid characters")
    try:
        claims = _decode(token, provider)
    except jwt.ExpiredSignatureError:
        raise StsError("ExpiredTokenException", "The token has expired. Get a new one.") from None
    except jwt.PyJWTError as error:
        raise _invalid(str(error)[:200]) from None
    accepted = {settings.RS3GW_OIDC_CLIENT_ID, *settings.RS3GW_STS_AUDIENCES}
    # Keycloak's access tokens name their client only in azp.
    audiences = accepted & {*claim_values(claims.get("aud")), *claim_values(claims.get("azp"))}
    if not audiences:
        raise _invalid("its audience is neither RS3GW_OIDC_CLIENT_ID nor in RS3GW_STS_AUDIENCES")
    if access_token:
        try:
            more = provider.get(provider.userinfo_url, access_token)
        except _FAILURES as error:
            logger.warning("the UserInfo of %s cannot be read: %r", provider.url, error)
            raise _unreachable() from None
        if more.get("sub") != claims["sub"]:
            raise _invalid("WebIdentityAccessToken belongs to another subject")
        claims = more | claims
    return claims, min(audiences)


def _decode(token: str, provider: _Provider) -> dict[str, Any]:
    header = jwt.get_unverified_header(token)
    algorithm = header.get("alg", "")
    if algorithm not in ALGORITHMS:
        raise _invalid(f"it must be signed with one of {', '.join(ALGORITHMS)}")
    for key in provider.keys(header.get("kid")):
        try:
            return jwt.decode(
                token,
                jwt.PyJWK(key, key.get("alg", algorithm)),
                algorithms=[algorithm],
                issuer=provider.issuer,
                leeway=SKEW_SECONDS,
                options={"require": ["exp", "iss", "sub"], "verify_aud": False},
            )
        except jwt.InvalidSignatureError, jwt.InvalidKeyError, jwt.InvalidAlgorithmError:
            continue
    raise _invalid("it is not signed with a key of the provider")


def _invalid(reason: str) -> StsError:
    return StsError("InvalidIdentityToken", f"The token is not accepted: {reason}.")


def _unreachable() -> StsError:
    message = "The identity provider does not answer; the node's log says why. Retry later."
    return StsError("IDPCommunicationError", message)
