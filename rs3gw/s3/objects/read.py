"""GetObject, HeadObject and GetObjectAttributes."""

from functools import partial

from django.conf import settings
from django.http import HttpResponse, StreamingHttpResponse
from django.http.response import HttpResponseBase

from replication.regions.read_through import remote_reads
from replication.regions.sync_status import version_status
from rs3gw.bodies import body_queue, body_reads
from rs3gw.common.web.plain_response import add_headers
from rs3gw.s3 import encryption, imported_objects
from rs3gw.s3.core import xml
from rs3gw.s3.core.conditional_requests import READ_CONDITIONS, check_read, if_range_matches
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.ranges import parse_range
from rs3gw.s3.lifecycle.version_groups import add_expiration_header, with_storage_classes
from rs3gw.s3.objects.headers import (
    add_checksum_headers,
    add_object_headers,
    add_version_header,
    apply_overrides,
)
from rs3gw.s3.objects.list_operations import parse_int_argument
from rs3gw.s3.request import S3Request
from rs3gw.s3.response import HeaderTarget, S3Response, http_date, xml_response
from rs3gw.storage.core.objects import Entry, PartInfo
from rs3gw.storage.multipart_parts import PART_NUMBER_MAX

OBJECT_ATTRIBUTES = frozenset({"ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize"})

# RFC 9110, section 15.4.5.
NOT_MODIFIED_HEADERS = ("ETag", "Last-Modified", "Cache-Control", "Expires")


def get_object(request: S3Request) -> HttpResponseBase:
    entry = request.get_entry()
    if imported_objects.is_at_source(entry) and not request.served_from:
        entry = imported_objects.source_reads().import_on_demand(request.bucket, entry)
    return _object_response(request, entry, with_body=True)


def head_object(request: S3Request) -> HttpResponseBase:
    return _object_response(request, request.get_entry(), with_body=False)


def _object_response(request: S3Request, entry: Entry, *, with_body: bool) -> HttpResponseBase:
    headers, query = request.headers, request.query
    key = part = span = None
    if entry.headers.encryption or not encryption.REQUEST_HEADERS.isdisjoint(headers):
        encryption.check_read_headers(headers, entry.headers.encryption)
        key = encryption.data_key(entry.headers.encryption, headers)
        if with_body and (request.served_from or not entry.size_bytes):
            encryption.require_usable_key(entry.headers.encryption)
    if not READ_CONDITIONS.isdisjoint(headers) and not check_read(
        headers, etag=entry.etag, last_modified=entry.last_modified
    ):
        return _not_modified(request, entry)
    if "sec-fetch-site" in headers:
        reject_same_origin_script(request)
    if "partNumber" in query:
        part = _requested_part(request, entry)
    if part is not None or "range" in headers:
        span = _requested_range(request, entry, part)
    start, length = span or (0, entry.size_bytes)
    with_bytes = with_body and length > 0
    response = _body_response(request, entry, (start, length), key) if with_bytes else S3Response()
    found = _response_headers(request, entry)
    found["Content-Length"] = str(length)
    wants_checksums = headers.get("x-amz-checksum-mode", "").upper() == "ENABLED"
    if wants_checksums and (span is None or part is not None):
        # Never for a range: clients compare the checksum with the received bytes.
        add_checksum_headers(found, entry, part)
    if span is not None and length:
        response.status_code = 206
        found["Content-Range"] = f"bytes {start}-{start + length - 1}/{entry.size_bytes}"
    if query:
        apply_overrides(found, request)
    add_sandbox_header(found, request)
    add_headers(response, found)
    return response


def _response_headers(request: S3Request, entry: Entry) -> dict[str, str]:
    found: dict[str, str] = {}
    bucket = request.bucket
    if "lifecycle" in request.settings.texts:
        add_object_headers(found, with_storage_classes(bucket, [entry])[0])
        add_expiration_header(found, bucket, entry)
    else:
        add_object_headers(found, entry)
    add_version_header(found, bucket, entry.version_id)
    if arrival := version_status.replication_status(bucket, entry):
        found["x-amz-replication-status"] = arrival.status.value
        for region, status in arrival.regions.items():
            found[f"x-rs3gw-replication-{region}"] = status.value
    if entry.headers.encryption:
        encryption.add_encryption_headers(found, entry.headers.encryption, request)
    if entry.parts and "partNumber" in request.query:
        found["x-amz-mp-parts-count"] = str(len(entry.parts))
    return found


def _not_modified(request: S3Request, entry: Entry) -> HttpResponseBase:
    """Return a 304 with the headers that renew a cache entry."""
    whole, response = dict[str, str](), S3Response(status=304)
    add_object_headers(whole, entry)
    apply_overrides(whole, request)
    for name in NOT_MODIFIED_HEADERS:
        if name in whole:
            response[name] = whole[name]
    add_version_header(response, request.bucket, entry.version_id)
    return response


def _body_response(
    request: S3Request, entry: Entry, span: tuple[int, int], key: bytes | None
) -> HttpResponseBase:
    """Return a response with a range of an object; the kernel sends a range of one local file."""
    if region := request.served_from:
        return StreamingHttpResponse(
            remote_reads.open_body(region, request.bucket, entry, span, key)
        )
    if imported_objects.is_at_source(entry):
        return StreamingHttpResponse(
            imported_objects.source_reads().open_at_source(request.bucket, entry, *span)
        )
    slice_of = request.environ.get("rs3gw.file_slice")
    file = body_reads.local_file(entry, *span) if slice_of is not None else None
    if file is None or slice_of is None:
        is_small = span[1] <= settings.RS3GW_INLINE_BODY_MAX_BYTES
        if not is_small and (data := body_reads.modest_remote_body(entry, *span)):
            return S3Response(data)
        chunks = body_reads.open_body(entry, *span, key=key)
        return S3Response(b"".join(chunks)) if is_small else StreamingHttpResponse(chunks)
    response = S3Response()
    part = slice_of(file, *span)
    if file.folder.disk is None:
        part.on_damage = partial(body_queue.report_damage, entry.sha256, entry.size_bytes)
    else:
        part.read_other_copy = partial(body_reads.read_body_range, entry.sha256, entry.size_bytes)
    response.file_to_stream = part  # type: ignore[attr-defined]
    response._resource_closers.append(file.close)
    return response


def _requested_part(request: S3Request, entry: Entry) -> PartInfo:
    """Return the part of a `partNumber`; an object without parts is one part."""
    text = request.query["partNumber"]
    if "range" in request.headers:
        raise S3Error("InvalidRequest", "Cannot specify both Range header and partNumber")
    number = parse_int_argument("partNumber", text, least=1, most=PART_NUMBER_MAX)
    whole = PartInfo(
        number=1,
        size_bytes=entry.size_bytes,
        etag=entry.etag,
        sha256=entry.sha256,
        checksums=entry.checksums,
    )
    for part in entry.parts or (whole,):
        if part.number == number:
            return part
    raise S3Error("InvalidPartNumber", "The requested partnumber is not satisfiable")


def _requested_range(
    request: S3Request, entry: Entry, part: PartInfo | None
) -> tuple[int, int] | None:
    """Return first byte and length; None for the whole object."""
    if part is not None:
        start = sum(before.size_bytes for before in entry.parts if before.number < part.number)
        return start, part.size_bytes
    header = request.headers["range"]
    if not if_range_matches(request.headers, etag=entry.etag, last_modified=entry.last_modified):
        return None
    return parse_range(header, entry.size_bytes)


def get_torrent(request: S3Request) -> HttpResponse:
    request.get_entry()
    raise S3Error("NoSuchKey", "Torrents are not supported.")


def restore_object(request: S3Request) -> HttpResponse:
    request.get_entry()
    raise S3Error(
        "InvalidObjectState",
        "Objects are never archived here: you can read this object without restoring it.",
    )


def get_attributes(request: S3Request) -> HttpResponse:
    entry = request.get_entry()
    encryption.check_read_headers(request.headers, entry.headers.encryption)
    encryption.data_key(entry.headers.encryption, request.headers)
    wanted = {
        name.strip()
        for name in request.headers.get("x-amz-object-attributes", "").split(",")
        if name.strip()
    }
    if not wanted or wanted - OBJECT_ATTRIBUTES:
        raise S3Error("InvalidArgument", "Invalid attribute name specified.")
    found = {
        "ETag": xml.tag("ETag", entry.etag),
        "Checksum": _checksum_element(entry),
        "ObjectParts": _parts_element(request, entry),
        "StorageClass": xml.tag("StorageClass", entry.headers.tier or entry.headers.storage_class),
        "ObjectSize": xml.tag("ObjectSize", entry.size_bytes),
    }
    named = [element for name, element in found.items() if name in wanted]
    response = xml_response(xml.document("GetObjectAttributesResponse", *named))
    response["Last-Modified"] = http_date(entry.last_modified)
    add_version_header(response, request.bucket, entry.version_id)
    return response


def _checksum_element(entry: Entry) -> str:
    if not entry.checksums:
        return ""
    values = "".join(
        xml.tag(f"Checksum{name.upper()}", value) for name, value in entry.checksums.items()
    )
    return f"<Checksum>{values}{xml.tag('ChecksumType', entry.checksum_type)}</Checksum>"


def _parts_element(request: S3Request, entry: Entry) -> str:
    limit = _header_number(request, "x-amz-max-parts", 1000)
    after = _header_number(request, "x-amz-part-number-marker", 0)
    if not entry.parts:
        return ""
    behind = [part for part in entry.parts if part.number > after]
    shown = behind[: min(limit, 1000)]
    # Like S3, list only parts that have checksums.
    listed = "".join(
        f"<Part>{xml.tag('PartNumber', part.number)}{xml.tag('Size', part.size_bytes)}"
        + "".join(xml.tag(f"Checksum{n.upper()}", v) for n, v in part.checksums.items())
        + "</Part>"
        for part in shown
        if part.checksums
    )
    more = xml.tag("NextPartNumberMarker", shown[-1].number) if shown else ""
    return (
        f"<ObjectParts>{xml.tag('PartsCount', len(entry.parts))}"
        f"{xml.tag('PartNumberMarker', after)}{more}{xml.tag('MaxParts', min(limit, 1000))}"
        f"{xml.tag('IsTruncated', str(0 < len(shown) < len(behind)).lower())}{listed}</ObjectParts>"
    )


def _header_number(request: S3Request, name: str, default: int) -> int:
    text = request.headers.get(name, "")
    return parse_int_argument(name, text) if text else default


# Allows everything but the admin's origin.
SANDBOX = (
    "sandbox allow-downloads allow-forms allow-modals allow-popups "
    "allow-popups-to-escape-sandbox allow-scripts"
)
# Browsers do not show PDF files in a sandbox; their viewer isolates them.
_UNSANDBOXED_TYPE = "application/pdf"
_EXECUTABLE_DESTINATIONS = frozenset(
    {"script", "style", "worker", "sharedworker", "serviceworker", "xslt"}
)


def add_sandbox_header(response: HeaderTarget, request: S3Request) -> None:
    """Isolate pages from buckets from the admin, which has the same origin."""
    if (
        not request.target.has_own_host
        and response.get("Content-Type", "").lower() != _UNSANDBOXED_TYPE
    ):
        response["Content-Security-Policy"] = SANDBOX


def reject_same_origin_script(request: S3Request) -> None:
    """Refuse an object that a page of the admin wants to run as a script.

    Admin and buckets share an origin, but the admin loads nothing from buckets: an attacker made
    the page ask.
    """
    headers = request.headers
    is_ours = headers["sec-fetch-site"] == "same-origin" and not request.target.has_own_host
    if is_ours and headers.get("sec-fetch-dest") in _EXECUTABLE_DESTINATIONS:
        raise S3Error("AccessDenied", "Pages of the admin may not run scripts from buckets.")
