"""MinIO's `metadata=true`, by which `mc find` and `mc mirror` list tags and metadata."""

import re
from contextlib import suppress
from urllib.parse import urlencode

from rs3gw.s3 import authorization
from rs3gw.s3.core import xml
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.request import S3Request
from rs3gw.storage.core.objects import Entry

_XML_NAME = re.compile(r"[A-Za-z0-9._-]+")


def with_metadata(request: S3Request, entry: Entry, element: str) -> str:
    """Add to an object's element in a listing what the caller may read of it."""
    if entry.is_delete_marker:
        return element
    version_id, suffix = (None, "") if entry.is_latest else (entry.version_id, "Version")
    target = authorization.Target(request.bucket, entry.key, version_id)
    request.remember(entry, version_id)
    headers, added = entry.headers, ""
    with suppress(S3Error):
        authorization.require(request, f"s3:GetObject{suffix}", target)
        # HeadObject shows the metadata of an SSE-C object only to those who have its key.
        shown = {} if "key_md5" in headers.encryption else headers.metadata
        pairs = [
            xml.tag(f"X-Amz-Meta-{n.title()}", shown[n]) for n in filter(_XML_NAME.fullmatch, shown)
        ]
        added += xml.element("UserMetadata", xml.tag("content-type", headers.content_type), *pairs)
    if headers.tags:
        with suppress(S3Error):
            authorization.require(request, f"s3:GetObject{suffix}Tagging", target)
            added += xml.tag("UserTags", urlencode(headers.tags))
    content, _, end = element.rpartition("</")
    return f"{content}{added}</{end}"
