"""What happens to writes to a bucket while other nodes lag behind."""

from collections.abc import Mapping
from typing import Any

from django import forms

from replication.log.core.backpressure import limits_from_json
from replication.log.writes import bucket_writes, member_backlog
from rs3gw.common.units import format_duration
from rs3gw.common.web.form_fields import CountField, DurationField
from rs3gw.s3 import bucket_settings
from rs3gw.s3.setting_handlers.form_base import JsonForm, Values
from rs3gw.s3.setting_handlers.handler_base import JsonSettingHandler, Tab
from rs3gw.storage.models import Bucket

POLICIES = {"none": "do nothing", "delay": "delay writes", "reject": "refuse writes"}


class BackpressureForm(JsonForm):
    policy = forms.ChoiceField(
        label="When the backlog exceeds a hard limit",
        required=False,
        choices=[("", "use the region's default"), *POLICIES.items()],
    )
    hard_events = CountField(label="Hard limit: changes", required=False)
    hard_age_seconds = DurationField(label="Hard limit: age, such as 10 min", required=False)
    soft_events = CountField(label="Soft limit: changes", required=False)
    soft_age_seconds = DurationField(
        label="Soft limit: age",
        required=False,
        help_text="Above a soft limit, responses have a header that warns clients.",
    )


class Handler(JsonSettingHandler):
    title = "Backpressure"
    tab = Tab.REPLICATION
    meaning = (
        "The backlog is the changes that another node has not received yet. Empty fields use the "
        "region's defaults."
    )
    form = BackpressureForm
    is_reset_if_omitted = True

    def parse(self, values: Mapping[str, Any]) -> Values:
        limits_from_json(values, member_backlog.default_limits())
        return dict(values)

    def save(self, bucket: Bucket, values: Mapping[str, Any], *, author: str) -> None:
        if values == {}:
            super().save(bucket, values, author=author)
        else:
            bucket_writes.put_backpressure(bucket, values, author=author)

    def summary(self, bucket: Bucket) -> list[str]:
        limits = bucket_settings.for_bucket(bucket).backpressure
        hard = f"{limits.hard_events:,} changes or {format_duration(limits.hard_age_seconds)}"
        soft = f"{limits.soft_events:,} changes or {format_duration(limits.soft_age_seconds)}"
        lines = [
            f"If a node is more than {hard} behind: {POLICIES[limits.policy]}.",
            f"Clients are warned above {soft}.",
        ]
        return lines if self.stored_text(bucket) else [f"{lines[0]} This is the region's default."]

    def warnings(self, bucket: Bucket) -> list[str]:
        found, values = super().warnings(bucket), self.values(bucket)
        has_hard_limit = "hard_events" in values or "hard_age_seconds" in values
        is_idle = bucket_settings.for_bucket(bucket).backpressure.policy == "none"
        if has_hard_limit and is_idle and "policy" not in values:
            found.append(
                "The hard limit has no effect: the region's default is to do nothing. Choose to "
                "delay or refuse writes."
            )
        return found
