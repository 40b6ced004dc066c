"""GetBucketLifecycleConfiguration, PutBucketLifecycleConfiguration and DeleteBucketLifecycle."""

import json
import secrets

from django.http import HttpResponse

from rs3gw.s3.buckets.setting_writes import put_setting
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.lifecycle.core.lifecycle_xml import lifecycle_xml, parse_lifecycle, to_json
from rs3gw.s3.lifecycle.version_groups import known_classes, lifecycle_rules
from rs3gw.s3.request import S3Request
from rs3gw.s3.request_body import read_document
from rs3gw.s3.response import xml_response

SETTING = "lifecycle"
MINIMUM_HEADER = "x-amz-transition-default-minimum-object-size"
MINIMUMS = ("all_storage_classes_128K", "varies_by_storage_class")
ID_BYTES = 24


def get_lifecycle(request: S3Request) -> HttpResponse:
    text = request.settings.texts.get(SETTING)
    if text is None:
        raise S3Error("NoSuchLifecycleConfiguration", "The lifecycle configuration does not exist")
    response = xml_response(lifecycle_xml(lifecycle_rules(request.bucket)))
    response[MINIMUM_HEADER] = json.loads(text)["minimum"]
    return response


def put_lifecycle(request: S3Request) -> HttpResponse:
    body = read_document(request)
    minimum = request.headers.get(MINIMUM_HEADER, MINIMUMS[0])
    if minimum not in MINIMUMS:
        raise S3Error("InvalidRequest", f"{MINIMUM_HEADER} must be one of {', '.join(MINIMUMS)}.")
    rules = parse_lifecycle(
        body, new_id=lambda: secrets.token_hex(ID_BYTES), classes=known_classes(request.bucket)
    )
    text = json.dumps({"rules": to_json(rules), "minimum": minimum})
    response = put_setting(request, SETTING, text)
    response[MINIMUM_HEADER] = minimum
    return response
