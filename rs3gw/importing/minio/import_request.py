"""The parameters of a MinIO import. The admin form and the command reuse the REST fields."""

import base64
from dataclasses import dataclass, field
from typing import Any

from rest_framework import serializers

from rs3gw.common.rest.api_operations import Serializer

_ARCHIVE = "The ZIP file of `mc admin cluster {} export`, in base64."


@dataclass(frozen=True, slots=True, kw_only=True)
class ImportRequest:
    """A MinIO and its exports; `bytes_per_second` limits each bucket, 0 for no limit.

    With `scanned_ms`, the objects come from MinIO's drives, which were listed at that time.
    """

    endpoint: str
    access_key: str
    secret_key: str = field(repr=False)
    bucket_export: bytes = field(repr=False)
    iam_export: bytes = field(default=b"", repr=False)
    name: str = "minio"
    prefix: str = ""
    signing_region: str = "us-east-1"
    with_root_key: bool = False
    bytes_per_second: int = 0
    author: str = ""
    scanned_ms: int = 0

    @property
    def region(self) -> str:
        """The name of the remote S3 region that stands for MinIO; "" for an import from drives."""
        return "" if self.scanned_ms else self.name


class MinioOrderSerializer(Serializer):
    """A MinIO and its exports."""

    endpoint = serializers.CharField(
        max_length=255,
        help_text="An address that still points to MinIO after the clients have moved.",
    )
    access_key = serializers.CharField(max_length=128, help_text="MinIO's root user.")
    secret_key = serializers.CharField(max_length=256, write_only=True)
    bucket_export = serializers.CharField(write_only=True, help_text=_ARCHIVE.format("bucket"))
    iam_export = serializers.CharField(
        write_only=True, required=False, help_text=_ARCHIVE.format("iam")
    )
    name = serializers.CharField(
        max_length=63,
        default="minio",
        help_text="Name of the connection to MinIO, and of the team that gets its buckets "
        "and users.",
    )
    prefix = serializers.CharField(
        max_length=63,
        required=False,
        help_text="Prefix for the names of policies and groups, in case some names are taken here.",
    )
    signing_region = serializers.CharField(max_length=63, default="us-east-1")
    with_root_key = serializers.BooleanField(
        default=False, help_text="Accept MinIO's root key here too"
    )
    bytes_per_second = serializers.IntegerField(
        default=0, min_value=0, max_value=2**50, help_text="For each bucket; 0 for no limit."
    )

    def validate_bucket_export(self, value: str) -> Any:
        try:
            return base64.b64decode(value)
        except ValueError:
            raise serializers.ValidationError("Encode the ZIP file in base64.") from None

    validate_iam_export = validate_bucket_export


FIELDS: Any = MinioOrderSerializer().fields
