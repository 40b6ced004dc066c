"""The fields by which the REST API sets a quota."""

from typing import Any

from rest_framework import serializers

from rs3gw.storage.core.quotas import HasQuota, Quota

QUOTA_MAX = 2**63 - 1


class QuotaSerializer(serializers.Serializer[Any]):
    """How much a bucket or an account may hold."""

    quota_bytes = serializers.IntegerField(
        min_value=0,
        max_value=QUOTA_MAX,
        allow_null=True,
        required=False,
        help_text="Maximum bytes of all versions; null for no limit.",
    )
    quota_objects = serializers.IntegerField(
        min_value=0,
        max_value=QUOTA_MAX,
        allow_null=True,
        required=False,
        help_text="Maximum number of objects; null for no limit.",
    )


def pop_quota(row: HasQuota | None, fields: dict[str, Any]) -> Quota | None:
    """Pop the quota fields from validated data; return the new quota, None if there are none.

    A missing field keeps the value of `row`, which is None for a new row.
    """
    if not fields.keys() & {"quota_bytes", "quota_objects"}:
        return None
    size_bytes = fields.pop("quota_bytes", row and row.quota_bytes)
    objects = fields.pop("quota_objects", row and row.quota_objects)
    return Quota(size_bytes or 0, objects or 0)
