"""Describes the wanted protection: what it is, what it costs, and what it does not cover.

The protection *goal* says how many disks and nodes may fail. A `PiecePlan` says with which whole
copies, or pieces of an erasure code, the region reaches the goal.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Protocol

from cluster.conf import default_write_mode
from cluster.core.config import ReplicationMode
from replication.log.core.durability import Layout, promise
from replication.log.writes import bucket_consistency
from replication.log.writes.write_modes import current_layout
from replication.repair.core import drive_words, goal_costs, goal_words, room_answer
from replication.repair.core.goal_costs import Stored
from replication.repair.core.goal_words import counted
from replication.repair.placement import plan_room, scheme_changes, scheme_notices
from replication.repair.protection import member_drives, protection_goal
from rs3gw.bodies import body_holders, copy_counts
from rs3gw.bodies.body_holders import PlanInputs
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.bodies.core.schemes import BY_FACTOR, Goal
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.slots import Slot
from rs3gw.storage.disks import disk_devices, disk_list


class IndexBackup(Protocol):
    """The state of the copies of this node's index (its database of objects) on its own disks."""

    @property
    def is_current(self) -> bool: ...

    @property
    def problem(self) -> str: ...

    @property
    def spare_drives(self) -> int | None: ...

    def not_covered(self) -> Iterator[str]: ...


index_backup: Slot[[], IndexBackup | None] = Slot()


@dataclass(frozen=True, slots=True, kw_only=True)
class WantedProtection:
    """The failures that the region is meant to survive, and what that costs.

    The protection that holds at present may be lower.
    """

    headline: str
    detail: str
    is_set: bool
    disks: int
    nodes: int
    follows_factor: bool
    copies_only: bool
    scheme: str
    small_bytes: int
    large_bytes: int
    used_bytes: int
    final_bytes: int
    capacity_bytes: int | None
    shortfall: str
    held_back: str
    not_covered: list[str]


def current() -> WantedProtection:
    return describe(body_holders.current_inputs(), plan_room.stored_body_totals())


def current_plan() -> PiecePlan:
    """Return the present plan. Without a goal, the plan describes the replication factor."""
    return body_holders.current_plan().protection or body_holders.current_inputs().piece_plan()


def plan_for(goal: Goal) -> PiecePlan:
    """Return the plan that the region would have with another goal."""
    return scheme_changes.for_goal(goal).piece_plan()


@cached_while_quiet
def has_pieces_without_goal() -> bool:
    """Return whether the region has erasure-coded pieces although no goal is set.

    That happens when an index from before the goal is restored beside the disks.
    """
    return protection_goal.current() is None and copy_counts.has_pieces()


def describe(inputs: PlanInputs, bodies: Stored) -> WantedProtection:
    """Describe the protection that these inputs ask for, given the sizes of the stored bodies."""
    plan = inputs.piece_plan()
    return WantedProtection(
        headline=goal_words.protection(plan),
        detail=goal_words.form(plan),
        is_set=plan.goal is not BY_FACTOR,
        disks=plan.copies - 1,
        nodes=plan.node_copies - 1,
        follows_factor=plan.goal.nodes is None,
        copies_only=plan.goal.copies_only,
        scheme=str(plan.scheme or ""),
        small_bytes=bodies.small_bytes,
        large_bytes=bodies.large_bytes,
        used_bytes=bodies.used_bytes,
        final_bytes=bodies.final_bytes(plan),
        capacity_bytes=goal_costs.capacity_bytes(
            room_answer.with_fair_shares(plan, member_drives.current()), goal_costs.large_form(plan)
        ),
        shortfall=goal_words.what_to_add(plan) if plan.copies > 1 else "",
        held_back=scheme_notices.held_back(inputs),
        not_covered=[*_not_covered(plan), *_drives_not_covered()] if plan.copies > 1 else [],
    )


def _not_covered(plan: PiecePlan) -> Iterator[str]:
    """Yield a sentence for each kind of failure against which a plan does not protect."""
    now = current_layout()
    if backup := index_backup():
        yield from backup.not_covered()
    if now.members == 1:
        return
    layout = Layout(members=now.members, plan=now.plan, replication_factor=plan.factor)
    nodes = plan.node_copies - 1
    for mode in sorted({default_write_mode(), *bucket_consistency.own_write_modes().values()}):
        promised = promise(mode, layout)
        if promised.acknowledged_bodies < plan.copies:
            yield (
                f"A write in its first moments: in {mode} mode, it is answered once it is on "
                f"{counted(promised.acknowledged_bodies, 'node')}."
            )
        if promised.nodes_without_refusing_writes < nodes:
            cure = f" That takes {2 * nodes + 1} nodes." if mode == ReplicationMode.QUORUM else ""
            yield f"Writing in {mode} mode with {counted(nodes, 'node')} down.{cure}"


def _drives_not_covered() -> Iterator[str]:
    disks = disk_list.all_disks()
    yield from drive_words.not_covered(disks, disk_devices.beside_data_directory())
