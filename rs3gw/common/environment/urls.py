"""Checks settings that hold a URL, and brings them into the form that clients send."""

import re
from urllib.parse import SplitResult, urlsplit

from rs3gw.common.errors import SettingError

_DEFAULT_PORTS = {"http": 80, "https": 443}


def split(name: str, url: str) -> SplitResult:
    """Return the parts of a URL.

    Raises:
        SettingError: Its host or port cannot be read.
    """
    try:
        parts = urlsplit(url)
        _ = parts.port
    except ValueError:
        raise SettingError(
            name,
            without_password(url),
            "write its host and port as host:1234 or [::1]:1234, with a port up to 65535. In a "
            "password, write / as %2F, # as %23, ? as %3F and [ ] as %5B %5D",
        ) from None
    return parts


def without_password(url: str) -> str:
    return re.sub(r"(://[^:]*:|^(?!.*://)[^:]*:).*@|(password=)[^&\s]*", _mask_match, url)


def _mask_match(match: re.Match[str]) -> str:
    return f"{match[1]}***@" if match[1] else f"{match[2]}***"


def origin(name: str, url: str) -> str:
    """Return scheme, host and port as a browser sends them: in lower case, no default port."""
    parts = split(name, url)
    if parts.scheme not in _DEFAULT_PORTS or not parts.hostname:
        raise SettingError(name, without_password(url), "it must be https://host or http://host")
    host = f"[{parts.hostname}]" if ":" in parts.hostname else parts.hostname
    port = "" if parts.port in (None, _DEFAULT_PORTS[parts.scheme]) else f":{parts.port}"
    return f"{parts.scheme}://{host}{port}"


def public_url(name: str, url: str) -> str:
    """Return the origin under which a node is reached, "" for none."""
    if not url:
        return ""
    found, parts = origin(name, url), split(name, url)
    if parts.path.strip("/") or parts.query or parts.fragment or "@" in parts.netloc:
        raise SettingError(
            name,
            without_password(url),
            f"give only scheme, host and port, such as {found}. A node cannot be served below a "
            "path, because S3 reads the path as bucket and key: give it a host name or a port of "
            "its own",
        )
    return found


def domain(name: str, text: str) -> str:
    """Return the host name in `s3.example.com`, `*.s3.example.com` or a URL; "" for none."""
    if not text:
        return ""
    parts = split(name, text if "://" in text else f"//{text}")
    host = (parts.hostname or "").removeprefix("*").strip(".")
    if parts.path.strip("/") or not re.fullmatch(r"[\w.-]+", host):
        raise SettingError(name, text, "it must be one host name, such as s3.example.com")
    return host


def issuer(name: str, url: str) -> str:
    """Return the URL of an OpenID Connect provider, also from that of its discovery document."""
    if url:
        origin(name, url)
    return url.removesuffix("/.well-known/openid-configuration")


def check_redis(name: str, url: str) -> None:
    """Check the URL of a Redis server, or of several that `;` separates."""
    for one in url.split(";") if ";redis" in url else [url]:
        if not re.fullmatch(r"/*\d*", split(name, one).path):
            why = "only the number of a database may follow the host: redis://host:6379/0"
            raise SettingError(name, without_password(one), why)
