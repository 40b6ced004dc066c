"""Which addresses a region or a webhook may have, against server-side request forgery.

Loopback and link-local addresses, such as a cloud's metadata service, need the consent of the
node's operator.
"""

import ipaddress
from collections.abc import Collection

LOOPBACK = "loopback"
LINK_LOCAL = "link-local"
# Some container runtimes give the host a link-local address.
LINK_LOCAL_EXCEPT_METADATA = "link-local except metadata services"
# Where clouds serve the credentials of a machine or a container.
METADATA_SERVICES = frozenset(
    map(
        ipaddress.ip_address,
        (
            *("169.254.169.254", "169.254.170.2", "169.254.170.23"),
            *("fd00:ec2::254", "100.100.100.200", "192.0.0.192"),
        ),
    )
)
# Addresses that a translator (NAT64) sends on to the IPv4 address in their last bytes.
_TRANSLATED = ipaddress.IPv6Network("64:ff9b::/96")


def refusal_reason(address: str, allowed: Collection[str]) -> str:
    """Return why an address is refused; "" if it is allowed.

    Args:
        address: A resolved IP address; an IPv6 zone is ignored.
        allowed: Kinds of addresses that are allowed beside ordinary ones: `LOOPBACK`,
            `LINK_LOCAL`, `LINK_LOCAL_EXCEPT_METADATA`.
    """
    try:
        found = ipaddress.ip_address(address.partition("%")[0])
    except ValueError:
        return f"{address} is not an IP address"
    ip = _embedded_ipv4(found) or found
    if ip.is_unspecified or ip.is_multicast or str(ip) == "255.255.255.255":
        return f"{ip} is not a unicast address"
    if ip.is_loopback and LOOPBACK not in allowed:
        return f"{ip} is this machine itself"
    is_link_local = ip.is_link_local and LINK_LOCAL_EXCEPT_METADATA not in allowed
    if (is_link_local or ip in METADATA_SERVICES) and LINK_LOCAL not in allowed:
        return f"{ip} is link-local, where cloud providers serve a machine's credentials"
    return ""


def _embedded_ipv4(
    ip: ipaddress.IPv4Address | ipaddress.IPv6Address,
) -> ipaddress.IPv4Address | None:
    """Return the IPv4 address inside a mapped or translated IPv6 address."""
    if isinstance(ip, ipaddress.IPv4Address):
        return None
    if ip in _TRANSLATED:
        return ipaddress.IPv4Address(ip.packed[-4:])
    return ip.ipv4_mapped or ip.sixtofour
