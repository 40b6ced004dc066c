"""Lists the channels that this region calls: its own, and those that it has borrowed."""

import ipaddress
import json
from dataclasses import replace
from typing import TypedDict, cast
from urllib.parse import urlsplit

from django.conf import settings

from rs3gw.alerts import alert_registers, mail
from rs3gw.alerts.alert_registers import PARTNERS, PURPOSE, Partner
from rs3gw.alerts.core.channel_choice import Channel, Secrets, borrowed_name, without_duplicates
from rs3gw.alerts.errors import NoSuchAlert
from rs3gw.alerts.models import AlertChannel, AlertMessage, ChannelKind, MessageState
from rs3gw.common.allowed_addresses import refusal_reason
from rs3gw.common.crypto import secretbox
from rs3gw.common.errors import SealError
from rs3gw.common.prepared_query import prepared

_rows = prepared(AlertChannel.objects.all())


class LentChannel(TypedDict):
    """A channel as it travels to the other region of a mirror."""

    name: str
    kind: str
    place: str
    secrets: Secrets
    skipped_rules: list[str]


def all_channels() -> list[Channel]:
    own = own_channels()
    return own + [
        without_duplicates(borrow(lent, region, partner), own)
        for region, partner in sorted(PARTNERS.read_all().items())
        for lent in lent_by(partner)
    ]


def find(name: str) -> Channel:
    """Return a channel. A borrowed one needs no @region unless an own one has its name."""
    for channel in all_channels():
        if name in (channel.name, channel.name.partition("@")[0]):
            return channel
    raise NoSuchAlert(f"There is no channel {name!r}.")


def failing_names() -> set[str]:
    """Return the channels that did not accept a message, and own ones that cannot work."""
    called = [channel for channel in all_channels() if channel.is_called]
    if not called:
        return set()
    failed = AlertMessage.objects.filter(state=MessageState.WAITING).exclude(last_error="")
    names = set(failed.values_list("channel", flat=True))
    return {one.name for one in called if one.name in names or (one.problem and not one.region)}


def own_channels() -> list[Channel]:
    return [_own_channel(row) for row in _rows()]


def _own_channel(row: AlertChannel) -> Channel:
    channel = Channel(
        name=row.name, kind=row.kind, place=row.place, secrets={}, is_enabled=row.is_enabled
    )
    try:
        secrets = cast("Secrets", alert_registers.webhook_secrets(row))
    except SealError as error:
        if row.kind == ChannelKind.WEBHOOK:
            return replace(channel, problem=error.message)
        secrets = {}
    lacks_server = row.kind == ChannelKind.MAIL and not secrets and not mail.is_configured()
    return replace(channel, secrets=secrets, problem=mail.NO_SERVER_MESSAGE if lacks_server else "")


def lent_by(partner: Partner) -> list[LentChannel]:
    """Return a partner's channels. If they cannot be decrypted, the next exchange brings them."""
    try:
        channels: list[LentChannel] = json.loads(alert_registers.unseal(partner.sealed))
    except SealError:
        return []
    return channels


def seal(channels: list[LentChannel]) -> str:
    return secretbox.seal_for_cluster(json.dumps(channels).encode(), purpose=PURPOSE)


def borrow(lent: LentChannel, region: str, partner: Partner) -> Channel:
    name = borrowed_name(lent["name"], region)
    return Channel(
        name=name,
        kind=lent["kind"],
        place=lent["place"],
        secrets=lent["secrets"],
        is_enabled=name not in partner.turned_off,
        region=region,
        skipped_rules=tuple(lent["skipped_rules"]),
        problem=_borrowed_problem(lent["secrets"], region),
    )


def _borrowed_problem(secrets: Secrets, region: str) -> str:
    """Find what needs no name server. Each delivery checks the resolved addresses too."""
    if not secrets:
        return f"{region} has shared no mail server for this channel. Save one there."
    host = secrets["server"]["host"] if "server" in secrets else urlsplit(secrets["url"]).hostname
    try:
        address = ipaddress.ip_address("127.0.0.1" if host == "localhost" else str(host))
    except ValueError:
        return ""
    reason = refusal_reason(str(address), settings.RS3GW_LOCAL_TARGETS)
    return reason and f"Nothing is sent to {host}: {reason}. RS3GW_LOCAL_TARGETS can allow it."
