"""Answers every request to a website's host: with an object, a redirect or an error page."""

from collections.abc import Collection
from contextlib import suppress
from html import escape
from http import HTTPStatus

from django.conf import settings
from django.http import HttpRequest
from django.http.response import HttpResponseBase

from replication.repair import catch_up, index_repair
from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.logs import request_ids
from rs3gw.s3 import cors, traffic, views
from rs3gw.s3.accounts import cached_users
from rs3gw.s3.core.conditional_requests import READ_CONDITIONS
from rs3gw.s3.core.errors import S3Error, status_of
from rs3gw.s3.core.operation_routing import READS, Target, parse_target
from rs3gw.s3.request import S3Request
from rs3gw.s3.response import S3Response
from rs3gw.s3.websites import site_hosts, site_objects
from rs3gw.s3.websites.core import redirects
from rs3gw.s3.websites.core.website_xml import RoutingRule, Website, parse_website
from rs3gw.storage.errors import EntryDamaged

SETTING = "website"
_OPERATIONS = {"GET": "GetObject", "HEAD": "HeadObject", "OPTIONS": views.PREFLIGHT}
# What policies and CORS rules look at.
_VISITOR_HEADERS = frozenset(
    {
        "access-control-request-headers", "access-control-request-method", "host", "origin",
        "referer", "user-agent",
    }
)  # fmt: skip
_ACCEPTED_HEADERS = _VISITOR_HEADERS | READ_CONDITIONS | {"range", "if-range"}
_UNREADABLE = (HTTPStatus.BAD_REQUEST, HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND)


def endpoint(request: HttpRequest) -> HttpResponseBase:
    """Handle one request, without its credentials, cookies and parameters."""
    started = clock.monotonic()
    ids = request_ids.begin(request.META.get(request_ids.ENVIRON_KEY, ""))
    sent = S3Request.of(request)
    headers = _headers_among(sent, _ACCEPTED_HEADERS)
    visit = S3Request(sent.method, sent.raw_path, "", headers, sent.environ, ids.request_id)
    visit.operation = _OPERATIONS.get(visit.method, views.UNKNOWN)
    try:
        try:
            response = _respond(visit)
        except EntryDamaged as damage:
            if not index_repair.repair_rows(damage.row_id):
                raise
            response = _respond(visit)
    except Exception as error:  # noqa: BLE001  (logged there if it is unexpected)
        response = _error_page(visit, error)
    if visit.method in READS:
        cors.add_cors_headers(visit, response)
    response["x-amz-request-id"] = visit.request_id
    traffic.record_request(visit, visit.operation, response, clock.monotonic() - started)
    views.log_when_sent(visit, visit.operation, response, started)
    return response


def _headers_among(request: S3Request, names: Collection[str]) -> dict[str, str]:
    return {name: value for name, value in request.headers.items() if name in names}


def _respond(visit: S3Request) -> HttpResponseBase:
    if visit.method not in _OPERATIONS:
        allowed = {"Allow": ", ".join(_OPERATIONS)}
        raise S3Error("MethodNotAllowed", "A website can only be read.", headers=allowed)
    catch_up.wait_until_caught_up()
    views.refuse_if_gone_back()
    name = site_hosts.bucket_name_at(visit.headers["host"])
    if not name:
        raise S3Error("NoSuchBucket", "The specified bucket does not exist.")
    key = parse_target(f"/bucket{visit.raw_path}", "", "").key
    visit.target = Target(name, key, has_own_host=True)
    if settings.RS3GW_CLUSTER_ENABLED:
        visit.fetch_latest_settings()
    if visit.method == "OPTIONS":
        return cors.preflight(visit)
    if SETTING not in visit.settings.texts:
        raise S3Error("NoSuchWebsiteConfiguration", "This bucket is not published as a website.")
    if cached_users.is_disabled(visit.bucket.owner):
        raise S3Error("AccessDenied", "Access Denied")
    site = visit.settings.parsed(SETTING, parse_website)
    if rule := redirects.find_rule(site, key):
        return _redirect_by_rule(visit, rule)
    try:
        return _page(visit, key + site.index if _is_folder(key) else key)
    except EntryDamaged:
        raise
    except Rs3gwError as error:
        return _fallback(visit, site, error)


def _is_folder(key: str) -> bool:
    return not key or key.endswith("/")


def _page(visit: S3Request, key: str) -> HttpResponseBase:
    request = site_objects.find(visit, key, visit.headers)
    if location := redirects.object_location(request.get_entry().headers.website_redirect):
        return S3Response(status=301, headers={"Location": location})
    return site_objects.read(request)


def _fallback(visit: S3Request, site: Website, error: Rs3gwError) -> HttpResponseBase:
    """Try a folder of the key's name, then the routing rules, then the error document."""
    key, status = visit.target.key, status_of(error)
    headers = _headers_among(visit, _VISITOR_HEADERS)
    if status in _UNREADABLE and not _is_folder(key):
        with suppress(Rs3gwError):
            site_objects.find(visit, f"{key}/{site.index}", headers)
            return S3Response(status=302, headers={"Location": redirects.folder_location(key)})
    if rule := redirects.find_rule(site, key, status):
        return _redirect_by_rule(visit, rule)
    for error_key in site.error_keys() if status in _UNREADABLE else ():
        with suppress(Rs3gwError):
            response = site_objects.read(site_objects.find(visit, error_key, headers))
            response.status_code = status
            response["x-amz-error-code"] = visit.error_code = error.code
            return response
    return _error_page(visit, error)


def _redirect_by_rule(visit: S3Request, rule: RoutingRule) -> HttpResponseBase:
    location = redirects.rule_location(
        rule,
        scheme=visit.client.scheme,
        host=visit.headers["host"],
        key=visit.target.key,
        query=visit.environ.get("QUERY_STRING", ""),
    )
    return S3Response(status=rule.redirect.status or 301, headers={"Location": location})


def _error_page(visit: S3Request, error: Exception) -> HttpResponseBase:
    response = views.exception_response(visit, error)
    status = HTTPStatus(response.status_code)
    # The message of a server error may name nodes and disks.
    message = error.message if isinstance(error, Rs3gwError) and status < 500 else "Try again."
    facts = {"Code": visit.error_code, "Message": message, "RequestId": visit.request_id}
    items = "".join(f"<li>{name}: {escape(text)}</li>\n" for name, text in facts.items())
    title = f"{status.value} {status.phrase}"
    response["Content-Type"] = "text/html; charset=utf-8"
    response["x-amz-error-code"] = visit.error_code
    if visit.method != "HEAD":
        response.content = (
            f'<!DOCTYPE html>\n<html lang="en">\n<head><title>{title}</title></head>\n'
            f"<body>\n<h1>{title}</h1>\n<ul>\n{items}</ul>\n</body>\n</html>\n"
        ).encode(errors="replace")
    return response
