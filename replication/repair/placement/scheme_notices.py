"""Writes the messages about a change of scheme that waits for room, or that a join would cause.

The *scheme* is the erasure code, or the whole copies, in which the region keeps large objects. A
new node or a new protection goal can call for another scheme. `scheme_changes` holds such a change
back until it fits on the disks, and this module explains that to the operator.

`PlanInputs` has all that a placement plan is computed from. In this module, `now` and `plan` are
the present inputs and their plan, and `then` is the plan after the change. A plan survives the loss
of `copies - 1` disks, or of `node_copies - 1` nodes.

A node gets data only after the region has *admitted* it, that is, has found room for the change
that the node causes. Until then the node is one of the `waiting_nodes`.
"""

from collections.abc import Mapping
from dataclasses import replace

from cluster.core import disk_labels
from cluster.core.node import LABEL_DISKS, LABEL_WEIGHT
from replication.repair.core import goal_costs, plan_texts
from replication.repair.placement import plan_room, scheme_changes
from replication.repair.placement.plan_room import NewRooms
from rs3gw.bodies import body_holders, copy_counts
from rs3gw.bodies.body_holders import PlanInputs
from rs3gw.bodies.core import admissions
from rs3gw.bodies.core.body_placement import NodeView, Weighing, parse_weight
from rs3gw.bodies.core.node_room import UNLIMITED, Room
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.common.units import format_bytes
from rs3gw.storage.disks import disk_reserve


def held_back(now: PlanInputs | None = None, rooms: NewRooms = None) -> str:
    """Return a message about the change that waits for room; "" if no change waits.

    The message says what waits and why, how objects are stored meanwhile, and what the operator can
    do.

    Args:
        rooms: The space of nodes that have not joined yet.
    """
    now = now or body_holders.current_inputs()
    if now.admitted is None:
        return ""
    best = scheme_changes.wanted(now)
    if not scheme_changes.is_change(now, best):
        return ""
    if not (lack := plan_room.lack_of_room(best, now, rooms)):
        return ""
    plan, then, waiting = now.piece_plan(), best.piece_plan(), ", ".join(now.waiting_nodes)
    sentences = [
        f"The change to {_aim(plan, then)} waits for room, and then begins by itself.",
        lack,
        f"Until then, large objects stay {plan_texts.form(plan)}"
        + (f", and none go to {waiting}." if waiting else "."),
    ]
    if then.node_copies > plan.node_copies:
        if offer := _offer_present_protection(now, rooms):
            sentences.append(offer)
        # Without the present inputs, `lack_of_room` demands no spare room for new objects.
        if not plan_room.lack_of_room(best, rooms=rooms):
            sentences.append(f"To begin with less room for new objects, run {_command_for(then)}.")
    return " ".join(sentences)


def _aim(plan: PiecePlan, then: PiecePlan) -> str:
    """Return the words that complete "The change to ...", naming what the change would alter."""
    if plan_texts.failures(plan) != plan_texts.failures(then):
        return f"{plan_texts.form(then)}, to survive {plan_texts.failures(then)},"
    if plan_texts.form(plan) != plan_texts.form(then):
        return plan_texts.form(then)
    return f"{plan_texts.form(then)} on {', '.join(one.node_id for one in then.machines)}"


def _offer_present_protection(now: PlanInputs, rooms: NewRooms) -> str:
    """Return a sentence with the command that uses all nodes at the present protection.

    Return "" if some node would have to wait for room even then.
    """
    plan = now.piece_plan()
    goal = replace(plan.goal, disks=plan.copies - 1, nodes=plan.node_copies - 1)
    option = replace(now, goal=goal)
    outcome = scheme_changes.first_that_fits(option, rooms) or option
    if outcome.waiting_nodes:
        return ""
    return f"To use all nodes at the present protection, run {_command_for(plan)}."


def _command_for(plan: PiecePlan) -> str:
    """Return the command, in backquotes, that sets a plan's number of nodes that may fail."""
    flags = f"--nodes {plan.node_copies - 1}"
    if plan.goal.copies_only:
        flags += " --copies-only"
    return f"`rs3gw protection set {flags}`"


def for_join(node_id: str, labels: Mapping[str, str]) -> str:
    """Return a message on how objects would be stored if a new node with empty disks joined.

    Return "" if nothing would change, or if the node is a member already.

    Args:
        labels: What the new node announces about itself, such as its disks, weight and zone.
    """
    now = body_holders.current_inputs()
    if any(node.node_id == node_id for node in now.nodes) or not _has_scheme(now):
        return ""
    # The label has the size of each disk, negated if the disk has failed.
    disks = tuple(map(abs, disk_labels.parse(labels.get(LABEL_DISKS, ""))))
    node = NodeView(
        node_id=node_id,
        weight=parse_weight(labels.get(LABEL_WEIGHT, "")),
        weighing=Weighing.FIXED if LABEL_WEIGHT in labels else Weighing.BY_SIZE,
        zone=labels.get("zone", ""),
        size_bytes=sum(disks),
        disks=disks,
    )
    free_bytes = sum(size - int(disk_reserve.reserve_bytes(size)) for size in disks)
    rooms = {node_id: Room(free_bytes, sum(disks)) if disks else UNLIMITED}
    after = _with_node(now, node)
    if after.admitted:
        after = scheme_changes.first_that_fits(after, rooms) or after
    change = _change_and_room(now.piece_plan(), after.piece_plan())
    text = f"{change} {held_back(after, rooms)}".strip()
    return f"With {node_id} in the region: {text}" if text else ""


def for_any_join() -> str:
    """Return a message on what a further node would change, before its disks are known.

    The new node is assumed to be like the largest present node. Return "" if nothing would change.
    """
    now = body_holders.current_inputs()
    if not _has_scheme(now) or not (names := admissions.storing(now.nodes)):
        return ""
    # `names` has the nodes that store objects, the largest first.
    largest = next(node for node in now.nodes if node.node_id == names[0])
    # The imagined node has a placeholder as its name. Its disks all work, so no size is negated.
    twin = NodeView(node_id="+", size_bytes=largest.size_bytes, disks=(*map(abs, largest.disks),))
    then = scheme_changes.wanted(_with_node(now, twin)).piece_plan()
    change = plan_texts.change(now.piece_plan(), then)
    if not change:
        return ""
    return (
        f"With a further node like {largest.node_id}: {change} A change that does not fit is held "
        "back. The new node prints what follows from its own disks when it asks to join."
    )


def _has_scheme(now: PlanInputs) -> bool:
    """Return whether a join can change anything: the region has a protection goal, or data."""
    return bool(now.goal or copy_counts.total().bodies)


def _with_node(now: PlanInputs, node: NodeView) -> PlanInputs:
    """Return the inputs with one more node."""
    return replace(now, nodes=(*now.nodes, node))


def _change_and_room(plan: PiecePlan, then: PiecePlan) -> str:
    """Describe the change between two plans, with the capacity before and after; "" if none."""
    change = plan_texts.change(plan, then)
    before, after = (goal_costs.capacity_bytes(p, goal_costs.large_form(p)) for p in (plan, then))
    if not (change and before and after):
        return change
    return (
        f"{change} The disks then have room for about {format_bytes(after)} of large objects; "
        f"now it is {format_bytes(before)}."
    )
