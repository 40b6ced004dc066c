"""The fields by which forms of the admin set a quota."""

from typing import Any

from django import forms

from rs3gw.common.web.form_fields import CountField, SizeField
from rs3gw.storage.core.quotas import Quota, parse_quota

QUOTA_FIELDS = ["quota_size", "quota_objects"]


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
