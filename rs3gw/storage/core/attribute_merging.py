"""Changed attributes of a version, and which of two changes wins."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.core.siblings import Stamp

TAGGING = "tagging"
ACL = "acl"
RETENTION = "retention"
LEGAL_HOLD = "legal_hold"
NAMES = (TAGGING, ACL, RETENTION, LEGAL_HOLD)
TIER = "tier"
KEPT = "kept"
# Each region has its own values of these.
REGIONAL = (TIER, KEPT)
COMPLIANCE = "COMPLIANCE"


@dataclass(frozen=True, slots=True)
class TierMark:
    """The value of `TIER`: the location of a version's bytes.

    Attributes:
        move: How often the bytes were moved; the mark with the higher number wins.
        uid: Id of the storage class that is called `name`; "" for the disks of the nodes.
    """

    move: int
    uid: str = ""
    name: str = ""

    def to_json(self) -> dict[str, Any]:
        return {"move": self.move} | ({"uid": self.uid, "name": self.name} if self.uid else {})

    @classmethod
    def from_json(cls, value: Mapping[str, Any]) -> TierMark:
        return cls(int(value.get("move", 0)), str(value.get("uid", "")), str(value.get("name", "")))


@dataclass(frozen=True, slots=True)
class Attribute:
    """One attribute of a version, and when it was set.

    Attributes:
        name: One of `NAMES` or `REGIONAL`.
        value: The tags; the access list as JSON; `mode` and `until` of a retention, both missing
            when there is none, and `floor`; `hold`, ON or OFF.
    """

    name: str
    value: Mapping[str, Any]
    stamp: Stamp


def last_tag_change_hlc(changes: Iterable[Attribute]) -> int:
    """Return when the tags of a version were last changed; 0 if they never were."""
    return max((one.stamp.hlc for one in changes if one.name == TAGGING), default=0)


def retention_value(mode: str, until: str, current: Mapping[str, Any]) -> dict[str, str]:
    """Return the value of a retention that follows `current`; "" and "" for none.

    Its `floor` is the latest date of any compliance retention so far. Of two concurrent retentions
    the one with the later floor wins, so a compliance period never gets shorter.
    """
    floor = max(str(current.get("floor", "")), until if mode == COMPLIANCE else "")
    value = {"mode": mode, "until": until, "floor": floor}
    return {name: text for name, text in value.items() if text}


def supersedes(incoming: Attribute, current: Attribute) -> bool:
    """Return whether `incoming` wins against `current`; the order is total."""
    return _precedence_key(incoming) > _precedence_key(current)


def _precedence_key(attribute: Attribute) -> tuple[str, int, tuple[int, int, int]]:
    floor = str(attribute.value.get("floor", "")) if attribute.name == RETENTION else ""
    move = TierMark.from_json(attribute.value).move if attribute.name == TIER else 0
    return floor, move, attribute.stamp.order_key()


def apply_attributes(headers: ObjectHeaders, attributes: Iterable[Attribute]) -> ObjectHeaders:
    """Return the headers of a version with these attributes set."""
    for attribute in attributes:
        value = attribute.value
        if attribute.name == TAGGING:
            headers = replace(headers, tags={str(k): str(v) for k, v in value.items()})
        elif attribute.name == ACL:
            headers = replace(headers, acl=dict(value))
        elif attribute.name == RETENTION:
            rest = {name: text for name, text in headers.lock.items() if name == "hold"}
            headers = replace(headers, lock={**rest, **{k: str(v) for k, v in value.items()}})
        elif attribute.name == LEGAL_HOLD:
            headers = replace(headers, lock={**headers.lock, "hold": str(value.get("hold", ""))})
        elif attribute.name == TIER:
            headers = replace(headers, tier=TierMark.from_json(value).name)
        elif attribute.name == KEPT:
            headers = replace(headers, kept=dict(value))
    return headers
