"""Lends a region's channels to the other region of a mirror, which can then report its loss.

Both regions send each other an `Offer`. What arrives is stored apart from the own channels, so it
cannot change them.
"""

import logging
import re
from collections.abc import Iterator
from dataclasses import asdict, replace
from typing import Any, NotRequired, TypedDict, cast

from django.conf import settings

from cluster.rpc import Endpoint, json_of
from replication.log import registers
from replication.log.writes.register_writes import write_register
from replication.regions.agreed import mirror_terms, own_people
from replication.regions.agreed.mirror_terms import Mirror
from replication.regions.read_through import region_requests
from rs3gw.alerts import (
    alert_registers,
    channel_checks,
    channel_list,
    last_deliveries,
    mail,
    selectors,
)
from rs3gw.alerts.alert_registers import CHANNELS, MAIL_SERVERS, PARTNERS, ChannelFields, Partner
from rs3gw.alerts.channel_list import LentChannel
from rs3gw.alerts.core import channel_choice
from rs3gw.alerts.core.alert_rules import NAME_ERROR, NAME_PATTERN
from rs3gw.alerts.core.channel_choice import Channel, Secrets, ServerFields
from rs3gw.alerts.core.service_formats import SERVICES
from rs3gw.alerts.errors import AlertError
from rs3gw.alerts.models import ChannelKind
from rs3gw.common import clock, hlc
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.errors import Rs3gwError

logger = logging.getLogger(__name__)
CHANNEL_CHARS_MAX = 32_000
PORT_MAX = 65_535
FETCH_SECONDS_MAX, FETCH_PAUSE_SECONDS = 15.0, 0.5


class Offer(TypedDict):
    """`mirror_id` is "" if the sender has no mirror with the receiver."""

    mirror_id: str
    channels: list[LentChannel]
    has_recipient: bool
    nonce: NotRequired[str]


#: Exchanges the alert channels that the regions of a mirror lend each other; encrypted.
ALERT_CHANNELS = Endpoint(
    "POST",
    "/_cluster/mirror/alert-channels",
    request=json_of(Offer),
    answer=json_of(Offer),
    timeout_seconds=3.0,
    scopes=("pair",),
)
_partners = cached_while_quiet(PARTNERS.read_all)


def regions_without_recipient() -> list[str]:
    """Return this region and those of its mirrors, if no channel is known to work there."""
    partners = PARTNERS.read_all()
    others = [mirror.region for mirror in mirror_terms.active_mirrors()]
    silent = [name for name in others if not (name in partners and partners[name].has_recipient)]
    return silent if _has_recipient() else [settings.RS3GW_REGION, *silent]


def _has_recipient() -> bool:
    heard, _ = selectors.rules_by_reach()
    return bool(heard)


def exchange_all() -> None:
    for mirror in mirror_terms.active_mirrors():
        exchange(mirror)


def fetch_channel(name: str) -> None:
    """Exchange offers now, and for a while longer if the channel of a named region is missing.

    The node that answers there may not know of a new mirror or channel yet.
    """
    deadline = clock.monotonic() + FETCH_SECONDS_MAX
    for mirror in mirror_terms.active_mirrors():
        exchange(mirror)
        while name.endswith(f"@{mirror.region}") and clock.monotonic() < deadline:
            if any(one.name == name for one in channel_list.all_channels()):
                return
            clock.sleep(FETCH_PAUSE_SECONDS)
            exchange(mirror)


def exchange(mirror: Mirror) -> None:
    """Exchange offers. A region that is down changes nothing here."""
    try:
        _store(mirror, region_requests.call_region(mirror.region, ALERT_CHANNELS, _offer(mirror)))
    except Rs3gwError as error:
        logger.debug("no alert channels were exchanged with %s: %s", mirror.region, error.message)


@region_requests.serve_encrypted(ALERT_CHANNELS)
def handle_offer(region: str, offer: Offer) -> Offer:
    mirror = mirror_terms.active_mirror_with(region)
    if mirror is None or mirror.mirror_id != offer["mirror_id"]:
        return {"mirror_id": "", "channels": [], "has_recipient": False}
    _store(mirror, offer)
    return _offer(mirror)


def _offer(mirror: Mirror) -> Offer:
    return _build_offer(mirror.mirror_id, _lends_since_ms(mirror))


def _lends_since_ms(mirror: Mirror) -> int | None:
    """Return from when on a saved channel or mail server is lent; None if nothing is.

    The origin can force a fail-over, and must not get the standby's secrets that way.
    """
    roles = mirror_terms.roles(mirror)
    if not roles.keeps_own_people:
        return 0
    if not roles.is_main:
        return None
    return (mirror_terms.taken_over_ms(mirror) or None) if own_people.is_region_protected() else 0


@cached_while_quiet
def _build_offer(mirror_id: str, since_ms: int | None) -> Offer:
    channels = [] if since_ms is None else list(_lent_channels(since_ms))
    return {"mirror_id": mirror_id, "channels": channels, "has_recipient": _has_recipient()}


def _lent_channels(since_ms: int) -> Iterator[LentChannel]:
    def is_lent(kind: registers.Kind[Any], name: str) -> bool:
        return hlc.physical_ms(kind.last_write_hlc(name)) >= since_ms

    routed = [rule for rule in selectors.stored_rules() if rule.channels]
    for channel in channel_list.own_channels():
        if not channel.is_enabled or not is_lent(CHANNELS, channel.name):
            continue
        secrets = channel.secrets
        uses_server = channel.kind == ChannelKind.MAIL and not secrets and not channel.problem
        if uses_server and is_lent(MAIL_SERVERS, mail.REGION_REGISTER):
            secrets = {"server": cast("ServerFields", asdict(mail.current_server()))}
        yield {
            "name": channel.name,
            "kind": channel.kind,
            "place": channel.place,
            "secrets": secrets,
            "skipped_rules": [rule.name for rule in routed if channel.name not in rule.channels],
        }


def _store(mirror: Mirror, offer: Offer) -> None:
    if offer["mirror_id"] != mirror.mirror_id:
        return
    settle_ended_mirrors()
    channels = _valid_channels(offer, mirror.region)
    former = _partners().get(mirror.region) or Partner(mirror_id=mirror.mirror_id)
    partner = replace(former, has_recipient=offer["has_recipient"])
    if channels != channel_list.lent_by(former):
        partner = replace(partner, sealed=channel_list.seal(channels))
    if partner != former:
        write_register(PARTNERS, mirror.region, partner, author=f"region {mirror.region}")


def _valid_channels(offer: Offer, region: str) -> list[LentChannel]:
    by_name = {}
    for lent in offer["channels"][: channel_checks.CHANNELS_MAX]:
        try:
            by_name[lent["name"]] = _checked(lent)
        except AlertError as error:
            logger.debug("an alert channel of %s is left out: %s", region, error.message)
    return list(by_name.values())


def _checked(lent: LentChannel) -> LentChannel:
    """Return a channel with only the secrets of its kind; raises `AlertError`."""
    if not NAME_PATTERN.fullmatch(lent["name"]):
        raise AlertError(NAME_ERROR)
    if lent["kind"] not in ChannelKind.values or len(str(lent)) > CHANNEL_CHARS_MAX:
        raise AlertError("Its type is unknown, or it is too large.")
    secrets: Secrets = {}
    if lent["kind"] == ChannelKind.WEBHOOK:
        url, secret = lent["secrets"].get("url", ""), lent["secrets"].get("secret", "")
        place, secrets = channel_checks.check_webhook(url, secret), {"url": url, "secret": secret}
        if (name := lent["secrets"].get("format", "")) in SERVICES:
            secrets["format"] = name
    else:
        place = channel_checks.check_recipients(lent["place"].split(", "))
        if server := lent["secrets"].get("server"):
            has_address = re.fullmatch(r"[\w.:-]+", server["host"]) and server["sender"]
            if not has_address or not 0 < server["port"] <= PORT_MAX:
                raise AlertError("Its mail server is invalid.")
            secrets = {"server": server}
    return {**lent, "place": place, "secrets": secrets}


def set_enabled(channel: Channel, *, is_enabled: bool, author: str) -> None:
    """Turn a borrowed channel on or off in this region."""
    if partner := PARTNERS.read(channel.region):
        others = tuple(name for name in partner.turned_off if name != channel.name)
        partner = replace(partner, turned_off=others if is_enabled else (*others, channel.name))
        write_register(PARTNERS, channel.region, partner, author=author)


def settle_ended_mirrors() -> None:
    """Forget the channels of ended mirrors. A region that has taken over keeps them as its own."""
    for region, partner in _partners().items():
        active = mirror_terms.active_mirror_with(region)
        if active and active.mirror_id == partner.mirror_id:
            continue
        history = mirror_terms.mirror_history_with(region)
        # Otherwise the mirror has not reached this node yet.
        if any(mirror.mirror_id == partner.mirror_id for mirror in history):
            if mirror_terms.is_or_ended_as_main(active or history[-1]):
                _adopt(region, partner)
            write_register(PARTNERS, region, None, author="mirror")


def _adopt(region: str, partner: Partner) -> None:
    for lent in channel_list.lent_by(partner):
        own = channel_list.own_channels()
        channel = channel_choice.without_duplicates(channel_list.borrow(lent, region, partner), own)
        if channel.is_called and not channel.problem and len(own) < channel_checks.CHANNELS_MAX:
            name = channel_choice.free_name(lent["name"], [one.name for one in own])
            fields = ChannelFields(kind=channel.kind, place=channel.place, is_enabled=True)
            alert_registers.put_channel(name, fields, channel.secrets, f"region {region}")
            if (error := last_deliveries.error_of(channel)) is not None:
                last_deliveries.record(replace(channel, name=name), error)
