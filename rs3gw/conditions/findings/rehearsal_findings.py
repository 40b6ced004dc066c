"""Reports the findings of a rehearsal, a node that only tries out the restore of a backup.

The links, backups and alerts in a rehearsal's database belong to the real node, so findings about
those would be wrong here.
"""

from collections.abc import Iterable, Iterator

from rs3gw.backup_status import rehearsal_report
from rs3gw.common.web.buttons import Button
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding

# What keeps the node itself from serving.
_OWN_PROBLEMS = (
    declared.DISK_FAILED,
    declared.DISK_LIMITED,
    declared.DISK_USED,
    declared.WRITES_FAIL,
    declared.NODE_REFUSES_WRITES,
    declared.ENCRYPTION_KEYS_UNUSABLE,
    declared.TASK_FAILS,
    declared.TASK_HANGS,
)


def in_place_of(usual: Iterable[Finding]) -> Iterator[Finding]:
    """Yield the rehearsal's findings, and those of the `usual` findings that concern this node."""
    report, buttons = rehearsal_report.current(), [Button("Open the check", "admin:rehearsal")]
    detail = f"{report.time_summary} {report.check_summary}"
    yield declared.REHEARSAL.finding(detail=detail, buttons=buttons)
    if report.backup_problem:
        yield declared.BACKUP_FAILED.finding(
            "The backup of this rehearsal is incomplete",
            advice=report.backup_problem,
            buttons=buttons,
            about="rehearsal",
        )
    if count := report.unreadable_objects:
        yield declared.REHEARSAL_UNREADABLE.finding(value=count, buttons=buttons)
    yield from (finding for finding in usual if finding.condition in _OWN_PROBLEMS)
