"""Errors of S3 endpoints, and what they mean for the link to the region."""

import contextlib
import logging
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from botocore.exceptions import (
    BotoCoreError,
    ClientError,
    HTTPClientError,
    ParamValidationError,
    SSLError,
)
from botocore.exceptions import ConnectionError as BotocoreConnectionError
from django.db import OperationalError

from cluster.errors import PeerError, PeerUnreachable
from replication.core.failure_causes import Cause, reason_text
from replication.log.core.batch_results import UNFINISHED_CODE
from replication.log.core.circuit_breaker import Outcome
from replication.log.errors import DestinationRefused, EventRefused, KeyClaimed, NotStored
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.common.connection_errors import failure_reason
from rs3gw.common.crypto.named_keys import KeyRefused, KeyUnavailable
from rs3gw.common.errors import SealError, SettingError
from rs3gw.common.s3_client.error_responses import code_of, status_of
from rs3gw.storage.errors import BodyMissing, BodyUndecryptable, EncryptionKeyRequired, EntryDamaged

logger = logging.getLogger(__name__)
BUSY_SECONDS = 1.0
BUSY_CODES = frozenset({"SlowDown", "TooManyRequests", "RequestLimitExceeded", "Throttling"})
FULL_CODES = frozenset(
    {"InsufficientStorage", "QuotaExceeded", "XMinioStorageFull", "XMinioAdminBucketQuotaExceeded"}
)
ACCESS_HINTS = {
    "InvalidAccessKeyId": "it does not know the access key",
    "SignatureDoesNotMatch": "the secret key or the signing region is wrong",
    "RequestTimeTooSkewed": "its clock and this node's are too far apart",
    "AuthorizationHeaderMalformed": "the signing region is wrong",
    "PermanentRedirect": "the bucket is at another endpoint or in another region",
    "ExpiredToken": "the credentials have expired",
}
_ELSEWHERE = "it redirects requests: use the endpoint that it redirects to"
REDIRECTS = frozenset({301, 302, 303, 307, 308})
DENIED = "the access key lacks permission for this"
UNSUPPORTED_CODES = frozenset({"NotImplemented", "XNotImplemented", "MethodNotAllowed"})
_UNSUPPORTED_WORDS = ("unsupported", "not supported", "not implemented")
# Words in the refusal to delete a locked object, which is no fault of the credentials.
_LOCK_WORDS = ("object lock", "worm", "retention", "legal hold")


@dataclass(frozen=True, slots=True)
class ignoring:  # noqa: N801  (used like `contextlib.suppress`)
    """Suppresses each `ClientError` for which `is_expected` is true."""

    is_expected: Callable[[ClientError], bool]

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        return isinstance(error, ClientError) and self.is_expected(error)


def headers_of(error: ClientError) -> Any:
    return error.response.get("ResponseMetadata", {}).get("HTTPHeaders", {})


def is_bucket_missing(error: ClientError) -> bool:
    return code_of(error) == "NoSuchBucket"


def is_unsupported(error: ClientError) -> bool:
    """Return whether the endpoint does not know an operation or header at all."""
    if code_of(error) in UNSUPPORTED_CODES or status_of(error) in {405, 501}:
        return True
    text = message_of(error).lower()
    return status_of(error) == 400 and any(word in text for word in _UNSUPPORTED_WORDS)


def is_refusal(error: ClientError) -> bool:
    """Return whether a refusal is about the request itself, not about credentials or load."""
    others = {"RequestTimeout", *ACCESS_HINTS, *BUSY_CODES, *FULL_CODES}
    return status_of(error) in {400, 405, 501} and code_of(error) not in others


def message_of(error: ClientError) -> str:
    """Return the endpoint's error message, shortened."""
    return str(error.response.get("Error", {}).get("Message", ""))[:300]


def classify(error: ClientError, address: str) -> PeerError | EventRefused:
    """Classify an error as one of the whole link, or of a single change."""
    code, status = code_of(error), status_of(error)
    text = message_of(error)
    summary = f"{address} answered {status or code}: {code} {text}".strip()
    if code in FULL_CODES or status == 507:
        return DestinationRefused(summary, Outcome.PEER_FULL, status=status)
    if code in BUSY_CODES or status == 429:
        return DestinationRefused(
            summary, Outcome.BUSY, status=status, retry_after_seconds=_retry_after(error)
        )
    is_locked = any(word in text.lower() for word in _LOCK_WORDS)
    if code in ACCESS_HINTS or status in REDIRECTS or (status in {401, 403} and not is_locked):
        hint = ACCESS_HINTS.get(code, _ELSEWHERE if status in REDIRECTS else DENIED)
        return DestinationRefused(f"{summary} ({hint})", Outcome.CONFIG_ERROR, status=status)
    if (status >= 500 and not is_unsupported(error)) or code == "RequestTimeout":
        return DestinationRefused(summary, Outcome.FAILED, status=status)
    return EventRefused(summary)


def _retry_after(error: ClientError) -> float:
    text = str(headers_of(error).get("retry-after", ""))
    return float(text) if text.isdecimal() and len(text) < 6 else BUSY_SECONDS


@contextlib.contextmanager
def translate_errors(address: str) -> Iterator[None]:
    """Translate boto3's errors into ours.

    Raises:
        PeerError: The endpoint accepts no requests now.
        EventRefused: The endpoint refuses this change.
        TransferInterrupted: A transfer was aborted, to be repeated later.
    """
    try:
        yield
    except ClientError as error:
        raise classify(error, address) from None
    except SSLError as error:
        reason = f"{address} cannot be trusted: {failure_reason(error)}."
        raise DestinationRefused(reason, Outcome.UNTRUSTED) from None
    except ParamValidationError as error:
        raise EventRefused(str(error), Cause.NO_REQUEST) from None
    except (BotocoreConnectionError, HTTPClientError, OSError) as error:
        cause = getattr(error, "kwargs", {}).get("error")
        if isinstance(cause, TransferInterrupted):
            raise cause from None
        raise PeerUnreachable(f"{address} does not answer: {failure_reason(error)}.") from None
    except SettingError as error:
        raise PeerUnreachable(error.message) from None
    except BotoCoreError as error:
        raise DestinationRefused(f"{address}: {failure_reason(error)}.", Outcome.FAILED) from None


# A retry may succeed after these errors.
_TRANSIENT = {
    KeyUnavailable: Cause.SEALED,
    KeyRefused: Cause.SEALED,
    KeyClaimed: Cause.KEY_BUSY,
    BodyMissing: Cause.BODY_MISSING,
    EntryDamaged: Cause.BODY_BROKEN,
    OperationalError: Cause.DATABASE_BUSY,
}


@dataclass(frozen=True, slots=True)
class KeyResult:
    """The result of sending one key, with the `code` of an `ItemResult`.

    `failure` is an error of the destination that may affect only this key.
    """

    code: str
    reason: str = ""
    sent_bytes: int = 0
    failure: DestinationRefused | None = None


class UploadUnfinished(Exception):
    """The turn has timed out; uploaded parts stay, and the next turn continues."""


def result_for_error(error: Exception) -> KeyResult | None:
    """Return the result for a key that failed; None if the error affects the whole batch."""
    if isinstance(error, UploadUnfinished):
        return KeyResult(UNFINISHED_CODE, str(error))
    if isinstance(error, DestinationRefused) and error.outcome is Outcome.FAILED:
        cause = Cause.NOT_STORED if isinstance(error, NotStored) else Cause.FAILED
        return KeyResult("retry", reason_text(cause, error.message), failure=error)
    if isinstance(error, PeerError | TransferInterrupted):
        return None
    for kind, cause in _TRANSIENT.items():
        if isinstance(error, kind):
            return KeyResult("retry", reason_text(cause, error))
    if isinstance(error, EventRefused):
        return KeyResult("parked", reason_text(error.cause, error.message))
    if isinstance(error, EncryptionKeyRequired | SealError):
        return KeyResult("parked", reason_text(Cause.SEALED))
    if isinstance(error, BodyUndecryptable):
        return KeyResult("parked", reason_text(Cause.BODY_BROKEN))
    # An unexpected error with one key must not stop the others.
    logger.error("a key cannot be sent", exc_info=error)
    return KeyResult("parked", reason_text(Cause.CANNOT_SEND, f"{type(error).__name__}: {error}"))
