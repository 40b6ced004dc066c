"""Reads hosts and ports as people type them, and names the mistake in an address."""

import ipaddress
import re
from contextlib import suppress
from urllib.parse import urlsplit

from rs3gw.common import pasted_text
from rs3gw.common.typed_values import Unreadable, normalize

PORT_MAX = 65_535
_LABEL = r"[a-z0-9_](?:[a-z0-9_-]{0,61}[a-z0-9_])?"
_HOST_AND_PORT = re.compile(rf"(\[[0-9a-f:.]+\]|{_LABEL}(?:\.{_LABEL})*\.?)(?::([0-9]{{1,9}}))?")
_GLUED_PORT = re.compile(r"(.+)([-._;,])([0-9]{2,5})")
_USUAL_ENDS = (".com", ".org", ".net", ".io", ".lan", ".local", ".internal", ".localhost")
# No top-level domain is one character or begins with a digit. Names such as `minio.1` and
# `10.0.0.5.example.com` exist.
_NEARLY_IPV4 = re.compile(
    r"[0-9].*\.[0-9]+"
    r"|(?:[0-9]+|x+)(?:\.(?:[0-9]+|[a-z*]|x+)){1,3}\.(?:[^a-z.][^.]*|[a-z][0-9]*|n+|x+|y+|ip)"
    r"|[0-9lox]{1,3}(?:[.,][0-9]+){3}"
)


def host_and_port(typed: str) -> tuple[str, int | None]:
    """Read `host`, `host:port` or `http://host:port/`. An IPv6 address gets brackets."""
    text = normalize(pasted_text.unwrap(typed)).lower().removeprefix("http://").removesuffix("/")
    if port := re.fullmatch(r":?([0-9]{1,5})", text):
        raise Unreadable(f"{text} is only a port. Put the host before it: HOST:{port[1]}.")
    if "/" in text:
        bare = re.sub(r"^.*://|^https?:?/+", "", text).partition("/")[0] or "10.0.0.5"
        raise Unreadable(f"{text} is more than a host and a port. Write it like {bare}.")
    start, _, end = text.rpartition(":")
    if _is_ipv6(start) and re.fullmatch(r"[0-9]{4,5}", end):
        raise Unreadable(f"In {text}, {end} may be a port. Use brackets, as in [{start}]:{end}.")
    found = _HOST_AND_PORT.fullmatch(f"[{text}]" if _is_ipv6(text) else text)
    if not found or found[1].isdecimal() or ("[" in text and not _is_ipv6(found[1][1:-1])):
        raise Unreadable(
            f"{text} is not an address. Write it like 10.0.0.5, s3.example.com:9000 or [fd00::5]."
        )
    if problem := address_problem(found[0]):
        raise Unreadable(problem)
    return found[1], int(found[2]) if found[2] else None


def address_problem(address: str) -> str:
    """Return what is wrong with the numbers in a URL or in `host:port`; "" if nothing is."""
    try:
        url = urlsplit(address if "://" in address else f"//{address}")
    except ValueError:
        return "Only an IPv6 address stands in brackets, as in [fd00::5]:9000."
    with suppress(ValueError):
        if url.port != 0:
            return _host_problem(url.hostname or "")
    return f"The port must be a number from 1 to {PORT_MAX}."


def _host_problem(host: str) -> str:
    """Resolvers read `10.0.5` as 10.0.0.5, and `010` as 8."""
    if ":" in host or _is_ipv4(host):
        return ""
    if glued := _GLUED_PORT.fullmatch(host):
        start, sign, port = glued.groups()
        if sign == "." and len(port) >= 4 and (_is_ipv4(start) or start[-1].isalpha()):
            return f"{host} has a dot before its port. Write {start}:{port}."
        # `minio.net-01` is a container in a numbered network.
        is_port = len(port) >= 4 or port in ("80", "443")
        if sign != "." and (_is_ipv4(start) or (is_port and f".{start}".endswith(_USUAL_ENDS))):
            return f"{host} is not an address. Did you mean {start}:{port}?"
    if not _NEARLY_IPV4.fullmatch(host.removesuffix(".")):
        return ""
    return (
        f"{host} is not an IP address. That has four numbers from 0 to 255 without leading zeros, "
        "such as 10.0.0.5."
    )


def _is_ipv4(text: str) -> bool:
    return _ip_version(text) == 4


def _is_ipv6(text: str) -> bool:
    return _ip_version(text) == 6


def _ip_version(text: str) -> int | None:
    try:
        return ipaddress.ip_address(text).version
    except ValueError:
        return None
