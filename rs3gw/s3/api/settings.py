"""The S3 settings of a bucket by REST, without an access key of its owner."""

import secrets
from typing import Any

from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from rs3gw.common.api_operations import Data, operation
from rs3gw.s3 import setting_documents
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.lifecycle.core.documents import parse_lifecycle
from rs3gw.s3.lifecycle.preview import preview
from rs3gw.s3.lifecycle.versions import known_classes
from rs3gw.s3.setting_documents import PARAMETERS
from rs3gw.storage import selectors


class SettingDocumentSerializer(serializers.Serializer[Any]):
    """A setting as S3 has it: XML, or JSON for a policy. Empty if it is not set."""

    document = serializers.CharField(allow_blank=True)


class LifecyclePreviewSerializer(serializers.Serializer[Any]):
    """What lifecycle rules would delete now."""

    objects = serializers.IntegerField()
    older_versions = serializers.IntegerField(help_text="With delete markers.")
    size_bytes = serializers.IntegerField()
    keys = serializers.ListField(child=serializers.CharField(), help_text="The first ones.")
    examined = serializers.IntegerField()
    is_complete = serializers.BooleanField(help_text="Whether all versions were examined.")


def _document(request: Request) -> str:
    form = SettingDocumentSerializer(data=request.data)
    form.is_valid(raise_exception=True)
    return str(form.validated_data["document"])


class SettingsView(APIView):
    """All S3 settings of a bucket."""

    @extend_schema(operation_id="buckets_settings_list", responses=OpenApiTypes.OBJECT)
    def get(self, request: Request, name: str) -> Response:
        """Return the S3 document of each setting by its name; empty if it is not set."""
        bucket = selectors.get_bucket(name)
        return Response({one: setting_documents.read(bucket, one) for one in PARAMETERS})


class SettingView(APIView):
    """One S3 setting of a bucket."""

    @operation(
        "buckets_settings_update", body=SettingDocumentSerializer, answer=SettingDocumentSerializer
    )
    def put(self, request: Request, data: Data, name: str, setting: str) -> Response:
        """Set a setting such as lifecycle or policy; an empty document removes it."""
        if setting not in PARAMETERS:
            raise S3Error("InvalidArgument", f"The settings are {', '.join(PARAMETERS)}.")
        bucket, author = selectors.get_bucket(name), request.user.get_username()
        setting_documents.write(bucket, setting, data["document"], author=author)
        return Response({"document": setting_documents.read(selectors.get_bucket(name), setting)})


class LifecyclePreviewView(APIView):
    """A dry run of lifecycle rules."""

    @extend_schema(
        operation_id="buckets_lifecycle_preview",
        request=SettingDocumentSerializer,
        responses=LifecyclePreviewSerializer,
    )
    def post(self, request: Request, name: str) -> Response:
        """Return what a LifecycleConfiguration would delete now. Nothing is changed."""
        bucket, body = selectors.get_bucket(name), _document(request).encode()
        rules = parse_lifecycle(body, new_id=secrets.token_hex, classes=known_classes(bucket))
        return Response(LifecyclePreviewSerializer(preview(bucket, rules)).data)
