"""The rules that move or delete old data of a bucket."""

import json
import secrets
from collections.abc import Sequence
from dataclasses import replace
from itertools import count
from typing import Any

from django import forms

from replication.models import StorageClass
from rs3gw.common.units import format_bytes
from rs3gw.common.web.form_fields import CountField, DaysField, PrefixField
from rs3gw.s3.lifecycle.core import expiry_decisions, rule_warnings
from rs3gw.s3.lifecycle.core.expiry_decisions import LifecycleRule
from rs3gw.s3.lifecycle.core.lifecycle_xml import lifecycle_xml, parse_lifecycle, referenced_classes
from rs3gw.s3.lifecycle.operations import MINIMUM_HEADER, get_lifecycle, put_lifecycle
from rs3gw.s3.lifecycle.preview import preview
from rs3gw.s3.lifecycle.version_groups import (
    is_remote_storage_class,
    known_classes,
    lifecycle_rules,
)
from rs3gw.s3.setting_handlers.form_base import (
    RuleForm,
    Values,
    days_field,
    flag_field,
    format_count,
)
from rs3gw.s3.setting_handlers.handler_base import S3SettingHandler, Tab
from rs3gw.s3.tiers.classes import pause_warnings
from rs3gw.storage.core.version_at_time import History
from rs3gw.storage.models import Bucket


class LifecycleForm(RuleForm):
    to_xml = staticmethod(lifecycle_xml)
    rule_id = forms.CharField(label="Name", max_length=255)
    start = PrefixField(
        label="For keys that start with", help_text="Such as logs/. Empty for all objects."
    )
    move_to = forms.ChoiceField(label="Move to the storage class", required=False)
    move_days = DaysField(label="Move objects after … days", required=False)
    move_older_days = DaysField(label="Move older versions after … days", required=False)
    days = days_field("Delete objects after … days")
    older_days = days_field(
        "Delete older versions after … days", "Counted from when a version was replaced."
    )
    kept = CountField(label="But keep the newest … of them", required=False, max_value=100)
    abort_days = days_field("Delete unfinished uploads after … days")
    is_enabled = flag_field("This rule is on")

    def current_values(self) -> Values:
        # A document cannot mix rules with a filter and rules with the older prefix.
        rules = [
            replace(r, prefix=None, filter=r.effective_filter())
            for r in lifecycle_rules(self.bucket)
        ]
        names = (f"rule-{number + 1}" for number in range(len(rules) + 1))
        free = next(name for name in names if all(rule.rule_id != name for rule in rules))
        rule = self.rule = self.select_rule(rules, expiry_decisions.LifecycleRule(rule_id=free))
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
        known, named = sorted(known_classes(self.bucket)), referenced_classes([self.rule])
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
            expiration = values["days"] and expiry_decisions.Expiration(days=values["days"])
        days, kept = values["older_days"], values["kept"] or None
        if kept and not days:
            raise forms.ValidationError("Enter after how many days older versions are deleted.")
        older = days and expiry_decisions.NoncurrentExpiration(days=days, newer_versions=kept)
        same = {name: values[name] for name in ("rule_id", "is_enabled", "abort_days")}
        rule = replace(
            self.rule, filter=chosen, expiration=expiration, noncurrent_expiration=older, **same
        )
        if "move_to" in self.data and "move_to" in values:
            name = values["move_to"]
            current, noncurrent = (
                () if age is None else (expiry_decisions.Transition(storage_class=name, days=age),)
                for age in (values["move_days"], values["move_older_days"])
            )
            if bool(name) != bool(current or noncurrent):
                raise forms.ValidationError("To move objects, enter a storage class and the days.")
            rule = replace(rule, transitions=current, noncurrent_transitions=noncurrent)
        if not describe_actions(rule):
            raise forms.ValidationError("Enter at least one number of days.")
        return self.with_rule(rule)


class _AnyClass:
    """Contains every name: a configuration file is checked without the stored storage classes."""

    def __contains__(self, name: object) -> bool:
        return True


class Handler(S3SettingHandler):
    title = "Lifecycle rules"
    tab = Tab.SETTINGS
    meaning = "A rule moves or deletes old data, including existing data."
    unset = "None: nothing is deleted automatically."
    form = LifecycleForm
    is_for_team_owners = True
    has_preview = True
    is_exported = False
    get = staticmethod(get_lifecycle)
    put = staticmethod(put_lifecycle)

    def parse(self, body: bytes) -> bytes:
        names = (f"unnamed-{number}" for number in count(1))
        return lifecycle_xml(parse_lifecycle(body, new_id=names.__next__, classes=_AnyClass()))

    def request_headers(self, bucket: Bucket) -> dict[str, str]:
        former = self.stored_text(bucket)
        return {MINIMUM_HEADER: json.loads(former)["minimum"]} if former else {}

    def summary(self, bucket: Bucket) -> list[str]:
        return [describe_rule(rule) for rule in lifecycle_rules(bucket)]

    def warnings(self, bucket: Bucket) -> list[str]:
        return super().warnings(bucket) + _warnings(bucket, lifecycle_rules(bucket))

    def preview(self, bucket: Bucket, document: str) -> Values:
        classes = known_classes(bucket)
        rules = parse_lifecycle(document.encode(), new_id=secrets.token_hex, classes=classes)
        return {
            "lines": [describe_rule(rule) for rule in rules],
            "due": preview(bucket, rules),
            "warnings": _warnings(bucket, rules),
        }


def _warnings(bucket: Bucket, rules: Sequence[LifecycleRule]) -> list[str]:
    enabled, history = [r for r in rules if r.is_enabled], History.from_text(bucket.history)
    found = list(rule_warnings.warnings(enabled, bucket.versioning, history))
    for name in sorted(referenced_classes(enabled)):
        if not is_remote_storage_class(name):
            found.append(
                f"No data moves to {name}: this region has no endpoint for that storage class."
            )
        for tier in StorageClass.objects.filter(name=name):
            if tier.brings_back:
                found.append(f"No data moves to {name} while its objects are being brought back.")
            found += pause_warnings(tier)
    return found


def _describe_timing(step: Any) -> str:
    date = getattr(step, "date", None)
    return (
        f"of any age, starting on {date:%Y-%m-%d}"
        if date
        else f"after {format_count(step.days, 'day')}"
    )


def describe_actions(rule: LifecycleRule) -> list[str]:
    actions = []
    for what, steps in (("", rule.transitions), (" older versions", rule.noncurrent_transitions)):
        for step in steps:
            verb = (
                f"move{what} to"
                if is_remote_storage_class(step.storage_class)
                else f"label{what} as"
            )
            actions.append(f"{verb} {step.storage_class} {_describe_timing(step)}")
    if (current := rule.expiration) and current.expired_delete_marker is None:
        actions.append(f"delete objects {_describe_timing(current)}")
    elif current:
        verb = "remove" if current.expired_delete_marker else "keep"
        actions.append(f"{verb} lone delete markers")
    if older := rule.noncurrent_expiration:
        kept = f" but keep {older.newer_versions}" if older.newer_versions else ""
        actions.append(f"delete older versions {_describe_timing(older)}{kept}")
    if rule.abort_days:
        actions.append(f"delete unfinished uploads after {format_count(rule.abort_days, 'day')}")
    return actions


def describe_rule(rule: LifecycleRule) -> str:
    prefix, rule_filter = rule.key_prefix(), rule.effective_filter()
    which = [f"keys that start with “{prefix}”" if prefix else "all objects"]
    which += [f"tagged {name}={value}" for name, value in rule_filter.tags]
    bounds = {"over": rule_filter.larger_than_bytes, "under": rule_filter.smaller_than_bytes}
    which += [f"{word} {format_bytes(size)}" for word, size in bounds.items() if size is not None]
    name = rule.rule_id if rule.is_enabled else f"{rule.rule_id} (off)"
    return f"{name}: for {', '.join(which)}, {'; '.join(describe_actions(rule))}."
