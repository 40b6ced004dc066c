"""Lets boto3 connect directly when the outgoing proxy fails."""

from collections.abc import Callable
from typing import Any
from urllib.parse import urlsplit

from botocore import exceptions

from rs3gw.common import clock
from rs3gw.common.connection_errors import failure_reason
from rs3gw.common.outgoing_proxy import DIRECT_SECONDS, PROXY_STATUSES, warn_of_direct_connection

_NO_ANSWER = (
    exceptions.ConnectionError,
    exceptions.ConnectionClosedError,
    exceptions.ReadTimeoutError,
)
Send = Callable[[Any], Any]


class ProxyFirst:
    """Sends through the proxy, and directly while only that reaches the endpoint."""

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
        warn_of_direct_connection(urlsplit(request.url).hostname, reason)
        return response


def _is_error_page_of_proxy(response: Any) -> bool:
    headers = response.headers
    is_s3 = "x-amz-request-id" in headers or "/xml" in headers.get("content-type", "")
    return response.url.startswith("http:") and response.status_code in PROXY_STATUSES and not is_s3
