"""Changes of alert rules and channels. They are replicated to every node of the region."""

import secrets
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from replication.log.writes.register_writes import write_register
from rs3gw.alerts import (
    alert_delivery,
    alert_registers,
    channel_list,
    last_deliveries,
    mail,
    mirror_channels,
    selectors,
)
from rs3gw.alerts.alert_registers import ChannelFields
from rs3gw.alerts.channel_checks import CHANNELS_MAX, check_recipients, check_webhook, choose_format
from rs3gw.alerts.core.alert_rules import NAME_ERROR, NAME_PATTERN, Rule, validate_rule
from rs3gw.alerts.core.channel_choice import Channel, Secrets
from rs3gw.alerts.errors import AlertError, ChannelError
from rs3gw.alerts.models import AlertChannel, AlertRule, ChannelKind
from rs3gw.common import clock, pasted_text
from rs3gw.common.pasted_text import name_invisible
from rs3gw.people import current_login

RULES_MAX = 200
MUTE_SECONDS_MAX = 90 * 86_400
MUTE_SECONDS_DEFAULT = 3600


def save_rule(rule: Rule, *, author: str) -> Rule:
    """Create or change a rule; raises `AlertError` when it is invalid."""
    validate_rule(rule)
    former = next((one for one in selectors.rules() if one.name == rule.name), None)
    if former is not None and rule not in (former, replace(former, muted_until=0.0)):
        current_login.require_own_person("change or mute alert rules")
    unknown = set(rule.channels) - {channel.name for channel in selectors.channels()}
    if unknown:
        raise AlertError(f"There is no channel {', '.join(sorted(unknown))}.", "channels")
    others = AlertRule.objects.exclude(name=rule.name).count()
    if others >= RULES_MAX:
        raise AlertError(f"There are {others} rules already. Delete one first.")
    alert_registers.put_rule(rule, author)
    return rule


def delete_rule(name: str, *, author: str) -> None:
    """Delete a rule; a built-in one is reset to its default."""
    selectors.get_rule(name)
    if AlertRule.objects.filter(name=name).exists():
        current_login.require_own_person("delete alert rules")
        write_register(alert_registers.RULES, name, None, author=author)


def mute(name: str, *, seconds: float, author: str) -> Rule:
    """Suppress a rule's notifications for up to 90 days; 0 seconds unmutes it."""
    if not 0 <= seconds <= MUTE_SECONDS_MAX:
        raise AlertError("A rule can be muted for up to 90 days; 0 seconds unmutes it.")
    until = clock.now() + seconds if seconds else 0.0
    return save_rule(replace(selectors.get_rule(name), muted_until=until), author=author)


def save_channel(name: str, kind: str, fields: Mapping[str, Any], *, author: str) -> str:
    """Create or change a channel; return the secret that was generated for a webhook, else ""."""
    draft, generated = draft_channel(name, kind, fields)
    store_channel(draft, author=author)
    return generated


def save_webhook(
    name: str,
    *,
    url: str = "",
    secret: str = "",
    format_name: str = "",
    is_enabled: bool = True,
    author: str,
) -> str:
    fields = {"url": url, "secret": secret, "format": format_name, "is_enabled": is_enabled}
    return save_channel(name, ChannelKind.WEBHOOK, fields, author=author)


def save_mail(
    name: str, *, recipients: Sequence[str] = (), is_enabled: bool = True, author: str
) -> None:
    fields = {"recipients": recipients, "is_enabled": is_enabled}
    save_channel(name, ChannelKind.MAIL, fields, author=author)


def draft_channel(name: str, kind: str, fields: Mapping[str, Any]) -> tuple[Channel, str]:
    """Return a channel as it would be saved, and the secret that was generated for it, if any.

    An empty `url`, `secret` or `recipients` keeps what is stored.
    """
    if kind not in ChannelKind.values:
        raise AlertError(
            f"The channel type must be one of {', '.join(ChannelKind.values)}.", "kind"
        )
    row, generated = channel_to_change(name, ChannelKind(kind)), ""
    hidden: Secrets = {}
    if kind == ChannelKind.MAIL:
        place = check_recipients(fields.get("recipients") or (row.place.split(", ") if row else []))
        # An adopted channel keeps the server that it came with while this region has none.
        if row and not mail.is_configured():
            hidden = channel_list.find(name).secrets
    else:
        stored = alert_registers.webhook_secrets(row) if row else {}
        generated = "" if fields.get("secret") or stored else secrets.token_urlsafe(32)
        url = pasted_text.unwrap(fields.get("url", "")) or stored.get("url", "")
        secret = fields.get("secret") or generated or stored["secret"]
        place = check_webhook(url, secret)
        chosen = choose_format(url, fields.get("format", ""), stored)
        hidden = {"url": url, "secret": secret, "format": chosen}
    is_enabled = fields.get("is_enabled", True)
    draft = Channel(name=name, kind=str(kind), place=place, secrets=hidden, is_enabled=is_enabled)
    return draft, generated


def store_channel(draft: Channel, *, has_passed_test: bool = False, author: str) -> None:
    fields = ChannelFields(kind=draft.kind, place=draft.place, is_enabled=draft.is_enabled)
    alert_registers.put_channel(draft.name, fields, draft.secrets, author)
    if has_passed_test:
        alert_delivery.record_passed_test(draft)
    mirror_channels.exchange_all()


def store_after_test(draft: Channel, *, author: str) -> str:
    """Save a channel only if it accepts a test; return a webhook's answer."""
    answer = alert_delivery.try_before_saving(draft)
    store_channel(draft, has_passed_test=True, author=author)
    return answer


def save_mail_server(fields: Mapping[str, Any], *, author: str) -> None:
    """Save the region's mail server. Its test counts for a channel with just that recipient."""
    mail.save(fields, author=author)
    for channel in channel_list.own_channels():
        if not channel.secrets and channel.recipients == [fields["test_to"]]:
            alert_delivery.record_passed_test(channel)


def channel_to_change(name: str, kind: ChannelKind) -> AlertChannel | None:
    """Return the stored channel of a name, None for a new one; raise if it cannot be saved."""
    if not NAME_PATTERN.fullmatch(name):
        raise AlertError(name_invisible(NAME_ERROR, name), "name")
    channel = AlertChannel.objects.filter(name=name).first()
    if channel is None and AlertChannel.objects.count() >= CHANNELS_MAX:
        raise AlertError(f"There are {CHANNELS_MAX} channels already. Delete one first.")
    if channel is not None and channel.kind != kind:
        raise AlertError(f"{name} is a channel of another type. Choose another name.", "name")
    if channel is not None:
        current_login.require_own_person("change alert channels")
    return channel


def set_channel_enabled(name: str, *, is_enabled: bool, author: str) -> None:
    """Turn a channel on or off in this region, also a borrowed one."""
    channel = channel_list.find(name)
    if channel.region:
        mirror_channels.set_enabled(channel, is_enabled=is_enabled, author=author)
    else:
        current_login.require_own_person("change alert channels")
        fields = ChannelFields(kind=channel.kind, place=channel.place, is_enabled=is_enabled)
        stored = alert_registers.webhook_secrets(selectors.get_channel(name))
        alert_registers.put_channel(name, fields, stored, author)
    mirror_channels.exchange_all()


def delete_channel(name: str, *, author: str) -> None:
    """Delete a channel, unless a rule notifies no other: it would notify all of them then."""
    if "@" in name:
        region = channel_list.find(name).region
        raise AlertError(f"{name} belongs to {region}. Remove it there, or disable it here.")
    channel = selectors.get_channel(name)
    current_login.require_own_person("remove alert channels")
    notifying = [rule for rule in selectors.rules() if name in rule.channels]
    only = [rule.name for rule in notifying if rule.channels == (name,)]
    if only:
        raise AlertError(
            f"These rules notify no other channel: {', '.join(only[:5])}. Change them first."
        )
    for rule in notifying:
        others = tuple(other for other in rule.channels if other != name)
        save_rule(replace(rule, channels=others), author=author)
    write_register(alert_registers.CHANNELS, channel.name, None, author=author)
    last_deliveries.forget(channel.name)
    mirror_channels.exchange_all()


def test_channel(name: str) -> str:
    if not AlertChannel.objects.filter(name=name).exists():
        # The other site may have added or changed it a moment ago.
        mirror_channels.fetch_channel(name)
    channel = channel_list.find(name)
    try:
        answer = alert_delivery.send_test(channel)
    except ChannelError as error:
        last_deliveries.record(channel, error.message)
        raise
    alert_delivery.record_passed_test(channel)
    return answer
