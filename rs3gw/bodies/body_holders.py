"""Computes the placement plan, which says which members of the region keep each body.

A *body* is the stored bytes of an object. The region keeps it as whole copies, or as the *pieces*
of an erasure code, of which any `k` restore it. The members that should keep a body are its
*holders*. Each node derives the plan by itself from the region's stored placement map, from the
protection *goal* (how many disks and nodes may fail), and from the members as this node sees them.
This module collects these inputs and caches the result; the pure functions in `core` do the
computing.
"""

import threading
from collections.abc import Collection
from dataclasses import dataclass, field, replace

from django.conf import settings

from cluster import conf
from cluster import selectors as cluster_selectors
from cluster.core import disk_labels, drive_labels
from cluster.core.node import (
    LABEL_AUTO_WEIGHT,
    LABEL_DISKS,
    LABEL_DRIVES,
    LABEL_WEIGHT,
    Lifecycle,
    Liveness,
    NodeInfo,
    predates_map,
)
from cluster.selectors import Snapshot
from rs3gw.bodies.core import admissions, drive_zones
from rs3gw.bodies.core.admissions import Admitted
from rs3gw.bodies.core.body_placement import (
    NodeView,
    Plan,
    Weighing,
    make_plan,
    parse_weight,
    violations,
)
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.bodies.core.schemes import BY_FACTOR, Goal
from rs3gw.bodies.core.stored_map import StoredMap, apply_map, backdate_given_up, resized
from rs3gw.bodies.core.stored_pieces import apply_goal
from rs3gw.common import cache, clock
from rs3gw.common.environment import env
from rs3gw.common.releases import Level
from rs3gw.common.slots import Slot

# These slots return settings that the whole region shares (registers), read through `cache`.
stored_map: Slot[[], StoredMap | None] = Slot()
stored_piece_map: Slot[[], StoredMap | None] = Slot()
protection_goal: Slot[[], Goal | None] = Slot()
under_maintenance: Slot[[], Collection[str]] = Slot()

_latest: tuple[Snapshot, bytes, Plan] | None = None
# One thread adapts the map; the others then find it in the cache.
_adapting = threading.Lock()


@dataclass(frozen=True, slots=True)
class PlanInputs:
    """All that decides where bodies belong. Until a map is stored, `stored` has version 0.

    `factor` is `RS3GW_REPLICATION_FACTOR`, which a `goal` overrules.
    """

    nodes: tuple[NodeView, ...]
    stored: StoredMap
    factor: int
    goal: Goal | None = None
    stored_pieces: StoredMap = field(default_factory=StoredMap)

    @property
    def admitted(self) -> Admitted | None:
        """The nodes and the replication factor for which the region has found room, if stored."""
        return self.stored_pieces.admitted

    @property
    def factor_in_force(self) -> int:
        """The replication factor that applies now; a higher one may still wait for room."""
        return admissions.factor_in_force(self.admitted, self.factor)

    @property
    def waiting_nodes(self) -> tuple[str, ...]:
        """The new nodes that get no bodies yet, because the region has not admitted them."""
        goal = self.goal or BY_FACTOR
        return admissions.waiting_nodes(self.admitted, self.nodes, goal, self.factor_in_force)

    def plan(self) -> Plan:
        """Compute the placement of whole copies, and also of pieces if a goal is set."""
        (nodes, ranked), factor = self._ranked(), self.factor_in_force
        if self.goal is None:
            plan = apply_map(ranked, nodes, self.stored, factor)
            return plan if factor == self.factor else replace(plan, held_factor=factor)
        pieces = apply_goal(self.goal, nodes, ranked.given_up, self.stored_pieces, factor)
        return replace(apply_map(ranked, nodes, self.stored, pieces.factor), protection=pieces)

    def piece_plan(self) -> PiecePlan:
        """Compute the plan for the protection goal, which is `plan().protection` if a goal is set.

        Without a goal, the result describes the copies that the replication factor asks for.
        """
        (nodes, ranked), goal = self._ranked(), self.goal or BY_FACTOR
        return apply_goal(goal, nodes, ranked.given_up, self.stored_pieces, self.factor_in_force)

    def _ranked(self) -> tuple[list[NodeView], Plan]:
        """Return the nodes, with no weight for waiting nodes, and their plan without a map."""
        wait_seconds, waiting = settings.RS3GW_REBUILD_AFTER_SECONDS, self.waiting_nodes
        nodes = [replace(one, weight=0.0) if one.node_id in waiting else one for one in self.nodes]
        nodes = backdate_given_up(nodes, self.stored, clock.now() - wait_seconds - 1)
        return nodes, make_plan(nodes, now=clock.now(), rebuild_after_seconds=wait_seconds)

    def with_best_scheme(self) -> PlanInputs:
        """Return these inputs as they are once the region has found room for the best scheme."""
        scheme = self.piece_plan().best_scheme
        return replace(self, stored_pieces=replace(self.stored_pieces, scheme=scheme))

    def by_size(self) -> PlanInputs:
        """Return these inputs with a map for the sizes that the nodes have now."""
        sizes = self.stored.sizes | resized(self.nodes, self.stored)
        return replace(self, stored=replace(self.stored, is_by_size=True, sizes=sizes))


def current_plan() -> Plan:
    """Return the plan, which is computed once for each snapshot of the membership."""
    global _latest
    snapshot, version, known = cluster_selectors.snapshot(), cache.version(), _latest
    if known is None or known[0] is not snapshot or known[1] != version:
        inputs = current_inputs()
        with _adapting:
            plan = inputs.plan()
        known = _latest = snapshot, version, known[2] if known and known[2] == plan else plan
    return known[2]


def plan_if_alone(node_id: str, goal: Goal, piece_map: StoredMap | None) -> Plan:
    """Return the plan for a region that has only this node, without reading the list of members."""
    own = NodeView(node_id=node_id, disks=disk_labels.parse(conf.disks_label()))
    factor = settings.RS3GW_REPLICATION_FACTOR
    return PlanInputs((own,), StoredMap(), factor, goal, piece_map or StoredMap()).plan()


def replication_factor(plan: Plan | None = None) -> int:
    """Return how many members get a whole copy of a body; 0 for all."""
    plan = plan or current_plan()
    if plan.protection:
        return plan.protection.factor
    return plan.held_factor or int(settings.RS3GW_REPLICATION_FACTOR)


def holder_ids(sha256: str) -> list[str]:
    """Return the members that should keep a body, best first."""
    plan = current_plan()
    return plan.holders(sha256, replication_factor(plan))


def is_holder(sha256: str) -> bool:
    """Return whether this node should keep a body."""
    snapshot = cluster_selectors.snapshot()
    return not snapshot.peers or snapshot.own.node_id in holder_ids(sha256)


def current_violations() -> tuple[str, ...]:
    """Return the placement requirements that are violated now.

    A single node violates none, unless its operator has asked for several copies.
    """
    if not conf.is_enabled():
        return ()
    plan = current_plan()
    if len(plan.members) == 1 and not env.is_set("RS3GW_REPLICATION_FACTOR"):
        return ()
    return violations(plan, replication_factor(plan))


def current_inputs() -> PlanInputs:
    snapshot = cluster_selectors.snapshot()
    stored, maintained = StoredMap(), set[str]()
    if len(snapshot.rows) > 1:
        is_upgraded = any(predates_map(row.metadata) for row in snapshot.rows.values())
        stored = stored_map() or StoredMap(is_by_size=not is_upgraded)
        maintained.update(under_maintenance())
    nodes = tuple(
        _view_of(node, snapshot, maintained)
        for node in snapshot.members
        # A member that joins again with an empty disk keeps its place meanwhile.
        if node.is_counted or (node.node_id in stored.sizes and node.lifecycle != Lifecycle.LEFT)
    )
    # All nodes must come to the same plan, and 0.6.0 compares no drives.
    if len(nodes) > 2 and not cluster_selectors.nodes_below(Level.V0_7_0):
        hardware = {node.node_id: _hardware_of(node) for node in snapshot.members}
        nodes = drive_zones.with_drive_zones(nodes, hardware, stored.takers)
    goal, stored_pieces = protection_goal(), stored_piece_map() or StoredMap()
    return PlanInputs(nodes, stored, settings.RS3GW_REPLICATION_FACTOR, goal, stored_pieces)


def _hardware_of(node: NodeInfo) -> drive_labels.NodeHardware | None:
    return drive_labels.parse(node.metadata.get(LABEL_DRIVES, ""))


def _view_of(node: NodeInfo, snapshot: Snapshot, maintained: Collection[str]) -> NodeView:
    row, labels = snapshot.rows.get(node.node_id), node.metadata
    has_failed = node.liveness == Liveness.FAILED and not node.is_self
    weighing = Weighing.FIXED if LABEL_WEIGHT in labels else Weighing.BY_SIZE
    return NodeView(
        node_id=node.node_id,
        weight=parse_weight(str(labels.get(LABEL_WEIGHT, ""))),
        zone=str(labels.get("zone", "")),
        is_leaving=node.lifecycle == Lifecycle.LEAVING,
        failed_since=row.state_changed_at.timestamp() if has_failed and row else None,
        size_bytes=node.size_bytes,
        disks=disk_labels.parse(
            conf.disks_label() if node.is_self else labels.get(LABEL_DISKS, "")
        ),
        weighing=Weighing.TERABYTES if LABEL_AUTO_WEIGHT in labels else weighing,
        is_under_maintenance=node.node_id in maintained,
    )


def covers_all_members(node_ids: set[str]) -> bool:
    """Return whether these nodes and this one are all that could have a body."""
    own = cluster_selectors.self_info().node_id
    return len(node_ids | {own}) >= cluster_selectors.quorum_size()
