"""Headers of objects: read from the request that stores them, and written on responses."""

import re
from base64 import b64encode
from collections.abc import Mapping
from email.header import decode_header, make_header
from typing import Any
from urllib.parse import parse_qsl, quote

from rs3gw.common import clock
from rs3gw.s3.buckets.policies_and_acls import new_object_acl
from rs3gw.s3.core import object_lock, xml
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.policies.acl_documents import ACL_HEADERS
from rs3gw.s3.core.storage_classes import STORAGE_CLASSES, restore_header
from rs3gw.s3.encryption import EncryptionParams
from rs3gw.s3.request import S3Request, decode_header_utf8
from rs3gw.s3.response import HeaderTarget, http_date
from rs3gw.storage.core.objects import NULL_VERSION, Entry, ObjectHeaders, PartInfo
from rs3gw.storage.models import Bucket

META_PREFIX = "x-amz-meta-"
# Asks to unpack an archive and store its files.
EXTRACT = f"{META_PREFIX}snowball-auto-extract"
METADATA_BYTES_MAX = 2048
# Of `Content-Type`, `Cache-Control` and the like together. With this limit, the headers of every
# answer fit into the buffers that the files in docker/proxies set.
SYSTEM_HEADERS_BYTES_MAX = 16 * 1024
QUOTED_CHARS_MAX = 256
# Proxies refuse an answer with one of these in a header.
_CONTROLS = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")
SYSTEM_HEADERS = {
    "content_type": "content-type",
    "cache_control": "cache-control",
    "content_disposition": "content-disposition",
    "content_language": "content-language",
    "expires": "expires",
    "website_redirect": "x-amz-website-redirect-location",
}
LOCK_HEADERS = {
    "mode": "x-amz-object-lock-mode",
    "until": "x-amz-object-lock-retain-until-date",
    "hold": "x-amz-object-lock-legal-hold",
}
_LOCK_HEADERS = frozenset(LOCK_HEADERS.values())
OVERRIDES = {
    "response-content-type": "Content-Type",
    "response-content-language": "Content-Language",
    "response-expires": "Expires",
    "response-cache-control": "Cache-Control",
    "response-content-disposition": "Content-Disposition",
    "response-content-encoding": "Content-Encoding",
}


def is_header_true(headers: Mapping[str, str], name: str) -> bool:
    return headers.get(name, "").strip().lower() == "true"


def new_object_headers(request: S3Request, sealing: EncryptionParams) -> ObjectHeaders:
    """Return the headers, owner, access control list and lock of a new version."""
    bucket, headers, config = request.bucket, request.headers, request.settings
    if EXTRACT in headers and is_header_true(headers, EXTRACT):
        raise S3Error("NotImplemented", f"{EXTRACT} is only supported for PutObject.")
    storage_class = headers.get("x-amz-storage-class", "STANDARD")
    if storage_class not in STORAGE_CLASSES:
        raise S3Error("InvalidStorageClass", "The storage class you specified is not valid")
    found: dict[str, Any] = {"owner": bucket.owner}
    if not ACL_HEADERS.isdisjoint(headers):
        found["owner"], found["acl"] = new_object_acl(headers, bucket, request.caller.owner)
    elif request.caller.owner and config.ownership != "BucketOwnerEnforced":
        found["owner"] = request.caller.owner
    found |= _system_headers(headers)
    if "x-amz-tagging" in headers:
        found["tags"] = request_tags(request)
    if config.lock is not None or not _LOCK_HEADERS.isdisjoint(headers):
        found["lock"] = _new_lock(headers, config.lock)
    return ObjectHeaders.of(
        storage_class=storage_class,
        metadata=_user_metadata(headers),
        encryption=sealing.description,
        **found,
    )


def _system_headers(headers: Mapping[str, str]) -> dict[str, str]:
    found = {}
    for name, header in SYSTEM_HEADERS.items():
        if headers.get(header):
            found[name] = _decode_header_value(headers[header])
    if "content-encoding" in headers:
        encodings = headers["content-encoding"].split(",")
        kept = [item for item in encodings if item.strip().lower() not in ("", "aws-chunked")]
        found["content_encoding"] = ",".join(kept).strip()
    if len("".join(found.values()).encode(errors="replace")) > SYSTEM_HEADERS_BYTES_MAX:
        raise S3Error(
            "MetadataTooLarge",
            "Content-Type, Content-Disposition, Cache-Control and the object's other standard "
            f"headers exceed {SYSTEM_HEADERS_BYTES_MAX} bytes together. Shorten them.",
        )
    return found


def _new_lock(
    headers: Mapping[str, str], configuration: object_lock.LockConfiguration | None
) -> dict[str, str]:
    """Return the lock of a new version: from its headers, else the default of the bucket."""
    now = clock.utcnow()
    asked = object_lock.lock_from_headers(headers, now)
    if configuration is None:
        if asked:
            raise S3Error("InvalidRequest", "Bucket is missing Object Lock Configuration")
        return {}
    default = configuration.default
    if default is not None and "mode" not in asked:
        asked |= {"mode": default.mode, "until": object_lock.format_date(default.until(now))}
    return asked


def _user_metadata(headers: Mapping[str, str]) -> dict[str, str]:
    found, size_bytes = {}, 0
    for header, given in headers.items():
        if header.startswith(META_PREFIX):
            name, value = header[len(META_PREFIX) :], _decode_rfc2047(_decode_header_value(given))
            found[name] = value
            size_bytes += len(name.encode()) + len(value.encode())
    if size_bytes > METADATA_BYTES_MAX:
        raise S3Error(
            "MetadataTooLarge",
            "Your metadata headers exceed the maximum allowed metadata size of 2048 bytes.",
        )
    return found


def _decode_header_value(value: str) -> str:
    """Decode a header value, and replace what a database cannot store."""
    if value.isascii() and "\0" not in value:
        return value
    raw = decode_header_utf8(value).encode("utf-8", "surrogateescape").replace(b"\0", b" ")
    try:
        return raw.decode()
    except UnicodeDecodeError:
        # Old clients send ISO 8859-1.
        return raw.decode("latin-1")


def _decode_rfc2047(text: str) -> str:
    if not text.startswith("=?"):
        return text
    try:
        return str(make_header(decode_header(text))).replace("\0", " ")
    except LookupError, ValueError:
        return text


def request_tags(request: S3Request) -> dict[str, str]:
    text = request.headers.get("x-amz-tagging", "")
    pairs = parse_qsl(text, keep_blank_values=True)
    return xml.check_new_tags(pairs, tags_max=xml.OBJECT_TAGS_MAX)


def _encode_header_value(value: str) -> str:
    """Encode a header value as S3 does: ASCII as it is, other text by RFC 2047.

    A long value gets the shorter of the two encodings: by default, nginx takes 4 KiB of headers.
    """
    clean = value if value.isprintable() else _CONTROLS.sub(" ", value)
    if clean.isascii():
        return clean
    raw = clean.encode(errors="replace")
    quoted = f"=?UTF-8?Q?{quote(raw, safe='').replace('%', '=')}?="
    if len(quoted) <= QUOTED_CHARS_MAX:
        return quoted
    return min(quoted, f"=?UTF-8?B?{b64encode(raw).decode()}?=", key=len)


def _encode_disposition(value: str) -> str:
    """Return raw UTF-8: browsers read that in a file name, but no value that is encoded whole."""
    return _CONTROLS.sub(" ", value).encode(errors="replace").decode("latin-1")


def add_object_headers(response: HeaderTarget, entry: Entry) -> None:
    headers = entry.headers
    response["Content-Type"] = _encode_header_value(headers.content_type)
    response["ETag"] = f'"{entry.etag}"'
    response["Last-Modified"] = http_date(entry.last_modified)
    response["Accept-Ranges"] = "bytes"
    optional = {
        "Cache-Control": headers.cache_control,
        "Content-Encoding": headers.content_encoding,
        "Content-Language": headers.content_language,
        "Expires": headers.expires,
        "x-amz-website-redirect-location": headers.website_redirect,
    }
    for name, value in optional.items():
        if value:
            response[name] = _encode_header_value(value)
    if headers.content_disposition:
        response["Content-Disposition"] = _encode_disposition(headers.content_disposition)
    if (shown := headers.tier or headers.storage_class) != "STANDARD":
        if restored := restore_header(shown):
            response["x-amz-restore"] = restored
        response["x-amz-storage-class"] = shown
    for name, value in headers.metadata.items():
        response[META_PREFIX + name] = _encode_header_value(value)
    for name, header in LOCK_HEADERS.items():
        if headers.lock.get(name):
            response[header] = headers.lock[name]
    if headers.tags:
        response["x-amz-tagging-count"] = str(len(headers.tags))


def add_checksum_headers(
    response: HeaderTarget, entry: Entry, part: PartInfo | None = None
) -> None:
    """Add the checksums of an object, or of one of its parts."""
    checksums = entry.checksums if part is None else part.checksums
    for algorithm, value in checksums.items():
        response[f"x-amz-checksum-{algorithm}"] = value
    if checksums and entry.checksum_type:
        response["x-amz-checksum-type"] = entry.checksum_type


def apply_overrides(response: HeaderTarget, request: S3Request) -> None:
    """Replace headers by `response-*` parameters, as presigned links do."""
    for parameter, header in OVERRIDES.items():
        if parameter in request.query:
            encode = (
                _encode_disposition if header == "Content-Disposition" else _encode_header_value
            )
            response[header] = encode(request.query[parameter])


def add_new_version_header(response: HeaderTarget, bucket: Bucket, version_id: str) -> None:
    """Add the id of the version that a write created; none while versioning is suspended."""
    if bucket.versioning and version_id != NULL_VERSION:
        response["x-amz-version-id"] = version_id


def add_version_header(response: HeaderTarget, bucket: Bucket, version_id: str) -> None:
    """Add the id of the version that a request found, if the bucket has or had versions."""
    if bucket.versioning or version_id != NULL_VERSION:
        response["x-amz-version-id"] = version_id
