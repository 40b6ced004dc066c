"""How much a bucket may hold."""

from collections.abc import Mapping
from typing import Any

from replication.log.writes import bucket_writes
from rs3gw.common.units import format_bytes
from rs3gw.s3 import quota_checks
from rs3gw.s3.setting_handlers.form_base import JsonForm, Values, format_count
from rs3gw.s3.setting_handlers.handler_base import JsonSettingHandler, Tab
from rs3gw.storage import quota_fields
from rs3gw.storage.core.quotas import NO_QUOTA, quota_of
from rs3gw.storage.models import Bucket


class QuotaForm(JsonForm):
    quota_size = quota_fields.QuotaForm.base_fields["quota_size"]
    quota_objects = quota_fields.QuotaForm.base_fields["quota_objects"]

    def current_values(self) -> Values:
        return {"quota_size": self.bucket.quota_bytes, "quota_objects": self.bucket.quota_objects}

    def to_document(self, values: Values) -> bytes:
        limits = {"quota_bytes": values["quota_size"], "quota_objects": values["quota_objects"]}
        return super().to_document(limits)


class Handler(JsonSettingHandler):
    title = "Quota"
    tab = Tab.SETTINGS
    meaning = "Writes over the quota are refused. Alerts fire at 80 and 95 %."
    unset = "No limit."
    form = QuotaForm
    is_shown_to_team = True
    defaults = NO_QUOTA

    def parse(self, values: Mapping[str, Any]) -> Values:
        quota_of({**NO_QUOTA, **values})
        return super().parse(values)

    def values(self, bucket: Bucket) -> Values:
        return {name: limit for name in NO_QUOTA if (limit := getattr(bucket, name))}

    def save(self, bucket: Bucket, values: Mapping[str, Any], *, author: str) -> None:
        quota = quota_of({**NO_QUOTA, **values})
        bucket_writes.save_quota(bucket=bucket, quota=quota, author=author)

    def summary(self, bucket: Bucket) -> list[str]:
        size, objects = bucket.quota_bytes, bucket.quota_objects
        limits = [
            format_bytes(size) if size else "",
            format_count(objects, "object") if objects else "",
        ]
        return [f"At most {limit}." for limit in limits if limit]

    def warnings(self, bucket: Bucket) -> list[str]:
        found = super().warnings(bucket)
        if not bucket.quota:
            return found
        own, *of_team = quota_checks.usage_of(bucket)
        if own.used_ratio > 1:
            found.append("The bucket already holds more. Its objects stay, and uploads fail.")
        for team in (one.quota for one in of_team):
            if 0 < team.size_bytes < own.quota.size_bytes or 0 < team.objects < own.quota.objects:
                found.append(f"The team {bucket.owner} has a smaller quota, which applies too.")
        return found
