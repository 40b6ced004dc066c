"""How many copies of a large body a write waits for, and which losses the region then survives."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from functools import lru_cache

from cluster.core.config import ReplicationMode
from cluster.core.placement import Member
from replication.log.core.consistency_and_quorum_sizes import acks_needed
from rs3gw.bodies.core.body_placement import Plan
from rs3gw.bodies.core.write_plans import CopyRule
from rs3gw.storage.core.pieces import PARITY_MAX


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """What the durability of a region depends on, apart from the write mode.

    Attributes:
        members: The nodes that count for a majority, also those that are down.
        replication_factor: Copies of a large body; 0 for one on every member.
    """

    members: int
    plan: Plan
    replication_factor: int

    @property
    def storing(self) -> list[Member]:
        return [member for member in self.plan.members if member.weight > 0]

    @property
    def copies(self) -> int:
        """How many copies of a large body are kept for good."""
        storing = max(1, len(self.storing))
        return min(self.replication_factor or storing, storing)


@dataclass(frozen=True, slots=True, kw_only=True)
class Promise:
    """What a region can lose in one write mode. Nodes that are down count as lost already."""

    mode: str
    acknowledged_entries: int
    acknowledged_bodies: int
    nodes_without_data_loss: int
    nodes_without_refusing_writes: int
    zone_without_data_loss: bool | None
    zone_without_refusing_writes: bool | None


@dataclass(frozen=True, slots=True, kw_only=True)
class BucketPromise(Promise):
    """The promise for the buckets that are now in another write mode than the region's."""

    bucket_count: int
    buckets: list[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class Durability(Promise):
    """What the region can lose at once. Nodes that are down count as lost already."""

    members: int
    members_down: int
    advice: str
    other_modes: list[BucketPromise]


@lru_cache(maxsize=4)
def copy_rule(mode: ReplicationMode, layout: Layout) -> CopyRule:
    """Return the rule that makes a body as safe as its entry, as far as the factor allows."""
    storing = layout.storing
    copies = min(layout.copies, acks_needed(mode, max(1, len(storing))))
    # Only if any nodes that can confirm the entry have two zones to offer, so it refuses no write.
    with_one_zone = _largest_zone(storing) + len(layout.plan.members) - len(storing)
    return CopyRule(copies, copies > 1 and with_one_zone < acks_needed(mode, layout.members))


def promise(mode: ReplicationMode, layout: Layout) -> Promise:
    """Return what the region survives at worst; the answers about zones are None without zones."""
    entries, rule = acks_needed(mode, layout.members), copy_rule(mode, layout)
    spare_members = layout.members - entries
    # A single copy is the writer's own, whatever its weight.
    spare_storing = len(layout.storing) - rule.copies if rule.copies > 1 else spare_members
    given_up = len(layout.plan.given_up)
    in_zone, storing_in_zone = _largest_zone(layout.plan.members), _largest_zone(layout.storing)
    keeps_data = in_zone < entries and (rule.needs_two_zones or in_zone < rule.copies)
    keeps_writing = in_zone + given_up <= spare_members and storing_in_zone <= spare_storing
    has_zones = any(member.zone for member in layout.plan.members)
    return Promise(
        mode=str(mode),
        acknowledged_entries=entries,
        acknowledged_bodies=rule.copies,
        nodes_without_data_loss=min(entries, rule.copies) - 1,
        nodes_without_refusing_writes=min(spare_members, spare_storing + given_up),
        zone_without_data_loss=keeps_data if has_zones else None,
        zone_without_refusing_writes=keeps_writing if has_zones else None,
    )


def advice(mode: ReplicationMode, layout: Layout) -> str:
    """Return the change that lets acknowledged writes survive more; "" if none stands out."""
    if layout.members == 1:
        return "Add nodes, a mirror or backups to survive the loss of this node."
    if mode == ReplicationMode.ASYNCHRONOUS and layout.copies > 1:
        return "Writes that a node has not sent yet are lost with it. Use quorum to keep them."
    factor = acks_needed(ReplicationMode.QUORUM, max(1, len(layout.storing)))
    factor = min(factor, PARITY_MAX + 1)
    if layout.copies < factor:
        return f"Large objects would survive more after: rs3gw protection set --nodes {factor - 1}"
    return ""


def _largest_zone(members: Iterable[Member]) -> int:
    return max(Counter(member.failure_domain for member in members).values(), default=0)
