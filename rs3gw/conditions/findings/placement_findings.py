"""Findings about maintenance, room for missing copies or a new scheme, and a better placement."""

from collections.abc import Iterator

from cluster import selectors as cluster
from replication.repair.placement import map_status, node_maintenance, room_checks, scheme_notices
from rs3gw.common.units import format_bytes
from rs3gw.common.web.buttons import OPEN_NODES, Button
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding


def placement_findings() -> Iterator[Finding]:
    if held_back := scheme_notices.held_back():
        yield declared.SCHEME_LACKS_ROOM.finding(
            detail=held_back, advice="", buttons=[Button("Show the protection", "admin:protection")]
        )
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
