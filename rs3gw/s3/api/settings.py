"""The settings of a bucket by REST, without an access key of its owner."""

import secrets

from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of
from rs3gw.people.members import NotForMember
from rs3gw.s3 import member_access
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.lifecycle.core.lifecycle_xml import parse_lifecycle
from rs3gw.s3.lifecycle.expiry_run import RunResult, run_now
from rs3gw.s3.lifecycle.preview import Preview, preview
from rs3gw.s3.lifecycle.version_groups import known_classes
from rs3gw.s3.setting_handlers import handlers
from rs3gw.s3.setting_handlers.handler_base import SettingHandler
from rs3gw.storage import selectors


class SettingDocumentSerializer(Serializer):
    """A setting as S3's document, or as JSON if S3 has no such setting. Empty if it is not set."""

    document = serializers.CharField(allow_blank=True)


class StoredSettingSerializer(SettingDocumentSerializer):
    """A setting as it is stored."""

    warnings = serializers.ListField(
        child=serializers.CharField(),
        required=False,
        help_text="The parts that have no effect here; left out if there are none.",
    )


LifecyclePreviewSerializer = serializer_of(
    Preview,
    "LifecyclePreview",
    older_versions="Includes delete markers.",
    protected_versions="Expired, but kept by history or Object Lock; not among the deleted ones.",
    moved_versions="Their data would move to a storage class at an endpoint.",
    relabelled_versions="They would show another storage class, while their data stays.",
    aborted_uploads="Among the first 1,000 unfinished uploads.",
    is_postponed="Whether deletes wait, because the bucket refuses writes or is being imported.",
    keys="The first keys that are affected.",
    is_complete="Whether all versions and uploads were examined.",
)


class LifecycleRunSerializer(Serializer):
    after = serializers.CharField(
        default="",
        allow_blank=True,
        trim_whitespace=False,
        max_length=1024,
        help_text="The `last_key` of a run that was not complete.",
    )
    force = serializers.BooleanField(
        default=False, help_text="Delete even if changes of other nodes or regions may be missing."
    )


LifecycleRunResultSerializer = serializer_of(
    RunResult,
    "LifecycleRunResult",
    older_versions="Includes delete markers.",
    waiting_for_copy="Due versions that stay until a replication rule has delivered them.",
    is_complete="False if the time of one request was not enough.",
    last_key="Where a run that is not complete has stopped.",
)


class SettingsView(APIView):
    """All settings of a bucket."""

    access = Access(read=ANY_LOGIN, members=member_access.OWNERS_CHANGE)

    @extend_schema(operation_id="buckets_settings_list", responses=OpenApiTypes.OBJECT)
    def get(self, request: Request, name: str) -> Response:
        """Return the document of each setting by its name; empty if it is not set."""
        bucket = selectors.get_bucket(name)
        return Response(
            {
                key: one.read(bucket)
                for key, one in handlers.EDITABLE.items()
                if one.may_read(bucket)
            }
        )


class SettingView(APIView):
    """One setting of a bucket."""

    access = Access(
        read=ANY_LOGIN, change="storage.change_bucket", members=member_access.OWNERS_CHANGE
    )

    @operation("buckets_settings_retrieve", answer=StoredSettingSerializer)
    def get(self, request: Request, name: str, setting: str) -> Data:
        """Return a setting with its warnings."""
        handler = _handler_of(setting)
        handler.require_access(selectors.get_bucket(name), is_change=False)
        return _stored_setting(handler, name)

    @operation(
        "buckets_settings_update", body=SettingDocumentSerializer, answer=StoredSettingSerializer
    )
    def put(self, request: Request, data: Data, name: str, setting: str) -> Data:
        """Set a setting such as lifecycle or policy; an empty document removes it."""
        handler = _handler_of(setting)
        bucket, author = selectors.get_bucket(name), request.user.get_username()
        handler.require_access(bucket, is_change=True)
        handler.write(bucket, data["document"], author=author)
        return _stored_setting(handler, name)


def _handler_of(setting: str) -> SettingHandler:
    if setting not in handlers.EDITABLE:
        raise S3Error("InvalidArgument", f"The settings are {', '.join(handlers.EDITABLE)}.")
    return handlers.get_handler(setting)


def _stored_setting(handler: SettingHandler, bucket_name: str) -> Data:
    bucket = selectors.get_bucket(bucket_name)
    warnings = handler.warnings(bucket)
    return {"document": handler.read(bucket), **({"warnings": warnings} if warnings else {})}


class LifecyclePreviewView(APIView):
    """A dry run of lifecycle rules."""

    access = Access(change="storage.change_bucket", members=member_access.OWNERS_CHANGE)

    @operation(
        "buckets_lifecycle_preview",
        body=SettingDocumentSerializer,
        answer=LifecyclePreviewSerializer,
    )
    def post(self, request: Request, data: Data, name: str) -> Preview:
        """Return what a LifecycleConfiguration would do now. Nothing is changed."""
        bucket = selectors.get_bucket(name)
        body = _handler_of("lifecycle").as_s3_document(data["document"]).encode()
        rules = parse_lifecycle(body, new_id=secrets.token_hex, classes=known_classes(bucket))
        return preview(bucket, rules)


class LifecycleRunView(APIView):
    """A run of a bucket's lifecycle rules outside the schedule."""

    access = Access(change="storage.change_bucket", members=member_access.OWNERS_CHANGE)

    @operation(
        "buckets_lifecycle_run", body=LifecycleRunSerializer, answer=LifecycleRunResultSerializer
    )
    def post(self, request: Request, data: Data, name: str) -> RunResult:
        """Delete and abort now what the saved rules ask for, for about 20 seconds at most."""
        if data["force"] and not request.user.is_staff:
            raise NotForMember("Members cannot force a run. Leave force out, or ask an admin.")
        return run_now(selectors.get_bucket(name), after=data["after"], is_forced=data["force"])
