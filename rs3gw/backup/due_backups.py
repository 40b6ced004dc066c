"""Starts this node's backups when they are due, reports their progress, and stops them."""

import math
from contextlib import suppress
from dataclasses import replace

from django.db import DatabaseError

from replication.log.writes.register_writes import write_register
from rs3gw.backup import backup_turns
from rs3gw.backup.node_run import NodeRun
from rs3gw.backup.region import source_upkeep
from rs3gw.backup.region.region_run import RegionRun
from rs3gw.backup.scheduled_run import Run
from rs3gw.backup_status.backup_registers import ORDERS, REPORTS, SCHEDULES, key_of
from rs3gw.backup_status.core import backup_states
from rs3gw.backup_status.core.backup_plans import Schedule
from rs3gw.backup_status.core.backup_states import BackupState, Report
from rs3gw.common import clock, identity, stopping
from rs3gw.common.errors import Rs3gwError

POLL_SECONDS = 1.0
PROGRESS_SECONDS = 5.0
STOP_SECONDS_MAX = 10.0


def run_all() -> None:
    """Make the backups that are due, and those that become due meanwhile."""
    lock = source_upkeep.catalog_lock()
    if not lock.acquire():
        return
    runs: dict[str, Run] = {}
    try:
        _supervise(runs)
        source_upkeep.delete_leftovers()
    finally:
        # Their reports still say that they run, so the next start makes them again.
        for run in runs.values():
            run.must_stop.set()
        for run in runs.values():
            run.join(STOP_SECONDS_MAX)
        lock.release()


def _supervise(runs: dict[str, Run]) -> None:
    reported_at = -math.inf
    while not stopping.is_stopping():
        schedules = {one.id: one for one in SCHEDULES.read_all().values()}
        _end_runs(runs, schedules)
        is_time = clock.monotonic() - reported_at >= PROGRESS_SECONDS
        reported_at = clock.monotonic() if is_time else reported_at
        # Hours of work must not end because one report cannot be written.
        with suppress(Rs3gwError, DatabaseError):
            for run in (runs[schedule_id] for schedule_id in runs.keys() & schedules):
                if is_time or not run.report.is_running:
                    run.publish()
        for schedule_id in schedules.keys() - runs:
            if started := _start_if_due(schedules[schedule_id]):
                runs[schedule_id] = started
        if not runs:
            return
        next(iter(runs.values())).join(POLL_SECONDS)


def _end_runs(runs: dict[str, Run], schedules: dict[str, Schedule]) -> None:
    """Report the runs that have ended, and stop those that are no longer wanted."""
    for schedule_id, run in list(runs.items()):
        if not run.is_alive():
            del runs[schedule_id]
            if schedule_id in schedules:
                run.publish()
        elif _is_called_off(run, schedules.get(schedule_id)):
            run.must_stop.set()
        else:
            run.schedule = schedules[schedule_id]


def _is_called_off(run: Run, schedule: Schedule | None) -> bool:
    if schedule is None or schedule.target != run.schedule.target or run.is_taken_over():
        return True
    order = ORDERS.read(_own_key(schedule))
    if order is None or order.id == run.report.order_id:
        return False
    # A trial restore makes way for a backup that a person waits for.
    return order.is_stop or not run.report.is_running


def _start_if_due(schedule: Schedule) -> Run | None:
    key, now = _own_key(schedule), clock.now()
    report, order = REPORTS.read(key), ORDERS.read(key)
    if backup_turns.next_look_at(schedule, now) > now:
        return None
    report = report or Report(since=now)
    if report.is_running and report.attempts >= backup_states.INTERRUPTIONS_MAX:
        problem = "The worker stopped during the backup. Look for the reason in its log."
        failed = replace(report, state=BackupState.FAILED, problem=problem, ended_at=now)
        write_register(REPORTS, key, failed)
        return None
    kind = RegionRun if schedule.is_regional else NodeRun
    run = kind(schedule, report, order.id if order else "")
    write_register(REPORTS, key, run.report)
    run.start()
    return run


def _own_key(schedule: Schedule) -> str:
    return key_of(schedule, identity.load().node_id)
