"""Background tasks of the S3 endpoint."""

from django.conf import settings

from replication.jobs import turns
from rs3gw.common import absences, clock
from rs3gw.common.background_tasks.declarations import Every, background_task
from rs3gw.common.background_tasks.next_run import AGAIN, IDLE, NextRun
from rs3gw.common.background_tasks.steps import run_steps
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.crypto import named_keys
from rs3gw.notifications import capture
from rs3gw.s3 import traffic
from rs3gw.s3.lifecycle import expiry_run, schedule_updates
from rs3gw.s3.lifecycle.core.expiry_decisions import DAY_SECONDS
from rs3gw.s3.tiers import transition_job
from rs3gw.usage import spool


@background_task(
    "rs3gw.s3.tasks.expire_objects",
    Every(settings.RS3GW_LIFECYCLE_INTERVAL_SECONDS, "expire-objects", is_check=True),
    hangs_after_seconds=3600,
)
def expire_objects(**_: object) -> NextRun:
    """Apply lifecycle rules: delete expired objects, then move others to storage classes."""
    run_steps(absences.note_check, _delete_expired, _erase_due_keys, _start_transitions)
    return AGAIN


def _delete_expired() -> None:
    if absences.is_recent():
        return
    if settings.RS3GW_LIFECYCLE_DAY_SECONDS == DAY_SECONDS:
        # Objects expire at midnight UTC, so unchanged buckets need one scan a day.
        _scan_unless_done(clock.utcnow().date())
    else:
        _scan()


def _erase_due_keys() -> None:
    if named_keys.exist():
        named_keys.service().erase_due_keys()


def _scan() -> bool:
    with capture.caused_by(lambda: capture.LIFECYCLE):
        return expiry_run.run()


_scan_unless_done = cached_while_quiet(lambda _day: _scan(), is_lasting=bool)


def _start_transitions() -> None:
    if moving := transition_job.start():
        turns.run_time_slice(moving)


@background_task("rs3gw.s3.tasks.schedule_lifecycle", Every(60.0, "schedule-lifecycle"))
def schedule_lifecycle(**_: object) -> NextRun:
    """Compute when lifecycle rules next act on the keys that have changed."""
    return IDLE if schedule_updates.take_changes() else AGAIN


@background_task("rs3gw.s3.tasks.deliver_access_logs", Every(60.0, "deliver-access-logs"))
def deliver_access_logs(**_: object) -> NextRun:
    """Write the access logs of buckets into their target buckets."""
    if spool.has_batches(spool.ACCESS_LOGS):
        traffic.deliver_logs()
    return AGAIN
