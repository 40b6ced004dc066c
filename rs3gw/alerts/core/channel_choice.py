"""Chooses the channels of an alert, among this region's own and those of a mirror's partner."""

import hashlib
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from typing import NotRequired, TypedDict

from rs3gw.alerts.core.alert_rules import Rule
from rs3gw.alerts.core.service_formats import JSON
from rs3gw.conditions.core import declared

NAME_CHARS_MAX = 63
HASH_DIGITS = 8
# Both regions of a mirror measure these alike, so only the region of a channel reports them.
SAME_IN_BOTH_REGIONS = frozenset(
    one.id for one in (declared.QUOTA_USED, declared.OPEN_CONFLICTS, declared.TWO_MAIN_REGIONS)
)


class ServerFields(TypedDict):
    sender: str
    host: str
    port: int
    user: str
    password: str
    is_secure: bool
    becomes_secure: bool


class Secrets(TypedDict):
    """Address, secret and format of a webhook, or the server that a mail channel has brought."""

    url: NotRequired[str]
    secret: NotRequired[str]
    format: NotRequired[str]
    server: NotRequired[ServerFields]


@dataclass(frozen=True, slots=True, kw_only=True)
class Channel:
    """A channel that this region calls.

    Attributes:
        place: The host of a webhook, or mail addresses.
        region: The other region that it belongs to; "" for one of this region.
        skipped_rules: The rules that its region sends to other channels only.
        same_as: The channel of this region that is called instead.
        problem: Why it cannot work, as far as that is known without calling it.
    """

    name: str
    kind: str
    place: str
    secrets: Secrets = field(repr=False)
    is_enabled: bool = True
    region: str = ""
    skipped_rules: tuple[str, ...] = ()
    same_as: str = ""
    problem: str = ""

    @property
    def recipients(self) -> list[str]:
        return [self.secrets["url"]] if "url" in self.secrets else self.place.split(", ")

    @property
    def format(self) -> str:
        return self.secrets.get("format", JSON) if "url" in self.secrets else ""

    @property
    def is_called(self) -> bool:
        return self.is_enabled and not self.same_as


def borrowed_name(name: str, region: str) -> str:
    """Return the name of another region's channel here. No own channel has an @ in its name."""
    full = f"{name}@{region}"
    if len(full) <= NAME_CHARS_MAX:
        return full
    digest = hashlib.sha256(full.encode()).hexdigest()[:HASH_DIGITS]
    return f"{name[: NAME_CHARS_MAX - HASH_DIGITS - 1]}@{digest}"


def free_name(wanted: str, taken: Collection[str]) -> str:
    numbered = (f"{wanted[: NAME_CHARS_MAX - 4]}-{number}" for number in range(2, len(taken) + 2))
    return next(name for name in (wanted, *numbered) if name not in taken)


def without_duplicates(borrowed: Channel, own: Sequence[Channel]) -> Channel:
    """Return another region's channel without the recipients that this region calls anyway."""
    fold = str if "url" in borrowed.secrets else str.lower
    working = [channel for channel in own if channel.is_enabled and not channel.problem]
    called_by = {fold(one): channel.name for channel in working for one in channel.recipients}
    left = [one for one in borrowed.recipients if fold(one) not in called_by]
    if not left:
        return replace(borrowed, same_as=called_by[fold(borrowed.recipients[0])], problem="")
    return borrowed if left == borrowed.recipients else replace(borrowed, place=", ".join(left))


def channels_for_rule(
    rule: Rule, known: Sequence[Channel], lost_regions: Collection[str]
) -> list[Channel]:
    is_reported_there = rule.measure in SAME_IN_BOTH_REGIONS
    return [
        channel
        for channel in known
        if channel.is_called and rule.name not in channel.skipped_rules
        if not rule.channels or channel.name in rule.channels
        if not (is_reported_there and channel.region and channel.region not in lost_regions)
    ]
