"""Whether a bucket keeps older versions of its objects."""

from rs3gw.s3 import team_buckets
from rs3gw.s3.buckets import operations as buckets
from rs3gw.s3.core import xml
from rs3gw.s3.lifecycle.version_groups import days_versions_are_kept
from rs3gw.s3.setting_handlers.form_base import SettingForm, Values, flag_field, format_count
from rs3gw.s3.setting_handlers.handler_base import S3SettingHandler, Tab
from rs3gw.storage.models import Bucket

VERSIONING = {
    "": "Off: overwritten and deleted objects are gone.",
    "Enabled": "On: overwritten and deleted objects can be restored.",
    "Suspended": "Suspended: existing versions stay, new ones are not kept.",
}


def versioning_xml(status: str) -> bytes:
    return xml.document("VersioningConfiguration", xml.tag("Status", status))


class VersioningForm(SettingForm):
    is_on = flag_field("Keep older versions of overwritten and deleted objects")

    def current_values(self) -> Values:
        return {"is_on": self.bucket.versioning == "Enabled"}

    def to_document(self, values: Values) -> bytes:
        return versioning_xml("Enabled" if values["is_on"] else "Suspended")


class Handler(S3SettingHandler):
    title = "Versioning"
    tab = Tab.SETTINGS
    meaning = "Older versions can be restored, and take space until a lifecycle rule deletes them."
    form = VersioningForm
    is_for_team_owners = True
    why_permanent = "Versioning can be suspended, but not removed."
    get = staticmethod(buckets.get_versioning)
    put = staticmethod(team_buckets.put_versioning)

    def parse(self, body: bytes) -> bytes:
        return versioning_xml(xml.parse_versioning(body))

    def summary(self, bucket: Bucket) -> list[str]:
        if days := days_versions_are_kept(bucket):
            period = format_count(days, "day")
            return [f"On: overwritten and deleted objects can be restored for {period}."]
        return [VERSIONING[bucket.versioning]]

    def save_form(self, form: SettingForm, author: str) -> None:
        if form.has_changed():
            super().save_form(form, author)
