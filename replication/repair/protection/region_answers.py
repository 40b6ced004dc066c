"""Gives the two summaries of a region's safety: what may fail, and how much room is left.

The admin, the REST API and the command line all get these answers here, so that they agree. This
module collects the facts from the counts of copies, the disks' reports and the membership. The pure
modules `core.may_fail_answer` and `core.failure_margins` compute the figures and the sentences.
"""

from typing import TypedDict

from cluster import selectors as cluster
from replication.log.writes import durability_report
from replication.repair.core import failure_margins, may_fail_answer
from replication.repair.core.failure_margins import Margin
from replication.repair.core.may_fail_answer import FailureFacts, MayFail
from replication.repair.core.room_answer import RoomLeft
from replication.repair.healing import disk_reports
from replication.repair.protection import goal_status, member_drives, protection_status
from replication.repair.protection.protection_status import CountedProtection
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.common.slots import Slot
from rs3gw.storage.core.disk_states import DiskState

# Returns how much room the region has left. A `Slot` is a callback that `rs3gw.wiring` connects.
# This one asks the other nodes for their space, and waits briefly for their answers.
room_left: Slot[[], RoomLeft] = Slot()


class Answers(TypedDict):
    """What may fail and how much room is left, under their names in pages and REST responses."""

    may_fail: MayFail
    room_left: RoomLeft


def current(protection: CountedProtection | None = None) -> Answers:
    """Return what may fail and how much room is left.

    A caller that has already counted the `protection` passes it, so that it is not counted again.
    """
    return {"may_fail": may_fail(protection), "room_left": room_left()}


def may_fail(protection: CountedProtection | None = None) -> MayFail:
    """Return how many further disks and nodes may fail now, without asking any other node.

    Args:
        protection: The present counts of degraded and unreadable objects, if the caller has them.
    """
    protection = protection or protection_status.current()
    problems = [
        (node_id, disk) for node_id, own in disk_reports.problems_by_node().items() for disk in own
    ]
    has_failed_disks = any(disk["has_failed"] for _, disk in problems)
    facts = FailureFacts(
        tally=protection.tally,
        plan=goal_status.current_plan(),
        sharing=member_drives.current(),
        durability=durability_report.current(),
        has_failures=has_failed_disks or bool(protection.degraded_objects),
        unreadable_objects=protection.unreadable_objects or 0,
        is_exact=protection.is_exact,
        # The nodes that count towards majorities, but cannot be sent requests now.
        silent_nodes=frozenset(
            node.node_id for node in cluster.peers() if node.is_counted and not node.is_routable
        ),
        with_silent_disks=frozenset(
            node_id
            for node_id, disk in problems
            if disk["kind"] == DiskState.HANGING or disk.get("is_being_read")
        ),
    )
    return may_fail_answer.answer(facts)


def expected_margin(plan: PiecePlan | None = None) -> Margin:
    """Return how many disks and nodes may fail once all objects are stored according to a plan.

    By default the plan is the region's present plan.
    """
    return failure_margins.expected(plan or goal_status.current_plan(), member_drives.current())


def expected_text(plan: PiecePlan | None = None) -> str:
    """Return the result of `expected_margin` in words, such as "2 disks may fail"."""
    plan = plan or goal_status.current_plan()
    has_other_nodes = len(plan.machines) > 1
    return may_fail_answer.margin_text(expected_margin(plan), has_other_nodes=has_other_nodes)
