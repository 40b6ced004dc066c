"""Answers two questions about a region (a cluster): what may still fail, and how much room is left.

The admin, the REST API and the command line all get these answers here, so that they agree. This
module only collects the facts. `may_fail_answer` and `failure_margins` compute the figures and the
sentences.

`may_fail` describes the objects as they are stored now. `expected_margin` and `expected_text`
describe the time when all objects are stored as a plan wants. A plan (`PiecePlan`) has the wanted
number of whole copies or erasure-coded pieces, and the nodes (`machines`) that are to store them.
An object with fewer copies or pieces than that is *degraded*.

A *disk* is a storage folder of a node, and a *drive* is the hardware beneath it.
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

# `room_left()` returns how much room the region has left. It asks the other nodes for their space,
# and waits briefly for their answers. A `Slot` is a callback that is connected at startup:
# `rs3gw.wiring` connects this one to `rs3gw.usage.room_left.current`.
room_left: Slot[[], RoomLeft] = Slot()


class Answers(TypedDict):
    """What may fail and how much room is left, under their names in pages and REST responses."""

    may_fail: MayFail
    room_left: RoomLeft


def current(protection: CountedProtection | None = None) -> Answers:
    """Return what may fail and how much room is left.

    Args:
        protection: The result of `protection_status.current()`, which counts the degraded and the
            unreadable objects. A caller that already has it passes it, to save a second count.
    """
    return {"may_fail": may_fail(protection), "room_left": room_left()}


def may_fail(protection: CountedProtection | None = None) -> MayFail:
    """Return how many further disks and nodes may fail now, without asking any other node.

    Args:
        protection: The result of `protection_status.current()`, if the caller already has it.
    """
    protection = protection or protection_status.current()
    disk_problems = [
        (node_id, problem)
        for node_id, problems in disk_reports.problems_by_node().items()
        for problem in problems
    ]
    has_failed_disks = any(problem["has_failed"] for _, problem in disk_problems)
    # A node is silent if it counts towards the region's majorities (`is_counted`), but cannot be
    # sent requests now.
    silent_nodes = frozenset(
        node.node_id for node in cluster.peers() if node.is_counted and not node.is_routable
    )
    # A disk is silent if it hangs, or if its node still scans it for its files (`is_being_read`).
    nodes_with_silent_disks = frozenset(
        node_id
        for node_id, problem in disk_problems
        if problem["kind"] == DiskState.HANGING or problem.get("is_being_read")
    )
    # Only after a failure can the shares of the node's key allow less than the objects do.
    index = goal_status.index_backup() if has_failed_disks and not cluster.peers() else None
    facts = FailureFacts(
        # The counted copies and pieces of all objects.
        tally=protection.tally,
        plan=goal_status.current_plan(),
        # Which nodes share a machine or a drive, and so fail together.
        sharing=member_drives.current(),
        # How many nodes must confirm a write, and how many nodes are down.
        durability=durability_report.current(),
        has_failures=has_failed_disks or bool(protection.degraded_objects),
        # The number is None while the objects have not been counted.
        unreadable_objects=protection.unreadable_objects or 0,
        # Whether `unreadable_objects` is a count, and not an estimate.
        is_exact=protection.is_exact,
        silent_nodes=silent_nodes,
        with_silent_disks=nodes_with_silent_disks,
        spare_drives=index.spare_drives if index else None,
    )
    return may_fail_answer.answer(facts)


def expected_margin(plan: PiecePlan | None = None) -> Margin:
    """Return how many disks and nodes may fail once all objects are stored according to a plan.

    By default the plan is the region's present plan.
    """
    plan = plan or goal_status.current_plan()
    shared_hardware = member_drives.current()
    return failure_margins.expected(plan, shared_hardware)


def expected_text(plan: PiecePlan | None = None) -> str:
    """Return the result of `expected_margin` in words, such as "2 disks may fail"."""
    plan = plan or goal_status.current_plan()
    has_other_nodes = len(plan.machines) > 1
    return may_fail_answer.margin_text(expected_margin(plan), has_other_nodes=has_other_nodes)
