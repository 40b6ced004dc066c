"""Predicts what happens to a region's data when a node leaves, resumes, is rebuilt or is removed.

The admin and the commands show the prediction before a person confirms one of these steps. A node
that is up can leave (hand over its data first), resume (cancel its leave) or rebuild (fetch the
data that it lacks), and it must carry out these steps itself. A failed node can only be removed, by
another node. This module collects the facts, and `core.removal_effects` words the effects.
"""

from dataclasses import dataclass, replace

from django.db.models import Max

from cluster import conf
from cluster import selectors as cluster_selectors
from cluster.core.node import Lifecycle, Liveness, NodeInfo
from cluster.core.voting_sets import Electorate
from replication.log.errors import ControlError
from replication.models import DestinationKind, Lane
from replication.regions.outages import simulator
from replication.regions.outages.core.removal_effects import (
    Effect,
    Facts,
    Step,
    loss_sentences,
    predict_effects,
)
from replication.repair.core import failure_margins, plan_texts
from replication.repair.core.room_for_copies import RoomCheck
from replication.repair.healing import body_health
from replication.repair.placement import move_previews, room_checks
from replication.repair.protection import degraded_objects, region_answers
from rs3gw.bodies import body_holders
from rs3gw.bodies.body_holders import current_plan
from rs3gw.bodies.core.body_placement import Load, Plan

# The most keys that are named as examples of the objects that a removal would lose.
LOST_KEYS_MAX = 5


@dataclass(frozen=True, slots=True, kw_only=True)
class StepPrediction:
    """The predicted result of a step.

    Attributes:
        effects: The consequences in words, the most harmful first.
        moved: The amount of data that has to move to other nodes.
        seconds: How long moving the data takes; None if no speed is known.
        refusing: The buckets that will refuse writes afterwards.
        has_majority: Whether a majority of the nodes can be reached now.
        room: Whether the data fit on the nodes that receive them.
        lost_objects: The number of objects that cannot be read after a removal.
    """

    effects: tuple[Effect, ...]
    moved: Load
    seconds: float | None
    refusing: tuple[str, ...]
    has_majority: bool
    room: RoomCheck
    lost_objects: int


def available_steps(node: NodeInfo) -> tuple[Step, ...]:
    """Return the steps that this node can carry out for `node`, which may be this node itself."""
    if not conf.is_enabled():
        return ()
    if not node.is_self:
        is_removable = node.liveness == Liveness.FAILED or node.awaits is not None
        return (Step.REMOVE,) if is_removable else ()
    return _own_steps(node)


def offered_steps(node: NodeInfo) -> tuple[Step, ...]:
    """Return the steps to offer a person for a node, including those that must be relayed to it."""
    return available_steps(node) or (() if node.is_self else _own_steps(node))


def _own_steps(node: NodeInfo) -> tuple[Step, ...]:
    """Return the steps that a running node can carry out for itself in its current state."""
    if node.lifecycle == Lifecycle.LEAVING:
        return (Step.RESUME,)
    return (Step.LEAVE, Step.REBUILD) if node.lifecycle == Lifecycle.ACTIVE else ()


def check_step(node_id: str, step: Step) -> None:
    """Raise `ControlError` if there is no such node, or this node cannot take the step for it."""
    node = cluster_selectors.member(node_id)
    if node is None:
        raise ControlError(f"No node {node_id} is in the cluster.")
    if step not in available_steps(node):
        raise ControlError(_unavailable_reason(node, step))


def predict_step(node_id: str, step: Step) -> StepPrediction:
    """Predict a step's effects on a node and its region; raises the errors of `check_step`."""
    node = cluster_selectors.member(node_id)
    # A silent node may count as failed by the time a person has answered the question.
    if not (step is Step.REMOVE and node and node.liveness == Liveness.SUSPECT):
        check_step(node_id, step)
    is_departure = step in (Step.LEAVE, Step.REMOVE)
    facts = _facts_without_node(node_id, step) if is_departure else Facts(node_id=node_id)
    if step is Step.REBUILD:
        held = move_previews.preview().before.get(node_id, Load())
        facts = replace(
            facts,
            held=held,
            missing=body_health.summary().missing,
            room=room_checks.room_for_rebuild(),
        )
    return StepPrediction(
        effects=predict_effects(step, facts),
        moved=facts.moved,
        seconds=facts.seconds,
        refusing=facts.outage.refusing,
        has_majority=cluster_selectors.is_quorum_available(),
        room=facts.room,
        lost_objects=facts.outage.unreadable_objects if step is Step.REMOVE else 0,
    )


def describe_removal(node_id: str) -> dict[str, str]:
    """Return the sentences on lost objects (`loss`) and free space (`room`) for a node's removal.

    A sentence that does not apply is left out of the dictionary.
    """
    facts = _facts_without_node(node_id, Step.REMOVE)
    notes = {"loss": " ".join(loss_sentences(facts)), "room": facts.room.sentence}
    return {name: text for name, text in notes.items() if text}


def _unavailable_reason(node: NodeInfo, step: Step) -> str:
    """Return the message that explains why this node cannot take a step for `node`."""
    if not conf.is_enabled():
        return "The cluster is switched off: set RS3GW_CLUSTER_ENABLED=true."
    if node.is_self:
        return f"{node.node_id} is {node.state}: this action is not possible in that state."
    if step is Step.REMOVE:
        return (
            f"{node.node_id} still answers: only a failed node can be removed. Make it leave the "
            "cluster instead."
        )
    return (
        f"Only {node.node_id} itself can do that. Use its button on the page Nodes, or add "
        f"`?node={node.node_id}` to a REST request."
    )


def _facts_without_node(node_id: str, step: Step) -> Facts:
    """Simulate the region without a node, and return the copies, moves and losses that follow."""
    now, plan = simulator.region_facts(), current_plan()
    after = move_previews.plan_without(node_id)
    counted = now.electorate.current - {node_id}
    remaining = replace(now, electorate=Electorate(current=counted))
    factor = body_holders.replication_factor()
    moves = tuple(move_previews.preview(after).moves) if after.members else ()
    size_bytes = sum(move.load.size_bytes for move in moves)
    lanes = Lane.objects.filter(destination_kind=DestinationKind.MEMBER)
    rate = lanes.aggregate(best=Max("peak_bytes_per_second"))["best"]
    outage = simulator.node_outage([node_id], remaining)
    room = room_checks.room_after(node_id, is_leave=step is Step.LEAVE)
    lost = []
    if step is Step.REMOVE and outage.unreadable_objects:
        lost = degraded_objects.unreadable(now.copies.without([node_id]), LOST_KEYS_MAX)
        # The check assumes that every object can be rebuilt.
        prefix = "For the objects that can be read: "
        room = replace(room, sentence="" if room.fits else prefix + room.sentence)
    return Facts(
        node_id=node_id,
        buckets=len(now.buckets),
        copies_before=_copy_count(plan, factor),
        copies_after=_copy_count(after, factor),
        protection=_protection_effect(plan, after),
        members=len(counted),
        answering=len(counted & now.reachable),
        awaited_by=tuple(
            node.node_id
            for node in cluster_selectors.members()
            if node.awaits is not None and node_id in node.awaits.nodes
        ),
        outage=outage,
        lost_keys=[f"{one.bucket}/{one.key}" for one in lost],
        moves=moves,
        is_counted=now.copies.is_counted,
        seconds=size_bytes / rate if rate else None,
        room=room,
    )


def _protection_effect(before: Plan, after: Plan) -> Effect | None:
    """Return whether the erasure code still survives the wanted number of failures after a step.

    `before` and `after` are placement maps. The result is None if the region uses no erasure code.
    """
    if before.protection is None or after.protection is None:
        return None
    wanted = plan_texts.failures(before.protection)
    then = region_answers.expected_text(after.protection)
    if region_answers.expected_margin(after.protection) != failure_margins.wanted(
        before.protection
    ):
        return Effect("warn", f"Objects are then not protected against {wanted}: {then}.")
    return Effect("ok", f"The other nodes have enough disks to survive {wanted}.")


def _copy_count(plan: Plan, factor: int) -> int:
    """Return how many copies a placement map gives an object. A `factor` of 0 means all nodes."""
    takers = sum(member.weight > 0 for member in plan.members)
    return min(factor or takers, takers)
