"""Collects the facts that predict the effects of a node's leave, return, repair or removal."""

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

LOST_KEYS_MAX = 5


@dataclass(frozen=True, slots=True, kw_only=True)
class StepPrediction:
    """The predicted result of a step.

    Attributes:
        effects: The most harmful first.
        seconds: How long moving the data takes; None if no speed is known.
        refusing: Buckets that refuse writes afterwards.
        lost_objects: How many objects cannot be read after a removal.
    """

    effects: tuple[Effect, ...]
    moved: Load
    seconds: float | None
    refusing: tuple[str, ...]
    has_majority: bool
    room: RoomCheck
    lost_objects: int


def available_steps(node: NodeInfo) -> tuple[Step, ...]:
    """Return the steps available for a node from here; a reachable node must run them itself."""
    if not conf.is_enabled():
        return ()
    if not node.is_self:
        is_removable = node.liveness == Liveness.FAILED or node.awaits is not None
        return (Step.REMOVE,) if is_removable else ()
    return _own_steps(node)


def offered_steps(node: NodeInfo) -> tuple[Step, ...]:
    """Return the steps that a person can take for a node, whichever node carries them out."""
    return available_steps(node) or (() if node.is_self else _own_steps(node))


def _own_steps(node: NodeInfo) -> tuple[Step, ...]:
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
    """Return the sentences `loss` and `room` for the answer to a removal, where they apply."""
    facts = _facts_without_node(node_id, Step.REMOVE)
    notes = {"loss": " ".join(loss_sentences(facts)), "room": facts.room.sentence}
    return {name: text for name, text in notes.items() if text}


def _unavailable_reason(node: NodeInfo, step: Step) -> str:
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
    """Return the state of the region without a node."""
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
    if before.pieces is None or after.pieces is None:
        return None
    wanted = plan_texts.failures(before.pieces)
    then = region_answers.expected_text(after.pieces)
    if region_answers.expected_margin(after.pieces) != failure_margins.wanted(before.pieces):
        return Effect("warn", f"Objects are then not protected against {wanted}: {then}.")
    return Effect("ok", f"The other nodes have enough disks to survive {wanted}.")


def _copy_count(plan: Plan, factor: int) -> int:
    takers = sum(member.weight > 0 for member in plan.members)
    return min(factor or takers, takers)
