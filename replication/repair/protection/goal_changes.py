"""Previews and makes a change of the protection goal, for the admin, REST and the command line.

The *goal* says how many disks and nodes may fail without a loss of objects. A `PiecePlan` says with
which whole copies, or pieces of an erasure code, the region reaches a goal.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import TypedDict, Unpack

from django.conf import settings

from replication.log.errors import ControlError
from replication.repair.core import (
    copy_time,
    drive_sharing,
    drive_words,
    failure_margins,
    goal_words,
)
from replication.repair.core.goal_costs import Stored
from replication.repair.placement import map_versions, plan_room, scheme_changes, scheme_notices
from replication.repair.protection import (
    goal_status,
    member_drives,
    protection_goal,
    region_answers,
)
from replication.repair.protection.goal_status import WantedProtection
from rs3gw.bodies import body_holders, copy_counts
from rs3gw.bodies.body_holders import PlanInputs
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.bodies.core.schemes import Goal
from rs3gw.people import current_login
from rs3gw.storage.core import erasure_code
from rs3gw.storage.core.pieces import PARITY_MAX
from rs3gw.storage.disks import disk_list

FAILURES_MAX = PARITY_MAX
# The census has to see the plan, the new files, and then the drops.
ROUNDS_SECONDS = 20.0
PERMISSION = "cluster.change_node"


class LoweringNotConfirmed(ControlError):
    code = "Conflict"


class Asked(TypedDict, total=False):
    disks: int
    nodes: int | None
    copies_only: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class ProtectionChange:
    """What another protection would cost, and whether the region can give it."""

    before: WantedProtection
    after: WantedProtection
    is_change: bool
    is_lowering: bool
    written_bytes: int
    estimated_seconds: float
    notes: list[str]
    obstacle: str


def goal_for(**asked: Unpack[Asked]) -> Goal:
    """A number that is left out stays as it is. Coding is used unless it is declined each time."""
    now = goal_status.current_plan()
    nodes = asked.get("nodes", now.goal.nodes)
    disks = asked.get("disks", min(FAILURES_MAX, max(now.copies - 1, nodes or 0)))
    return Goal(disks=disks, nodes=nodes, copies_only=asked.get("copies_only", False))


def check_numbers(goal: Goal) -> None:
    if not all(0 <= number <= FAILURES_MAX for number in (goal.disks, goal.nodes or 0)):
        raise ControlError(f"From 0 to {FAILURES_MAX} disks or nodes may fail.")


def preview(goal: Goal) -> ProtectionChange:
    """Return what setting a goal would change and cost, and what prevents it; change nothing."""
    check_numbers(goal)
    before, after = body_holders.current_inputs(), scheme_changes.for_goal(goal)
    now, then, bodies = before.piece_plan(), after.piece_plan(), plan_room.stored_body_totals()
    is_change = goal != protection_goal.current()
    return ProtectionChange(
        before=goal_status.describe(before, bodies),
        after=goal_status.describe(after, bodies),
        is_change=is_change,
        is_lowering=then.copies < now.copies or then.node_copies < now.node_copies,
        written_bytes=bodies.to_write(then).size_bytes,
        estimated_seconds=_seconds(then, bodies),
        notes=list(filter(None, [scheme_notices.held_back(after), *_notes(then)])),
        obstacle=_obstacle(after, bodies) if is_change else "",
    )


def change(goal: Goal, *, author: str, allow_lowering: bool = False) -> ProtectionChange:
    """Store the goal; the workers then bring the bodies into its form."""
    found = preview(goal)
    if found.obstacle:
        raise ControlError(found.obstacle)
    if found.is_lowering and not allow_lowering:
        raise LoweringNotConfirmed(f"{lowering_warning(found)} Confirm it with allow_lowering.")
    if found.is_lowering:
        current_login.require_own_person("lower the protection")
    if found.is_change:
        decided = scheme_changes.for_goal(goal)
        protection_goal.store(goal, author=author)
        if decided.admitted:
            map_versions.store_piece_map(decided, author)
    elif not protection_goal.is_chosen():
        # The default becomes a choice, which settings no longer replace.
        protection_goal.store(goal, author=author)
    return found


def lowering_warning(found: ProtectionChange) -> str:
    """Return the warning for a change that lowers the protection."""
    return (
        f"This lowers the protection, and deletes copies or pieces. Wanted now: "
        f"{found.before.headline.lower()}. Wanted then: {found.after.headline.lower()}."
    )


def _seconds(plan: PiecePlan, bodies: Stored) -> float:
    missing = bodies.to_write(plan)
    if not missing.bodies:
        return 0.0
    seconds = copy_time.estimate_seconds_left(
        total=(missing.bodies, missing.size_bytes),
        done=(0, 0),
        worked_seconds=0,
        limit_bytes_per_second=settings.RS3GW_HEAL_BYTES_PER_SECOND,
    )
    return ROUNDS_SECONDS + round(seconds / max(1, len(plan.working_disks)))


def _notes(plan: PiecePlan) -> Iterator[str]:
    """Yield remarks on how a plan may differ from what a person expects."""
    yield from goal_words.remarks(plan)
    yield from drive_words.shared(disk_list.all_disks())
    yield from drive_sharing.remarks(member_drives.current())
    if region_answers.expected_margin(plan) != failure_margins.wanted(plan):
        yield f"Less will hold than is wanted: {region_answers.expected_text(plan)}."
    if uncounted := copy_counts.coverage().incomplete:
        yield f"The sizes may be too low: the files of {', '.join(uncounted)} are not counted yet."


def _obstacle(after: PlanInputs, bodies: Stored) -> str:
    """Return why a new goal cannot be set now, as a sentence; "" if it can."""
    plan = after.piece_plan()
    if reason := map_versions.why_not_changeable():
        return reason
    if missing := goal_words.what_to_add(plan):
        return " ".join([missing, *drive_words.shared(disk_list.all_disks())])
    if not plan.goal.copies_only:
        try:
            erasure_code.self_test()
        except erasure_code.CodeBroken as error:
            return f"{error} Protection by copies only works without it."
    # A full region may always ask for a protection that is no higher and takes no more room.
    is_higher = plan.node_copies > goal_status.current_plan().node_copies
    is_larger = bodies.final_bytes(plan) > bodies.used_bytes
    return plan_room.lack_of_room(after) if is_higher or is_larger else ""
