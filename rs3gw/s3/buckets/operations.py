"""Operations on buckets: create and delete them, and read and change most of their settings."""

import json
from collections.abc import Mapping

from django.conf import settings
from django.http import HttpResponse

from replication.log.errors import WriteIndeterminate
from replication.log.writes import bucket_writes
from rs3gw.s3 import bucket_settings
from rs3gw.s3.accounts import other_accounts
from rs3gw.s3.buckets.setting_writes import put_setting
from rs3gw.s3.core import name_checks, object_lock, xml
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.policies.acl import from_json as acl_from_json
from rs3gw.s3.core.policies.acl import to_json as acl_to_json
from rs3gw.s3.core.policies.acl_documents import acl_from_headers
from rs3gw.s3.core.policies.ownership import check_acl_can_be_disabled, parse_ownership
from rs3gw.s3.request import S3Request
from rs3gw.s3.request_body import read_document
from rs3gw.s3.response import S3Response, xml_response
from rs3gw.storage import selectors
from rs3gw.storage.errors import BucketAlreadyOwnedByYou
from rs3gw.storage.models import Bucket

CLASSIC_REGION = "us-east-1"
# What clients send when nobody has told them a region.
DEFAULT_LOCATIONS = ("", "EU", "US", "aws-global", CLASSIC_REGION)


def create_bucket(request: S3Request, defaults: Mapping[str, str]) -> HttpResponse:
    """Create a bucket. It gets `defaults` unless the request itself asks for versioning."""
    name = request.target.bucket
    name_checks.check_bucket_name(name)
    location, tags = xml.parse_bucket(read_document(request), tags_max=xml.BUCKET_TAGS_MAX)
    if (
        location not in (*DEFAULT_LOCATIONS, settings.RS3GW_REGION)
        and not settings.RS3GW_ACCEPT_ANY_REGION
    ):
        raise S3Error(
            "InvalidLocationConstraint",
            f"This node is in region {settings.RS3GW_REGION}; it cannot create a bucket elsewhere.",
        )
    wanted = _requested_settings(request)
    if tags:
        wanted["tagging"] = json.dumps(tags)
    texts = wanted if "versioning" in wanted else {**defaults, **wanted}
    try:
        create_with_settings(name, request.caller.owner, texts, request.caller.access_key_id)
    except BucketAlreadyOwnedByYou:
        _check_repeated_create(selectors.get_bucket(name), wanted)
    return S3Response(headers={"Location": f"/{name}"})


def create_with_settings(name: str, owner: str, wanted: Mapping[str, str], author: str) -> Bucket:
    """Create a bucket with all its settings, even when other nodes confirm late."""
    unconfirmed = None
    try:
        bucket = bucket_writes.create_bucket(name=name, owner=owner)
    except WriteIndeterminate as error:
        unconfirmed, bucket = error, selectors.get_bucket(name)
    for setting, text in wanted.items():
        try:
            bucket_writes.put_bucket_setting(bucket=bucket, name=setting, value=text, author=author)
        except WriteIndeterminate as error:
            unconfirmed = error
    if unconfirmed is not None:
        raise unconfirmed
    return bucket


def _check_repeated_create(bucket: Bucket, wanted: Mapping[str, str]) -> None:
    """Accept a repeated creation with the same settings, in us-east-1 only, like S3.

    Raises:
        BucketAlreadyOwnedByYou
    """
    differing = [name for name, text in wanted.items() if not _has_setting(bucket, name, text)]
    if differing:
        raise BucketAlreadyOwnedByYou(
            f"You already own the bucket {bucket.name}, but these settings differ from the "
            f"request: {', '.join(differing)}. Nothing was changed. Set them one by one."
        )
    if settings.RS3GW_REGION != CLASSIC_REGION:
        raise BucketAlreadyOwnedByYou


def _has_setting(bucket: Bucket, name: str, text: str) -> bool:
    """Return whether an existing bucket has a setting that its creation would give it."""
    config = bucket_settings.for_bucket(bucket)
    if name == "acl":
        return config.acl_of(bucket) == acl_from_json(json.loads(text))
    if name == "ownership":
        return config.ownership == text
    if name == "object_lock":
        # The default retention may have been set later.
        return config.lock is not None
    if name == "tagging":
        return bool(json.loads(config.texts.get(name, "{}")) == json.loads(text))
    return config.texts.get(name) == text


def _requested_settings(request: S3Request) -> dict[str, str]:
    """Return the settings that a request gives to its new bucket."""
    headers, owner = request.headers, request.caller.owner
    texts: dict[str, str] = {}
    acl = acl_from_headers(
        headers, owner=owner, bucket_owner=owner, directory=other_accounts.directory_for(owner)
    )
    if "x-amz-object-ownership" in headers:
        ownership = parse_ownership(headers["x-amz-object-ownership"])
        texts["ownership"] = ownership
        if acl is not None:
            check_acl_can_be_disabled(acl, ownership)
    if acl is not None:
        texts["acl"] = json.dumps(acl_to_json(acl))
    has_lock = headers.get("x-amz-bucket-object-lock-enabled", "false").lower()
    if has_lock not in ("true", "false"):
        raise S3Error("InvalidArgument", "x-amz-bucket-object-lock-enabled must be true or false.")
    if has_lock == "true":
        lock = object_lock.configuration_xml(object_lock.LockConfiguration())
        texts |= {"versioning": "Enabled", "object_lock": lock.decode()}
    return texts


def head_bucket(request: S3Request) -> HttpResponse:
    return S3Response(headers={"x-amz-bucket-region": request.bucket.region})


def delete_bucket(request: S3Request) -> HttpResponse:
    bucket_writes.delete_bucket(bucket=request.bucket)
    return S3Response(status=204)


def get_location(request: S3Request) -> HttpResponse:
    region = request.bucket.region
    constraint = "" if region == CLASSIC_REGION else xml.escape_text(region)
    return xml_response(xml.document("LocationConstraint", constraint))


def get_tagging(request: S3Request) -> HttpResponse:
    text = request.settings.texts.get("tagging")
    if text is None:
        raise S3Error("NoSuchTagSet", "The TagSet does not exist")
    return xml_response(xml.tag_set(json.loads(text).items()))


def put_tagging(request: S3Request) -> HttpResponse:
    tags = xml.parse_tagging(read_document(request), tags_max=xml.BUCKET_TAGS_MAX)
    return put_setting(request, "tagging", json.dumps(tags), 204)


# --- versioning and object lock ------------------------------------------------------------------


def get_versioning(request: S3Request) -> HttpResponse:
    status = request.bucket.versioning
    return xml_response(
        xml.document("VersioningConfiguration", xml.tag("Status", status) if status else "")
    )


def put_versioning(request: S3Request) -> HttpResponse:
    status = xml.parse_versioning(read_document(request))
    bucket_settings.check_versioning(request.bucket, status)
    return put_setting(request, "versioning", status)


def get_object_lock(request: S3Request) -> HttpResponse:
    configuration = request.settings.lock
    if configuration is None:
        raise S3Error(
            "ObjectLockConfigurationNotFoundError",
            "Object Lock configuration does not exist for this bucket",
        )
    return xml_response(object_lock.configuration_xml(configuration))


def put_object_lock(request: S3Request) -> HttpResponse:
    """Enable Object Lock, which can never be disabled again."""
    body = read_document(request)
    object_lock.parse_configuration(body)
    if request.bucket.versioning != "Enabled":
        raise S3Error(
            "InvalidBucketState",
            "Versioning must be 'Enabled' on the bucket to apply a Object Lock configuration",
        )
    return put_setting(request, "object_lock", body.decode())
