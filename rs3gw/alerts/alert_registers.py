"""Replicates rules, channels and alerts to all nodes of the region, as registers."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, NotRequired, TypedDict

from django.conf import settings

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


class MailValue(TypedDict):
    sender: str
    host: str
    user: str
    sealed: str
    port: int
    is_secure: bool
    becomes_secure: bool
    admin_url: NotRequired[str]


class AlertRuleValue(TypedDict):
    title: str
    measure: str
    severity: str
    changed_by: str
    threshold: float
    clears_at: float
    for_seconds: float
    repeat_seconds: float
    is_enabled: bool
    muted_until: NotRequired[float]
    channels: NotRequired[list[str]]


class ChannelValue(TypedDict):
    kind: str
    place: str
    sealed: str
    changed_by: str
    is_enabled: bool


class StateValue(TypedDict):
    value: float
    since: float
    told_at: float
    ended_at: float


@dataclass(frozen=True, slots=True, kw_only=True)
class Partner:
    """What the other region of a mirror has said about its alerts.

    Attributes:
        sealed: The channels that it lends to this region.
        has_recipient: Whether its alerts reach anyone.
        turned_off: Those of its channels that this region has chosen not to call.
    """

    mirror_id: str
    sealed: str = ""
    has_recipient: bool = False
    turned_off: tuple[str, ...] = ()


def unseal(sealed: str) -> str:
    """Decrypt a register's secret, which may be from before this node had a cluster secret."""
    keys = [key for key in (settings.RS3GW_CLUSTER_SECRET, *secretbox.node_secrets()) if key]
    return secretbox.unseal_with_any(keys, sealed, purpose=PURPOSE).decode()


def apply_rule(name: str, value: registers.Value) -> None:
    if value is None:
        AlertRule.objects.filter(name=name).delete()
        return
    # An earlier release writes fewer fields: the others are at their defaults.
    fields = {field: value[field] for field in (*_RULE_FIELDS, "changed_by") if field in value}
    AlertRule.objects.update_or_create(name=name, defaults=fields)


def apply_channel(name: str, value: ChannelValue | None) -> None:
    if value is None:
        AlertChannel.objects.filter(name=name).delete()
        return
    plaintext = secretbox.unseal_from_cluster(value["sealed"], purpose=PURPOSE)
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
    name: str, fields: Mapping[str, object], secrets: Mapping[str, object], author: str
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
    """Return `url` and `secret` of a webhook, or the `server` of an adopted mail channel."""
    secrets: Mapping[str, Any] = json.loads(secretbox.unseal(channel.sealed, purpose=PURPOSE))
    return secrets


MAIL_SERVERS = registers.Kind(MAIL_SCOPE, MailValue)
RULES = registers.Kind(RULE_SCOPE, AlertRuleValue, apply=apply_rule)
CHANNELS = registers.Kind(CHANNEL_SCOPE, ChannelValue, apply=apply_channel)
STATES = registers.Kind(ALERT_STATE_SCOPE, StateValue, apply=apply_alert_state)
PARTNERS = registers.Kind("alert_partner", Partner)
