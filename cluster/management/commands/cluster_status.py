"""`rs3gw cluster_status`: shows the nodes of the region as this node knows them."""

from dataclasses import asdict
from typing import Any

from cluster import selectors
from cluster.core import region_wide_settings
from cluster.core.node import NodeInfo
from rs3gw.common import clock
from rs3gw.common.build_info import format_release
from rs3gw.common.management_command import ReportCommand, table
from rs3gw.common.units import format_duration

COLUMNS = ("NODE", "STATE", "MEMBER", "ADDRESS", "VERSION", "LAST SEEN")


class Command(ReportCommand):
    help = "Show the nodes of the cluster, as this node knows them."

    def handle(self, *args: Any, **options: Any) -> None:
        cluster = selectors.read_fresh_snapshot()
        health = selectors.health()
        summary = {
            **asdict(health),
            "quorum_size": cluster.quorum_size,
            "quorum_available": selectors.is_quorum_available(),
            "epoch": cluster.removals.epoch,
            "takes_no_writes_because": cluster.closed_because,
            "differing_settings": selectors.differing_settings(),
        }
        members = selectors.with_last_seen(cluster.members)
        nodes = [
            {**asdict(node), "state": node.shown_state, "commit": node.commit} for node in members
        ]
        can = "can" if summary["quorum_available"] else "cannot"
        lines = [
            *table(COLUMNS, map(_cells, members)),
            f"\n{health.healthy_nodes} of {health.total_nodes} nodes are healthy, "
            f"{health.failed_nodes} failed; quorum writes {can} be confirmed.",
        ]
        for node in cluster.members:
            if node.waits_because:
                lines.append(f"{node.node_id} is not a member yet. {node.waits_because}")
        if cluster.closed_because:
            lines.append(cluster.closed_because)
        if differing := region_wide_settings.describe(selectors.differing_settings()):
            lines.append(f"All nodes should have the same settings. {differing}")
        self.show({**summary, "nodes": nodes}, lines)


def _cells(node: NodeInfo) -> tuple[str, ...]:
    silence = max(0.0, (clock.utcnow() - node.last_seen).total_seconds())
    seen = "this node" if node.is_self else f"{format_duration(silence)} ago"
    member = "yes" if node.is_member else "no"
    built = format_release(node.version, node.commit)
    return node.node_id, node.state_label, member, node.address, built, seen
