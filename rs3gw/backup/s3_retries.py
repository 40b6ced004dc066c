"""Decides whether a request to a backup's S3 endpoint is sent again. It loads boto3."""

from collections.abc import Callable
from typing import Any

from botocore.exceptions import ConnectionError as ConnectError
from botocore.exceptions import HTTPClientError

from rs3gw.common import clock

ATTEMPTS_MIN = 3
FIRST_PAUSE_SECONDS, PAUSE_SECONDS_MAX = 0.25, 15.0
_PASSING_STATUSES = frozenset({408, 429, 500, 502, 503, 504})
_PASSING_CODES = frozenset({"SlowDown", "RequestTimeout", "InternalError", "Throttling"})


class Retries:
    """Waits for an endpoint that is busy or has gone away: a backup is hours of work.

    Args:
        patience_seconds: For all requests that fail in a row, so cleaning up does not wait again.
        pause: Waits for some seconds; it may raise to end the request.
    """

    def __init__(self, patience_seconds: float, pause: Callable[[float], object]) -> None:
        self._patience_seconds, self._pause = patience_seconds, pause
        self._failing_since: float | None = None
        self._has_answered = False

    def after_attempt(
        self, attempts: int, response: Any, caught_exception: Exception | None, **_: Any
    ) -> int | None:
        """Handle boto3's `needs-retry`: return 0 to send again at once, None to end."""
        self._has_answered |= response is not None
        if not _may_pass(response, caught_exception):
            self._failing_since = None
            return None
        if self._failing_since is None:
            self._failing_since = clock.monotonic()
        has_time = clock.monotonic() - self._failing_since < self._patience_seconds
        # Nothing is lost yet at an address that has never answered, and it may be wrong.
        if attempts >= ATTEMPTS_MIN and not (has_time and self._has_answered):
            return None
        self._pause(min(PAUSE_SECONDS_MAX, FIRST_PAUSE_SECONDS * 2 ** (attempts - 1)))
        return 0


def _may_pass(response: Any, error: Exception | None) -> bool:
    if response is None:
        return isinstance(error, ConnectError | HTTPClientError)
    http, parsed = response
    code = parsed.get("Error", {}).get("Code")
    return http.status_code in _PASSING_STATUSES or code in _PASSING_CODES
