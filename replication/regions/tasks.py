"""Background tasks of replication between regions."""

from dataclasses import asdict

from django.conf import settings

from replication.log.sending.destination_threads import own_thread
from replication.log.status import link_samples
from replication.models import UnconfirmedKey
from replication.regions.agreed import grant_rows
from replication.regions.conflicts import kept_bodies
from replication.regions.connections import key_replacement, member_exchange
from replication.regions.copying import job_scheduler, resending, unchanged_copies
from replication.regions.copying.job_scheduler import JobGroup
from replication.regions.grants import late_claims
from replication.regions.pauses import region_pauses
from replication.regions.rollbacks import fetching
from replication.regions.sync_status import (
    canaries,
    region_reports,
    region_statements,
    region_watch,
)
from rs3gw.common.background_tasks import next_run
from rs3gw.common.background_tasks.declarations import Every, Queue, background_task
from rs3gw.common.background_tasks.next_run import AGAIN, IDLE, NextRun
from rs3gw.common.background_tasks.steps import run_steps

JOB_EXPIRES_SECONDS = 30.0


@background_task(
    "replication.tasks.work_on_jobs",
    Every(5.0, "work-on-jobs", {"by_schedule": True}),
    hangs_after_seconds=3600,
)
def work_on_jobs(*, by_schedule: bool = False, **_: object) -> NextRun:
    """Continue jobs such as copies and imports, and apply decisions about held deletes."""
    if not job_scheduler.has_work():
        return IDLE
    if job_scheduler.run_job_round(_queue_job_group if by_schedule else None):
        work_on_jobs.apply_async(kwargs={"by_schedule": by_schedule}, expires=JOB_EXPIRES_SECONDS)
        return AGAIN
    return job_scheduler.next_work()


def _queue_job_group(group: JobGroup) -> bool:
    run_job_group.apply_async(kwargs=asdict(group), expires=JOB_EXPIRES_SECONDS)
    return False


@background_task("replication.tasks.run_job_group", queue=Queue.CARRY, hangs_after_seconds=3600)
def run_job_group(*, region: str, number: int, **_: object) -> NextRun:
    """Run the jobs for one region, or those that wait for the same bandwidth limit."""
    group = JobGroup(region, number)
    with own_thread():
        has_more = job_scheduler.run_group(group)
    if has_more:
        _queue_job_group(group)
    return IDLE


@background_task(
    "replication.tasks.confirm_comparisons",
    Every(settings.RS3GW_COMPARE_INTERVAL_SECONDS / 3, "confirm-comparisons", is_check=True),
)
def confirm_comparisons(**_: object) -> NextRun:
    """Check whether this region or a paired one has changed since they were compared."""
    unchanged_copies.confirm_comparisons()
    return AGAIN


@background_task("replication.tasks.fetch_statements", Every(5.0, "fetch-statements"))
def fetch_statements(**_: object) -> NextRun:
    """Ask paired regions whether they still have their copies, unless their reports say so."""
    return AGAIN if region_statements.refresh_unreported() else IDLE


@background_task("replication.tasks.fetch_lost_changes", Every(2.0, "fetch-lost-changes"))
def fetch_lost_changes(**_: object) -> NextRun:
    """Find out whether this region has gone back in time, and fetch what it has lost."""
    return AGAIN if fetching.advance() else IDLE


@background_task("replication.tasks.retry_refused_buckets", Every(5.0, "retry-refused-buckets"))
def retry_refused_buckets(**_: object) -> NextRun:
    """Ask other regions whether they now accept the buckets that they refused."""
    return AGAIN if resending.recheck_refused_buckets() else IDLE


@background_task(
    "replication.tasks.send_canaries", Every(settings.RS3GW_CANARY_INTERVAL_SECONDS, "canaries")
)
def send_canaries(**_: object) -> NextRun:
    """Send test changes that measure the delay to other regions."""
    canaries.send_canaries(is_scheduled=True)
    return AGAIN


@background_task(
    region_watch.TASK_NAME,
    Every(region_reports.INTERVAL_SECONDS, "watch-regions"),
    queue=Queue.PULSE,
    hangs_after_seconds=60,
)
def watch_regions(**_: object) -> NextRun:
    """Check that each paired region answers and reaches this one, and fetch its report."""
    return AGAIN if region_watch.probe_regions() else IDLE


@background_task(
    "replication.tasks.follow_region_members",
    Every(settings.RS3GW_HEARTBEAT_INTERVAL_SECONDS, "follow-region-members"),
)
def follow_region_members(**_: object) -> NextRun:
    """Learn the addresses of the nodes of paired regions, and tell them those of this region."""
    return AGAIN if member_exchange.follow_regions() else IDLE


@background_task(
    "replication.tasks.recheck_links",
    Every(settings.RS3GW_HEARTBEAT_INTERVAL_SECONDS, "recheck-links"),
)
def recheck_links(**_: object) -> NextRun:
    """Send failed canaries (test messages over a link) again, so that their warnings end soon."""
    return AGAIN if canaries.resend_failed_canaries() else IDLE


# Three times a minute: the first run of each minute saves the sample.
@background_task("replication.tasks.take_history", Every(20.0, "take-history"))
def sample_links(**_: object) -> NextRun:
    """Record the lag and rate of each link."""
    link_samples.write_samples()
    return AGAIN


@background_task("replication.tasks.look_again", Every(15.0, "look-again"))
def recheck_unconfirmed_keys(**_: object) -> NextRun:
    """Update keys at S3 regions that were sent while too few nodes answered."""
    if has_keys := UnconfirmedKey.objects.exists():
        # Imported here because the S3 client library is large.
        from replication.regions.s3_endpoints import key_rechecks

        key_rechecks.recheck_due_keys()
    return AGAIN if has_keys else IDLE


@background_task(
    "rs3gw.console.tasks.end_pauses", Every(10.0, "end-pauses"), hangs_after_seconds=60
)
def end_pauses(**_: object) -> NextRun:
    """Resume replication when a timed pause has ended."""
    region_pauses.end_expired()
    ends = [pause.until for pause in region_pauses.current_pauses().values() if pause.until]
    return next_run.at(min(ends, default=None))


@background_task(
    "replication.tasks.share_grants", Every(10.0, "share-grants"), hangs_after_seconds=60
)
def share_grants(**_: object) -> NextRun:
    """Withdraw duplicate claims of buckets, and send changed grants to the other nodes."""
    _withdrawn, are_all_sent = run_steps(
        late_claims.withdraw_late_claims, grant_rows.publish_unsent
    )
    return IDLE if are_all_sent else AGAIN


@background_task(
    "replication.tasks.fetch_conflict_bodies",
    Every(60.0, "fetch-conflict-bodies"),
    hangs_after_seconds=3600,
)
def fetch_conflict_bodies(**_: object) -> NextRun:
    """Fetch the data of replaced writes whose conflict waits for a decision."""
    are_all_here = kept_bodies.fetch_missing()
    return IDLE if are_all_here else AGAIN


@background_task("replication.tasks.replace_pairing_keys", Every(15.0, "replace-pairing-keys"))
def replace_pairing_keys(**_: object) -> NextRun:
    """Replace the pairing keys that a removed node still holds."""
    return AGAIN if key_replacement.replace_exposed_keys() else IDLE
