"""Asks a server a question, and turns its response into a flat dictionary that can be compared."""

import hashlib
from dataclasses import replace
from datetime import datetime
from urllib.parse import unquote_plus

from tests.integration.importing.minio.oracle.questions import Kind

# These headers describe the server or the connection. All others are compared.
SERVER_HEADERS = (
    *("date", "server", "vary", "connection", "x-amz-request-id", "x-amz-id-2", "x-ratelimit-"),
    *(
        "strict-transport-security",
        "x-content-type-options",
        "x-xss-protection",
        "content-security-policy",
    ),
)
ROW_FIELDS = ("Key", "Prefix", "Name", "VersionId", "IsLatest", "LastModified", "ETag", "Size")
ROW_TAGS = ("Contents", "Version", "DeleteMarker", "Bucket")
PAGES_MAX = 200


def answer_to(question, send):
    """Return the answer of the server that `send` reaches."""
    if question.kind is Kind.LISTING:
        return _listing(question.request, send)
    response = send(question.request)
    if question.kind is Kind.ACCESS and response.status < 500:
        return {"is allowed": response.status != 403, "code": response.error_code}
    if not response.is_ok:
        return {"status": response.status}
    if question.kind is Kind.DOCUMENT:
        return {"status": response.status, **dict(_leaves(response.xml(), ""))}
    headers = {
        name: _as_instant(value) if name.endswith("-until-date") else value
        for name, value in response.headers.items()
        if not name.startswith(SERVER_HEADERS)
    }
    return {"status": response.status, "body": hashlib.sha256(response.body).hexdigest(), **headers}


def _leaves(element, path):
    """Yield the path and the text of each element without children. Tags have no order."""
    for child in element:
        if child.tag == "Tag":
            yield f"{path}Tag {child.findtext('Key')}", child.findtext("Value")
        elif len(child):
            yield from _leaves(child, f"{path}{child.tag}/")
        elif child.text:
            is_date = child.tag.endswith("Date")
            yield path + child.tag, _as_instant(child.text) if is_date else child.text


def _as_instant(text):
    """Write a date in one way, because ISO 8601 has several for the same instant."""
    return datetime.fromisoformat(text).isoformat(timespec="milliseconds")


def _listing(request, send):
    """Return the rows and the common prefixes of all pages. A server may end a page early."""
    rows, prefixes = [], []
    for _ in range(PAGES_MAX):
        response = send(request)
        if not response.is_ok:
            return {"status": response.status}
        page = response.xml()
        rows += (_row(element) for element in page.iter() if element.tag in ROW_TAGS)
        prefixes += (unquote_plus(one.text) for one in page.iterfind("CommonPrefixes/Prefix"))
        if page.findtext("IsTruncated") != "true":
            return {"status": response.status, "rows": rows, "prefixes": prefixes}
        request = replace(request, query=request.query | _next_page(request, page, rows))
    return {"status": "the listing does not end"}


def _row(element):
    row = {child.tag: child.text for child in element if child.tag in ROW_FIELDS}
    if element.tag == "DeleteMarker":
        # MinIO adds these two, always empty. S3 does not define them for a delete marker.
        row.pop("ETag", None), row.pop("Size", None)
    return row | {"Key": unquote_plus(row.get("Key", "")), "Kind": element.tag}


def _next_page(request, page, rows):
    if "list-type" in request.query:
        return {"continuation-token": page.findtext("NextContinuationToken")}
    if "versions" in request.query:
        return {
            "key-marker": unquote_plus(page.findtext("NextKeyMarker")),
            "version-id-marker": page.findtext("NextVersionIdMarker") or "",
        }
    return {"marker": unquote_plus(page.findtext("NextMarker") or "") or rows[-1]["Key"]}
