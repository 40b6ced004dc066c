"""How many deletes of other regions a bucket accepts without approval."""

from collections.abc import Mapping
from typing import Any

from replication.regions.delete_guard import delete_counts, held_deletes
from replication.regions.delete_guard.core import limits_from_json
from rs3gw.common.units import format_duration
from rs3gw.common.web.form_fields import CountField, DurationField, PercentField
from rs3gw.s3.setting_handlers.form_base import JsonForm, Values
from rs3gw.s3.setting_handlers.handler_base import JsonSettingHandler, Tab
from rs3gw.storage.models import Bucket


class DeleteGuardForm(JsonForm):
    count = CountField(
        label="Deletes that need no approval", required=False, help_text="0 turns the guard off."
    )
    percent = PercentField(
        label="Or this percentage of the objects, if that is more", required=False, max_value=100
    )
    window_seconds = DurationField(label="Within, such as 10 min", required=False)


class Handler(JsonSettingHandler):
    title = "Delete guard"
    tab = Tab.REPLICATION
    meaning = (
        "Too many deletes from another region wait until a person approves them. Empty fields use "
        "the region's defaults."
    )
    form = DeleteGuardForm
    is_reset_if_omitted = True

    def parse(self, values: Mapping[str, Any]) -> Values:
        limits_from_json(values, delete_counts.default_limits())
        return dict(values)

    def save(self, bucket: Bucket, values: Mapping[str, Any], *, author: str) -> None:
        if values == {}:
            super().save(bucket, values, author=author)
        else:
            held_deletes.put_delete_guard(bucket, values, author=author)

    def summary(self, bucket: Bucket) -> list[str]:
        limits = delete_counts.bucket_limits(bucket)
        if not limits.count:
            return ["Off: deletes from other regions never wait for approval."]
        return [
            f"Deletes from another region wait for approval if there are more than "
            f"{limits.count:,}, and more than {limits.percent:g} % of the bucket, within "
            f"{format_duration(limits.window_seconds)}."
        ]
