"""`/api/minio/`: the dry run of an import from MinIO, and the import."""

import base64
from typing import Any

from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from rs3gw.common.api_operations import Data, Serializer, operation, serializer_of
from rs3gw.common.api_paths import api_path
from rs3gw.minio import services
from rs3gw.minio.order import DEFAULT_NAME, HELP, Order
from rs3gw.minio.report import Item, Report

serializer_of(Item, "MinioItem")
ReportSerializer = serializer_of(Report, "MinioReport")
_ARCHIVE = "The ZIP file of `mc admin cluster {} export`, in base64."


class MinioOrderSerializer(Serializer):
    """A MinIO and its exports."""

    endpoint = serializers.CharField(max_length=255, help_text=HELP["endpoint"])
    access_key = serializers.CharField(max_length=128, help_text=HELP["access_key"])
    secret_key = serializers.CharField(max_length=256, write_only=True)
    bucket_export = serializers.CharField(write_only=True, help_text=_ARCHIVE.format("bucket"))
    iam_export = serializers.CharField(
        write_only=True, required=False, help_text=_ARCHIVE.format("iam")
    )
    name = serializers.CharField(max_length=63, default=DEFAULT_NAME, help_text=HELP["name"])
    prefix = serializers.CharField(max_length=63, required=False, help_text=HELP["prefix"])
    signing_region = serializers.CharField(max_length=63, default="us-east-1")
    with_root_key = serializers.BooleanField(default=False, help_text=HELP["with_root_key"])
    bytes_per_second = serializers.IntegerField(
        default=0, min_value=0, max_value=2**50, help_text="For each bucket; 0 for no limit."
    )

    def validate_bucket_export(self, value: str) -> Any:
        try:
            return base64.b64decode(value)
        except ValueError:
            raise serializers.ValidationError("Encode the ZIP file in base64.") from None

    validate_iam_export = validate_bucket_export


class PlanView(APIView):
    @operation("minio_plan", body=MinioOrderSerializer, answer=ReportSerializer)
    def post(self, request: Request, data: Data) -> Report:
        """Show what an import from MinIO would create and what does not fit; change nothing."""
        return services.run(Order(**data), is_dry_run=True)


class ImportView(APIView):
    @operation("minio_import", body=MinioOrderSerializer, answer=ReportSerializer)
    def post(self, request: Request, data: Data) -> Report:
        """Create MinIO's buckets, users, groups and policies, and start to copy its objects."""
        return services.run(Order(**data, author=request.user.get_username()), is_dry_run=False)


urlpatterns = [
    api_path("minio/plan/", PlanView.as_view(), name="minio-plan"),
    api_path("minio/import/", ImportView.as_view(), name="minio-import"),
]
