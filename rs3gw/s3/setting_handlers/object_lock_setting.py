"""Object Lock of a bucket, and the default retention of new versions."""

from django import forms

from replication.log.writes import bucket_writes
from rs3gw.s3 import bucket_settings
from rs3gw.s3.buckets import operations as buckets
from rs3gw.s3.core import object_lock
from rs3gw.s3.member_access import current_actor
from rs3gw.s3.setting_handlers.form_base import SettingForm, Values, days_field, format_count
from rs3gw.s3.setting_handlers.handler_base import S3SettingHandler, Tab
from rs3gw.storage.models import Bucket

LOCK_MODES = {
    "GOVERNANCE": "Governance: users with a special permission can lift the lock",
    "COMPLIANCE": "Compliance: nobody can lift the lock, not even an administrator",
}


class LockForm(SettingForm):
    mode = forms.ChoiceField(
        label="Lock new versions",
        required=False,
        widget=forms.RadioSelect,
        choices=[("", "Only when a client asks for it"), *LOCK_MODES.items()],
    )
    days = days_field("For how many days")
    is_understood = forms.BooleanField(
        label="I understand that Object Lock and versioning stay on permanently"
    )

    def current_values(self) -> Values:
        default = self.settings.lock and self.settings.lock.default
        if not default:
            return {"mode": ""}
        days = default.days or (default.years or 0) * object_lock.DAYS_PER_YEAR
        return {"mode": default.mode, "days": days}

    def to_document(self, values: Values) -> bytes:
        mode, days = values["mode"], values["days"]
        if bool(mode) != bool(days):
            raise forms.ValidationError("Choose both a mode and a number of days, or neither.")
        default = object_lock.DefaultRetention(mode, days) if mode else None
        return object_lock.configuration_xml(object_lock.LockConfiguration(default))


class Handler(S3SettingHandler):
    title = "Object Lock"
    tab = Tab.SETTINGS
    meaning = (
        "A locked version cannot be deleted until its retention period ends. Existing versions "
        "stay unlocked."
    )
    unset = "Off."
    form = LockForm
    is_for_team_owners = True
    is_exported = False
    why_permanent = "Object Lock cannot be turned off."
    get = staticmethod(buckets.get_object_lock)
    put = staticmethod(buckets.put_object_lock)

    def parse(self, body: bytes) -> bytes:
        return object_lock.configuration_xml(object_lock.parse_configuration(body))

    def summary(self, bucket: Bucket) -> list[str]:
        lock = bucket_settings.for_bucket(bucket).lock
        if lock is None or lock.default is None:
            return ["On."] if lock else []
        default = lock.default
        span = (
            format_count(default.days, "day")
            if default.days
            else format_count(default.years, "year")
        )
        return [f"New versions are locked for {span}.", f"{LOCK_MODES[default.mode]}."]

    def save_form(self, form: SettingForm, author: str) -> None:
        if form.bucket.versioning != "Enabled":
            for operation in ("PutBucketVersioning", "PutObjectLockConfiguration"):
                current_actor().require(form.bucket, operation)
            bucket_writes.put_bucket_setting(
                bucket=form.bucket, name="versioning", value="Enabled", author=author
            )
        super().save_form(form, author)
