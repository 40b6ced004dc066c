"""Where the access logs of a bucket are written."""

from django import forms

from rs3gw.common.web.form_fields import PrefixField
from rs3gw.s3 import quota_checks, traffic
from rs3gw.s3.setting_handlers.form_base import SettingForm, Values
from rs3gw.s3.setting_handlers.handler_base import S3SettingHandler, Tab
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket


class LoggingForm(SettingForm):
    def current_values(self) -> Values:
        names = [(name, name) for name in selectors.bucket_names(owner=self.bucket.owner)]
        self.fields = {
            "bucket": forms.ChoiceField(
                label="Write logs into", required=False, choices=[("", "No logs"), *names]
            ),
            "prefix": PrefixField(label="Their keys start with"),
        }
        return traffic.logging_target(self.bucket) or {"prefix": f"logs/{self.bucket.name}/"}

    def to_document(self, values: Values) -> bytes:
        return traffic.logging_xml(values) if values["bucket"] else b""


class Handler(S3SettingHandler):
    title = "Access logs"
    tab = Tab.ACCESS
    meaning = "A line for each request, stored once a minute."
    unset = "Off."
    form = LoggingForm
    is_for_team_owners = True
    is_exported = False
    get = staticmethod(traffic.get_logging)
    put = staticmethod(traffic.put_logging)

    def parse(self, body: bytes) -> bytes:
        target = traffic.parse_logging(body)
        return traffic.logging_xml(target) if target else b""

    def summary(self, bucket: Bucket) -> list[str]:
        target = traffic.logging_target(bucket)
        return [f"Written to {target['bucket']}/{target['prefix']}"] if target else []

    def warnings(self, bucket: Bucket) -> list[str]:
        found, name = super().warnings(bucket), traffic.logging_target(bucket).get("bucket")
        target = selectors.find_bucket(name) if name else None
        if name and (target is None or target.owner != bucket.owner):
            found.append(f"Logs are dropped: {bucket.owner} has no bucket {name} in this region.")
        elif target and target.writes_held_for and not bucket.writes_held_for:
            found.append(f"No logs arrive: {name} is a read-only copy. Choose another bucket.")
        elif target and any(one.used_ratio >= 1 for one in quota_checks.usage_of(target)):
            found.append(f"Logs are dropped: {name} or its team has reached its quota.")
        return found
