"""The fields by which forms of the admin and the REST API set a quota."""

from typing import Any

from django import forms
from rest_framework import serializers

from rs3gw.common.web.form_fields import CountField, SizeField
from rs3gw.storage.core.quotas import HasQuota, Quota, parse_quota

QUOTA_FIELDS = ["quota_size", "quota_objects"]
QUOTA_MAX = 2**63 - 1


class QuotaForm(forms.ModelForm):  # type: ignore[type-arg]
    """A form of a row with a `quota`."""

    quota_size = SizeField(
        label="Quota: size at most",
        required=False,
        help_text="Such as 500 GiB, including older versions. Empty for no limit.",
    )
    quota_objects = CountField(
        label="Quota: objects at most",
        required=False,
        help_text="Empty for no limit.",
    )

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.initial.setdefault("quota_size", self.instance.quota_bytes)
        self.initial.setdefault("quota_objects", self.instance.quota_objects)

    def changed_quota(self) -> Quota | None:
        """Return the new quota; None when it stays as it is."""
        wanted = Quota(*(self.cleaned_data[name] or 0 for name in QUOTA_FIELDS))
        return None if wanted == parse_quota(self.instance.quota) else wanted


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
