"""What can change after an object was written: tags, retention, legal hold, access control list."""

from collections.abc import Callable, Mapping
from typing import Any

from django.http import HttpResponse

from replication.log import consistency, object_writes
from rs3gw.common import clock
from rs3gw.s3 import bucket_settings
from rs3gw.s3.accounts import cache
from rs3gw.s3.body import read_document
from rs3gw.s3.buckets.permissions import _given
from rs3gw.s3.core import object_lock, xml
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.policies import acl as lists
from rs3gw.s3.objects.headers import describe_found_version
from rs3gw.s3.request import S3Request
from rs3gw.s3.response import Answer, xml_answer
from rs3gw.storage.core import attributes
from rs3gw.storage.core.objects import Entry

BYPASS_HEADER = "x-amz-bypass-governance-retention"


def change(
    request: S3Request, name: str, value: Callable[[Entry], Mapping[str, Any]], status: int = 200
) -> HttpResponse:
    """Change an attribute of the version that a request names."""
    bucket = request.bucket
    version_id = request.version_id
    # Raises the right error for a missing version.
    request.get_entry()
    consistency.preflight(bucket)
    entry = object_writes.set_attribute(
        bucket=bucket, key=request.target.key, version_id=version_id, name=name, value=value
    )
    response = Answer(status=status)
    describe_found_version(response, bucket, entry.version_id)
    return response


def get_tagging(request: S3Request) -> HttpResponse:
    entry = request.get_entry()
    response = xml_answer(xml.tag_set(entry.headers.tags.items()))
    describe_found_version(response, request.bucket, entry.version_id)
    return response


def put_tagging(request: S3Request) -> HttpResponse:
    tags = xml.parse_tagging(read_document(request), tags_max=xml.OBJECT_TAGS_MAX)
    return change(request, attributes.TAGGING, lambda _: tags)


def delete_tagging(request: S3Request) -> HttpResponse:
    return change(request, attributes.TAGGING, lambda _: {}, 204)


def wants_bypass(request: S3Request) -> bool:
    """Return whether the caller bypasses governance mode; whether it may was checked before."""
    return request.headers.get(BYPASS_HEADER, "").lower() == "true"


def _check_lockable(request: S3Request) -> None:
    if request.settings.lock is None:
        raise S3Error("InvalidRequest", "Bucket is missing Object Lock Configuration")


def get_retention(request: S3Request) -> HttpResponse:
    _check_lockable(request)
    lock = request.get_entry().headers.lock
    if not lock.get("mode"):
        raise S3Error(
            "NoSuchObjectLockConfiguration",
            "The specified object does not have a ObjectLock configuration",
        )
    return xml_answer(object_lock.retention_xml(lock))


def put_retention(request: S3Request) -> HttpResponse:
    _check_lockable(request)
    mode, until = object_lock.parse_retention(read_document(request))
    now = clock.utcnow()
    bypasses = wants_bypass(request)

    def value(entry: Entry) -> Mapping[str, Any]:
        lock = entry.headers.lock
        object_lock.check_retention(lock, mode, until, now, bypasses=bypasses)
        text = "" if until is None else object_lock.date_text(until)
        return attributes.retention_value(mode, text, lock)

    return change(request, attributes.RETENTION, value)


def get_legal_hold(request: S3Request) -> HttpResponse:
    _check_lockable(request)
    hold = request.get_entry().headers.lock.get("hold")
    if not hold:
        raise S3Error(
            "NoSuchObjectLockConfiguration",
            "The specified object does not have a ObjectLock configuration",
        )
    return xml_answer(xml.document("LegalHold", xml.tag("Status", hold)))


def put_legal_hold(request: S3Request) -> HttpResponse:
    _check_lockable(request)
    hold = object_lock.parse_legal_hold(read_document(request))
    return change(request, attributes.LEGAL_HOLD, lambda _: {"hold": hold})


def get_object_acl(request: S3Request) -> HttpResponse:
    entry, bucket = request.get_entry(), request.bucket
    response = xml_answer(
        lists.acl_xml(bucket_settings.acl_of_object(entry, bucket), cache.display_name)
    )
    describe_found_version(response, bucket, entry.version_id)
    return response


def put_object_acl(request: S3Request) -> HttpResponse:
    entry, bucket = request.get_entry(), request.bucket
    owner = entry.headers.owner or bucket.owner
    found = lists.to_json(_given(request, owner, bucket))
    return change(request, attributes.ACL, lambda _: found)
