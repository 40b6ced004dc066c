"""Replicates rules, channels and alerts to all nodes of the region, as registers."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, NotRequired, TypedDict

from replication.log import registers
from replication.log.writes.register_writes import write_register
from rs3gw.alerts.core.alert_rules import Rule
from rs3gw.alerts.core.decisions import AlertState
from rs3gw.alerts.models import AlertChannel, AlertRule, AlertStanding
from rs3gw.common import json_codec
from rs3gw.common.crypto import secretbox

PURPOSE = "alert-channel"


class MailValue(TypedDict):
    sender: str
    host: str
    user: str
    sealed: str
    port: int
    is_secure: bool
    becomes_secure: bool
    # Only the server that an admin has saved has it.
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
    muted_until: float
    channels: list[str]


class ChannelFields(TypedDict):
    kind: str
    place: str
    is_enabled: bool


class ChannelValue(ChannelFields):
    sealed: str
    changed_by: str


class DeliveryValue(TypedDict):
    """How a channel's last message ended; `sealed` is a hash of where it went."""

    sealed: str
    error: str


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
    """Decrypt a secret that is stored in one of the alerts' registers."""
    return secretbox.unseal_from_cluster(sealed, purpose=PURPOSE).decode()


def apply_rule(name: str, value: AlertRuleValue | None) -> None:
    if value is None:
        AlertRule.objects.filter(name=name).delete()
        return
    fields = {field: one for field, one in value.items() if field in AlertRuleValue.__annotations__}
    AlertRule.objects.update_or_create(name=name, defaults=fields)


def apply_channel(name: str, value: ChannelValue | None) -> None:
    if value is None:
        AlertChannel.objects.filter(name=name).delete()
        return
    plaintext = secretbox.unseal_from_cluster(value["sealed"], purpose=PURPOSE)
    fields = {field: value[field] for field in ("kind", "place", "is_enabled", "changed_by")}
    sealed = secretbox.seal(plaintext, purpose=PURPOSE)
    AlertChannel.objects.update_or_create(name=name, defaults={**fields, "sealed": sealed})


def apply_alert_state(name: str, value: StateValue | None) -> None:
    rule, node, about = name.split("/", 2)
    if value is None:
        AlertStanding.objects.filter(rule=rule, node=node, about=about).delete()
        return
    fields = {field: one for field, one in value.items() if field in StateValue.__annotations__}
    AlertStanding.objects.update_or_create(rule=rule, node=node, about=about, defaults=fields)


def put_rule(rule: Rule, author: str) -> None:
    fields = {**json_codec.encode(rule), "changed_by": author}
    name = fields.pop("name")
    write_register(RULES, name, json_codec.decode(AlertRuleValue, fields), author=author)


def put_channel(
    name: str, fields: ChannelFields, secrets: Mapping[str, object], author: str
) -> None:
    """Replicate a channel; its secrets are encrypted."""
    sealed = secretbox.seal_for_cluster(json.dumps(secrets).encode(), purpose=PURPOSE)
    value: ChannelValue = {**fields, "sealed": sealed, "changed_by": author}
    write_register(CHANNELS, name, value, author=author)


def put_alert_state(state: AlertState) -> None:
    value = StateValue(
        value=state.value, since=state.since, told_at=state.told_at, ended_at=state.ended_at
    )
    write_register(STATES, f"{state.rule}/{state.node}/{state.about}", value)


def webhook_secrets(channel: AlertChannel) -> Mapping[str, Any]:
    """Return `url` and `secret` of a webhook, or the `server` of an adopted mail channel."""
    secrets: Mapping[str, Any] = json.loads(secretbox.unseal(channel.sealed, purpose=PURPOSE))
    return secrets


MAIL_SERVERS = registers.Kind("mail_server", MailValue)
RULES = registers.Kind("alert_rule", AlertRuleValue, apply=apply_rule)
CHANNELS = registers.Kind("alert_channel", ChannelValue, apply=apply_channel)
STATES = registers.Kind("alert", StateValue, apply=apply_alert_state)
DELIVERIES = registers.Kind("alert_delivery", DeliveryValue)
PARTNERS = registers.Kind("alert_partner", Partner)
