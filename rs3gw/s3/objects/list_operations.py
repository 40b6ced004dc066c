"""ListBuckets, ListObjects and ListObjectVersions."""

import base64
import json
import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from functools import cache, lru_cache, partial
from typing import Any
from urllib.parse import urlencode

from django.http import HttpResponse

from replication.repair import read_repair
from rs3gw.common import clock, hlc, url_base64
from rs3gw.common.units import parse_count
from rs3gw.s3 import authorization, imported_objects
from rs3gw.s3.core import xml
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.storage_classes import class_for_listing
from rs3gw.s3.lifecycle.version_groups import has_transitions, with_storage_classes
from rs3gw.s3.request import S3Request
from rs3gw.s3.response import iso_date, owner_xml, xml_response
from rs3gw.storage import listing, selectors
from rs3gw.storage.core.key_order import Page
from rs3gw.storage.core.objects import MODIFIED_MS, Entry
from rs3gw.storage.listing import ListingRow

KEYS_MAX = 1000
BUCKETS_MAX = 10_000
NUMBER_MAX = 2**31 - 1
HOUR_MS, MINUTE_MS = 3_600_000, 60_000
# About two years.
HOURS_MAX = 16_384
NO_CHECKSUMS = "{}"
_DATE_KEY = f'"{MODIFIED_MS}":'
_TWO_DIGITS = [f"{number:02}" for number in range(60)]
_XML_NAME = re.compile(r"[A-Za-z0-9._-]+")


def list_buckets(request: S3Request) -> HttpResponse:
    prefix, region = request.query.get("prefix", ""), request.query.get("bucket-region", "")
    limit = query_int(request, "max-buckets", BUCKETS_MAX, BUCKETS_MAX, least=1, most=BUCKETS_MAX)
    after = _parse_token(request.query.get("continuation-token", ""))
    found = selectors.page_of_buckets(
        request.caller.owner, prefix=prefix, after=after, region=region, limit=limit + 1
    )
    shown = found[:limit]
    items = "".join(
        xml.element(
            "Bucket",
            xml.tags(Name=b.name, CreationDate=iso_date(b.created_at), BucketRegion=b.region),
        )
        for b in shown
    )
    token = _encode_token(shown[-1].name) if len(found) > limit else None
    body = xml.document(
        "ListAllMyBucketsResult",
        owner_xml(request.caller.owner, request.caller.owner),
        f"<Buckets>{items}</Buckets>",
        xml.tags(ContinuationToken=token, Prefix=prefix or None),
    )
    return xml_response(body)


def query_int(
    request: S3Request, name: str, default: int, cut: int, *, least: int = 0, most: int = NUMBER_MAX
) -> int:
    """Return a whole number of the query, but at most `cut`."""
    text = request.query.get(name, "")
    if not text:
        return default
    return min(parse_int_argument(name, text, least=least, most=most), cut)


def parse_int_argument(name: str, text: str, *, least: int = 0, most: int = NUMBER_MAX) -> int:
    number = parse_count(text)
    if number is None or not least <= number <= most:
        raise S3Error(
            "InvalidArgument",
            f"Argument {name} must be an integer between {least} and {most}",
            details={"ArgumentName": name, "ArgumentValue": text[:100]},
        )
    return number


def requested_encoding(request: S3Request) -> str:
    encoding = request.query.get("encoding-type", "")
    if encoding not in ("", "url"):
        raise S3Error("InvalidArgument", "Invalid Encoding Method specified in Request")
    return encoding


def _encode_token(text: str) -> str:
    return base64.urlsafe_b64encode(text.encode()).decode()


def _parse_token(token: str) -> str:
    try:
        text = url_base64.decode(token, is_strict=True).decode()
    except ValueError:
        raise S3Error("InvalidArgument", "The continuation token provided is incorrect") from None
    return text.partition("\0")[0]


def list_objects(request: S3Request) -> HttpResponse:
    bucket = request.bucket
    query = request.query
    version = query.get("list-type", "1")
    if version not in ("1", "2"):
        raise S3Error("InvalidArgument", "list-type must be 2")
    is_v2 = version == "2"
    encoding = requested_encoding(request)
    limit = query_int(request, "max-keys", KEYS_MAX, KEYS_MAX)
    token = query.get("continuation-token") if is_v2 else None
    if token == "":
        raise S3Error("InvalidArgument", "The continuation token provided is incorrect")
    continued = _parse_token(token) if token else ""
    after = (continued or query.get("start-after", "")) if is_v2 else query.get("marker", "")
    with_owner = not is_v2 or query.get("fetch-owner", "").lower() == "true"
    where: dict[str, Any] = {
        "bucket": bucket,
        "prefix": query.get("prefix", ""),
        "delimiter": query.get("delimiter", ""),
        "start_after": after,
        "max_keys": limit,
    }
    owner = bucket.owner if with_owner else ""
    read_repair.prepare_listing(bucket, where["prefix"])
    action = "s3:ListBucket" if request.as_of is None else "s3:ListBucketVersions"
    where["is_visible"] = authorization.listing_filter(request, action)
    page: Page[Any]
    has_metadata = query.get("metadata") == "true"
    if request.as_of is not None:
        imported_objects.require_arrived(bucket)
        page = listing.list_keys(**where, as_of=request.as_of)
        lines = list(map(ListingRow.of, page.entries))
    elif has_metadata or imported_objects.is_importing(bucket) or has_transitions(bucket):
        # Transitions depend on tags and sizes, so whole entries are read.
        page = imported_objects.lister(bucket).list_keys(**where)
        lines = list(map(ListingRow.of, with_storage_classes(bucket, page.entries)))
    else:
        page = listing.list_key_rows(**where)
        lines = page.entries
    if has_metadata:
        elements = (contents_xml([line], encoding, owner, request.caller.owner) for line in lines)
        objects = "".join(
            map(partial(_with_metadata, request), page.entries, elements, strict=False)
        )
    else:
        objects = contents_xml(lines, encoding, owner, request.caller.owner)
    head = _pagination_xml_v2 if is_v2 else _pagination_xml_v1
    body = xml.document(
        "ListBucketResult",
        xml.tag("Name", request.target.bucket),
        xml.key_tag("Prefix", query.get("prefix", ""), encoding),
        head(request, page, encoding),
        page_xml(request, "MaxKeys", limit, is_truncated=page.is_truncated),
        objects,
        common_prefixes_xml(page.common_prefixes, encoding) if page.common_prefixes else "",
    )
    return xml_response(body)


def page_xml(request: S3Request, limit_name: str, limit: int, *, is_truncated: bool) -> str:
    """Return the elements that all lists of a bucket's content share."""
    encoding, delimiter = request.query.get("encoding-type"), request.query.get("delimiter")
    elements = xml.tag(limit_name, limit) + xml.tag("IsTruncated", str(is_truncated).lower())
    if delimiter:
        elements += xml.key_tag("Delimiter", delimiter, encoding or "")
    return elements + xml.tag("EncodingType", encoding) if encoding else elements


def _pagination_xml_v1(request: S3Request, page: Page[Any], encoding: str) -> str:
    head = xml.key_tag("Marker", request.query.get("marker", ""), encoding)
    if page.is_truncated and request.query.get("delimiter"):
        head += xml.key_tag("NextMarker", page.next_start_after, encoding)
    return head


def _pagination_xml_v2(request: S3Request, page: Page[Any], encoding: str) -> str:
    head = xml.tag("KeyCount", page.item_count())
    if start_after := request.query.get("start-after"):
        head += xml.key_tag("StartAfter", start_after, encoding)
    if token := request.query.get("continuation-token"):
        head += xml.tag("ContinuationToken", token)
    if page.is_truncated:
        head += xml.tag("NextContinuationToken", _encode_token(page.next_start_after))
    return head


def list_versions(request: S3Request) -> HttpResponse:
    """List versions and delete markers, the newest of each key first."""
    bucket = request.bucket
    query = request.query
    encoding = requested_encoding(request)
    limit = query_int(request, "max-keys", KEYS_MAX, KEYS_MAX)
    key_marker, version_marker = query.get("key-marker", ""), query.get("version-id-marker", "")
    if version_marker and not key_marker:
        raise S3Error(
            "InvalidArgument", "A version-id marker cannot be specified without a key marker."
        )
    read_repair.prepare_listing(bucket, query.get("prefix", ""))
    page = imported_objects.lister(bucket).list_versions(
        bucket=bucket,
        prefix=query.get("prefix", ""),
        delimiter=query.get("delimiter", ""),
        key_marker=key_marker,
        version_marker=version_marker,
        max_keys=limit,
        is_visible=authorization.listing_filter(request, "s3:ListBucketVersions"),
    )
    more, owner = "", cache(partial(owner_xml, request.caller.owner))
    if page.is_truncated:
        more = xml.key_tag("NextKeyMarker", page.next_key_marker, encoding)
        more += xml.tag("NextVersionIdMarker", page.next_version_marker)
    elements = [
        _version_xml(entry, encoding, owner(entry.headers.owner or bucket.owner))
        for entry in with_storage_classes(bucket, page.entries)
    ]
    if query.get("metadata") == "true":
        elements = list(map(partial(_with_metadata, request), page.entries, elements, strict=False))
    body = xml.document(
        "ListVersionsResult",
        xml.tag("Name", bucket.name),
        xml.key_tag("Prefix", query.get("prefix", ""), encoding),
        xml.key_tag("KeyMarker", key_marker, encoding),
        xml.tag("VersionIdMarker", version_marker),
        more,
        page_xml(request, "MaxKeys", limit, is_truncated=page.is_truncated),
        *elements,
        common_prefixes_xml(page.common_prefixes, encoding),
    )
    return xml_response(body)


def common_prefixes_xml(prefixes: Iterable[str], encoding: str) -> str:
    return "".join(
        f"<CommonPrefixes><Prefix>{xml.key_text(group, encoding)}</Prefix></CommonPrefixes>"
        for group in prefixes
    )


def _version_xml(entry: Entry, encoding: str, owner: str) -> str:
    element = "DeleteMarker" if entry.is_delete_marker else "Version"
    details = ""
    if not entry.is_delete_marker:
        checksum = checksum_xml(tuple(entry.checksums), entry.checksum_type)
        shown = class_for_listing(entry.headers.tier or entry.headers.storage_class)
        details = (
            f"<ETag>&quot;{entry.etag}&quot;</ETag>"
            f"{checksum}<Size>{entry.size_bytes}</Size>"
            f"<StorageClass>{xml.escape_text(shown)}</StorageClass>"
        )
    return (
        f"<{element}><Key>{xml.key_text(entry.key, encoding)}</Key>"
        f"{xml.tag('VersionId', entry.version_id)}"
        f"<IsLatest>{str(entry.is_latest).lower()}</IsLatest>"
        f"<LastModified>{iso_ms(clock.to_ms(entry.last_modified))}</LastModified>"
        f"{details}{owner}</{element}>"
    )


def contents_xml(
    lines: Sequence[ListingRow], encoding: str, bucket_owner: str, viewer: str = ""
) -> str:
    """Return the objects of a page as XML.

    A page has up to a thousand objects, so what many of them share is made once.

    Args:
        encoding: `url` for percent-encoded keys.
        bucket_owner: Owner of objects that name none; "" to leave owners out.
        viewer: The account that asks.
    """

    @cache
    def rest(headers: str) -> str:
        found = json.loads(headers)
        shown = class_for_listing(found.get("tier") or found.get("storage_class", "STANDARD"))
        owner = owner_xml(viewer, found.get("owner") or bucket_owner) if bucket_owner else ""
        return f"{owner}{xml.tag('StorageClass', shown)}"

    shift = hlc.LOGICAL_BITS
    keys = xml.key_texts([line[0] for line in lines], encoding)
    return "".join(
        [
            f"<Contents><Key>{key}</Key><LastModified>"
            f"{iso_ms(_source_date_ms(headers, stamp) if _DATE_KEY in headers else stamp >> shift)}"
            f"</LastModified><ETag>&quot;{etag}&quot;</ETag>"
            f"{'' if checksums == NO_CHECKSUMS else _stored_checksum_xml(checksums, kind)}"
            f"<Size>{size_bytes}</Size>{rest(headers)}</Contents>"
            for key, (_, etag, size_bytes, stamp, headers, checksums, kind, _) in zip(
                keys, lines, strict=True
            )
        ]
    )


def _source_date_ms(headers: str, stamp: int) -> int:
    """Return the date that an imported object had at its source, in milliseconds."""
    return int(json.loads(headers).get("imported", {}).get(MODIFIED_MS, hlc.physical_ms(stamp)))


def iso_ms(milliseconds: int) -> str:
    """Do `response.iso_date` for milliseconds since 1970, faster."""
    hour, rest = divmod(milliseconds, HOUR_MS)
    minute, rest = divmod(rest, MINUTE_MS)
    return f"{_iso_hour_prefix(hour)}{_TWO_DIGITS[minute]}:{_TWO_DIGITS[rest // 1000]}.000Z"


@lru_cache(maxsize=HOURS_MAX)
def _iso_hour_prefix(number: int) -> str:
    return f"{datetime.fromtimestamp(number * 3600, UTC):%Y-%m-%dT%H:}"


def _stored_checksum_xml(checksums: str, kind: str) -> str:
    # JSON without a parser: names and values contain no quotation marks.
    return checksum_xml(tuple(checksums.split('"')[1::4]), kind)


@lru_cache(maxsize=64)
def checksum_xml(algorithms: tuple[str, ...], kind: str) -> str:
    """Return the algorithms and the type of an object's checksums; "" for none."""
    names = "".join(xml.tag("ChecksumAlgorithm", name.upper()) for name in algorithms)
    return names and names + xml.tag("ChecksumType", kind)


def _with_metadata(request: S3Request, entry: Entry, element: str) -> str:
    """Add an object's metadata and tags to its element, as far as the caller may read them.

    This is MinIO's `metadata=true`, which `mc find` and `mc mirror` use.
    """
    if entry.is_delete_marker:
        return element
    version_id, suffix = (None, "") if entry.is_latest else (entry.version_id, "Version")
    target = authorization.Target(request.bucket, entry.key, version_id)
    if imported_objects.is_at_source(entry):
        entry = request.find_version(request.bucket, entry.key, version_id) or entry
    request.remember(entry, version_id)
    headers, added = entry.headers, ""
    with suppress(S3Error):
        authorization.require_action(request, f"s3:GetObject{suffix}", target)
        # HeadObject shows the metadata of an SSE-C object only to those who have its key.
        shown = {} if "key_md5" in headers.encryption else headers.metadata
        pairs = [
            xml.tag(f"X-Amz-Meta-{n.title()}", shown[n]) for n in filter(_XML_NAME.fullmatch, shown)
        ]
        added += xml.element("UserMetadata", xml.tag("content-type", headers.content_type), *pairs)
    if headers.tags:
        with suppress(S3Error):
            authorization.require_action(request, f"s3:GetObject{suffix}Tagging", target)
            added += xml.tag("UserTags", urlencode(headers.tags))
    content, _, end = element.rpartition("</")
    return f"{content}{added}</{end}"
