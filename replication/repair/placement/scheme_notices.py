"""Writes the messages about a change of scheme that waits for room, or that a join would cause.

The *scheme* is the erasure code, or the whole copies, in which the region keeps large objects. A
new node or a new protection goal can call for another scheme. `scheme_changes` holds such a change
back until it fits on the disks, and this module explains that to the operator.

`PlanInputs` has all that a placement plan is computed from. In this module, `now` and `plan` are
the present inputs and their plan, and `then` is the plan after the change. A plan survives the loss
of `copies - 1` disks, or of `node_copies - 1` nodes. The *protection goal* is the operator's
setting of how many disks and nodes may fail. `plan_texts.form` names a plan's scheme in words, and
`plan_texts.failures` names the losses that the plan survives.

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
        now: The inputs to judge; by default, the region's present inputs.
        rooms: The space of nodes that have not joined yet, by node ID.
    """
    now = now or body_holders.current_inputs()
    if now.admitted is None:
        # The region has not yet stored which nodes it has admitted.
        return ""
    # The inputs with all nodes and the best scheme, whether or not there is room for that.
    best = scheme_changes.wanted(now)
    if not scheme_changes.is_change(now, best):
        return ""
    why_no_room = plan_room.lack_of_room(after=best, before=now, rooms=rooms)
    if not why_no_room:
        return ""
    plan, then = now.piece_plan(), best.piece_plan()
    waiting_names = ", ".join(now.waiting_nodes)
    sentences = [
        f"The change to {_aim(plan, then)} waits for room, and then begins by itself.",
        why_no_room,
        f"Until then, large objects stay {plan_texts.form(plan)}"
        + (f", and none go to {waiting_names}." if waiting_names else "."),
    ]
    survives_more_failed_nodes = then.node_copies > plan.node_copies
    if survives_more_failed_nodes:
        if offer := _offer_present_protection(now, rooms):
            sentences.append(offer)
        # Without `before`, `lack_of_room` demands no spare room for new objects.
        fits_without_spare_room = not plan_room.lack_of_room(after=best, rooms=rooms)
        if fits_without_spare_room:
            sentences.append(f"To begin with less room for new objects, run {_command_for(then)}.")
    return " ".join(sentences)


def _aim(plan: PiecePlan, then: PiecePlan) -> str:
    """Return the words that complete "The change to ...", naming what the change would alter."""
    if plan_texts.failures(plan) != plan_texts.failures(then):
        return f"{plan_texts.form(then)}, to survive {plan_texts.failures(then)},"
    if plan_texts.form(plan) != plan_texts.form(then):
        return plan_texts.form(then)
    storing_nodes = ", ".join(node.node_id for node in then.machines)
    return f"{plan_texts.form(then)} on {storing_nodes}"


def _offer_present_protection(now: PlanInputs, rooms: NewRooms) -> str:
    """Return a sentence with the command that uses all nodes at the present protection.

    Return "" if some node would have to wait for room even then.
    """
    plan = now.piece_plan()
    goal = replace(plan.goal, disks=plan.copies - 1, nodes=plan.node_copies - 1)
    outcome = _after_fitting_change(replace(now, goal=goal), rooms)
    if outcome.waiting_nodes:
        return ""
    return f"To use all nodes at the present protection, run {_command_for(plan)}."


def _after_fitting_change(inputs: PlanInputs, rooms: NewRooms) -> PlanInputs:
    """Return the inputs after the best change that fits on the disks; unchanged if none fits."""
    return scheme_changes.first_that_fits(inputs, rooms) or inputs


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
    is_member = any(member.node_id == node_id for member in now.nodes)
    if is_member or not _has_goal_or_data(now):
        return ""
    # The label has the size of each disk, negated if the disk has failed.
    disk_sizes = tuple(map(abs, disk_labels.parse(labels.get(LABEL_DISKS, ""))))
    node = NodeView(
        node_id=node_id,
        weight=parse_weight(labels.get(LABEL_WEIGHT, "")),
        weighing=Weighing.FIXED if LABEL_WEIGHT in labels else Weighing.BY_SIZE,
        zone=labels.get("zone", ""),
        size_bytes=sum(disk_sizes),
        disks=disk_sizes,
    )
    free_bytes = sum(size - int(disk_reserve.reserve_bytes(size)) for size in disk_sizes)
    # A node that announces no disks is assumed to have enough room.
    rooms = {node_id: Room(free_bytes, total_bytes=sum(disk_sizes)) if disk_sizes else UNLIMITED}
    after = _with_node(now, node)
    if after.admitted:
        # The region has stored which nodes it has admitted, so the new node needs admission too.
        after = _after_fitting_change(after, rooms)
    change = _change_and_room(now.piece_plan(), after.piece_plan())
    text = f"{change} {held_back(after, rooms)}".strip()
    return f"With {node_id} in the region: {text}" if text else ""


def for_any_join() -> str:
    """Return a message on what a further node would change, before its disks are known.

    The new node is assumed to be like the largest present node. Return "" if nothing would change.
    """
    now = body_holders.current_inputs()
    if not _has_goal_or_data(now):
        return ""
    # The IDs of the nodes that store objects.
    ids_largest_first = admissions.storing(now.nodes)
    if not ids_largest_first:
        return ""
    largest = next(node for node in now.nodes if node.node_id == ids_largest_first[0])
    # The imagined node has a placeholder as its name. Its disks all work, so no size is negated.
    twin = NodeView(
        node_id="+", size_bytes=largest.size_bytes, disks=tuple(map(abs, largest.disks))
    )
    then = scheme_changes.wanted(_with_node(now, twin)).piece_plan()
    change = plan_texts.change(now.piece_plan(), then)
    if not change:
        return ""
    return (
        f"With a further node like {largest.node_id}: {change} A change that does not fit is held "
        "back. The new node prints what follows from its own disks when it asks to join."
    )


def _has_goal_or_data(now: PlanInputs) -> bool:
    """Return whether a join can change anything: the region has a protection goal, or data."""
    return bool(now.goal or copy_counts.total().bodies)


def _with_node(now: PlanInputs, node: NodeView) -> PlanInputs:
    """Return the inputs with one more node."""
    return replace(now, nodes=(*now.nodes, node))


def _change_and_room(plan: PiecePlan, then: PiecePlan) -> str:
    """Describe the change between two plans, with the capacity before and after; "" if none."""
    change = plan_texts.change(plan, then)
    bytes_now, bytes_then = _room_for_large_objects(plan), _room_for_large_objects(then)
    if change and bytes_now and bytes_then:
        return (
            f"{change} The disks then have room for about {format_bytes(bytes_then)} of large "
            f"objects; now it is {format_bytes(bytes_now)}."
        )
    return change


def _room_for_large_objects(plan: PiecePlan) -> int | None:
    """Return how many bytes of large objects fit; None if some node's disks are not known."""
    scheme = goal_costs.large_form(plan)
    return goal_costs.capacity_bytes(plan, scheme)
