"""Builds the sentences that describe a protection goal: its aim, its form, and what it lacks.

The *goal* says how many disks and nodes may fail. A `PiecePlan` says with which whole copies, or
pieces of an erasure code, the region reaches the goal.
"""

from collections.abc import Iterator

from replication.repair.core import plan_texts
from rs3gw.bodies.core import piece_room
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.common.units import format_size_with_unit
from rs3gw.storage.core.pieces import CODED_BYTES_MIN


def counted(number: int, noun: str) -> str:
    return f"{number or 'no'} {noun}{'s' if number > 1 else ''}"


def protection(plan: PiecePlan) -> str:
    """Return a headline for the protection that a plan aims at.

    The protection that holds at present may be lower; `may_fail_answer` describes that.
    """
    return f"Protection against {plan_texts.failures(plan)}" if plan.copies > 1 else "No protection"


def form(plan: PiecePlan) -> str:
    copies = plan_texts.copies(plan)
    if plan.scheme is None:
        return f"Each object is kept as {copies}."
    return (
        f"Objects from {format_size_with_unit(CODED_BYTES_MIN)} are coded {plan.scheme}, at "
        f"{float(plan.scheme.cost):.3g} times their size. Smaller ones stay {copies}."
    )


def what_to_add(plan: PiecePlan) -> str:
    """Return "" if the working nodes and disks are enough."""
    working = piece_room.working(plan)
    disks = sum(len(one.disks) or 1 for one in working)
    needs = (("node", plan.node_copies, len(working)), ("disk", plan.copies, disks))
    return " ".join(
        f"To survive the loss of {counted(needed - 1, noun)}, the region needs {needed} that "
        f"store objects, and it has {present}. Add {counted(needed - present, noun)}."
        for noun, needed, present in needs
        if present < needed
    )


def remarks(plan: PiecePlan) -> Iterator[str]:
    """Yield why a plan may differ from what a person expects."""
    goal = plan.goal
    if goal.disks < plan.copies - 1:
        disks = counted(plan.copies - 1, "disk")
        yield f"A node fails with its disks, so the protection also covers {disks}."
    if goal.nodes == 0 and len(plan.machines) == 1:
        yield "With nodes set to 0, no node may fail even after others have joined."
    if goal.copies_only or plan.copies == 1:
        return
    if diskless := [one.node_id for one in plan.machines if not one.disks]:
        yield (
            f"No pieces go to {', '.join(diskless)}: a node that stores its objects at an S3 "
            "endpoint keeps only whole copies, and counts as one disk."
        )
    if plan.scheme is None and plan.best_scheme is None:
        yield "No code saves space on these disks. Coding begins by itself when there are enough."
