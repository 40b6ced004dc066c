"""Findings about the scheduled backups of all nodes."""

from collections.abc import Iterator

from rs3gw.backup_status import node_backups
from rs3gw.common.web.buttons import Button
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding

OPEN_BACKUPS = Button("Open backups", "admin:backups")


def backup_findings() -> Iterator[Finding]:
    for one in node_backups.statuses():
        if not one.is_up:
            continue
        last = "It has no good backup yet."
        if one.last_backup_at:
            last = f"The last one is from {one.last_backup_at:%d %B %Y, %H:%M} UTC."
        if one.problem:
            yield declared.BACKUP_FAILED.finding(
                detail=one.problem, advice=last, buttons=[OPEN_BACKUPS], about=one.schedule
            ).found_by(one.node_id)
        if one.is_overdue:
            yield declared.BACKUP_OVERDUE.finding(
                detail=last, buttons=[OPEN_BACKUPS], about=one.schedule
            ).found_by(one.node_id)
