"""Every kept backup of the region, and whether it can be restored, as any node sees them."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import datetime

from cluster import selectors as cluster
from rs3gw.backup_status import node_backups
from rs3gw.backup_status.core import backup_lines, import_notices
from rs3gw.backup_status.core.backup_health import BackupHealth, Verdict, from_bits
from rs3gw.backup_status.core.backup_plans import Contents, Scope, Source
from rs3gw.common import identity


@dataclass(frozen=True, slots=True, kw_only=True)
class KeptBackup:
    """A backup, as the last check of its destination has found it."""

    name: str
    schedule: str
    destination: str
    made_at: datetime
    instance: str = ""
    health: BackupHealth = BackupHealth.WHOLE
    problem: str = ""
    size_bytes: int = 0
    lost_count: int = 0
    lost: list[str] = field(default_factory=list)
    importing_count: int = 0
    importing_buckets: list[str] = field(default_factory=list)
    key_arns: list[str] | None = None
    needs_attention: bool = False

    def summary(self) -> str:
        return f"{self.made_at:%F %T} UTC: {self.problem}"


def of_region() -> list[KeptBackup]:
    """Return the newest first. Of a backup that is at several destinations, the best counts."""
    up = {identity.load().node_id, *(node.node_id for node in cluster.routable())}
    # Nodes may share a destination; the one that has looked last knows best.
    sources = sorted(node_backups.sources(), key=lambda s: (s.node_id in up, s.checked_at))
    latest = {(s.id, one.name): (s, one) for s in sources for one in s.all_verdicts}
    found = [_describe(s, one, is_up=s.node_id in up) for s, one in latest.values()]
    found.sort(key=lambda one: (one.health.is_as_written, one.needs_attention))
    return sorted({one.name: one for one in found}.values(), key=lambda one: one.name)[::-1]


def needing_attention() -> list[KeptBackup]:
    verdicts = (one for source in node_backups.sources() for one in source.verdicts)
    if all(one.health.is_as_written for one in verdicts):
        return []
    return [one for one in of_region() if one.needs_attention]


def import_notice(name: str, bucket: str = "") -> str:
    """Return the notice that a backup of the region began during an import, or "" if it did not.

    Args:
        name: The file name of the backup.
        bucket: If given, the notice is returned only if this bucket may be incomplete.
    """
    for backup in of_region():
        may_be_unnamed = backup.importing_count > len(backup.importing_buckets)
        if backup.name == name and (
            not bucket or bucket in backup.importing_buckets or may_be_unnamed
        ):
            return import_notices.describe(backup.importing_buckets, backup.importing_count)
    return ""


def needing_key(arn: str) -> list[KeptBackup]:
    """Return the backups that have objects under an encryption key, or may have."""
    return [
        one
        for one in (*of_region(), *_last_files_of_nodes())
        if one.health not in (BackupHealth.MISSING, BackupHealth.UNREADABLE)
        if one.key_arns is None or arn in one.key_arns
    ]


def _last_files_of_nodes() -> Iterator[KeptBackup]:
    for one in node_backups.statuses():
        has_objects = node_backups.schedules()[one.schedule].contents is not Contents.SETTINGS
        if one.scope == Scope.NODE and has_objects and one.last_backup_at:
            place, _, name = one.last_file.rpartition("/")
            yield KeptBackup(
                name=name, schedule=one.schedule, destination=place, made_at=one.last_backup_at
            )


def _describe(source: Source, found: Verdict, *, is_up: bool) -> KeptBackup:
    schedule = node_backups.name_of(source.schedule_id)
    # People clear a former destination themselves.
    is_in_use = bool(schedule) and source.is_at(node_backups.schedules()[schedule])
    is_loss = is_in_use if found.health is BackupHealth.MISSING else not found.health.is_as_written
    obstacle = (
        source.problem if is_up else f"{source.node_id} is down, and no other node has found it."
    )
    is_unreachable = obstacle and found.health.is_as_written
    return KeptBackup(
        name=found.name,
        schedule=schedule,
        destination=source.plan.destination,
        made_at=backup_lines.moment_of(found.name),
        instance=backup_lines.line_of(found.name),
        health=BackupHealth.UNREACHABLE if is_unreachable else found.health,
        problem=obstacle if is_unreachable else _problem(found),
        size_bytes=found.size_bytes,
        lost_count=found.lost_count,
        lost=list(found.lost),
        importing_count=found.importing_count,
        importing_buckets=list(found.importing),
        key_arns=None if found.key_bits is None else from_bits(found.key_bits, source.key_arns),
        needs_attention=is_loss and not found.is_accepted,
    )


def _problem(found: Verdict) -> str:
    """Return the sentences about a backup's damage and unfinished imports; "" if it has neither."""
    of_imports = import_notices.describe(found.importing, found.importing_count)
    return f"{_damage(found)} {of_imports}".strip()


def _damage(found: Verdict) -> str:
    if found.lost_count:
        more = found.lost_count - len(found.lost)
        rest = f" and {more:,} more" if more > 0 else ""
        return f"It cannot restore {', '.join(found.lost)}{rest}."
    return {
        BackupHealth.DAMAGED: "Some of its files are damaged or deleted. The next backup mends it.",
        BackupHealth.UNREADABLE: "Its index is damaged, so nothing can be restored from it.",
        BackupHealth.MISSING: "It is gone from the destination.",
    }.get(found.health, "")
