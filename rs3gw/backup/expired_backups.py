"""Applies a schedule's retention, as it is now, to the backups at a destination."""

from collections.abc import Collection, Iterable

from rs3gw.backup_status import other_instances
from rs3gw.backup_status.backup_registers import ORDERS, REPORTS, SCHEDULES, key_of
from rs3gw.backup_status.core import backup_lines, backup_states, retention
from rs3gw.common import clock, identity


def among(
    schedule_id: str,
    names: Iterable[str],
    newest: str,
    spared: Collection[str] = (),
    damaged: Collection[str] = (),
) -> list[str]:
    """Return which of the named backups have expired under their schedule, and are to be deleted.

    Neither a damaged backup nor a backup from another instance of the region makes a sound backup
    of this instance expire.
    """
    # The schedule may have changed during the backup.
    schedule = {one.id: one for one in SCHEDULES.read_all().values()}.get(schedule_id)
    if schedule is None:
        return []
    key, own = key_of(schedule, identity.load().node_id), other_instances.own_line()
    report, order = REPORTS.read(key), ORDERS.read(key)
    rule = retention.Rule(
        keep=schedule.keep,
        periods=schedule.periods,
        interval_seconds=schedule.interval_seconds,
        promises=backup_states.promises(schedule, order),
    )

    def expired(some: set[str]) -> set[str]:
        made_at = {name: backup_lines.time_of(name) for name in (*some, newest)}
        now = min(clock.now(), report.steady_time if report else 0)
        return set(retention.expired(made_at, rule, newest=newest, now=now, spared=spared))

    ours = {name for name in names if backup_lines.may_expire(name, own, schedule.ended_lines)}
    sound = ours.difference(damaged)
    made_here = {name for name in sound if backup_lines.line_of(name) == own}
    found = expired(made_here) | (expired(sound) - made_here) | (expired(ours) - sound)
    kept_through = backup_states.kept_through(schedule, report)
    return sorted(name for name in found if backup_lines.time_of(name) > kept_through)
