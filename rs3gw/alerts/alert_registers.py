"""Replicates rules, channels and alerts to all nodes of the region, as registers."""

import json
from collections.abc import Mapping
from typing import Any

from replication.log import registers
from replication.log.writes.register_writes import put_register
from rs3gw.alerts.core.alert_rules import Rule
from rs3gw.alerts.core.decisions import AlertState
from rs3gw.alerts.models import AlertChannel, AlertRule, AlertStanding
from rs3gw.common.crypto import secretbox

RULE_SCOPE = "alert_rule"
CHANNEL_SCOPE = "alert_channel"
ALERT_STATE_SCOPE = "alert"
MAIL_SCOPE = "mail_server"
PURPOSE = "alert-channel"
_RULE_FIELDS = tuple(name for name in Rule.__dataclass_fields__ if name != "name")
_ALERT_STATE_FIELDS = ("value", "since", "told_at", "ended_at")


def define_registers() -> None:
    registers.define(MAIL_SCOPE, lambda *_: None)
    registers.define(RULE_SCOPE, apply_rule)
    registers.define(CHANNEL_SCOPE, apply_channel)
    registers.define(ALERT_STATE_SCOPE, apply_alert_state)


def apply_rule(name: str, value: registers.Value) -> None:
    if value is None:
        AlertRule.objects.filter(name=name).delete()
        return
    # An earlier release writes fewer fields: the others are at their defaults.
    fields = {field: value[field] for field in (*_RULE_FIELDS, "changed_by") if field in value}
    AlertRule.objects.update_or_create(name=name, defaults=fields)


def apply_channel(name: str, value: registers.Value) -> None:
    if value is None:
        AlertChannel.objects.filter(name=name).delete()
        return
    plaintext = secretbox.unseal_from_cluster(str(value["sealed"]), purpose=PURPOSE)
    fields = {field: value[field] for field in ("kind", "place", "is_enabled", "changed_by")}
    sealed = secretbox.seal(plaintext, purpose=PURPOSE)
    AlertChannel.objects.update_or_create(name=name, defaults={**fields, "sealed": sealed})


def apply_alert_state(name: str, value: registers.Value) -> None:
    rule, node, about = name.split("/", 2)
    if value is None:
        AlertStanding.objects.filter(rule=rule, node=node, about=about).delete()
        return
    fields = {field: value[field] for field in _ALERT_STATE_FIELDS}
    AlertStanding.objects.update_or_create(rule=rule, node=node, about=about, defaults=fields)


def put_rule(rule: Rule, author: str) -> None:
    value = {name: getattr(rule, name) for name in _RULE_FIELDS}
    value |= {"severity": str(rule.severity), "channels": list(rule.channels), "changed_by": author}
    put_register(scope=RULE_SCOPE, name=rule.name, value=value, author=author)


def put_channel(
    name: str, fields: Mapping[str, object], secrets: Mapping[str, str], author: str
) -> None:
    """Replicate `kind`, `place` and `is_enabled` of a channel; its secrets are encrypted."""
    sealed = secretbox.seal_for_cluster(json.dumps(secrets).encode(), purpose=PURPOSE)
    value = {**fields, "sealed": sealed, "changed_by": author}
    put_register(scope=CHANNEL_SCOPE, name=name, value=value, author=author)


def put_alert_state(state: AlertState) -> None:
    value = {name: getattr(state, name) for name in _ALERT_STATE_FIELDS}
    put_register(
        scope=ALERT_STATE_SCOPE, name=f"{state.rule}/{state.node}/{state.about}", value=value
    )


def webhook_secrets(channel: AlertChannel) -> Mapping[str, Any]:
    """Return `url` and `secret` of a webhook; empty for other channels."""
    secrets: Mapping[str, Any] = json.loads(secretbox.unseal(channel.sealed, purpose=PURPOSE))
    return secrets
