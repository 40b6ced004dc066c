"""Get and PutBucketNotificationConfiguration, and the requests that cause notifications."""

import logging
from collections.abc import Callable
from dataclasses import asdict
from uuid import uuid4

from django.conf import settings
from django.http import HttpResponse
from django.http.response import HttpResponseBase

from rs3gw.notifications import capture, targets
from rs3gw.notifications.core.event_filters import Rule, parse_rules
from rs3gw.notifications.webhook_and_broker_clients import TargetFailed
from rs3gw.s3.buckets.setting_writes import delete_setting, put_json_setting
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.notifications.core.notification_xml import notification_xml, parse_notification
from rs3gw.s3.request import S3Request
from rs3gw.s3.request_body import read_document
from rs3gw.s3.response import S3Response, xml_response

logger = logging.getLogger(__name__)
SETTING = "notification"
_READS = {"GetObject": "ObjectAccessed:Get", "HeadObject": "ObjectAccessed:Head"}
NOTIFYING_OPERATIONS = frozenset(
    {
        "CompleteMultipartUpload", "CopyObject", "DeleteObject", "DeleteObjectTagging",
        "DeleteObjects", "PostObject", "PutObject", "PutObjectAcl", "PutObjectTagging", *_READS,
    }
)  # fmt: skip


def get_notification(request: S3Request) -> HttpResponse:
    return xml_response(notification_xml(parse_rules(request.bucket.notification)))


def put_notification(request: S3Request) -> HttpResponse:
    bucket, body = request.bucket, read_document(request)
    rules = parse_notification(body, region=settings.RS3GW_REGION, new_id=lambda: str(uuid4()))
    if not rules:
        delete_setting(SETTING)(request)
        return S3Response()
    allowed = targets.allowed_targets(bucket.owner)
    for rule in rules:
        # A missing target gets the same error, so an account learns nothing about other targets.
        if rule.target not in allowed:
            raise _target_error(
                rule, f"Ask an administrator to let {bucket.owner} use this target."
            )
    if request.headers.get("x-amz-skip-destination-validation", "").lower() != "true":
        known = {rule.target for rule in parse_rules(bucket.notification)}
        for name, rule in {r.target: r for r in rules if r.target not in known}.items():
            try:
                if allowed[name].is_enabled:
                    targets.send_test(allowed[name], bucket.name)
            except TargetFailed as error:
                logger.warning("the target %s does not accept a test: %s", name, error.message)
                raise _target_error(rule, "The target did not accept a test message.") from None
    return put_json_setting(request, SETTING, [asdict(rule) for rule in rules])


def _target_error(rule: Rule, reason: str) -> S3Error:
    return S3Error(
        "InvalidArgument",
        f"This bucket cannot send to {rule.arn}. {reason}",
        details={"ArgumentName1": rule.arn, "ArgumentValue1": reason},
    )


def run_with_notifications(
    request: S3Request, operation: Callable[[S3Request], HttpResponseBase]
) -> HttpResponseBase:
    """Run one of `NOTIFYING_OPERATIONS` in a bucket that has notification rules."""

    def cause() -> capture.Cause:
        user = request.caller.user_id or "Anonymous"
        agent = request.headers.get("user-agent", "")
        return capture.Cause(request.operation, user, request.client.address, agent)

    with capture.caused_by(cause):
        response = operation(request)
    bucket, key, name = request.bucket, request.target.key, _READS.get(request.operation, "")
    is_wanted = name and any(rule.matches(name, key) for rule in parse_rules(bucket.notification))
    if is_wanted and (entry := request.find_version(bucket, key, request.version_id)):
        capture.queue_read_event(bucket, entry, name, cause(), request.request_id)
    return response
