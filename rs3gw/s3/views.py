"""Handle S3 requests: find the operation, check signature and permission, run it, log it."""

import logging
import re
from collections.abc import Callable
from itertools import starmap

from django.conf import settings
from django.db import OperationalError
from django.http import HttpRequest, HttpResponse
from django.http.response import HttpResponseBase

from replication.log.core.backpressure import decide_backpressure
from replication.log.errors import BacklogTooLong, OrderUnknown, WriteIndeterminate, WriteRefused
from replication.log.writes import member_backlog, quorum_reads, session_tokens
from replication.regions.agreed import rollback_records
from replication.repair import catch_up, index_repair
from rs3gw.audit import key_requests
from rs3gw.audit import services as audit
from rs3gw.bodies.errors import TooFewHolders
from rs3gw.common import clock, identity, write_failures
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.logs import request_ids, request_log, spans
from rs3gw.common.web.plain_response import add_headers
from rs3gw.s3 import (
    authentication,
    authorization,
    cors,
    encryption,
    ignored_headers,
    request_counters,
    standby_refusals,
    traffic,
)
from rs3gw.s3.core import (
    control_routing,
    known_headers,
    name_checks,
    operation_routing,
    signature_v4,
)
from rs3gw.s3.core.errors import S3Error, error_xml, status_of
from rs3gw.s3.core.minio_admin_calls import minio_admin_advice
from rs3gw.s3.iam import iam_endpoint
from rs3gw.s3.notifications import operations as notifications
from rs3gw.s3.objects import history_reads
from rs3gw.s3.operations import OPERATIONS
from rs3gw.s3.request import S3Request
from rs3gw.s3.response import S3Response
from rs3gw.s3.sts import endpoint_actions
from rs3gw.storage import write_health
from rs3gw.storage.core.bucket_name_rules import PAST_MARK
from rs3gw.storage.errors import EntryDamaged
from rs3gw.usage import request_rates

logger = logging.getLogger(__name__)
UNKNOWN = "Unknown"
PREFLIGHT = "Preflight"
_UNSTORABLE_CHARS = re.compile("[\0\ud800-\udfff]")
SESSION_HEADER = "x-rs3gw-after"
_WITHOUT_BODY = frozenset({"GET", "HEAD", "DELETE"})
LAG_HEADER = "x-rs3gw-replication-lag"
# Writes that add to the backlog. Parts do not: they do not pass through the log.
THROTTLED_OPERATIONS = frozenset(
    {"CompleteMultipartUpload", "CopyObject", "CreateMultipartUpload", "PostObject", "PutObject"}
)
WRITES = THROTTLED_OPERATIONS | {"DeleteObject", "DeleteObjects", "UploadPart", "UploadPartCopy"}


def endpoint(request: HttpRequest) -> HttpResponseBase:
    """Handle one S3 request; every failure becomes an S3 error."""
    started = clock.monotonic()
    ids = request_ids.begin(request.META.get(request_ids.ENVIRON_KEY, ""))
    s3_request = S3Request.of(request, ids.request_id)
    operation = UNKNOWN
    response: HttpResponseBase
    try:
        if settings.RS3GW_CLUSTER_ENABLED:
            s3_request.fetch_latest_settings()
        refuse_if_gone_back()
        if (
            s3_request.raw_path == "/"
            and not s3_request.target.bucket
            and endpoint_actions.is_sts(s3_request)
        ):
            service = iam_endpoint if iam_endpoint.is_iam(s3_request) else endpoint_actions
            operation, response = service.handle_request(s3_request)
        elif s3_request.method == "OPTIONS":
            operation = PREFLIGHT
            response = cors.preflight(s3_request, settings.RS3GW_CORS_ORIGINS)
        else:
            operation = s3_request.operation
            try:
                response = _run_operation(s3_request, operation)
            except EntryDamaged as damage:
                response = _repair_and_retry(s3_request, operation, damage)
            if operation in WRITES and write_failures.has_failures():
                write_failures.count_success(_size_class(s3_request, operation))
    except Exception as error:  # noqa: BLE001  (logged there if it is unexpected)
        _count_failed_write(s3_request, operation, error)
        response = exception_response(s3_request, error)
    headers = {"x-amz-request-id": s3_request.request_id, "x-amz-id-2": identity.load().node_id}
    if ids.written:
        headers[SESSION_HEADER] = ",".join(starmap("{}:{}".format, sorted(ids.written.items())))
    if s3_request.lag_seconds:
        headers[LAG_HEADER] = s3_request.lag_seconds
    headers |= s3_request.source_headers if response.status_code != 403 else {}
    add_headers(response, headers)
    if "origin" in s3_request.headers or settings.RS3GW_CORS_ORIGINS:
        cors.add_cors_headers(s3_request, response, settings.RS3GW_CORS_ORIGINS)
    traffic.record_request(s3_request, operation, response, clock.monotonic() - started)
    log_when_sent(s3_request, operation, response, started)
    return response


def refuse_if_gone_back() -> None:
    """Give no answer while this site knows that any object, key or policy may be outdated."""
    if reason := rollback_records.refusal():
        raise S3Error("ServiceUnavailable", reason)


def _count_failed_write(request: S3Request, operation: str, error: Exception) -> None:
    if operation in WRITES and write_health.is_fault_of_node(error):
        write_failures.count_failure(write_health.describe(error), _size_class(request, operation))


def _size_class(request: S3Request, operation: str) -> int:
    """Deletes may work while small objects fail, and those while objects with a file fail."""
    if operation.startswith("Delete"):
        return 0
    size = request.headers.get("content-length", "")[:18]
    return 1 if size.isdecimal() and int(size) <= settings.RS3GW_INLINE_BODY_MAX_BYTES else 2


def slow_down(request: HttpRequest) -> HttpResponse:
    """Refuse a request unread, because the node is overloaded."""
    ids = request_ids.begin(request.META.get(request_ids.ENVIRON_KEY, ""))
    s3_request = S3Request.of(request, ids.request_id)
    response = _error_response(s3_request, S3Error("SlowDown", "Please reduce your request rate."))
    response["x-amz-request-id"] = s3_request.request_id
    response["x-amz-id-2"] = identity.load().node_id
    request_rates.count(response.status_code)
    log_when_sent(s3_request, UNKNOWN, response, clock.monotonic())
    return response


def _repair_and_retry(request: S3Request, operation: str, damage: EntryDamaged) -> HttpResponseBase:
    """Copy a damaged index entry from another node, and run the operation again.

    Raises:
        S3Error: ServiceUnavailable: the entry was repaired, but the request's body is used up.
    """
    if not index_repair.repair_rows(damage.row_id):
        raise damage
    if request.method not in _WITHOUT_BODY:
        raise S3Error("ServiceUnavailable", "A damaged index entry has just been repaired. Retry.")
    return _run_operation(request, operation)


def _run_operation(request: S3Request, operation: str) -> HttpResponseBase:  # noqa: C901
    is_read, key = request.method in operation_routing.READS, request.target.key
    # Before anything else: access keys and policies too may have changed while this node was down.
    if is_read and not catch_up.wait_until_caught_up() and not key:
        raise S3Error("ServiceUnavailable", catch_up.NOT_CAUGHT_UP)
    try:
        request.caller = authentication.authenticate(request)
    except S3Error as error:
        # An unknown access key may have been created while this node was down.
        if error.code == "InvalidAccessKeyId" and not catch_up.is_caught_up():
            raise S3Error("ServiceUnavailable", catch_up.NOT_CAUGHT_UP) from None
        raise
    if request.raw_query:
        _check_query(request)
        request.merge_query_headers()
    if not encryption.CUSTOMER_KEYS.isdisjoint(request.headers):
        encryption.check_transport(request.headers, request.environ)
    is_plain = known_headers.ACCEPTED.issuperset(request.headers)
    ignored = (
        () if is_plain else known_headers.check_headers(operation, request.headers, is_read=is_read)
    )
    # Cheap test first: a character takes at most four bytes.
    if len(key) * 4 > name_checks.KEY_BYTES_MAX or "\0" in key:
        name_checks.check_key(key)
    if SESSION_HEADER in request.headers:
        _wait_for_session_token(request)
    authorize = (
        history_reads.authorize if PAST_MARK in request.target.bucket else authorization.authorize
    )
    if operation in operation_routing.BUCKET_CHANGES:
        response = _change_bucket(request, operation, authorize)
        ignored_headers.count_ignored(ignored)
        return response
    authorize(request, operation)
    # Only now, so anonymous clients cannot use up the labels. A form is authorized later.
    if ignored and operation != "PostObject":
        ignored_headers.count_ignored(ignored)
    if operation in WRITES:
        apply_backpressure(request, operation)
    run = OPERATIONS[operation]
    notifies = operation in notifications.NOTIFYING_OPERATIONS and request.bucket.notification
    return notifications.run_with_notifications(request, run) if notifies else run(request)


def _change_bucket(
    request: S3Request, operation: str, authorize: Callable[[S3Request, str], None]
) -> HttpResponseBase:
    """Create or delete a bucket, or change a setting; the audit log gets it."""
    action = audit.Action(
        who=request.caller.audit_name,
        via="s3",
        address=request.client.address,
        action=f"S3 {operation} {request.target.bucket}",
    )
    # Anybody could fill the log with refusals, so those of strangers are only in the access log.
    if request.caller.is_anonymous:
        authorize(request, operation)
    with key_requests.recorded(action, status_of):
        authorize(request, operation)
        if operation != "CreateBucket":
            standby_refusals.refuse_bucket_change(request.bucket)
        return OPERATIONS[operation](request)


def _check_query(request: S3Request) -> None:
    """Refuse parameters that no database can store."""
    for name, value in request.query.items():
        if _UNSTORABLE_CHARS.search(value):
            message = f"The parameter {name[:40]!a} is not UTF-8, or contains a NUL character."
            raise S3Error("InvalidArgument", message)


def _wait_for_session_token(request: S3Request) -> None:
    """Wait until this node has the changes that the client has seen.

    If they do not arrive in time, a request for one key asks the other nodes for it.
    """
    try:
        seen = session_tokens.parse_token(request.headers[SESSION_HEADER])
        is_here = quorum_reads.wait_for_token(seen)
    except session_tokens.MalformedToken as error:
        raise S3Error("InvalidArgument", f"{SESSION_HEADER}: {error}") from None
    if is_here:
        return
    if not request.target.key:
        raise S3Error(
            "SlowDown",
            "This node has not yet received changes that you have seen on another node. Retry.",
        )
    request.is_behind = True


def exception_response(request: S3Request, error: Exception) -> HttpResponse:
    if isinstance(error, Rs3gwError):
        return _error_response(request, error)
    if isinstance(error, OperationalError):
        logger.error("the database does not answer", exc_info=error)
        return _error_response(request, S3Error("ServiceUnavailable", "Retry in a moment."))
    if isinstance(error, ConnectionError | TimeoutError):
        response = _error_response(request, S3Error("RequestTimeout", "The body did not arrive."))
        response["Connection"] = "close"
        return response
    logger.error("a request failed", exc_info=error)
    message = "We encountered an internal error. Please try again."
    return _error_response(request, S3Error("InternalError", message))


def _error_response(request: S3Request, error: Rs3gwError) -> HttpResponse:
    if request.raw_path.startswith(("/minio/admin/v3/", "/minio/admin/v4/")):
        error = S3Error("NotImplemented", minio_admin_advice(request.raw_path))
    status = status_of(error)
    request.error_code = error.code
    response = S3Response(status=status)
    response["Content-Type"] = "application/xml"
    if isinstance(error, WriteIndeterminate | OrderUnknown):
        response["x-rs3gw-write-outcome"] = error.outcome()
    if isinstance(error, WriteRefused | TooFewHolders):
        response["x-rs3gw-write-outcome"] = "none"
    for name, value in getattr(error, "headers", {}).items():
        response[name] = value
    if status == 403:
        # Some SDKs find out the region by a request that is denied.
        response[signature_v4.REGION_HEADER] = settings.RS3GW_REGION
    if status == 503:
        response["Retry-After"] = "1"
    if request.method != "HEAD" and status != 304:
        response.content = error_xml(
            error,
            resource=request.raw_path,
            request_id=request.request_id,
            host_id=identity.load().node_id,
        )
        if request.is_control:
            response.content = control_routing.wrap_error(response.content)
    return response


def apply_backpressure(request: S3Request, operation: str) -> None:
    """Delay or refuse a write while other nodes lag behind, as the bucket demands."""
    waiting = member_backlog.current()
    if not waiting.events:
        return
    pressure = decide_backpressure(waiting, request.settings.backpressure)
    if pressure.exceeds_soft_limit:
        request.lag_seconds = f"{waiting.age_seconds:.1f}"
    if operation not in THROTTLED_OPERATIONS:
        return
    if pressure.is_refused:
        request_counters.BACKPRESSURE_WRITES.labels("refused").inc()
        raise BacklogTooLong
    if pressure.delay_seconds:
        request_counters.BACKPRESSURE_WRITES.labels("delayed").inc()
        clock.sleep(pressure.delay_seconds)


def log_when_sent(
    request: S3Request, operation: str, response: HttpResponseBase, started: float
) -> None:
    """Log a request after its response was sent, so that no client waits for it."""
    is_change = request.method not in request_log.READS
    has_line = request_log.should_log(response.status_code, is_change=is_change)
    if not has_line and spans.exporter() is None:
        return

    def write() -> None:
        # Missing when the path could not be decoded.
        target = vars(request).get("target")
        ids, length = request_ids.current(), request.headers.get("content-length", "")
        known = {
            "operation": operation,
            "bucket": target and target.bucket,
            "key": target and target.key,
            "error": request.error_code or None,
            "dots": ids and list(starmap("{}.{}".format, sorted(ids.written.items()))),
            "bytes_in": int(length) if length.isdecimal() and length.isascii() else 0,
            "bytes_out": 0 if is_change else int(response.get("Content-Length") or 0),
            "access_key": request.caller.access_key_id,
            "remote": request.client.address,
        }
        method, status = request.method, response.status_code
        if has_line:
            request_log.write("S3 request", method=method, status=status, started=started, **known)
        if spans.exporter() is not None:
            spans.export_request(f"S3 {operation}", status, started, {"method": method, **known})

    response._resource_closers.append(write)  # type: ignore[attr-defined]
