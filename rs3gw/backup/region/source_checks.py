"""Checks the backups of a source, and tells the region what it has found."""

from collections.abc import Collection
from dataclasses import replace

from rs3gw.backup import expired_backups
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.core.region_format import HeadName, newest_first
from rs3gw.backup.packs.inventory import Inventory
from rs3gw.backup.packs.pack_checks import Check
from rs3gw.backup.region import backup_sources
from rs3gw.backup_status import node_backups, other_instances
from rs3gw.backup_status.core import read_budget
from rs3gw.backup_status.core.backup_health import BackupHealth, Verdict, to_bits
from rs3gw.backup_status.core.backup_lines import line_of
from rs3gw.backup_status.core.backup_plans import Source
from rs3gw.common import clock


def check(source: Source, inventory: Inventory, budget_bytes: float | None = None) -> set[str]:
    """Look for the next files in turn, and with a budget read some; return the bad packs."""
    store = inventory.store
    source = backup_sources.with_last_findings(source)
    try:
        listed = store.heads(of_any_key=True)
        is_swapped = _is_another_disk(source, {str(n) for n in listed if n.key_id == store.key_id})
        gone = set(source.backups) if is_swapped else _deleted_by_others(source, listed)
        expected = HeadName.among({one.name for one in source.all_verdicts} - gone)
        found = Check(inventory, expected, read_budget.files_per_check(source.plan))
        if budget_bytes is not None:
            cursor = found.read_packs(budget_bytes, source.checked_through)
            source = replace(source, checked_through=cursor)
        verdicts = found.verdicts()
    except BackupError as error:
        backup_sources.record_problem(source, error.message)
        raise
    if not source.serves_restore and not _is_in_use(source):
        # There, a delete marker is no damage to mend: people clear a former destination.
        names = set(map(str, listed))
        verdicts = [
            one if one.name in names else Verdict(name=one.name, health=BackupHealth.MISSING)
            for one in verdicts
        ]
    arns = tuple(sorted({arn for some in found.key_arns.values() for arn in some}))
    bits = {name: to_bits(some, arns) for name, some in found.key_arns.items()}
    backup_sources.offer(
        replace(source, key_arns=arns, checked_at=clock.now(), problem=""),
        [replace(one, key_bits=bits.get(one.name)) for one in verdicts],
    )
    return found.bad_packs


def _is_in_use(source: Source) -> bool:
    return any(map(source.is_at, node_backups.schedules().values()))


def _is_another_disk(source: Source, names: set[str]) -> bool:
    """People take turns with disks: the folder then has none of its backups, but earlier ones."""
    before = {one.name for one in source.all_verdicts if one.health is not BackupHealth.MISSING}
    is_other = bool(names) and names.isdisjoint(before) and not source.plan.is_s3
    return is_other and max(names) < max(source.backups, default="")


def _deleted_by_others(source: Source, listed: Collection[HeadName]) -> set[str]:
    """Return the missing backups that are no loss: they have expired, here or at their instance."""
    missing = {one.name for one in source.all_verdicts}.difference(map(str, listed))
    schedule = node_backups.schedules().get(node_backups.name_of(source.schedule_id))
    if not missing or schedule is None:
        return set()
    healths = {one.name: one.health for one in source.all_verdicts}
    damaged = {name for name, one in healths.items() if not one.is_as_written} - missing
    own, names = other_instances.own_line(), [*missing, *map(str, listed)]
    alive = set(map(line_of, other_instances.rivals(schedule, names)))
    gone = {name for name in missing if line_of(name) in alive}
    for newest in newest_first((one for one in listed if one.line == own), clock.utcnow())[:1]:
        # This spares the last complete backup. A new one counts as the last did.
        last = healths[max(healths)]
        complete = [n for n in sorted(names) if healths.get(n, last) is not BackupHealth.INCOMPLETE]
        gone |= missing.intersection(
            expired_backups.among(schedule.id, names, str(newest), complete[-1:], damaged)
        )
    return gone
