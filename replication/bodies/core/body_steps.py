"""Decides what a node does with its own copy of a body.

Tables and maps may be wrong, so `DROP` is only a proposal. The node first *marks* its copy, and
from then on confirms it to nobody. Then the other nodes read theirs, and `may_drop` counts their
answers. If several nodes drop the same body, those that confirmed it to the last one had not marked
theirs and never will. So enough copies stay, whatever each node believes.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, StrEnum, auto
from functools import cached_property

from replication.bodies.core.node_room import Room


class Step(StrEnum):
    # The body is exactly on its holders, or its copies do not matter.
    KEEP = "keep"
    # It is not, but this node can do nothing about that for now.
    WATCH = "watch"
    # This copy is spare as soon as the other nodes have fetched theirs.
    WAIT = "wait"
    FETCH = "fetch"
    SEND = "send"
    MOVE = "move"
    DROP = "drop"
    DELETE = "delete"
    # Delete the row of a file on a failed disk.
    FORGET = "forget"
    CHECK = "check"
    STAT = "stat"


class Use(Enum):
    NEEDED = auto()
    # Something refers to it, but wants no copies on the nodes: it is in a storage class, say.
    KEPT = auto()
    UNUSED = auto()


class Place(Enum):
    """Where this node has a body, by its table."""

    NOWHERE = auto()
    DATABASE = auto()
    DISK = auto()
    DRAINING_DISK = auto()
    FAILED_DISK = auto()
    REPLACED_DISK = auto()


COUNTED_PLACES = (Place.DATABASE, Place.DISK, Place.DRAINING_DISK)
_FAILED_PLACES = (Place.FAILED_DISK, Place.REPLACED_DISK)


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberState:
    """A member that was not given up. `is_known` is False until all of its table has been read."""

    zone: str
    room: Room
    is_up: bool = True
    is_known: bool = True
    is_leaving: bool = False
    is_under_maintenance: bool = False


@dataclass(frozen=True, kw_only=True)
class RegionState:
    """The region as the node `own` sees it; a `factor` of 0 wants a copy on every member."""

    own: str
    members: Mapping[str, MemberState]
    factor: int

    @cached_property
    def up(self) -> frozenset[str]:
        return frozenset(name for name, state in self.members.items() if state.is_up)


# Not frozen: the census makes several for each write.
@dataclass(slots=True, kw_only=True)
class BodyState:
    """What a node knows about a body.

    Attributes:
        nodes: Those whose tables have it on a working disk, this one included.
        order: The members that take bodies: its holders in the map, then their stand-ins.
        is_small: Whether it belongs in the database of every node.
        was_protected: Whether it has had all its copies, so that a new one is a rebuild or a move.
        requested: What an error or a job has asked for.
    """

    size_bytes: int
    use: Use
    place: Place
    nodes: frozenset[str]
    order: Sequence[str]
    is_small: bool = False
    was_protected: bool = False
    requested: Step | None = None


def decide(body: BodyState, region: RegionState) -> Step:
    if body.requested is Step.CHECK and body.place not in _FAILED_PLACES:
        return Step.CHECK
    step = _step_for_copies(body, region)
    if body.place is Place.DRAINING_DISK and step not in (Step.SEND, Step.DROP):
        return Step.MOVE
    is_free = step in (Step.KEEP, Step.WATCH, Step.WAIT) and body.place is Place.DISK
    if is_free and body.requested in (Step.MOVE, Step.STAT):
        return body.requested
    return step


def _step_for_copies(body: BodyState, region: RegionState) -> Step:
    is_here, has_failed = body.place in COUNTED_PLACES, body.place in _FAILED_PLACES
    if body.use is Use.UNUSED:
        return Step.DELETE if is_here else Step.FORGET if has_failed else Step.KEEP
    if body.place is Place.DATABASE:
        return Step.KEEP
    if region.members[region.own].is_leaving:
        return _step_when_leaving(body, region)
    if body.place is Place.FAILED_DISK and region.members[region.own].is_under_maintenance:
        return Step.WATCH
    if body.is_small or body.use is Use.KEPT:
        is_wanted = body.is_small or has_failed or body.requested is Step.FETCH
        return Step.FETCH if is_wanted and not is_here else Step.KEEP
    return _step_with_copy(body, region) if is_here else _step_without_copy(body, region)


def _step_when_leaving(body: BodyState, region: RegionState) -> Step:
    # A file on a failed disk may be the only copy, until a person gives that disk up.
    if body.place in (Place.NOWHERE, Place.REPLACED_DISK) or body.requested is not Step.SEND:
        return Step.WATCH
    return Step.SEND if _holders(body, region) else Step.WATCH


def _step_with_copy(body: BodyState, region: RegionState) -> Step:
    if is_settled(body, region):
        return Step.KEEP
    chosen = targets(body, region)
    states = [region.members[node] for node in (region.own, *chosen)]
    is_spare = region.own not in chosen and 0 < region.factor <= len(chosen)
    if not is_spare or not all(state.is_up and state.is_known for state in states):
        return Step.WATCH
    return Step.DROP if body.nodes.issuperset(chosen) else Step.WAIT


def _step_without_copy(body: BodyState, region: RegionState) -> Step:
    if is_settled(body, region) and body.requested is not Step.FETCH:
        return Step.KEEP
    has_failed, copies = body.place in _FAILED_PLACES, live_copies(body, region)
    is_loss_certain = has_failed or body.requested is Step.FETCH
    if is_loss_certain and not copies:
        return Step.FETCH
    chosen = targets(body, region)
    if region.own in chosen:
        is_handed_over = copies >= len(chosen) and any(
            state.is_leaving and state.is_up and node in body.nodes
            for node, state in region.members.items()
        )
        # While its table is filled, a node probably has its share, but not that of a lost node.
        is_missing = region.members[region.own].is_known or not body.nodes <= region.members.keys()
        is_due = is_missing and not is_handed_over
        return Step.FETCH if is_due or is_loss_certain else Step.WATCH
    if has_failed and is_protected(body, region):
        return Step.FORGET
    return Step.KEEP if is_settled(body, region) else Step.WATCH


def _holders(body: BodyState, region: RegionState) -> Sequence[str]:
    return body.order[: region.factor or None]


def wanted_copies(body: BodyState, region: RegionState) -> int:
    return max(1, len(_holders(body, region)))


def is_settled(body: BodyState, region: RegionState) -> bool:
    """Return whether only a change of the map or of a table can bring work for a body."""
    if body.place in _FAILED_PLACES:
        return False
    counted = body.nodes.intersection(region.members)
    return body.use is not Use.NEEDED or counted == frozenset(_holders(body, region))


def has_right_count(body: BodyState, region: RegionState) -> bool:
    """Like `is_settled`, but stand-ins count too: the body only waits for room on a holder."""
    has_enough = len(body.nodes.intersection(region.members)) == wanted_copies(body, region)
    return is_settled(body, region) or (has_enough and body.place not in _FAILED_PLACES)


def live_copies(body: BodyState, region: RegionState) -> int:
    return len(body.nodes & region.up)


def is_protected(body: BodyState, region: RegionState) -> bool:
    return live_copies(body, region) >= wanted_copies(body, region)


def room_for(body: BodyState, room: Room) -> int:
    """Return the bytes that a new copy may take: rebuilds and moves leave some to clients."""
    is_rebuild = body.was_protected and body.requested is not Step.FETCH and body.nodes
    return room.rebuild_bytes if is_rebuild else room.free_bytes


def targets(body: BodyState, region: RegionState, *, only_up: bool = False) -> list[str]:
    """Return the nodes that should have a body now: its holders, and stand-ins for full ones.

    A holder that is down is waited for, unless `only_up`. There are fewer nodes than wanted if too
    few have room.
    """
    members, holders = region.members, _holders(body, region)

    def can_keep(node: str) -> bool:
        state = members[node]
        # Two nodes must never each wait for the other. At worst both fetch, and one drops.
        is_exact = node == region.own or only_up
        room_bytes = room_for(body, state.room) if is_exact else state.room.certain_bytes
        has_room = body.size_bytes <= room_bytes
        if only_up and not state.is_up:
            return False
        if node in body.nodes:
            return True
        if node in holders:
            return has_room or not state.is_known or state.is_under_maintenance
        return has_room and state.is_up and (state.is_known or only_up)

    chosen = list(filter(can_keep, holders))
    if len(chosen) == len(holders):
        return chosen
    stand_ins = list(filter(can_keep, body.order[len(holders) :]))
    while stand_ins and len(chosen) < len(holders):
        zones = {members[node].zone for node in chosen}
        best = min(stand_ins, key=lambda n: (members[n].zone in zones, n not in body.nodes))
        stand_ins.remove(best)
        chosen.append(best)
    return chosen


def may_drop(body: BodyState, region: RegionState, confirmed: Collection[str]) -> bool:
    """Return whether a marked copy may go; the `confirmed` have read theirs since the mark."""
    return decide(body, region) is Step.DROP and set(confirmed).issuperset(targets(body, region))
