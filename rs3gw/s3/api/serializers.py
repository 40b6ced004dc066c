"""Serializers of the object API, and helpers that the other S3 views share."""

from typing import Any

from rest_framework import serializers
from rest_framework.request import Request

from rs3gw.common.rest.api_operations import Serializer, serializer_of
from rs3gw.s3.core.name_checks import KEY_BYTES_MAX
from rs3gw.s3.core.signature_v4 import EXPIRES_SECONDS_MAX
from rs3gw.s3.objects.core import typed_headers
from rs3gw.s3.objects.key_details import ObjectEncryptionKey

PAGE_MAX = 1000


def author_of(request: Request) -> str:
    """Return the name of the user, for the audit log."""
    return request.user.get_username()


class KeyField(serializers.CharField):
    """A key: 1 to 1024 bytes of UTF-8, taken as it is."""

    def __init__(self, **options: Any) -> None:
        super().__init__(trim_whitespace=False, max_length=KEY_BYTES_MAX, **options)

    def to_internal_value(self, data: Any) -> str:
        """Refuse a key with too many bytes; `max_length` counts characters."""
        key = str(super().to_internal_value(data))
        if len(key.encode("utf-8", "replace")) > KEY_BYTES_MAX:
            raise serializers.ValidationError(f"A key has at most {KEY_BYTES_MAX} bytes of UTF-8.")
        return key


class VersionAddressSerializer(Serializer):
    """Which object, and which version of it."""

    key = KeyField()
    version_id = serializers.CharField(required=False, max_length=64)


class VersionNameSerializer(Serializer):
    """One version of an object."""

    key = KeyField()
    version_id = serializers.CharField(max_length=64)


class PrefixSerializer(Serializer):
    """Which part of a bucket a job is about."""

    prefix = serializers.CharField(
        default="",
        allow_blank=True,
        trim_whitespace=False,
        max_length=KEY_BYTES_MAX,
        help_text="Only objects whose keys start with this; empty for all.",
    )


class EmptySerializer(PrefixSerializer):
    """What to empty."""

    delete_bucket = serializers.BooleanField(default=False, help_text="Delete the bucket, too.")


class VersionCountSerializer(Serializer):
    """What emptying would delete, with locked versions."""

    version_count = serializers.IntegerField()
    size_bytes = serializers.IntegerField()


class SelectionSerializer(PrefixSerializer):
    """Some objects of a bucket."""

    names = serializers.ListField(
        child=serializers.CharField(
            allow_blank=True, trim_whitespace=False, max_length=KEY_BYTES_MAX
        ),
        required=False,
        allow_empty=False,
        max_length=100,
        help_text="Only these names, relative to the prefix. A name that ends with a slash "
        "is a folder.",
    )


class MoveObjectsSerializer(SelectionSerializer):
    """What to move, and where."""

    to_prefix = serializers.CharField(
        allow_blank=True,
        trim_whitespace=False,
        max_length=KEY_BYTES_MAX,
        help_text="Replaces the prefix in each key.",
    )
    to_bucket = serializers.CharField(required=False, help_text="Default: the same bucket.")


class RestoreObjectsSerializer(SelectionSerializer):
    """What to restore: give one of the two moments."""

    since = serializers.DateTimeField(
        required=False, help_text="Restore objects that were deleted since this time."
    )
    as_of = serializers.DateTimeField(
        required=False, help_text="Restore every object as it was at this time."
    )
    delete_newer = serializers.BooleanField(
        default=False, help_text="With as_of: give objects that did not exist then a delete marker."
    )


class VersionsQuerySerializer(Serializer):
    """Which part of a bucket's versions to list."""

    prefix = serializers.CharField(default="", allow_blank=True, trim_whitespace=False)
    delimiter = serializers.CharField(default="", allow_blank=True, trim_whitespace=False)
    key_marker = serializers.CharField(default="", allow_blank=True, trim_whitespace=False)
    version_marker = serializers.CharField(default="", allow_blank=True)
    limit = serializers.IntegerField(default=PAGE_MAX, min_value=1, max_value=PAGE_MAX)


class VersionSerializer(Serializer):
    """One version or delete marker, as a listing shows it."""

    key = serializers.CharField()
    version_id = serializers.CharField()
    is_latest = serializers.BooleanField()
    is_delete_marker = serializers.BooleanField()
    size_bytes = serializers.IntegerField()
    etag = serializers.CharField()
    last_modified = serializers.DateTimeField()
    owner = serializers.CharField()
    storage_class = serializers.CharField()
    origin_node = serializers.CharField()


class VersionPageSerializer(Serializer):
    """A page of versions, newest first within a key."""

    versions = VersionSerializer(many=True)
    common_prefixes = serializers.ListField(child=serializers.CharField())
    is_truncated = serializers.BooleanField()
    next_key_marker = serializers.CharField()
    next_version_marker = serializers.CharField()


class PartSerializer(Serializer):
    """One part of a multipart object."""

    number = serializers.IntegerField()
    size_bytes = serializers.IntegerField()
    etag = serializers.CharField()


class ObjectDetailSerializer(VersionSerializer):
    """All metadata of one version."""

    content_type = serializers.CharField()
    headers = serializers.DictField(child=serializers.CharField())
    metadata = serializers.DictField(child=serializers.CharField())
    tags = serializers.DictField(child=serializers.CharField())
    checksums = serializers.DictField(child=serializers.CharField())
    lock = serializers.DictField(child=serializers.CharField())
    parts = PartSerializer(many=True)
    holders = serializers.ListField(
        child=serializers.CharField(), help_text="Nodes that are assigned to store the object."
    )
    public_url = serializers.CharField(help_text="Empty unless anybody may read the object.")
    encryption_key = serializer_of(ObjectEncryptionKey)(allow_null=True)


class ObjectHeadersSerializer(Serializer):
    """The headers to correct; the others stay."""

    content_type = serializers.RegexField(
        typed_headers.CONTENT_TYPE,
        required=False,
        max_length=typed_headers.CHARS_MAX,
        error_messages={"invalid": typed_headers.CONTENT_TYPE_HINT},
    )
    cache_control = serializers.RegexField(
        typed_headers.CACHE_CONTROL,
        required=False,
        allow_blank=True,
        max_length=typed_headers.CHARS_MAX,
        error_messages={"invalid": typed_headers.CACHE_CONTROL_HINT},
    )


class TagsSerializer(Serializer):
    """The tags of a version."""

    tags = serializers.DictField(
        child=serializers.CharField(allow_blank=True, trim_whitespace=False)
    )


class PresignSerializer(Serializer):
    """What a link allows, and for how long."""

    key = KeyField()
    method = serializers.ChoiceField(
        choices=["GET", "HEAD", "PUT", "POST", "DELETE"], default="GET"
    )
    expires_seconds = serializers.IntegerField(
        default=3600, min_value=1, max_value=EXPIRES_SECONDS_MAX
    )
    version_id = serializers.CharField(required=False, max_length=64)
    upload_id = serializers.CharField(
        required=False, max_length=256, help_text="With `part_number`: a link for one part."
    )
    part_number = serializers.IntegerField(required=False, min_value=1, max_value=10_000)
    response_content_disposition = serializers.CharField(required=False, max_length=1024)
    is_for_this_address = serializers.BooleanField(
        default=False,
        help_text="Sign for the address of this request, not for the public one of the node.",
    )
    access_key_id = serializers.CharField(
        required=False, help_text="An enabled access key. Default: a key of the bucket's owner."
    )


class PresignedSerializer(Serializer):
    """A link that carries its own signature."""

    url = serializers.CharField()
    expires_at = serializers.DateTimeField()
