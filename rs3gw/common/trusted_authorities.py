"""The certificate authorities that outgoing connections trust.

Each client library keeps the authorities that it trusts by itself, and gets those of
RS3GW_CA_BUNDLE, SSL_CERT_FILE and SSL_CERT_DIR in addition. The remote command line uses this
module too, so it reads the environment and needs only the standard library.
"""

import os
import re
import ssl
from contextlib import suppress
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlencode

from rs3gw.common.environment import env
from rs3gw.common.errors import SettingError

SETTING = "RS3GW_CA_BUNDLE"
_CERTIFICATE = re.compile(rb"-----BEGIN CERTIFICATE-----[\sA-Za-z0-9+/=]+-----END CERTIFICATE-----")


def ca_bundle_path() -> str:
    """Return the path in RS3GW_CA_BUNDLE; "" if it is not set."""
    return env.raw_value(SETTING) or ""


def check() -> None:
    """Raise a `SettingError` if RS3GW_CA_BUNDLE cannot be used."""
    _load_bundle(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))


def client_ssl_context() -> ssl.SSLContext:
    """Return a new context that checks a server's certificate and name."""
    made = ssl.create_default_context()
    _load_bundle(made)
    _accept_plain_authorities(made)
    return made


def has_extra_cas() -> bool:
    """Return whether the operator has named any authorities."""
    return bool(
        ca_bundle_path() or os.environ.get("SSL_CERT_FILE") or os.environ.get("SSL_CERT_DIR")
    )


def add_extra_cas(other: ssl.SSLContext) -> ssl.SSLContext:
    """Add the operator's authorities to a context that was made elsewhere, and return it."""
    _load_bundle(other)
    _accept_plain_authorities(other)
    for variable, argument in (("SSL_CERT_FILE", "cafile"), ("SSL_CERT_DIR", "capath")):
        if path := os.environ.get(variable):
            with suppress(OSError):  # OpenSSL too ignores these variables when they are unusable.
                other.load_verify_locations(**{argument: path})
    return other


def add_to_boto3(client: Any) -> None:
    """Add the operator's authorities to a boto3 client that has made no request yet."""
    # The option `verify` would replace the public authorities and those of AWS_CA_BUNDLE.
    session = client._endpoint.http_session
    add_extra_cas(session._manager.connection_pool_kw["ssl_context"])
    context_for_proxies = session._get_ssl_context
    session._get_ssl_context = lambda: add_extra_cas(context_for_proxies())


def amqp_options(host: str) -> dict[str, Any]:
    """Return the argument `ssl` of an AMQP connection."""
    arguments: dict[str, Any] = {"check_hostname": True}
    if path := ca_bundle_path():
        check()
        # Any location replaces those of the system, so they are named too.
        system, found = (
            ssl.get_default_verify_paths(),
            _CERTIFICATE.findall(Path(path).read_bytes()),
        )
        text = b"\n".join(found).decode()
        arguments |= {"cafile": system.cafile, "capath": system.capath, "cadata": text}
    # The library does the handshake itself, once it has set a timeout.
    return {"server_hostname": host, "context": arguments, "do_handshake_on_connect": False}


def redis_url(url: str) -> str:
    """Return a URL, or several that `;` separates, with the options that check a certificate.

    Without them Celery checks nothing. Options that a URL already has stay.
    """
    return ";".join(map(_with_tls_options, re.split(r";(?=redis)", url)))


def _with_tls_options(url: str) -> str:
    if not url.startswith("rediss://"):
        return url
    address, _, query = url.partition("?")
    options = dict(parse_qsl(query))
    # Celery also knows CERT_REQUIRED; the Redis client only knows `required`.
    demand = options.get("ssl_cert_reqs", "required").lower().removeprefix("cert_")
    options["ssl_cert_reqs"] = demand
    if demand != "none":
        options.setdefault("ssl_check_hostname", "true")
        if path := ca_bundle_path():
            options.setdefault("ssl_ca_certs", path)
    return f"{address}?{urlencode(options)}"


def _accept_plain_authorities(context: ssl.SSLContext) -> None:
    """Turn off the strict X.509 checks of a TLS context, so that it verifies as curl does.

    By default, Python demands extensions that a certificate authority made with a plain
    `openssl req -x509` lacks. The certificate chain and the host name are still verified.
    """
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT


def _load_bundle(into: ssl.SSLContext) -> None:
    if not (path := ca_bundle_path()):
        return
    try:
        into.load_verify_locations(path)
    except ssl.SSLError:
        raise SettingError(SETTING, path, "it must be a file of certificates in PEM form") from None
    except OSError as error:
        raise SettingError(SETTING, path, f"the file cannot be read: {error.strerror}") from None
