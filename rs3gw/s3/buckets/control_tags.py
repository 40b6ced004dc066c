"""A bucket's tags through S3 Control, which adds and removes single tags."""

import json
from collections.abc import Collection, Mapping

from django.http import HttpResponse

from rs3gw.common.named_locks import NamedLock
from rs3gw.s3 import bucket_settings
from rs3gw.s3.buckets.setting_writes import delete_setting, put_setting
from rs3gw.s3.core import xml
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.request import S3Request
from rs3gw.s3.request_body import read_document
from rs3gw.s3.response import xml_response
from rs3gw.storage import selectors

LOCK_FILE = "bucket-tags.lock"
LOCK_SECONDS = 5.0


def list_tags(request: S3Request) -> HttpResponse:
    tags = sorted(json.loads(request.settings.texts.get("tagging", "{}")).items())
    items = "".join(xml.element("Tag", xml.tags(Key=key, Value=value)) for key, value in tags)
    return xml_response(xml.document("ListTagsForResourceResult", f"<Tags>{items}</Tags>"))


def add_tags(request: S3Request) -> HttpResponse:
    return _change_tags(request, xml.parse_resource_tags(read_document(request)), ())


def remove_tags(request: S3Request) -> HttpResponse:
    return _change_tags(request, {}, request.query_values("tagKeys"))


def _change_tags(
    request: S3Request, added: Mapping[str, str], removed: Collection[str]
) -> HttpResponse:
    lock = NamedLock(LOCK_FILE, request.bucket.name)
    if not lock.acquire(LOCK_SECONDS):
        raise S3Error("SlowDown", "Another request is changing these tags. Retry.")
    try:
        latest = bucket_settings.for_bucket(selectors.get_bucket(request.bucket.name))
        merged = json.loads(latest.texts.get("tagging", "{}")) | added
        kept = (tag for tag in merged.items() if tag[0] not in removed)
        if tags := xml.check_tags(kept, tags_max=xml.BUCKET_TAGS_MAX):
            return put_setting(request, "tagging", json.dumps(tags), 204)
        return delete_setting("tagging")(request)
    finally:
        lock.release()
