"""A form for each setting of a bucket. It turns its values into S3's document of the setting."""

import json
import secrets
from dataclasses import asdict, replace
from typing import Any

from django import forms

from replication.log import bucket_history, bucket_writes
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.json_text import read_json
from rs3gw.common.web.form_fields import CountField
from rs3gw.notifications import targets
from rs3gw.notifications.core import rules as notifications
from rs3gw.s3 import bucket_settings, setting_documents, traffic
from rs3gw.s3.admin import setting_summaries as summaries
from rs3gw.s3.core import cors_rules, object_lock, xml
from rs3gw.s3.core.policies import ownership
from rs3gw.s3.core.policies.documents import parse_bucket_policy
from rs3gw.s3.core.policies.model import is_public
from rs3gw.s3.lifecycle.core import rules as lifecycle
from rs3gw.s3.lifecycle.core.documents import lifecycle_xml, named_classes, parse_lifecycle
from rs3gw.s3.lifecycle.preview import preview
from rs3gw.s3.lifecycle.versions import known_classes, rules_of
from rs3gw.s3.notifications.core.documents import notification_xml
from rs3gw.storage import quota_fields, selectors
from rs3gw.storage.core.history import History
from rs3gw.storage.core.quotas import Quota
from rs3gw.storage.models import Bucket

Values = dict[str, Any]


def _text(label: str, help_text: str = "", *, rows: int = 0, **more: Any) -> forms.CharField:
    widget = forms.Textarea({"rows": rows, "spellcheck": "false"}) if rows else None
    return forms.CharField(label=label, help_text=help_text, widget=widget, required=False, **more)


def _flag(label: str) -> forms.BooleanField:
    return forms.BooleanField(label=label, required=False)


def _days(label: str, help_text: str = "") -> CountField:
    most = object_lock.DAYS_MAX
    return CountField(label=label, help_text=help_text, required=False, min_value=1, max_value=most)


class SettingForm(forms.Form):
    """Changes the setting `name`; of a setting with rules, the rule at `index` or a new one."""

    def __init__(self, data: Any, bucket: Bucket, name: str, index: int | None = None) -> None:
        super().__init__(data)
        self.bucket, self.name, self.index = bucket, name, index
        self.settings = bucket_settings.of(bucket)
        self.initial = self.current_values()
        self.document = ""

    def current_values(self) -> Values:
        """Return the values of the fields as the setting is now."""
        raise NotImplementedError

    def to_document(self, values: Values) -> bytes:
        """Return the S3 document of the values; nothing to remove the setting."""
        raise NotImplementedError

    def clean(self) -> None:
        if not self.errors:
            self.document = self.to_document(self.cleaned_data).decode()

    def save(self, author: str) -> None:
        setting_documents.write(self.bucket, self.name, self.document, author=author)

    def effects(self) -> Values:
        """Return what saving a policy or lifecycle rules would do, or why it would fail."""
        if not self.is_valid():
            return {"problems": [text for texts in self.errors.values() for text in texts]}
        try:
            if self.document and self.name == "policy":
                bucket_settings.check_policy(self.bucket, self.document)
                policy = parse_bucket_policy(self.document, bucket=self.bucket.name)
                return {
                    "lines": summaries.policy_lines(self.document, self.bucket),
                    "is_public": is_public(policy),
                }
            if self.document and self.name == "lifecycle":
                rules = parse_lifecycle(
                    self.document.encode(),
                    new_id=secrets.token_hex,
                    classes=known_classes(self.bucket),
                )
                lines = [summaries.lifecycle_rule(rule) for rule in rules]
                return {"lines": lines, "due": preview(self.bucket, rules)}
        except Rs3gwError as error:
            return {"problems": [error.message]}
        return {}


class DocumentForm(SettingForm):
    text = _text(
        "Document",
        "In the format that S3 clients send. Leave it empty to remove the setting.",
        rows=18,
    )

    def current_values(self) -> Values:
        return {"text": summaries.indented(setting_documents.read(self.bucket, self.name))}

    def to_document(self, values: Values) -> bytes:
        if "::ACCOUNT-ID:" in values["text"]:
            raise forms.ValidationError("Replace ACCOUNT-ID with the ID of the other account.")
        if self.name == "policy" and values["text"]:
            try:
                read_json(values["text"])
            except (ValueError, RecursionError) as error:
                raise forms.ValidationError({"text": f"This is not valid JSON: {error}."}) from None
        return str(values["text"]).replace("\r\n", "\n").encode()


class VersioningForm(SettingForm):
    is_on = _flag("Keep older versions of overwritten and deleted objects")

    def current_values(self) -> Values:
        return {"is_on": self.bucket.versioning == "Enabled"}

    def to_document(self, values: Values) -> bytes:
        status = "Enabled" if values["is_on"] else "Suspended"
        return xml.document("VersioningConfiguration", xml.tag("Status", status))

    def save(self, author: str) -> None:
        if self.has_changed():
            super().save(author)


class LockForm(SettingForm):
    mode = forms.ChoiceField(
        label="Lock new versions",
        required=False,
        widget=forms.RadioSelect,
        choices=[("", "Only when a client asks for it"), *summaries.LOCK_MODES.items()],
    )
    days = _days("For how many days")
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

    def save(self, author: str) -> None:
        versioning = VersioningForm({"is_on": True}, self.bucket, "versioning")
        versioning.full_clean()
        versioning.save(author)
        super().save(author)


class HistoryForm(SettingForm):
    days = _days("Keep history for how many days", "Empty turns history off.")
    delete_older = _flag("Permanently delete older versions, including existing ones")

    def current_values(self) -> Values:
        kept = History.from_text(self.bucket.history)
        return {"days": kept.days or None, "delete_older": kept.delete_older}

    def clean(self) -> None:
        """S3 has no document for history."""

    def save(self, author: str) -> None:
        days, deletes = self.cleaned_data["days"] or 0, self.cleaned_data["delete_older"]
        bucket_history.save(self.bucket, days=days, delete_older=deletes, author=author)


class QuotaForm(SettingForm):
    quota_size = quota_fields.QuotaForm.base_fields["quota_size"]
    quota_objects = quota_fields.QuotaForm.base_fields["quota_objects"]

    def current_values(self) -> Values:
        return {"quota_size": self.bucket.quota_bytes, "quota_objects": self.bucket.quota_objects}

    def clean(self) -> None:
        """S3 has no document for a quota."""

    def save(self, author: str) -> None:
        quota = Quota(*(self.cleaned_data[name] or 0 for name in quota_fields.QUOTA_FIELDS))
        bucket_writes.save_quota(bucket=self.bucket, quota=quota, author=author)


class EncryptionForm(SettingForm):
    is_on = _flag("Encrypt new objects on disk")

    def current_values(self) -> Values:
        return {"is_on": self.name in self.settings.texts}

    def to_document(self, values: Values) -> bytes:
        how = xml.element("ApplyServerSideEncryptionByDefault", xml.tag("SSEAlgorithm", "AES256"))
        document = xml.document("ServerSideEncryptionConfiguration", xml.element("Rule", how))
        return document if values["is_on"] else b""


class PublicAccessForm(SettingForm):
    def current_values(self) -> Values:
        self.fields = {name: _flag(label) for name, label in summaries.BLOCKS.items()}
        return asdict(self.settings.public_access_block)

    def to_document(self, values: Values) -> bytes:
        return ownership.public_access_block_xml(ownership.PublicAccessBlock(**values))


class OwnershipForm(SettingForm):
    owner = forms.ChoiceField(
        label="Objects belong to", choices=summaries.OWNERS.items(), widget=forms.RadioSelect
    )

    def current_values(self) -> Values:
        return {"owner": self.settings.ownership}

    def to_document(self, values: Values) -> bytes:
        return ownership.ownership_controls_xml(values["owner"])


class TagsForm(SettingForm):
    tags = _text("Tags", "One on each line, such as team=finance.", rows=6)

    def current_values(self) -> Values:
        tags = json.loads(self.settings.texts.get(self.name, "{}"))
        # Lines that are not edited keep their meaning, also where a name contains "=".
        self.tag_of_line = {" ".join(f"{k}={v}".split()): (k, v) for k, v in tags.items()}
        return {"tags": "\n".join(self.tag_of_line)}

    def to_document(self, values: Values) -> bytes:
        tags = []
        for line in filter(str.strip, values["tags"].splitlines()):
            name, _, value = line.partition("=")
            tags.append(self.tag_of_line.get(line, (name.strip(), value.strip())))
        return xml.tag_set(tags) if tags else b""


class LoggingForm(SettingForm):
    def current_values(self) -> Values:
        names = [(one.name, one.name) for one in selectors.list_buckets(self.bucket.owner)]
        self.fields = {
            "bucket": forms.ChoiceField(
                label="Write logs into", required=False, choices=[("", "No logs"), *names]
            ),
            "prefix": _text("Their keys start with"),
        }
        return traffic.target_of(self.bucket) or {"prefix": f"logs/{self.bucket.name}/"}

    def to_document(self, values: Values) -> bytes:
        return traffic.logging_xml(values) if values["bucket"] else b""


class RuleForm(SettingForm):
    """Changes one of several rules, and keeps whatever the form has no field for."""

    to_xml: Any
    rules: list[Any]

    def select_rule(self, rules: Any, new: Any) -> Any:
        """Return the rule at `index`; `new` if there is none."""
        self.rules = list(rules)
        if self.index is None or self.index >= len(rules):
            self.index = None
            return new
        return rules[self.index]

    def with_rule(self, *rule: Any) -> bytes:
        """Return the document with this rule in place of the selected one, or without that."""
        at = len(self.rules) if self.index is None else self.index
        rules = [*self.rules[:at], *rule, *self.rules[at + 1 :]]
        return bytes(self.to_xml(rules)) if rules else b""


class LifecycleForm(RuleForm):
    to_xml = staticmethod(lifecycle_xml)
    rule_id = forms.CharField(label="Name", max_length=255)
    start = _text("For keys that start with", "Such as logs/. Empty for all objects.", strip=False)
    move_to = forms.ChoiceField(label="Move to the storage class", required=False)
    move_days = CountField(label="Move objects after … days", required=False)
    move_older_days = CountField(label="Move older versions after … days", required=False)
    days = _days("Delete objects after … days")
    older_days = _days(
        "Delete older versions after … days", "Counted from when a version was replaced."
    )
    kept = CountField(label="But keep the newest … of them", required=False, max_value=100)
    abort_days = _days("Delete unfinished uploads after … days")
    is_enabled = _flag("This rule is on")

    def current_values(self) -> Values:
        # A document cannot mix rules with a filter and rules with the older prefix.
        rules = [
            replace(r, prefix=None, filter=r.effective_filter()) for r in rules_of(self.bucket)
        ]
        names = (f"rule-{number + 1}" for number in range(len(rules) + 1))
        free = next(name for name in names if all(rule.rule_id != name for rule in rules))
        rule = self.rule = self.select_rule(rules, lifecycle.LifecycleRule(rule_id=free))
        older = rule.noncurrent_expiration
        return {
            **self._transition_values(),
            "rule_id": rule.rule_id,
            "start": rule.effective_filter().prefix,
            "days": rule.expiration and rule.expiration.days,
            "older_days": older and older.days,
            "kept": older and older.newer_versions,
            "abort_days": rule.abort_days,
            "is_enabled": rule.is_enabled,
        }

    def _transition_values(self) -> Values:
        """Return the values of the transitions, or remove the fields if they cannot show them."""
        current, older = self.rule.transitions, self.rule.noncurrent_transitions
        known, named = sorted(known_classes(self.bucket)), named_classes([self.rule])
        if not known or len(named) > 1 or any(s.date or s.newer_versions for s in current + older):
            self.fields = {n: f for n, f in self.fields.items() if not n.startswith("move_")}
            return {}
        self.fields["move_to"].choices = [("", "Do not move"), *((n, n) for n in known)]  # type: ignore[attr-defined]
        return {
            "move_to": min(named, default=""),
            "move_days": current[0].days if current else None,
            "move_older_days": older[0].days if older else None,
        }

    def to_document(self, values: Values) -> bytes:
        chosen, expiration = self.rule.effective_filter(), self.rule.expiration
        if "start" in self.changed_data:
            chosen = replace(chosen, prefix=values["start"], is_and=chosen.has_tags_or_sizes())
        if "days" in self.changed_data:
            expiration = values["days"] and lifecycle.Expiration(days=values["days"])
        days, kept = values["older_days"], values["kept"] or None
        if kept and not days:
            raise forms.ValidationError("Enter after how many days older versions are deleted.")
        older = days and lifecycle.NoncurrentExpiration(days=days, newer_versions=kept)
        same = {name: values[name] for name in ("rule_id", "is_enabled", "abort_days")}
        rule = replace(
            self.rule, filter=chosen, expiration=expiration, noncurrent_expiration=older, **same
        )
        if "move_to" in self.data and "move_to" in values:
            name = values["move_to"]
            current, noncurrent = (
                () if age is None else (lifecycle.Transition(storage_class=name, days=age),)
                for age in (values["move_days"], values["move_older_days"])
            )
            if bool(name) != bool(current or noncurrent):
                raise forms.ValidationError("To move objects, enter a storage class and the days.")
            rule = replace(rule, transitions=current, noncurrent_transitions=noncurrent)
        if not summaries.lifecycle_actions(rule):
            raise forms.ValidationError("Enter at least one number of days.")
        return self.with_rule(rule)


class CorsForm(RuleForm):
    to_xml = staticmethod(cors_rules.cors_xml)
    origins = forms.CharField(
        label="Web sites",
        help_text="Such as https://app.example.com, separated by commas; * for all.",
    )
    methods = forms.MultipleChoiceField(
        label="May send",
        choices=[(method, method) for method in ("GET", "HEAD", "PUT", "POST", "DELETE")],
        widget=forms.CheckboxSelectMultiple,
    )
    headers = _text("With these request headers", "Separated by commas; * for all.")
    exposed = _text("And read these response headers", "Multipart uploads need ETag.")
    LISTS = ("origins", "headers", "exposed")

    def current_values(self) -> Values:
        new = cors_rules.CorsRule(origins=(), methods=("GET", "HEAD"), headers=("*",))
        self.rule = self.select_rule(self.settings.cors, new)
        lists = {name: ", ".join(getattr(self.rule, name)) for name in self.LISTS}
        return {**lists, "methods": self.rule.methods}

    def to_document(self, values: Values) -> bytes:
        lists = {name: values[name].replace(",", " ").split() for name in self.LISTS}
        for origin in lists["origins"]:
            if "*" not in origin and origin.count("/") != 2 and origin not in self.rule.origins:
                problem = "Write a site like https://app.example.com, without a slash or path."
                raise forms.ValidationError({"origins": problem})
        return self.with_rule(replace(self.rule, **lists, methods=values["methods"]))


class NotificationForm(RuleForm):
    to_xml = staticmethod(notification_xml)
    target = forms.ChoiceField(
        label="Send to",
        help_text="Under Notifications, an administrator can let this bucket's account use a "
        "target.",
    )
    events = forms.MultipleChoiceField(label="When an object", widget=forms.CheckboxSelectMultiple)
    start = _text("For keys that start with", "Such as uploads/. Empty for all.", strip=False)
    end = _text("And end with", "Such as .jpg.", strip=False)
    EVENTS = {
        "s3:ObjectCreated:*": "is written",
        "s3:ObjectRemoved:*": "is deleted",
        "s3:LifecycleExpiration:*": "expires by a lifecycle rule",
        "s3:LifecycleTransition": "moves to another storage class",
        "s3:ObjectTagging:*": "gets other tags",
        "s3:ObjectAcl:Put": "gets another access control list",
        "s3:ObjectAccessed:*": "is read",
    }

    def current_values(self) -> Values:
        new = notifications.Rule(rule_id="", arn="", events=["s3:ObjectCreated:*"], filters={})
        rule = self.rule = self.select_rule(notifications.rules_in(self.bucket.notification), new)
        self.targets = targets.of_account(self.bucket.owner)
        fields: Any = self.fields
        fields["target"].choices = {name: name for name in self.targets} or {"": "No target yet"}
        fields["events"].choices = {e: self.EVENTS.get(e, e) for e in [*self.EVENTS, *rule.events]}
        start, end = rule.ends
        return {"target": rule.target, "events": rule.events, "start": start, "end": end}

    def to_document(self, values: Values) -> bytes:
        ends = {"prefix": values["start"], "suffix": values["end"]}
        filters = {name: value for name, value in ends.items() if value}
        rule = replace(self.rule, events=values["events"], filters=filters)
        if values["target"] != rule.target:
            rule = replace(rule, element="Queue", arn=self.targets[values["target"]].arn)
        return self.with_rule(rule)
