"""Previews how much data a change of the members or of the placement map would move."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import lru_cache

from django.conf import settings

from cluster.core.placement import SHARDS, shard_of
from replication.log.errors import ControlError
from replication.models import BodyChange, RegionBody
from replication.repair.core import piece_loads, plan_texts
from rs3gw.bodies import body_holders, copy_counts
from rs3gw.bodies.body_holders import PlanInputs, current_inputs, current_plan
from rs3gw.bodies.census import body_states
from rs3gw.bodies.core import body_placement as core
from rs3gw.bodies.core.body_facts import Use
from rs3gw.bodies.core.body_placement import Load, Move, Plan, Weighing
from rs3gw.bodies.core.node_room import UNLIMITED
from rs3gw.bodies.member_room import room_of
from rs3gw.common import identity
from rs3gw.storage.selectors import total_usage

# With more bodies, hashes have spread them evenly enough.
EXACT_BODIES_MAX = 5000


@dataclass(frozen=True, slots=True, kw_only=True)
class Preview:
    """What a membership change would move, the largest moves first."""

    before: Mapping[str, Load]
    after: Mapping[str, Load]
    moves: list[Move]
    violations: tuple[str, ...]


def preview(plan: Plan | None = None) -> Preview:
    """Return what would move under another plan than the current one."""
    now, factor = current_plan(), body_holders.replication_factor()
    after = plan or now
    shards = shard_loads()
    if now.protection and after.protection:
        share = copy_counts.large_share()
        return Preview(
            before=piece_loads.load_by_member(shards, now, share),
            after=piece_loads.load_by_member(shards, after, share),
            moves=piece_loads.planned_moves(shards, now, after, share),
            violations=plan_texts.unmet(after),
        )
    return Preview(
        before=core.load_by_member(shards, now, factor),
        after=core.load_by_member(shards, after, factor),
        moves=core.planned_moves(shards, now, after, factor),
        violations=core.violations(after, factor),
    )


def plan_with_weight(node_id: str, *, weight: float) -> Plan:
    """Return the current plan with another weight for one member; 0 is a member that leaves."""
    now = current_inputs()
    known = [node.node_id for node in now.nodes]
    if node_id not in known:
        raise ControlError(
            f"{node_id} is not a node that stores objects. There are: {', '.join(known)}."
        )
    nodes = list(now.nodes)
    node = nodes.pop(known.index(node_id))
    weighed = replace(node, weight=weight, weighing=Weighing.FIXED)
    nodes.append(weighed if weight else replace(node, is_leaving=True))
    return replace(now, nodes=tuple(nodes)).with_best_scheme().plan()


def plan_without(node_id: str) -> Plan:
    """Return the placement plan that the region would have without a node."""
    if current_plan().protection is None:
        return core.without_member(current_plan(), node_id)
    return inputs_without(node_id).plan()


def inputs_without(node_id: str) -> PlanInputs:
    """Return the inputs of the plan without a node, with the best erasure code for the rest."""
    now = current_inputs()
    nodes = tuple(one for one in now.nodes if one.node_id != node_id)
    return replace(now, nodes=nodes).with_best_scheme()


def shares_of(plan: Plan) -> Mapping[str, float]:
    """Return the bytes that each member holds for each byte of all bodies."""
    if plan.protection:
        return _shares_of_pieces(plan, round(copy_counts.large_share(), 2))
    return _shares_of_copies(plan, body_holders.replication_factor(plan))


@lru_cache(maxsize=16)
def _shares_of_pieces(plan: Plan, large_share: float) -> Mapping[str, float]:
    """Return each member's bytes on disk per byte of objects, under a protection goal."""
    total = Load(SHARDS, 2**40)
    loads = piece_loads.load_by_member(_spread_evenly(total), plan, large_share)
    return {name: load.size_bytes / total.size_bytes for name, load in loads.items()}


@lru_cache(maxsize=16)
def _shares_of_copies(plan: Plan, factor: int) -> Mapping[str, float]:
    """Return the fraction of all bodies of which each member keeps a copy."""
    loads = core.load_by_member(dict.fromkeys(range(SHARDS), Load(1, 0)), plan, factor)
    return {name: load.bodies / SHARDS for name, load in loads.items()}


def total_load() -> Load:
    total = copy_counts.total()
    return _larger_estimate(total) or total


def _larger_estimate(counted: Load) -> Load | None:
    """The census may not have seen everything yet, as after an upgrade."""
    if identity.load().node_id not in copy_counts.coverage().incomplete:
        return None
    usage = _total_by_usage()
    return usage if usage.size_bytes > counted.size_bytes else None


def shard_loads() -> dict[int, Load]:
    """Return how many bodies and bytes are in each shard, without small bodies."""
    total = copy_counts.total()
    if usage := _larger_estimate(total):
        return _spread_evenly(usage)
    if total.bodies > EXACT_BODIES_MAX:
        return _spread_evenly(total)
    loads: dict[int, Load] = {}
    for sha256, size_bytes in _body_sizes().items():
        shard = shard_of(sha256)
        loads[shard] = loads.get(shard, Load()).plus(Load(1, size_bytes))
    return loads


def _body_sizes() -> dict[str, int]:
    """Return the few bodies of a small region, with the changes that wait for the census."""
    needed = RegionBody.objects.filter(is_needed=True).values_list("sha256", "size_bytes")
    sizes = dict(needed[:EXACT_BODIES_MAX])
    changed = set(BodyChange.objects.values_list("sha256", flat=True)[:EXACT_BODIES_MAX])
    for body in body_states.read(sorted(changed), body_states.current_view()):
        sizes[body.sha256] = body.state.size_bytes if body.state.use is Use.NEEDED else 0
    return {name: n for name, n in sizes.items() if n > settings.RS3GW_INLINE_BODY_MAX_BYTES}


def _total_by_usage() -> Load:
    """Buckets also count equal objects and those in storage classes, so the disks set a limit."""
    versions, size_bytes = total_usage()
    rooms = [room_of(member.node_id) for member in current_plan().members]
    if rooms and UNLIMITED not in rooms:
        copies = min(body_holders.replication_factor() or len(rooms), len(rooms))
        plan = current_plan().protection
        cost = plan.scheme.cost if plan and plan.scheme else copies
        size_bytes = min(size_bytes, sum(r.total_bytes - r.free_bytes for r in rooms) // cost)
    return Load(versions, size_bytes)


def _spread_evenly(total: Load) -> dict[int, Load]:
    return {
        shard: Load((total.bodies + shard) // SHARDS, (total.size_bytes + shard) // SHARDS)
        for shard in range(SHARDS)
    }
