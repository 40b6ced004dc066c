"""Chooses the members that keep a body, from the membership as this node sees it."""

from collections.abc import Collection

from django.conf import settings

from cluster import conf
from cluster import selectors as cluster_selectors
from cluster.core.node import Lifecycle, Liveness
from cluster.selectors import Snapshot
from replication.bodies.core.body_placement import (
    NodeView,
    Plan,
    make_plan,
    parse_weight,
    violations,
    write_targets,
)
from rs3gw.common import clock
from rs3gw.common.environment import env

_latest: tuple[Snapshot, Plan] | None = None


def current_plan() -> Plan:
    """Return the plan, which is computed once for each snapshot of the membership."""
    global _latest
    snapshot, known = cluster_selectors.snapshot(), _latest
    if known is None or known[0] is not snapshot:
        known = _latest = snapshot, _plan_from_snapshot(snapshot)
    return known[1]


def holder_ids(sha256: str) -> list[str]:
    """Return the members that should keep a body, best first."""
    return current_plan().holders(sha256, settings.RS3GW_REPLICATION_FACTOR)


def is_every_member_a_holder() -> bool:
    """Return whether all bodies have the same holders, whatever their hash."""
    factor = settings.RS3GW_REPLICATION_FACTOR
    return not factor or factor >= sum(member.weight > 0 for member in current_plan().members)


def write_target_ids(sha256: str, reachable: Collection[str]) -> list[str]:
    """Return the members that store the replicas of a new body, given the reachable ones."""
    return write_targets(
        current_plan().holders(sha256, 0), reachable, settings.RS3GW_REPLICATION_FACTOR
    )


def current_violations() -> tuple[str, ...]:
    """Return the placement requirements that are violated now.

    A single node violates none, unless its operator has asked for several copies.
    """
    if not conf.is_enabled():
        return ()
    plan = current_plan()
    if len(plan.members) == 1 and not env.is_set("RS3GW_REPLICATION_FACTOR"):
        return ()
    return violations(plan, settings.RS3GW_REPLICATION_FACTOR)


def _plan_from_snapshot(snapshot: Snapshot) -> Plan:
    nodes = []
    for node in snapshot.registered:
        row = snapshot.rows.get(node.node_id)
        has_failed = node.liveness == Liveness.FAILED and not node.is_self and row is not None
        nodes.append(
            NodeView(
                node_id=node.node_id,
                weight=parse_weight(str(node.metadata.get("weight", ""))),
                zone=str(node.metadata.get("zone", "")),
                is_leaving=node.lifecycle in {Lifecycle.LEAVING, Lifecycle.LEFT},
                failed_since=row.state_changed_at.timestamp() if has_failed and row else None,
            )
        )
    return make_plan(
        nodes, now=clock.now(), rebuild_after_seconds=settings.RS3GW_REBUILD_AFTER_SECONDS
    )
