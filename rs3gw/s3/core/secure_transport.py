"""Whether a request reached the node without crossing a network in clear text."""

import ipaddress
import re
from collections.abc import Mapping
from urllib.parse import urlsplit

from rs3gw.s3.core.operation_routing import hostname_of

_FORWARDED_PROTO = re.compile(r"(?:^|[;,\s])proto=\"?([a-z]+)", re.IGNORECASE)


def is_secure(
    headers: Mapping[str, str], *, scheme: str, peer_address: str, public_url: str
) -> bool:
    """Return whether a request crossed no network in clear text.

    A client that fakes these headers only exposes its own secrets.

    Args:
        peer_address: The client, or the proxy before this node.
        public_url: How clients reach the node through a proxy; "" when it is not configured.
    """
    if scheme == "https":
        return True
    host = headers.get("host", "")
    if _is_loopback(hostname_of(host).strip("[]")):
        # Sent to the client's own machine, which forwards it by a container port or a tunnel.
        return True
    proxied = headers.get("x-forwarded-proto", "").partition(",")[0].strip().lower()
    if not proxied:
        match = _FORWARDED_PROTO.search(headers.get("forwarded", ""))
        proxied = match[1].lower() if match else ""
    if proxied:
        return proxied == "https"
    public = urlsplit(public_url)
    is_public = public.scheme == "https" and hostname_of(public.netloc) == hostname_of(host)
    return is_public or _is_loopback(peer_address)


def _is_loopback(host: str) -> bool:
    if host == "localhost" or host.endswith(".localhost"):
        return True
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return False
    mapped = getattr(address, "ipv4_mapped", None)
    return (mapped or address).is_loopback
