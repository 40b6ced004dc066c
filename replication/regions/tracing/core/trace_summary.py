"""Summarises a report of `regions.tracing`: a headline, each place's state, each rule's reason."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from replication.core.events import ReplicationEvent
from replication.core.owed import HiddenBy, why_not_owed
from replication.core.rules import Rule, sort_by_priority
from replication.regions.tracing.core.key_locations import (
    DELETE_HELD,
    DeliveryPhase,
    DeliveryStatus,
    ServedKind,
    ServedVersion,
    is_delete_held,
    is_in_log,
    is_removed_copy,
)
from rs3gw.common import json_codec

Json = Mapping[str, Any]
NO_RESPONSE = "it does not answer"
NOT_CONFIRMED = "Not confirmed"
IN_TRANSIT_STATES = frozenset({DeliveryPhase.WAITING, DeliveryPhase.RETRY})


@dataclass(frozen=True, slots=True, kw_only=True)
class Explained:
    """The effect of one rule on a change.

    `is_chosen` if it sends the change. `reason` is why it does not, or a caveat if it does.
    """

    rule: str
    region: str
    is_chosen: bool
    reason: str = ""
    bucket: str = ""


def explain_rules(
    rules: Iterable[Rule], event: ReplicationEvent, *, own_region: str, hidden_by: HiddenBy
) -> list[Explained]:
    """Return what each rule, of any bucket, does with a change, by priority."""
    chosen: dict[str, str] = {}
    explained = []
    for rule in sort_by_priority(rules):
        reason = why_not_owed(rule, event, own_region=own_region, hidden_by=hidden_by)
        if not reason and rule.region in chosen:
            reason = f"the rule {chosen[rule.region]} takes precedence"
        is_chosen = not reason
        if is_chosen:
            chosen[rule.region] = rule.name
            reason = "it is paused, so its changes wait" if rule.is_paused else ""
        explained.append(
            Explained(
                rule=rule.name,
                region=rule.region,
                is_chosen=is_chosen,
                reason=reason,
                bucket=rule.bucket,
            )
        )
    return explained


@dataclass(frozen=True, slots=True, kw_only=True)
class Place:
    """The state of the key on a node or in a region.

    Attributes:
        tone: `ok`, `warn`, `bad`, `info` or `off`.
        served: What readers get there; None for nothing, or if it does not answer.
        why: Why that is not the newest version, as a clause.
        leg: The delivery of the newest version to this place.
    """

    name: str
    state: str
    tone: str
    served: ServedVersion | None = None
    why: str = ""
    rule: str = ""
    leg: DeliveryStatus | None = None
    has_newest: bool = False

    @property
    def is_moving(self) -> bool:
        """Return whether the newest version is in transit there, with no action needed."""
        return self.leg is not None and self.leg.state in IN_TRANSIT_STATES and not self.has_newest


@dataclass(frozen=True, slots=True, kw_only=True)
class Summary:
    """The summary of a trace, for display.

    Attributes:
        headline: Where the key is missing and why; where it is if nothing is wrong.
        about: The region that the headline is about, if any.
        regions: The remote regions that rules of the bucket name.
        is_moving: Whether a change is in transit.
    """

    headline: str
    tone: str
    about: Place | None
    nodes: tuple[Place, ...]
    regions: tuple[Place, ...]
    is_moving: bool


def deliveries_by_region(
    newest: ServedVersion | None, events: Iterable[Json]
) -> dict[str, DeliveryStatus]:
    """Return the newest version's delivery status for each region, as its sender reports it."""
    legs: dict[str, DeliveryStatus] = {}
    for event in events:
        if newest is None or (event.get("actor"), event.get("seq")) != newest.dot:
            continue
        for destination in event["destinations"]:
            name = str(destination["destination"])
            is_first = name not in legs or legs[name].state is DeliveryPhase.NOT_MEANT
            if destination["kind"] == "region" and is_first:
                legs[name] = DeliveryStatus.from_json(destination)
    return legs


def newest_local_version(report: Json) -> ServedVersion | None:
    """Return the newest version that a node of this region serves."""
    members = [_parse_served_version(place) for place in report["members"]]
    return max((s for s in members if s is not None), key=ServedVersion.order_key, default=None)


def summarise(report: Json) -> Summary:
    """Summarise the result of `replication.regions.tracing.key_trace.trace`."""
    newest = newest_local_version(report)
    legs = deliveries_by_region(newest, report["events"])
    nodes = tuple(_node_state(place, newest) for place in report["members"])
    rules = [rule for rule in report["rules"] if rule["bucket"] == report["bucket"]]
    regions = tuple(
        _region_state(place, newest, legs.get(place["name"]), rules) for place in report["regions"]
    )
    headline, tone, about = _headline(newest, nodes, regions)
    is_moving = any(one.is_moving for one in regions) or any(one.tone == "warn" for one in nodes)
    return Summary(
        headline=headline, tone=tone, about=about, nodes=nodes, regions=regions, is_moving=is_moving
    )


def _parse_served_version(place: Json) -> ServedVersion | None:
    return None if place["served"] is None else json_codec.decode(ServedVersion, place["served"])


def _node_state(place: Json, newest: ServedVersion | None) -> Place:
    served = _parse_served_version(place)
    base = Place(name=place["name"], state="Nothing", tone="off", served=served)
    if place["problem"]:
        why = "" if place["problem"] == NO_RESPONSE else place["problem"]
        return replace(base, state="No answer", tone="bad", why=why)
    if newest is None:
        return base
    if served is not None and served.dot == newest.dot:
        return replace(base, state=_version_label(served), tone="ok", has_newest=True)
    return replace(base, state="Not received yet", tone="warn")


def _version_label(served: ServedVersion) -> str:
    return "This version" if served.kind is ServedKind.OBJECT else "Deleted"


def _region_state(
    place: Json, newest: ServedVersion | None, leg: DeliveryStatus | None, rules: Sequence[Json]
) -> Place:
    served, name = _parse_served_version(place), str(place["name"])
    chosen = [rule for rule in rules if rule["region"] == name and rule["is_chosen"]]
    candidates = chosen or [rule for rule in rules if rule["region"] == name]
    base = Place(
        name=name,
        state="Nothing",
        tone="off",
        served=served,
        rule=str(candidates[0]["rule"]) if candidates else "",
        leg=leg,
    )
    pending = str(place.get("pending", ""))
    is_removed = is_removed_copy(served, newest)
    if served is not None and (newest is None or served.dot == newest.dot) and not is_removed:
        if pending and served.kind is ServedKind.OBJECT:
            return replace(base, state=NOT_CONFIRMED, tone="warn", why=pending)
        return replace(base, state=_version_label(served), tone="ok", has_newest=True)
    if newest is None:
        return replace(base, why=place["problem"])
    if served is not None and served.order_key() > newest.order_key():
        if served.kind is not ServedKind.OBJECT:
            return replace(base, state="Deleted there", tone="info", why="it was deleted there")
        return replace(base, state="Newer version", tone="info", why="it was written elsewhere")
    if chosen and is_delete_held(
        newest, served, leg, holds_deletes=bool(place.get("holds_deletes"))
    ):
        return replace(base, state="Delete is held", tone="warn", why=DELETE_HELD)
    if pending and not is_in_log(leg):
        return replace(
            base,
            state=NOT_CONFIRMED if place["problem"] else "On its way",
            tone="warn",
            why=pending,
        )
    if leg is None or leg.state is DeliveryPhase.NOT_MEANT:
        return _state_without_delivery(base, place, chosen, candidates)
    return _state_with_delivery(base, place, leg)


def _state_without_delivery(
    base: Place, place: Json, chosen: Sequence[Json], candidates: Sequence[Json]
) -> Place:
    """Return the state of a region to which no change is in transit."""
    if chosen and place["problem"]:
        # An event that has left the log was delivered; otherwise the region would be marked as
        # needing a new copy.
        return replace(base, state="Unknown", why=place["problem"])
    if chosen:
        return replace(base, state="Missing", tone="bad", why="it was sent, but is no longer there")
    why = (
        f"the rule excludes it: {candidates[0]['reason']}"
        if candidates
        else "no rule sends it there"
    )
    return replace(base, state="Excluded by rule", why=why)


def _state_with_delivery(base: Place, place: Json, leg: DeliveryStatus) -> Place:
    if leg.state is DeliveryPhase.PARKED:
        return replace(base, state="Needs you", tone="bad", why=leg.explanation)
    if leg.state is DeliveryPhase.SKIPPED:
        return replace(
            base, state="Given up", tone="warn", why=f"it was given up: {leg.explanation}"
        )
    if leg.state is DeliveryPhase.DELIVERED:
        if place["problem"]:
            return replace(base, state="Delivered", tone="ok", has_newest=True)
        why = "it arrived there, but has not reached every node yet or was deleted since"
        return replace(base, state="Delivered", tone="info", why=why)
    why = leg.explanation or "it is waiting in the queue"
    return replace(base, state="On its way", tone="warn", why=why)


def _headline(
    newest: ServedVersion | None, nodes: Sequence[Place], regions: Sequence[Place]
) -> tuple[str, str, Place | None]:
    """Return the one sentence, its tone, and the region that it is about."""
    if newest is None:
        having = [place.name for place in regions if place.served is not None]
        if having:
            return f"Only in {_join_names(having)}: no node of this region has it", "warn", None
        return "No node of this region has this key", "off", None
    for tone in ("bad", "warn"):
        for place in regions:
            if place.tone == tone and not place.has_newest:
                return _missing_headline(place), tone, place
        silent = [node.name for node in nodes if node.tone == tone]
        if silent:
            verb = "did not answer" if tone == "bad" else "did not receive it yet"
            count = sum(node.has_newest for node in nodes)
            return f"On {count} of {len(nodes)} nodes: {_join_names(silent)} {verb}", "warn", None
    for place in regions:
        if place.why and not place.has_newest:
            return _missing_headline(place), "info", place
    where = _join_names(["this region", *(place.name for place in regions)])
    if newest.kind is not ServedKind.OBJECT:
        return f"Deleted everywhere: in {where}", "ok", None
    return f"Everywhere it should be: in {where}", "ok", None


def _missing_headline(place: Place) -> str:
    if place.state == NOT_CONFIRMED:
        return f"Not confirmed in {place.name} yet: {place.why}"
    if place.is_moving:
        return f"Not in {place.name} yet: {place.why}"
    if place.served is not None and place.served.kind is ServedKind.OBJECT:
        return f"{place.name} has another version, because {place.why}"
    return f"Not in {place.name}, because {place.why}"


def _join_names(names: Sequence[str]) -> str:
    return names[0] if len(names) == 1 else f"{', '.join(names[:-1])} and {names[-1]}"
