"""The rules that send a bucket's events to webhooks and brokers."""

from dataclasses import replace
from itertools import count
from typing import Any

from django import forms
from django.conf import settings

from rs3gw.common.web.form_fields import PrefixField
from rs3gw.notifications import queue, targets
from rs3gw.notifications.core import event_filters
from rs3gw.notifications.models import NotificationTarget
from rs3gw.s3.notifications.core.notification_xml import notification_xml, parse_notification
from rs3gw.s3.notifications.operations import get_notification, put_notification
from rs3gw.s3.setting_handlers.form_base import RuleForm, Values
from rs3gw.s3.setting_handlers.handler_base import S3SettingHandler, Tab
from rs3gw.storage.models import Bucket


class NotificationForm(RuleForm):
    to_xml = staticmethod(notification_xml)
    target = forms.ChoiceField(
        label="Send to",
        help_text="Under Notifications, an administrator can let this bucket's team use a target.",
    )
    events = forms.MultipleChoiceField(label="When an object", widget=forms.CheckboxSelectMultiple)
    start = PrefixField(
        label="For keys that start with", help_text="Such as uploads/. Empty for all."
    )
    end = PrefixField(label="And end with", help_text="Such as .jpg.")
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
        new = event_filters.Rule(rule_id="", arn="", events=["s3:ObjectCreated:*"], filters={})
        rule = self.rule = self.select_rule(
            event_filters.parse_rules(self.bucket.notification), new
        )
        self.targets = targets.allowed_targets(self.bucket.owner)
        fields: Any = self.fields
        fields["target"].choices = {name: name for name in self.targets} or {"": "No target yet"}
        fields["events"].choices = {e: self.EVENTS.get(e, e) for e in [*self.EVENTS, *rule.events]}
        start, end = rule.prefix_and_suffix
        return {"target": rule.target, "events": rule.events, "start": start, "end": end}

    def to_document(self, values: Values) -> bytes:
        ends = {"prefix": values["start"], "suffix": values["end"]}
        filters = {name: value for name, value in ends.items() if value}
        rule = replace(self.rule, events=values["events"], filters=filters)
        if values["target"] != rule.target:
            rule = replace(rule, element="Queue", arn=self.targets[values["target"]].arn)
        return self.with_rule(rule)


class Handler(S3SettingHandler):
    title = "Notifications"
    tab = Tab.SETTINGS
    meaning = "A webhook or broker gets a message for each event that a rule selects."
    form = NotificationForm
    is_for_team_owners = True
    is_exported = False
    get = staticmethod(get_notification)
    put = staticmethod(put_notification)

    def write_untested(self, bucket: Bucket, document: str, *, author: str) -> None:
        """Store a bucket's notification setting like `write`, but without testing its targets.

        This is for targets that may not be running yet.
        """
        request = self._request("PUT", bucket, document.encode(), author)
        request.headers = {**request.headers, "x-amz-skip-destination-validation": "true"}
        self.put(request)

    def parse(self, body: bytes) -> bytes:
        names = (f"unnamed-{number}" for number in count(1))
        rules = parse_notification(body, region=settings.RS3GW_REGION, new_id=names.__next__)
        return notification_xml(rules) if rules else b""

    def summary(self, bucket: Bucket) -> list[str]:
        return [
            f"{', '.join(rule.events)} of "
            f"{'*'.join(rule.prefix_and_suffix) if rule.filters else 'all keys'} "
            f"to {rule.target}."
            for rule in event_filters.parse_rules(bucket.notification)
        ]

    def warnings(self, bucket: Bucket) -> list[str]:
        named = {rule.target for rule in event_filters.parse_rules(bucket.notification)}
        allowed = targets.allowed_targets(bucket.owner) if named else {}
        problems = {name: _why_not_sent(name, allowed.get(name), bucket) for name in sorted(named)}
        return super().warnings(bucket) + [
            f"Nothing is sent to {name}: {why}." for name, why in problems.items() if why
        ]


def _why_not_sent(name: str, allowed: NotificationTarget | None, bucket: Bucket) -> str:
    if allowed is None:
        if NotificationTarget.objects.filter(name=name).exists():
            return f"{bucket.owner} may not use this target"
        return "this region has no such target"
    if not allowed.is_enabled:
        return "an admin has paused the target, so events wait"
    # The error may name the target's address, which the bucket's team must not see.
    is_failing = allowed.error and queue.pending_rows(name).exists()
    return "the target is failing, so events wait" if is_failing else ""
