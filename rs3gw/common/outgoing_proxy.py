"""Chooses the proxy in HTTPS_PROXY or HTTP_PROXY for a server, within the address rules.

A proxy resolves host names itself, perhaps to a forbidden address. With HTTPS that does no harm:
no request is sent before the server has proved its name. So plain HTTP goes through a proxy only
to an IP address, or if no kind of address is forbidden.
"""

import ipaddress
import logging
from contextlib import suppress
from functools import lru_cache
from urllib.parse import urlsplit

from django.conf import settings

from rs3gw.common.allowed_addresses import LINK_LOCAL, LOOPBACK

logger = logging.getLogger(__name__)
# Many machines have a proxy for the internet, and a NO_PROXY that lacks the servers next door. A
# server that only a direct connection has reached gets direct ones for this long.
DIRECT_SECONDS = 300.0
# With these, a proxy says that it has not passed on a request in plain HTTP.
PROXY_STATUSES = frozenset({403, 405, 407, 413, 417, 500, 502, 503, 504})


def proxies_for(url: str) -> dict[str, str]:
    """Return the proxy's URL under the scheme of `url`; nothing for a direct connection."""
    from urllib.request import getproxies, proxy_bypass

    target, variables = urlsplit(url), getproxies()
    proxy, host = variables.get(target.scheme), target.hostname or ""
    if not proxy or proxy_bypass(target.netloc) or _is_in_networks(host, variables.get("no", "")):
        return {}
    proxy = proxy if "://" in proxy else f"http://{proxy}"
    if not _is_http_url(proxy):
        _warn_once(f"{target.scheme.upper()}_PROXY is ignored: it must be http://host:port")
        return {}
    if _is_loopback(host) and not _is_loopback(urlsplit(proxy).hostname or ""):
        return {}
    is_checkable = target.scheme == "https" or _is_in_networks(host, "0.0.0.0/0,::/0")
    if not is_checkable and not {LOOPBACK, LINK_LOCAL} <= set(settings.RS3GW_LOCAL_TARGETS):
        _warn_once(
            f"HTTP_PROXY is not used for {host}: the proxy could resolve that name to a forbidden "
            "address. Use https:// or an IP address, or list the host in NO_PROXY"
        )
        return {}
    return {target.scheme: proxy}


def warn_of_direct_connection(host: str, reason: str) -> None:
    _warn_once(
        f"{host} is reached directly, because the proxy fails: {reason}. Check the proxy, or list "
        "the host in NO_PROXY"
    )


def _is_loopback(host: str) -> bool:
    return host == "localhost" or _is_in_networks(host, "127.0.0.0/8,::1")


def _is_in_networks(host: str, networks: str) -> bool:
    for network in networks.split(","):
        with suppress(ValueError):
            if ipaddress.ip_address(host) in ipaddress.ip_network(network.strip(), strict=False):
                return True
    return False


def _is_http_url(proxy: str) -> bool:
    try:
        url = urlsplit(proxy if "://" in proxy else f"http://{proxy}")
        return url.scheme in {"http", "https"} and bool(url.hostname) and url.port != 0
    except ValueError:
        return False


@lru_cache(maxsize=64)
def _warn_once(message: str) -> None:
    logger.warning("%s", message)
