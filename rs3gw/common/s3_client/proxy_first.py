"""Sends requests through the proxy in HTTPS_PROXY or HTTP_PROXY, within the address rules.

A proxy resolves host names itself, perhaps to a forbidden address. With HTTPS that does no harm:
no request is sent before the server has proved its name. So plain HTTP goes through a proxy only
to an IP address, or if no kind of address is forbidden.
"""

import ipaddress
import logging
from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache
from typing import Any
from urllib.parse import urlsplit

from botocore import exceptions
from botocore.utils import get_environ_proxies
from django.conf import settings

from rs3gw.common import clock
from rs3gw.common.allowed_addresses import LINK_LOCAL, LOOPBACK
from rs3gw.common.connection_errors import failure_reason

logger = logging.getLogger(__name__)
DIRECT_SECONDS = 300.0
_NO_ANSWER = (
    exceptions.ConnectionError,
    exceptions.ConnectionClosedError,
    exceptions.ReadTimeoutError,
)
_PROXY_STATUSES = frozenset({403, 405, 407, 413, 417, 500, 502, 503, 504})
Send = Callable[[Any], Any]


def proxies_for(url: str) -> dict[str, str]:
    """Return boto3's option `proxies` for an endpoint; it is empty for a direct connection."""
    target, variables = urlsplit(url), get_environ_proxies(url)
    proxy, host = variables.get(target.scheme), target.hostname or ""
    if not proxy or _is_in_networks(host, variables.get("no", "")):
        return {}
    if not _is_http_url(proxy):
        _warn_once(f"{target.scheme.upper()}_PROXY is ignored: it must be http://host:port")
        return {}
    is_checkable = target.scheme == "https" or _is_in_networks(host, "0.0.0.0/0,::/0")
    if not is_checkable and not {LOOPBACK, LINK_LOCAL} <= set(settings.RS3GW_LOCAL_TARGETS):
        _warn_once(
            f"HTTP_PROXY is not used for {url}: the proxy could resolve that name to a forbidden "
            "address. Use https:// or an IP address, or list the host in NO_PROXY"
        )
        return {}
    return {target.scheme: proxy}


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


class ProxyFirst:
    """Sends through the proxy, and directly while only that reaches the endpoint.

    Many machines have a proxy for the internet, and a NO_PROXY that lacks the servers next door.
    """

    def __init__(self, by_proxy: Send, directly: Send) -> None:
        self._by_proxy = by_proxy
        self._directly = directly
        self._direct_until = 0.0

    def send(self, request: Any) -> Any:
        """Return the response. If both ways fail, the proxy's failure counts."""
        if clock.monotonic() < self._direct_until:
            try:
                return self._directly(request)
            except _NO_ANSWER:
                self._direct_until = 0.0
                raise
        try:
            response = self._by_proxy(request)
        except _NO_ANSWER as error:
            if direct := self._try_directly(request, failure_reason(error)):
                return direct
            raise
        if _is_error_page_of_proxy(response) and (
            direct := self._try_directly(request, f"it answers {response.status_code}")
        ):
            response.raw.close()
            return direct
        return response

    def _try_directly(self, request: Any, reason: str) -> Any:
        request.reset_stream()
        try:
            response = self._directly(request)
        except _NO_ANSWER:
            return None
        self._direct_until = clock.monotonic() + DIRECT_SECONDS
        _warn_once(
            f"{urlsplit(request.url).hostname} is reached directly, because the proxy fails: "
            f"{reason}. Check the proxy, or list the host in NO_PROXY"
        )
        return response


def _is_error_page_of_proxy(response: Any) -> bool:
    headers = response.headers
    is_s3 = "x-amz-request-id" in headers or "/xml" in headers.get("content-type", "")
    return (
        response.url.startswith("http:") and response.status_code in _PROXY_STATUSES and not is_s3
    )
