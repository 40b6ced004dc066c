"""Changes of alert rules and channels. They are replicated to every node of the region."""

import secrets
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any
from urllib.parse import urlsplit

from django.core.exceptions import ValidationError
from django.core.validators import validate_email

from replication.log.writes.register_writes import delete_register
from rs3gw.alerts import alert_delivery, alert_registers, selectors
from rs3gw.alerts.core.alert_rules import NAME_ERROR, NAME_PATTERN, Rule, validate_rule
from rs3gw.alerts.errors import AlertError
from rs3gw.alerts.models import AlertChannel, AlertRule, ChannelKind
from rs3gw.common import clock

RULES_MAX = 200
CHANNELS_MAX = 20
RECIPIENTS_MAX = 20
URL_CHARS_MAX = 2000
SECRET_BYTES_MIN = 16
MUTE_SECONDS_MAX = 90 * 86_400
MUTE_SECONDS_DEFAULT = 3600


def save_rule(rule: Rule, *, author: str) -> Rule:
    """Create or change a rule; raises `AlertError` when it is invalid."""
    validate_rule(rule)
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
        delete_register(scope=alert_registers.RULE_SCOPE, name=name, author=author)


def mute(name: str, *, seconds: float, author: str) -> Rule:
    """Suppress a rule's notifications for up to 90 days; 0 seconds unmutes it."""
    if not 0 <= seconds <= MUTE_SECONDS_MAX:
        raise AlertError("A rule can be muted for up to 90 days; 0 seconds unmutes it.")
    until = clock.now() + seconds if seconds else 0.0
    return save_rule(replace(selectors.get_rule(name), muted_until=until), author=author)


def save_channel(name: str, kind: str, fields: Mapping[str, Any], *, author: str) -> str:
    """Create or change a channel; return the secret that was generated for a webhook, else ""."""
    options = {"is_enabled": fields.get("is_enabled", True), "author": author}
    if kind == ChannelKind.MAIL:
        save_mail(name, recipients=fields.get("recipients", ()), **options)
        return ""
    if kind != ChannelKind.WEBHOOK:
        raise AlertError(
            f"The channel type must be one of {', '.join(ChannelKind.values)}.", "kind"
        )
    url, secret = fields.get("url", ""), fields.get("secret", "")
    return save_webhook(name, url=url, secret=secret, **options)


def save_webhook(
    name: str, *, url: str = "", secret: str = "", is_enabled: bool = True, author: str
) -> str:
    """Create or change a webhook. An empty `url` or `secret` keeps the stored one.

    Returns the secret that was generated for it, else "".
    """
    channel = _stored_channel(name, ChannelKind.WEBHOOK)
    stored = alert_registers.webhook_secrets(channel) if channel is not None else {}
    generated = "" if secret or stored else secrets.token_urlsafe(32)
    url, secret = url or stored.get("url", ""), secret or generated or stored["secret"]
    fields = {"kind": "webhook", "place": _check_webhook(url, secret), "is_enabled": is_enabled}
    alert_registers.put_channel(name, fields, {"url": url, "secret": secret}, author)
    return generated


def save_mail(
    name: str, *, recipients: Sequence[str] = (), is_enabled: bool = True, author: str
) -> None:
    """Create or change a list of mail addresses. Without `recipients` the stored ones stay."""
    channel = _stored_channel(name, ChannelKind.MAIL)
    place = _check_recipients(recipients or (channel.place.split(", ") if channel else []))
    fields = {"kind": "mail", "place": place, "is_enabled": is_enabled}
    alert_registers.put_channel(name, fields, {}, author)


def _stored_channel(name: str, kind: ChannelKind) -> AlertChannel | None:
    """Return the stored channel of a name, None for a new one."""
    if not NAME_PATTERN.fullmatch(name):
        raise AlertError(NAME_ERROR, "name")
    channel = AlertChannel.objects.filter(name=name).first()
    if channel is None and AlertChannel.objects.count() >= CHANNELS_MAX:
        raise AlertError(f"There are {CHANNELS_MAX} channels already. Delete one first.")
    if channel is not None and channel.kind != kind:
        raise AlertError(f"{name} is a channel of another type. Choose another name.", "name")
    return channel


def _check_recipients(recipients: Sequence[str]) -> str:
    if not 1 <= len(recipients) <= RECIPIENTS_MAX:
        raise AlertError(f"Enter 1 to {RECIPIENTS_MAX} mail addresses.", "recipients")
    for address in recipients:
        try:
            validate_email(address)
        except ValidationError:
            raise AlertError(f"{address!r} is not an e-mail address.", "recipients") from None
    return ", ".join(recipients)


def _check_webhook(url: str, secret: str) -> str:
    """Return the part of a webhook's address that may be shown."""
    try:
        parts = urlsplit(url)
        has_port = parts.port != 0
    except ValueError:
        has_port = False
    is_plain = url.isascii() and url.isprintable() and " " not in url and len(url) <= URL_CHARS_MAX
    if not (is_plain and has_port and parts.scheme in ("http", "https") and parts.hostname):
        raise AlertError("Enter an address such as https://host/path, without spaces.", "url")
    if parts.username is not None or parts.password is not None:
        raise AlertError(
            "The address may not contain a password. Messages are signed instead.", "url"
        )
    if len(secret.encode()) < SECRET_BYTES_MIN:
        raise AlertError(f"The secret needs at least {SECRET_BYTES_MIN} bytes.", "secret")
    return f"{parts.scheme}://{parts.netloc}"


def delete_channel(name: str, *, author: str) -> None:
    """Delete a channel, unless a rule notifies no other: it would notify all of them then."""
    channel = selectors.get_channel(name)
    notifying = [rule for rule in selectors.rules() if name in rule.channels]
    only = [rule.name for rule in notifying if rule.channels == (name,)]
    if only:
        raise AlertError(
            f"These rules notify no other channel: {', '.join(only[:5])}. Change them first."
        )
    for rule in notifying:
        others = tuple(other for other in rule.channels if other != name)
        save_rule(replace(rule, channels=others), author=author)
    delete_register(scope=alert_registers.CHANNEL_SCOPE, name=channel.name, author=author)


def test_channel(name: str) -> None:
    alert_delivery.send_test(selectors.get_channel(name))
