"""Parses the URL of the mail server."""

import re
from dataclasses import dataclass, field
from urllib.parse import unquote, urlsplit

from rs3gw.common.errors import SettingError

NAME = "RS3GW_SMTP_URL"
_PORTS = {"smtp": 25, "smtp+tls": 587, "smtps": 465}


@dataclass(frozen=True, slots=True, kw_only=True)
class MailServer:
    """Address and login of an SMTP server; `is_secure` is TLS, and `becomes_secure` STARTTLS."""

    sender: str
    host: str = ""
    port: int = 25
    user: str = ""
    password: str = field(default="", repr=False)
    is_secure: bool = False
    becomes_secure: bool = False


def mail_server(url: str, *, password: str, sender: str) -> MailServer:
    """Parse `smtp+tls://user@host:587`, `smtps://user@host`, `smtp://host`, or "" for none.

    Raises:
        SettingError: The URL cannot be used, or a password would be sent in clear.
    """
    if not re.fullmatch(r"[^\s@<>,]+@[^\s@<>,]+", sender):
        raise SettingError("RS3GW_MAIL_FROM", sender, "it must be an address: name@host")
    if not url:
        return MailServer(sender=sender)
    allowed = "it must be smtp+tls://user@host:port, smtps://user@host:port or smtp://host:port"
    try:
        parts = urlsplit(url)
        port = parts.port
    except ValueError:
        raise SettingError(NAME, "(hidden)", allowed) from None
    if parts.password is not None:
        raise SettingError(NAME, "(hidden)", "give the password in RS3GW_SMTP_PASSWORD")
    if parts.scheme not in _PORTS or not parts.hostname or parts.path.strip("/") or parts.query:
        raise SettingError(NAME, url, allowed)
    if password and parts.scheme == "smtp":
        raise SettingError(NAME, url, "a password needs smtp+tls:// or smtps://")
    return MailServer(
        sender=sender,
        host=parts.hostname,
        port=port or _PORTS[parts.scheme],
        user=unquote(parts.username or ""),
        password=password,
        is_secure=parts.scheme == "smtps",
        becomes_secure=parts.scheme == "smtp+tls",
    )
