"""Decides which members of a region keep whole copies of a body.

A *body* is the stored bytes of an object, named by their SHA-256. The result is a `Plan`. These
functions are pure: `body_holders` gives them the members as this node sees them.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import cached_property

from cluster.core.placement import SHARDS, Member, holders, shard_of
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.bodies.core.shard_map import ShardMap, adapt

WEIGHT_MAX = 1000.0
# The prefix of an automatic zone, whose nodes share a drive.
DRIVE_ZONE = "drive of "
PARTITION = "possible partition of this node"


class Weighing(StrEnum):
    """What a node's `RS3GW_NODE_WEIGHT` is: not set, `auto`, or a number."""

    BY_SIZE = "by size"
    TERABYTES = "terabytes"
    FIXED = "fixed"


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeView:
    """A registered member as placement sees it.

    Attributes:
        weight: Its share compared with others; 0 takes no new bodies.
        zone: Its failure domain; "" for one of its own.
        failed_since: Seconds since 1970 when it failed; None while it answers.
        size_bytes: The size of its disks; 0 if it is unknown.
        disks: The size of each, negative if it has failed.
    """

    node_id: str
    weight: float = 1.0
    zone: str = ""
    is_leaving: bool = False
    failed_since: float | None = None
    size_bytes: int = 0
    disks: tuple[int, ...] = ()
    weighing: Weighing = Weighing.BY_SIZE
    is_under_maintenance: bool = False


@dataclass(frozen=True, kw_only=True)
class Plan:
    """The members that store bodies, and why others do not.

    Attributes:
        members: The members that count, by name; one with weight 0 only gives bodies away.
        given_up: Members that failed so long ago that their share is copied elsewhere.
        withheld: Why failed members are not given up; "" if they are.
        maintained: Members under maintenance, which are never given up.
        shard_map: None if the holders are the members that rank highest.
        protection: How many copies or pieces each body gets, and on which nodes. It is None until
            the region has a protection goal.
        held_factor: The replication factor while a higher one waits for room; otherwise 0.
    """

    members: tuple[Member, ...]
    given_up: tuple[str, ...] = ()
    withheld: str = ""
    maintained: tuple[str, ...] = ()
    shard_map: ShardMap | None = None
    protection: PiecePlan | None = None
    held_factor: int = 0

    @cached_property
    def zones(self) -> Mapping[str, str]:
        """The failure domain of each member, by the member's name."""
        return {member.node_id: member.failure_domain for member in self.members}

    def key(self) -> str:
        """Return a fingerprint that changes if bodies have to move."""
        if self.protection is None:
            return self._key_of_copies()
        seats, disks = self.protection.seat_map, sorted(self.protection.working_disks.items())
        return f"{self._key_of_copies()}\n{self.protection.form} {seats and seats.digest} {disks}"

    def _key_of_copies(self) -> str:
        if self.shard_map is not None:
            return "\n".join([*(m.node_id for m in self.shard_map.takers), self.shard_map.digest])
        return "\n".join(f"{m.node_id} {m.weight:g} {m.zone}" for m in self.members if m.weight)

    def holders(self, sha256: str, replication_factor: int) -> list[str]:
        """Return the members that should keep a body; with 0, then those that stand in."""
        if self.shard_map is None:
            return holders(sha256, self.members, replication_factor)
        shard = shard_of(sha256)
        if replication_factor == self.shard_map.slot_count:
            return [name for name in self.shard_map.rows[shard] if name]
        return list(self.shard_map.order(shard)[: replication_factor or None])


def parse_weight(text: str) -> float:
    """Return the weight that a node reports; 1 if it is invalid."""
    try:
        weight = float(text or "1")
    except ValueError:
        return 1.0
    return weight if 0 <= weight <= WEIGHT_MAX else 1.0


def make_plan(nodes: Iterable[NodeView], *, now: float, rebuild_after_seconds: float) -> Plan:
    """Return where bodies are placed.

    A member that failed long ago is left out. If members fail within `rebuild_after_seconds` of
    each other, and are more than a third of the rest or leave less than half of all, this node was
    probably cut off itself, and nobody is left out.

    Args:
        nodes: The registered members, this node included.
        rebuild_after_seconds: How long a member may be down before its share is copied elsewhere.
    """
    by_name = sorted(nodes, key=lambda node: node.node_id)
    given_up: set[str] = set()
    withheld = ""
    for group in _failure_groups(by_name, rebuild_after_seconds):
        left = len(by_name) - len(given_up)
        remaining = left - len(group)
        if len(group) * 3 > left or remaining * 2 < len(by_name):
            withheld = f"{PARTITION}: {len(group)} of {left} members failed at once"
            break
        last = max(node.failed_since or 0.0 for node in group)
        if now - last < rebuild_after_seconds:
            break
        given_up |= {node.node_id for node in group}
    maintained = tuple(node.node_id for node in by_name if node.is_under_maintenance)
    given_up.difference_update(maintained)
    members = tuple(
        Member(node.node_id, 0.0 if node.is_leaving else node.weight, node.zone)
        for node in by_name
        if node.node_id not in given_up
    )
    return Plan(
        members=members, given_up=tuple(sorted(given_up)), withheld=withheld, maintained=maintained
    )


def _failure_groups(nodes: Sequence[NodeView], span_seconds: float) -> list[list[NodeView]]:
    """Return the failed members, oldest first, in groups that failed shortly after each other."""
    failed = [(node.failed_since, node) for node in nodes if node.failed_since is not None]
    groups: list[list[NodeView]] = []
    last = 0.0
    for since, node in sorted(failed, key=lambda pair: (pair[0], pair[1].node_id)):
        if groups and since - last < span_seconds:
            groups[-1].append(node)
        else:
            groups.append([node])
        last = since
    return groups


def without_member(plan: Plan, node_id: str) -> Plan:
    members = tuple(member for member in plan.members if member.node_id != node_id)
    slots = plan.shard_map and adapt(plan.shard_map, members, plan.shard_map.slot_count)
    return replace(plan, members=members, shard_map=slots)


def violations(plan: Plan, replication_factor: int) -> tuple[str, ...]:
    """Return the placement requirements that cannot be met, as sentences for an operator."""
    takers = [member for member in plan.members if member.weight > 0]
    problems = []
    if len(takers) < replication_factor:
        problems.append(
            f"Each object should have {replication_factor} copies, but the nodes of this region "
            f"can hold only {len(takers)}."
        )
    zones = {member.failure_domain for member in takers}
    wanted = min(replication_factor or len(takers), len(takers))
    are_set = any(member.zone and not member.zone.startswith(DRIVE_ZONE) for member in takers)
    if len(zones) < wanted and are_set:
        problems.append(
            f"Copies should be in {wanted} zones, but the region has only {len(zones)}, so two "
            "copies share a zone."
        )
    return tuple(problems)


@dataclass(frozen=True, slots=True)
class Load:
    bodies: int = 0
    size_bytes: int = 0

    def plus(self, other: Load) -> Load:
        return Load(self.bodies + other.bodies, self.size_bytes + other.size_bytes)


@dataclass(frozen=True, slots=True)
class Move:
    """Bodies that would be copied from one member to another."""

    giver: str
    taker: str
    load: Load


def planned_moves(
    shards: Mapping[int, Load], before: Plan, after: Plan, replication_factor: int
) -> list[Move]:
    """Return the transfers needed if one plan replaces another, largest first.

    A member that gains a shard gets it from one that loses it, else from the best holder.
    """
    by_pair: dict[tuple[str, str], Load] = {}
    for shard, load in shards.items():
        old = before.holders(_hash_in_shard(shard), replication_factor)
        new = after.holders(_hash_in_shard(shard), replication_factor)
        losing = [node_id for node_id in old if node_id not in new]
        for node_id in new:
            if node_id in old or not old:
                continue
            pair = losing.pop(0) if losing else old[0], node_id
            by_pair[pair] = by_pair.get(pair, Load()).plus(load)
    ranked = sorted(by_pair.items(), key=lambda item: (-item[1].size_bytes, item[0]))
    return [Move(giver, taker, load) for (giver, taker), load in ranked]


def load_by_member(
    shards: Mapping[int, Load], plan: Plan, replication_factor: int
) -> dict[str, Load]:
    """Return the load that each member would have under a plan."""
    by_member = {member.node_id: Load() for member in plan.members}
    for shard, load in shards.items():
        for node_id in plan.holders(_hash_in_shard(shard), replication_factor):
            by_member[node_id] = by_member[node_id].plus(load)
    return by_member


def _hash_in_shard(shard: int) -> str:
    assert 0 <= shard < SHARDS
    return f"{shard:03x}"
