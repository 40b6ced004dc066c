"""Predicts when missing copies of objects will be rebuilt, or says what prevents that.

A `Tally` says how many *bodies* (the stored bytes of objects) have how many copies, and on which
nodes. These functions are pure; `protection_status` collects the facts for them.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from enum import StrEnum

from replication.repair.core import plan_texts
from replication.repair.core.room_for_copies import RoomCheck
from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.copy_tally import Tally
from rs3gw.common.units import format_duration

NAMED_MAX = 3
# Counting and reporting alone take this long.
SECONDS_MIN = 15.0
SECONDS_MAX = 3650 * 86_400.0
_NOT_MOVING = (
    "No repair has made progress in the last moments. If that lasts, check that each node runs "
    "`rs3gw worker` and has room on its disks."
)


class RepairState(StrEnum):
    NOT_NEEDED = "not_needed"
    NOT_COUNTED = "not_counted"
    NO_SOURCE = "no_source"
    NEEDS_NODE = "needs_node"
    NEEDS_DISK = "needs_disk"
    NO_ROOM = "no_room"
    PAUSED = "paused"
    FAILING = "failing"
    MAINTENANCE = "maintenance"
    WAITING = "waiting"
    RUNNING = "running"


@dataclass(frozen=True, slots=True)
class Outlook:
    state: RepairState
    sentence: str = ""
    ends_at: datetime | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class RepairFacts:
    """What the repair depends on.

    Attributes:
        bytes_per_second: The total rate of the repairs that make progress; 0 if there are none.
        down: The members that are down.
        rebuilds_at: When those of them that are still waited for will be given up.
        can_rebuild: Whether the others can hold all copies, and will ever give them up.
        lack: Which disks or nodes a protection goal lacks, as a sentence.
        paused: Members whose jobs with missing copies were paused or cancelled.
        problems: The last error of each member whose fetches fail.
    """

    now: datetime
    bytes_per_second: float
    down: frozenset[str] = frozenset()
    rebuilds_at: Mapping[str, datetime] = field(default_factory=dict)
    maintained: frozenset[str] = frozenset()
    can_rebuild: bool = True
    lack: str = ""
    with_failed_disks: frozenset[str] = frozenset()
    room: RoomCheck = RoomCheck()
    paused: frozenset[str] = frozenset()
    problems: Mapping[str, str] = field(default_factory=dict)
    has_outside_source: bool = False


def predict_repair(tally: Tally, facts: RepairFacts) -> Outlook:
    """Return the outlook of the bodies that will be the last to get their copies."""
    if obstacle := _missing_node(tally, facts) or _stopped_repair(facts):
        return obstacle
    starts_at = max([facts.now, *facts.rebuilds_at.values()])
    if starts_at == facts.now:
        return _running_repair(tally, facts)
    awaited = frozenset(facts.rebuilds_at)
    state, why = RepairState.WAITING, ""
    if awaited & facts.maintained:
        state, why = RepairState.MAINTENANCE, " (under maintenance)"
    sentence = (
        f"The region waits for {format_nodes(awaited)}{why} until {format_moment(starts_at)}. "
        "Then it rebuilds the copies."
    )
    return Outlook(state, sentence)


def _running_repair(tally: Tally, facts: RepairFacts) -> Outlook:
    """Estimate the end of a running repair from the missing bytes and the present rate."""
    if not facts.bytes_per_second:
        return Outlook(RepairState.RUNNING, _NOT_MOVING)
    wanted = tally.wanted_copies
    size_bytes = tally.perhaps_below(wanted).size_bytes + sum(
        load.size_bytes * (wanted - tally.copies_of(nodes))
        for nodes, load in tally.below(wanted).items()
    )
    seconds = min(SECONDS_MAX, max(SECONDS_MIN, size_bytes / facts.bytes_per_second))
    sentence = f"The repair takes about {format_duration(seconds)} more."
    return Outlook(RepairState.RUNNING, sentence, facts.now + timedelta(seconds=seconds))


def _missing_node(tally: Tally, facts: RepairFacts) -> Outlook | None:
    without_copy = tally.below(1)
    if without_copy and not facts.has_outside_source:
        holders = facts.down & holdings.nodes_in(frozenset[str]().union(*without_copy))
        cure = f"Start {format_nodes(holders)}" if holders else "Bring back any failed disk"
        sentence = (
            f"Objects without a copy cannot be rebuilt. {cure}, or restore them from a backup."
        )
        if holders:
            sentence += (
                " If a machine is dead, add its disks to another node: they keep their files."
            )
        return Outlook(RepairState.NO_SOURCE, sentence)
    if facts.down and not facts.can_rebuild:
        names = format_nodes(facts.down)
        sentence = f"Too few nodes are up to rebuild the copies. Start or replace {names}."
        return Outlook(RepairState.NEEDS_NODE, sentence)
    if facts.lack and facts.with_failed_disks:
        cure = f"Add a disk to {format_nodes(facts.with_failed_disks)}, or replace the failed one."
        return Outlook(RepairState.NEEDS_DISK, f"{facts.lack} {cure}")
    if facts.lack:
        state = (
            RepairState.NEEDS_NODE
            if len(tally.live) < tally.node_copies
            else RepairState.NEEDS_DISK
        )
        return Outlook(state, f"{facts.lack} Add that, or {plan_texts.LOWER}.")
    return None


def _stopped_repair(facts: RepairFacts) -> Outlook | None:
    if not facts.room.fits:
        start = f"Start {format_nodes(facts.down)}, add" if facts.down else "Add"
        sentence = f"{facts.room.sentence} {start} a disk or a node, or delete objects."
        return Outlook(RepairState.NO_ROOM, sentence)
    if facts.paused:
        sentence = (
            f"The repair was paused or cancelled on {format_nodes(facts.paused)}. Resume it "
            "there, or run `rs3gw rebalance` if it was cancelled."
        )
        return Outlook(RepairState.PAUSED, sentence)
    if facts.problems:
        node, problem = min(facts.problems.items())
        return Outlook(RepairState.FAILING, f"The repair fails on {node}: {problem.rstrip('.')}.")
    return None


def format_nodes(names: frozenset[str]) -> str:
    more = len(names) - NAMED_MAX
    return ", ".join(sorted(names)[:NAMED_MAX]) + (f" and {more} more" if more > 0 else "")


def format_moment(moment: datetime) -> str:
    return f"{moment:%Y-%m-%d %H:%M} UTC"
