"""Checks the addresses of channels, whether a person or another region has given them."""

import re
from collections.abc import Mapping, Sequence
from typing import Any
from urllib.parse import urlsplit

from django.core.exceptions import ValidationError
from django.core.validators import validate_email

from rs3gw.alerts.core.service_formats import JSON, SERVICES, find_format, format_of_address
from rs3gw.alerts.errors import AlertError
from rs3gw.common import pasted_text
from rs3gw.common.typed_addresses import address_problem

CHANNELS_MAX = 20
RECIPIENTS_MAX = 20
URL_CHARS_MAX = 2000
SECRET_BYTES_MIN = 16


def split_recipients(text: str) -> list[str]:
    """Return the addresses in a list as mail programs write it: `Ada <ada@example.com>; ...`."""
    bare = re.sub(r"(?:^|(?<=[,;]))[^<>@;]*<([^<>]*)>", r" \1 ", text)
    words = map(pasted_text.unwrap, re.split(r"[\s,;]+", bare))
    return [word.removeprefix("mailto:") for word in words if word]


def check_recipients(recipients: Sequence[str]) -> str:
    if not 1 <= len(recipients) <= RECIPIENTS_MAX:
        raise AlertError(f"Enter 1 to {RECIPIENTS_MAX} mail addresses.", "recipients")
    for address in recipients:
        try:
            validate_email(address)
        except ValidationError:
            raise AlertError(f"{address!r} is not an e-mail address.", "recipients") from None
    return ", ".join(recipients)


def check_webhook(url: str, secret: str) -> str:
    """Return the part of a webhook's address that may be shown."""
    try:
        parts = urlsplit(url)
        has_port = parts.port != 0
    except ValueError:
        has_port = False
    is_plain = url.isascii() and url.isprintable() and " " not in url and len(url) <= URL_CHARS_MAX
    if not (is_plain and has_port and parts.scheme in ("http", "https") and parts.hostname):
        raise AlertError("Enter an address such as https://host/path, without spaces.", "url")
    if problem := address_problem(url):
        raise AlertError(problem, "url")
    if parts.username is not None or parts.password is not None:
        raise AlertError(
            "The address may not contain a password. Messages are signed instead.", "url"
        )
    if len(secret.encode()) < SECRET_BYTES_MIN:
        raise AlertError(f"The secret needs at least {SECRET_BYTES_MIN} bytes.", "secret")
    return f"{parts.scheme}://{parts.netloc}"


def choose_format(url: str, wanted: str, stored: Mapping[str, Any]) -> str:
    """Return a webhook's format: the wanted one, the stored one at its host, or its address's."""
    if not wanted:
        stays = urlsplit(stored.get("url", "")).hostname == urlsplit(url).hostname
        wanted = stored.get("format", JSON) if stays else format_of_address(url)
    name = find_format(wanted)
    if name is None:
        raise AlertError(f"The format must be one of {', '.join(SERVICES)}.", "format")
    service = SERVICES[name]
    if not re.search(service.needs, url):
        raise AlertError(f"For {service.title}, write the address as {service.example}", "url")
    return name
