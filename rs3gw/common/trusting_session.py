"""Sessions of `requests` that also trust the CAs of `trusted_authorities`.

On a rehearsal they send only what changes nothing.
"""

import re
import ssl
from typing import Any

import requests
from django.conf import settings
from requests.adapters import HTTPAdapter

from rs3gw.common import connection_guard, trusted_authorities

# Vault takes a POST for unwrapping a secret, and for the login that this needs.
_VAULT_READ = r".*/v1/({mount}/decrypt/[^/]+|auth/.+/login|auth/token/renew-self)"


class _Adapter(HTTPAdapter):
    def cert_verify(self, conn: Any, url: str, verify: Any, cert: Any) -> None:
        """Give a pool our context; `requests` adds its own authorities to it."""
        super().cert_verify(conn, url, verify, cert)  # type: ignore[no-untyped-call]
        if not hasattr(conn, "trusting_context"):
            conn.trusting_context = trusted_authorities.add_extra_cas(
                ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            )
            conn.conn_kw["ssl_context"] = conn.trusting_context


class _RehearsalAdapter(HTTPAdapter):
    def send(self, request: requests.PreparedRequest, *args: Any, **kwargs: Any) -> Any:
        if not _is_read_or_login(request):
            raise requests.ConnectionError(connection_guard.RefusedInRehearsal(), request=request)
        with connection_guard.only_reading():
            return super().send(request, *args, **kwargs)


class _SecureRehearsalAdapter(_RehearsalAdapter, _Adapter):
    pass


def _is_read_or_login(request: requests.PreparedRequest) -> bool:
    if request.method != "POST":
        return request.method in ("GET", "HEAD")
    form = request.body.split("&") if isinstance(request.body, str) else []
    is_sign_on = "grant_type=authorization_code" in form
    mount = re.escape(settings.RS3GW_VAULT_MOUNT.strip("/"))
    return is_sign_on or bool(re.fullmatch(_VAULT_READ.format(mount=mount), request.path_url))


def session_with_extra_cas(session: requests.Session | None = None) -> requests.Session:
    """Return the session, or a new one, with the operator's authorities added."""
    session = session or requests.Session()
    if settings.IS_REHEARSAL:
        session.mount("http://", _RehearsalAdapter())
        session.mount("https://", _SecureRehearsalAdapter())
    elif trusted_authorities.has_extra_cas():
        session.mount("https://", _Adapter())
    return session
