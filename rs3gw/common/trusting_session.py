"""Sessions of `requests` that also trust the CAs of `trusted_authorities`."""

import ssl
from typing import Any

import requests
from requests.adapters import HTTPAdapter

from rs3gw.common import trusted_authorities


class _Adapter(HTTPAdapter):
    def cert_verify(self, conn: Any, url: str, verify: Any, cert: Any) -> None:
        """Give a pool our context; `requests` adds its own authorities to it."""
        super().cert_verify(conn, url, verify, cert)  # type: ignore[no-untyped-call]
        if not hasattr(conn, "trusting_context"):
            conn.trusting_context = trusted_authorities.add_extra_cas(
                ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            )
            conn.conn_kw["ssl_context"] = conn.trusting_context


def session_with_extra_cas(session: requests.Session | None = None) -> requests.Session:
    """Return the session, or a new one, with the operator's authorities added."""
    session = session or requests.Session()
    if trusted_authorities.has_extra_cas():
        session.mount("https://", _Adapter())
    return session
