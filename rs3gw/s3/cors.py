"""The CORS configuration of a bucket, and the headers that browsers get because of it."""

import contextlib
from collections.abc import Sequence

from django.db import DatabaseError, OperationalError
from django.http import HttpResponse
from django.http.response import HttpResponseBase

from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.plain_response import add_headers
from rs3gw.s3 import access_log_lines, bucket_settings
from rs3gw.s3.buckets.setting_writes import put_json_setting
from rs3gw.s3.core import cors_rules, log_names
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.objects import history_reads
from rs3gw.s3.request import AccessLogEntry, S3Request, decode_header_utf8
from rs3gw.s3.request_body import read_document
from rs3gw.s3.response import S3Response, xml_response
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket

SETTING = "cors"
REQUEST_HEADERS_MAX = 100


def get_cors(request: S3Request) -> HttpResponse:
    rules = bucket_settings.for_bucket(request.bucket).cors
    if not rules:
        raise S3Error("NoSuchCORSConfiguration", "The CORS configuration does not exist")
    return xml_response(cors_rules.cors_xml(rules))


def put_cors(request: S3Request) -> HttpResponse:
    rules = cors_rules.parse_cors(read_document(request))
    return put_json_setting(request, SETTING, cors_rules.to_json(rules))


def preflight(request: S3Request, default_origins: Sequence[str] = ()) -> HttpResponse:
    """Respond to a browser's OPTIONS request. `default_origins` apply where there are no rules."""
    origin = request.headers.get("origin", "")
    if not origin:
        raise S3Error("BadRequest", "Insufficient information. Origin request header needed.")
    bucket = _find_bucket(request)
    if default_origins and not _has_rules(bucket):
        return _default_preflight(request, default_origins)
    if bucket is None:
        raise S3Error("AccessForbidden", "CORSResponse: Bucket not found")
    config = bucket_settings.for_bucket(bucket)
    if access_log_lines.SETTING in config.texts:
        key = request.target.key
        request.accesses = [AccessLogEntry(bucket, log_names.PREFLIGHT, key, is_request=True)]
    method = request.headers.get("access-control-request-method", "")
    if not method:
        raise S3Error("BadRequest", "Invalid Access-Control-Request-Method: it must be given.")
    rules = config.cors
    if not rules:
        raise S3Error("AccessForbidden", "CORSResponse: CORS is not enabled for this bucket.")
    cors_headers = _cors_headers(request, rules, method, _requested_headers(request))
    if cors_headers is None:
        raise S3Error(
            "AccessForbidden",
            "CORSResponse: This CORS request is not allowed. No rule of the bucket's CORS "
            "configuration matches its Origin, Access-Control-Request-Method and "
            "Access-Control-Request-Headers.",
        )
    return S3Response(headers=cors_headers)


def add_cors_headers(
    request: S3Request, response: HttpResponseBase, default_origins: Sequence[str] = ()
) -> None:
    """Add CORS headers to any response, errors too.

    Without an Origin header, or when no rule matches, the response is unchanged: the browser then
    hides it from the script.
    """
    if request.method == "OPTIONS":
        return
    if default_origins:
        _add_default_headers(request, response, default_origins)
    headers = request.headers
    # Do not look it up: the request may have failed because the database is down.
    bucket = vars(request).get("bucket")
    if "origin" not in headers or bucket is None:
        return
    method = headers.get("access-control-request-method") or request.method
    with contextlib.suppress(OperationalError):
        add_headers(
            response, _cors_headers(request, bucket_settings.for_bucket(bucket).cors, method) or {}
        )


def _add_default_headers(
    request: S3Request, response: HttpResponseBase, origins: Sequence[str]
) -> None:
    """Let pages of these origins read a response, unless its bucket has rules of its own."""
    # Otherwise a browser would give a script the copy without headers that an <img> has cached.
    response.headers.setdefault("Vary", "Origin")
    headers = cors_rules.default_headers(
        origins, origin=request.headers.get("origin", ""), response_headers=response.headers
    )
    with contextlib.suppress(DatabaseError, Rs3gwError):
        if headers and not _has_rules(vars(request).get("bucket") or _find_bucket(request)):
            add_headers(response, headers)


def _default_preflight(request: S3Request, origins: Sequence[str]) -> HttpResponse:
    headers = cors_rules.default_headers(
        origins, origin=request.headers["origin"], request_headers=_requested_headers(request)
    )
    if headers is None:
        raise S3Error(
            "AccessForbidden",
            "CORSResponse: This bucket has no CORS rules, and the origin is not in "
            "RS3GW_CORS_ORIGINS or MINIO_API_CORS_ALLOW_ORIGIN.",
        )
    return S3Response(headers=headers)


def _find_bucket(request: S3Request) -> Bucket | None:
    snapshot = history_reads.resolve_snapshot(request.target.bucket)
    return snapshot[0] if snapshot else selectors.find_bucket(request.target.bucket)


def _has_rules(bucket: Bucket | None) -> bool:
    return bucket is not None and bool(bucket_settings.for_bucket(bucket).cors)


def _requested_headers(request: S3Request) -> list[str]:
    names = request.headers.get("access-control-request-headers", "").split(",")
    if len(names) > REQUEST_HEADERS_MAX:
        raise S3Error("BadRequest", f"Ask for at most {REQUEST_HEADERS_MAX} headers.")
    return names


def _cors_headers(
    request: S3Request, rules: Sequence[cors_rules.CorsRule], method: str, names: Sequence[str] = ()
) -> dict[str, str] | None:
    origin = decode_header_utf8(request.headers.get("origin", ""))
    headers = cors_rules.match_request(rules, origin=origin, method=method, request_headers=names)
    # Django wants one character for each byte.
    return headers and {
        name: value.encode("utf-8", "surrogateescape").decode("latin-1")
        for name, value in headers.items()
    }
