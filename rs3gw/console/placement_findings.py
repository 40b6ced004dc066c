"""Findings about maintenance, the room for missing copies, and a better placement."""

from collections.abc import Iterator

from cluster import selectors as cluster
from replication.repair.placement import map_status, node_maintenance, room_checks
from rs3gw.common.units import format_bytes
from rs3gw.common.web.buttons import OPEN_NODES, Button
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding


def placement_findings() -> Iterator[Finding]:
    if not cluster.peers():
        return
    for one in node_maintenance.current().values():
        reason = f" Reason: {one.reason.rstrip('.')}." if one.reason else ""
        yield declared.NODE_MAINTENANCE.finding(
            detail=f"It ends on {one.ends_at:%d %B at %H:%M} UTC.{reason}",
            buttons=[OPEN_NODES],
            about=one.node_id,
        )
    if not (room := room_checks.room_for_rebuild()).fits:
        yield declared.REBUILD_LACKS_ROOM.finding(detail=room.sentence, buttons=[OPEN_NODES])
    if gain_bytes := map_status.worthwhile_gain_bytes():
        yield declared.PLACEMENT_BY_RANK.finding(
            detail=f"That gains {format_bytes(gain_bytes)}.",
            buttons=[Button("Show what would move", "admin:placement")],
        )
