"""Formats the server access log lines of a request, in Amazon's format."""

import re
from collections.abc import Iterable
from urllib.parse import quote

from django.http.response import HttpResponseBase

from rs3gw.common import clock, identity
from rs3gw.common.logs import request_ids
from rs3gw.common.web import proxy_headers
from rs3gw.s3 import bucket_settings
from rs3gw.s3.core import log_names
from rs3gw.s3.request import AccessLogEntry, S3Request
from rs3gw.s3.response import S3Response
from rs3gw.storage.models import Bucket

SETTING = "logging"
PERSONS_AGENT = "rs3gw-admin"
_SECRET_PARAMETER = re.compile("signature|token|customer-key", re.IGNORECASE)
_PRINTABLE = " !#$%&'()*+,/:;<=>?@[]^{|}"


def is_logged(bucket: Bucket) -> bool:
    return SETTING in bucket_settings.for_bucket(bucket).texts


def entry_for_request(
    request: S3Request, operation: str, response: HttpResponseBase, bytes_in: int
) -> AccessLogEntry:
    """Return the log entry of a completed request, for the bucket that it was sent to."""
    return AccessLogEntry(
        request.bucket,
        log_names.NAMES[operation],
        request.form_key or request.target.key,
        request.query.get("versionId"),
        _object_size(request, operation, response, bytes_in),
        is_request=True,
    )


def _object_size(
    request: S3Request, operation: str, response: HttpResponseBase, bytes_in: int
) -> int | None:
    """Return the size of the whole object or part that was read or written."""
    if request.error_code:
        return None
    if operation in ("GetObject", "HeadObject"):
        size = response.get("Content-Range", "").partition("/")[2] or response.get("Content-Length")
        return int(size) if size else None
    return bytes_in if operation in ("PutObject", "UploadPart") else request.stored_bytes


def format_lines(
    request: S3Request,
    accesses: Iterable[AccessLogEntry],
    response: HttpResponseBase,
    seconds: float,
) -> list[tuple[str, str]]:
    """Return the name of the bucket and the line for each access; "-" for what is unknown."""
    headers, caller = request.headers, request.caller
    sender = _join_fields(
        f"[{clock.utcnow():%d/%b/%Y:%H:%M:%S} +0000]",
        _escape_field(request.client.address),
        caller.user_id or caller.owner,
        request.request_id,
    )
    connection = _join_fields(
        identity.load().node_id,
        caller.access_key_id and ("SigV4" if caller.claim.scope else "SigV2"),
        "",
        caller.access_key_id and ("AuthHeader" if "authorization" in headers else "QueryString"),
        _escape_field(headers.get("host", "")),
        *[""] * 3,
    )
    lines = []
    for access in accesses:
        status, error_code = access.outcome or (response.status_code, request.error_code)
        is_request = access.is_request
        line = _join_fields(
            access.bucket.owner,
            access.bucket.name,
            sender,
            access.name,
            _escape_field(access.key),
            is_request and _request_line(request),
            status,
            error_code,
            is_request and _bytes_sent(request, response),
            access.size_bytes is not None and str(access.size_bytes),
            is_request and str(round(seconds * 1000)),
            "",
            is_request and _quote_field(headers.get("referer", "-").partition("?")[0]),
            is_request and _quote_field(headers.get("user-agent", "-")),
            _escape_field(access.version_id or ""),
            connection,
        )
        lines.append((access.bucket.name, f"{line}\n"))
    return lines


def line_of_person(
    access: AccessLogEntry, requester: str, address: str, sent_bytes: int
) -> tuple[str, str]:
    """Return the line of an action in the admin, by REST or by a job, as that of an S3 request."""
    method, ids = access.name.split(".")[1].replace("COPY", "PUT"), request_ids.current()
    path = quote(f"/{access.bucket.name}/{access.key}", errors="replace")
    request_id = ids.request_id if ids else ""
    request = S3Request(method, path, "", {"user-agent": PERSONS_AGENT}, {}, request_id)
    request.caller = request.caller._replace(user_id=_escape_name(requester))
    request.client = proxy_headers.Client(address, "", "")
    response = S3Response(headers={"Content-Length": str(sent_bytes)})
    return format_lines(request, [access], response, 0.0)[0]


def _escape_name(name: str) -> str:
    return quote(name, safe="=@+", errors="replace")


def _request_line(request: S3Request) -> str:
    query = "&".join(
        f"{_escape_field(name)}="
        f"{'hidden' if _SECRET_PARAMETER.search(name) else _escape_field(value)}"
        for name, value in request.query.items()
    )
    return _quote_field(
        f"{request.method} {request.raw_path}{'?' if query else ''}{query} HTTP/1.1"
    )


def _bytes_sent(request: S3Request, response: HttpResponseBase) -> int:
    if request.method == "HEAD":
        return 0
    return int(response.get("Content-Length") or len(getattr(response, "content", b"")))


def _join_fields(*fields: object) -> str:
    return " ".join(str(field or "-") for field in fields)


def _escape_field(text: str) -> str:
    return quote(text[:1024], safe="/:", errors="replace")


def _quote_field(text: str) -> str:
    return f'"{quote(text[:4096], safe=_PRINTABLE, errors="replace")}"'
