"""The plan for pieces that follows from the goal, the members and the stored map of pieces."""

from collections.abc import Collection, Sequence
from dataclasses import replace

from rs3gw.bodies.core import schemes, stored_map
from rs3gw.bodies.core.body_placement import NodeView
from rs3gw.bodies.core.piece_plans import PiecePlan, seats_for
from rs3gw.bodies.core.schemes import Goal, Machine, Scheme
from rs3gw.bodies.core.stored_map import StoredMap


def apply_goal(
    goal: Goal, nodes: Sequence[NodeView], given_up: Collection[str], stored: StoredMap, factor: int
) -> PiecePlan:
    takers = [
        replace(node, disks=node.disks or tuple(-n for n in stored.disks.get(node.node_id, ())))
        for node in sorted(nodes, key=lambda node: node.node_id)
        if node.weight > 0 and not node.is_leaving
    ]
    machines = tuple(Machine(n.node_id, tuple(sorted(map(abs, n.disks))), n.zone) for n in takers)
    working = tuple(
        Machine(node.node_id, tuple(sorted(n for n in node.disks if n > 0)), node.zone)
        for node in takers
        if node.node_id not in given_up
    )
    disks, lost_nodes = goal.failures(len(takers), factor)
    plan = PiecePlan(
        goal=goal,
        copies=disks + 1,
        node_copies=lost_nodes + 1,
        factor=max(lost_nodes + 1, min(disks + 1, len(takers))),
        machines=machines,
        working_disks={machine.node_id: len(machine.disks) for machine in working},
    )
    if goal.copies_only:
        return plan
    plan = replace(plan, best_scheme=_scheme(plan, working, stored.scheme))
    may_stay = stored.scheme is None or stored.scheme.survives(disks, lost_nodes)
    scheme = stored.scheme if stored.admitted and may_stay else plan.best_scheme
    if scheme is None:
        return plan
    maintained = {node.node_id: len(node.disks) for node in takers if node.is_under_maintenance}
    weights = stored_map.node_weights(takers, {m.node_id: sum(m.disks) for m in machines})
    seated = {seat.node_id for seat in stored.takers}
    seats = seats_for(scheme, machines, weights, {**plan.working_disks, **maintained}, seated)
    before = stored_map.unpack_map(stored) if stored.slots else None
    return replace(plan, scheme=scheme, seats=seats, before=before)


def _scheme(plan: PiecePlan, working: tuple[Machine, ...], before: Scheme | None) -> Scheme | None:
    """A failure changes no scheme: that would write all bodies again when disks are scarce."""
    disks, nodes = plan.copies - 1, plan.node_copies - 1
    if any(schemes.shortfall(disks, nodes, plan.machines)):
        return before
    if before and working != plan.machines and schemes.fits(before, disks, nodes, plan.machines):
        intact = schemes.choose(disks, nodes, plan.machines, before)
        # Unless a person has lowered the protection, perhaps to do without the failed disk.
        if intact and intact.parity >= before.parity:
            return before
    return schemes.choose(disks, nodes, working, before)


def with_plan(stored: StoredMap, plan: PiecePlan) -> StoredMap:
    """Return the map with the plan that `apply_goal` made of it; the version stays."""
    disks = {machine.node_id: machine.disks for machine in plan.machines}
    slots = stored_map.with_slots(stored, plan.seat_map, disks)
    return replace(slots, scheme=plan.scheme, disks=disks)
