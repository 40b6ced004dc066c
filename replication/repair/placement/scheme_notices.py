"""Tells the operator why a change of the storage scheme waits, and what a new node would change.

A region (a cluster) keeps large objects in a *scheme*: an erasure code, or whole copies. The scheme
follows from the nodes and from the *goal*, the operator's setting of how many disks and nodes may
fail. A change of the scheme begins only when it fits on the disks.

For example, a second node joins a region, so that every object should get a second copy. But the
new node is too small for that. The change waits, and the node gets no data. Once there is room, the
region *admits* the node, and the change begins. `scheme_changes` decides that, and this module only
writes the texts:

- `held_back` explains a waiting change, for the region's status and warnings.
- `for_join` and `for_any_join` preview the effect of a new node, before the node joins.

Each text is made in the same way. Take the region's `PlanInputs` (its nodes, its goal, and which
nodes are admitted), and alter a copy. Then call `piece_plan()` on both, and compare the two
*plans*. A plan has the scheme, the nodes that store data, and the failures that the data survives.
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


def held_back(inputs: PlanInputs | None = None, rooms: NewRooms = None) -> str:
    """Return a message about the change that waits for room; "" if no change waits.

    The message says what waits and why, how objects are stored meanwhile, and what the operator can
    do.

    Args:
        inputs: The inputs to judge; by default, the region's present inputs.
        rooms: The space of nodes that have not joined yet, by node ID; None without such nodes.
    """
    inputs = inputs or body_holders.current_inputs()
    if inputs.admitted is None:
        # The region has not recorded any admitted nodes yet, and until then nothing waits.
        return ""
    # The inputs with all nodes and the best scheme, whether or not there is room for that.
    wanted_inputs = scheme_changes.plan_full_change(inputs)
    if not scheme_changes.is_change(inputs, wanted_inputs):
        return ""
    # With `before`, the check also demands spare room for new objects, as a change that begins by
    # itself must leave some.
    why_no_room = plan_room.lack_of_room(after=wanted_inputs, before=inputs, rooms=rooms)
    if not why_no_room:
        return ""
    present_plan, new_plan = inputs.piece_plan(), wanted_inputs.piece_plan()
    waiting_names = ", ".join(inputs.waiting_nodes)
    # `plan_texts.form` names a plan's scheme in words, such as "4+2 pieces".
    sentences = [
        f"The change to {_aim(present_plan, new_plan)} waits for room, and then begins by itself.",
        why_no_room,
        f"Until then, large objects stay {plan_texts.form(present_plan)}"
        + (f", and none go to {waiting_names}." if waiting_names else "."),
    ]
    # The operator has two ways to end the wait. Both set how many nodes may fail, so they are
    # offered only if the change raises that number. `node_copies` is that number plus one.
    survives_more_failed_nodes = new_plan.node_copies > present_plan.node_copies
    if survives_more_failed_nodes:
        # The first way is to keep the present number.
        if offer := _offer_present_protection(inputs, rooms):
            sentences.append(offer)
        # The second way is to ask for the higher number. A change that the operator asks for needs
        # no spare room, so this check has no `before`.
        fits_without_spare_room = not plan_room.lack_of_room(after=wanted_inputs, rooms=rooms)
        if fits_without_spare_room:
            command = _protection_command(new_plan)
            sentences.append(f"To begin with less room for new objects, run {command}.")
    return " ".join(sentences)


def _aim(present_plan: PiecePlan, new_plan: PiecePlan) -> str:
    """Return the words that complete "The change to ...".

    The words name the new scheme. They add the failures that the new plan survives, if these
    change. If neither the scheme nor the failures change, they add the nodes that would store data.
    """
    if plan_texts.failures(present_plan) != plan_texts.failures(new_plan):
        return f"{plan_texts.form(new_plan)}, to survive {plan_texts.failures(new_plan)},"
    if plan_texts.form(present_plan) != plan_texts.form(new_plan):
        return plan_texts.form(new_plan)
    storing_nodes = ", ".join(node.node_id for node in new_plan.machines)
    return f"{plan_texts.form(new_plan)} on {storing_nodes}"


def _offer_present_protection(inputs: PlanInputs, rooms: NewRooms) -> str:
    """Return a sentence that offers to admit the waiting nodes without raising the protection.

    The sentence has the command that sets the goal to what the present plan survives. Return "" if
    some node would have to wait for room even with that goal.
    """
    present_plan = inputs.piece_plan()
    # Simulate the command with a goal of exactly the failures that the present plan survives.
    # `copies` is one more than the disks that may fail, and `node_copies` is the same for nodes.
    present_protection = replace(
        present_plan.goal, disks=present_plan.copies - 1, nodes=present_plan.node_copies - 1
    )
    new_inputs = _apply_best_fitting_change(replace(inputs, goal=present_protection), rooms)
    if new_inputs.waiting_nodes:
        return ""
    return f"To use all nodes at the present protection, run {_protection_command(present_plan)}."


def _apply_best_fitting_change(inputs: PlanInputs, rooms: NewRooms) -> PlanInputs:
    """Return the inputs after the best change that fits on the disks; unchanged if none fits."""
    return scheme_changes.first_that_fits(inputs, rooms) or inputs


def _protection_command(plan: PiecePlan) -> str:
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
    inputs = body_holders.current_inputs()
    is_member = any(member.node_id == node_id for member in inputs.nodes)
    if is_member or not _has_goal_or_data(inputs):
        return ""
    # The label has the size of each disk, negated if the disk has failed.
    disk_sizes = tuple(map(abs, disk_labels.parse(labels.get(LABEL_DISKS, ""))))
    # A node's weight sets its share of the data. Without the label, its size sets that share.
    node = NodeView(
        node_id=node_id,
        weight=parse_weight(labels.get(LABEL_WEIGHT, "")),
        weighing=Weighing.FIXED if LABEL_WEIGHT in labels else Weighing.BY_SIZE,
        zone=labels.get("zone", ""),
        size_bytes=sum(disk_sizes),
        disks=disk_sizes,
    )
    # The disks are empty, so all is free except for the reserve that each disk must keep.
    free_bytes = sum(size - int(disk_reserve.reserve_bytes(size)) for size in disk_sizes)
    # A node that announces no disks is assumed to have enough room.
    rooms = {node_id: Room(free_bytes, total_bytes=sum(disk_sizes)) if disk_sizes else UNLIMITED}
    joined_inputs = _with_node(inputs, node)
    if joined_inputs.admitted is not None:
        # The new node is not among the admitted nodes, so it may have to wait. Go as far as the
        # region would go by itself with the room that there is.
        joined_inputs = _apply_best_fitting_change(joined_inputs, rooms)
    # The text says what changes at once, and then what still waits for room. Either may be "".
    change = _describe_change_and_capacity(inputs.piece_plan(), joined_inputs.piece_plan())
    text = f"{change} {held_back(joined_inputs, rooms)}".strip()
    return f"With {node_id} in the region: {text}" if text else ""


def for_any_join() -> str:
    """Return a message on what a further node would change, before its disks are known.

    The new node is assumed to be like the largest present node. Return "" if nothing would change.
    """
    inputs = body_holders.current_inputs()
    if not _has_goal_or_data(inputs):
        return ""
    # The IDs of the nodes that store objects.
    ids_largest_first = admissions.storing(inputs.nodes)
    if not ids_largest_first:
        return ""
    largest = next(node for node in inputs.nodes if node.node_id == ids_largest_first[0])
    # "+" is a placeholder for the imagined node's name. A negative size in `disks` marks a failed
    # disk, so `abs` gives that node only working disks.
    imagined_node = NodeView(
        node_id="+", size_bytes=largest.size_bytes, disks=tuple(map(abs, largest.disks))
    )
    new_plan = scheme_changes.plan_full_change(_with_node(inputs, imagined_node)).piece_plan()
    change = plan_texts.change(inputs.piece_plan(), new_plan)
    if not change:
        return ""
    return (
        f"With a further node like {largest.node_id}: {change} A change that does not fit is held "
        "back. The new node prints what follows from its own disks when it asks to join."
    )


def _has_goal_or_data(inputs: PlanInputs) -> bool:
    """Return whether a join can change anything: the region has a protection goal, or objects."""
    return bool(inputs.goal or copy_counts.total().bodies)


def _with_node(inputs: PlanInputs, node: NodeView) -> PlanInputs:
    """Return the inputs with one more node."""
    return replace(inputs, nodes=(*inputs.nodes, node))


def _describe_change_and_capacity(present_plan: PiecePlan, new_plan: PiecePlan) -> str:
    """Describe the change between two plans, with the capacity before and after; "" if none."""
    change = plan_texts.change(present_plan, new_plan)
    present_bytes, new_bytes = _capacity_bytes(present_plan), _capacity_bytes(new_plan)
    if change and present_bytes and new_bytes:
        return (
            f"{change} The disks then have room for about {format_bytes(new_bytes)} of large "
            f"objects; now it is {format_bytes(present_bytes)}."
        )
    return change


def _capacity_bytes(plan: PiecePlan) -> int | None:
    """Return how many bytes of large objects fit; None if some node's disks are not known."""
    # `large_form` returns the plan's erasure code, or whole copies if the plan has no code.
    scheme = goal_costs.large_form(plan)
    return goal_costs.capacity_bytes(plan, scheme)
