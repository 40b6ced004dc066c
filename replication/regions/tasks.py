"""Background tasks of replication between regions."""

from django.conf import settings

from replication.log.status import link_samples
from replication.models import UnconfirmedKey
from replication.regions.agreed import grant_rows
from replication.regions.conflicts import kept_bodies
from replication.regions.connections import member_exchange
from replication.regions.copying import job_scheduler, resending, unchanged_copies
from replication.regions.grants import late_claims
from replication.regions.pauses import region_pauses
from replication.regions.sync_status import canaries, region_statements, region_watch, topology
from rs3gw.common.background_tasks import idle
from rs3gw.common.background_tasks.declarations import Every, Queue, background_task
from rs3gw.common.background_tasks.idle import Idle
from rs3gw.common.background_tasks.steps import run_steps

JOB_EXPIRES_SECONDS = 30.0


@background_task(
    "replication.tasks.work_on_jobs", Every(5.0, "work-on-jobs"), hangs_after_seconds=3600
)
def work_on_jobs(**_: object) -> Idle | None:
    """Continue jobs such as copies and imports, and apply decisions about held deletes."""
    if not job_scheduler.has_work():
        return Idle()
    if job_scheduler.run_job_round():
        work_on_jobs.apply_async(expires=JOB_EXPIRES_SECONDS)
        return None
    return job_scheduler.next_work()


@background_task(
    "replication.tasks.confirm_comparisons",
    Every(settings.RS3GW_COMPARE_INTERVAL_SECONDS / 3, "confirm-comparisons", is_check=True),
)
def confirm_comparisons(**_: object) -> None:
    """Check whether this region or a paired one has changed since they were compared."""
    unchanged_copies.confirm_comparisons()


@background_task("replication.tasks.fetch_statements", Every(5.0, "fetch-statements"))
def fetch_statements(**_: object) -> bool:
    """Ask paired regions whether they still have their copies, and can read them."""
    if not region_watch.contacts():
        return True
    return job_scheduler.is_assigned_to_this_node("receipts") and not region_statements.refresh()


@background_task("replication.tasks.retry_refused_buckets", Every(5.0, "retry-refused-buckets"))
def retry_refused_buckets(**_: object) -> bool:
    """Ask other regions whether they now accept the buckets that they refused."""
    return not resending.recheck_refused_buckets()


@background_task(
    "replication.tasks.send_canaries", Every(settings.RS3GW_CANARY_INTERVAL_SECONDS, "canaries")
)
def send_canaries(**_: object) -> None:
    """Send test changes that measure the delay to other regions."""
    canaries.send_canaries(is_scheduled=True)


@background_task(
    region_watch.TASK_NAME,
    Every(settings.RS3GW_HEARTBEAT_INTERVAL_SECONDS, "watch-regions"),
    queue=Queue.PULSE,
    hangs_after_seconds=60,
)
def watch_regions(**_: object) -> bool:
    """Check that each paired region answers, and that it reaches this one."""
    return not region_watch.probe_regions()


@background_task(
    "replication.tasks.follow_region_members",
    Every(settings.RS3GW_HEARTBEAT_INTERVAL_SECONDS, "follow-region-members"),
)
def follow_region_members(**_: object) -> bool:
    """Learn the addresses of the nodes of paired regions, and tell them those of this region."""
    return not member_exchange.follow_regions()


@background_task(
    "replication.tasks.recheck_links",
    Every(settings.RS3GW_HEARTBEAT_INTERVAL_SECONDS, "recheck-links"),
)
def recheck_links(**_: object) -> bool:
    """Repeat failed canaries and reports of trouble, so that their warnings end soon."""
    return not any(run_steps(canaries.resend_failed_canaries, topology.refresh_if_link_unhealthy))


# Three times a minute: the first run of each minute saves the sample.
@background_task("replication.tasks.take_history", Every(20.0, "take-history"))
def sample_links(**_: object) -> None:
    """Record the lag and rate of each link, and fetch the reports of other regions."""
    if link_samples.write_samples():
        topology.refresh_link_reports()


@background_task("replication.tasks.look_again", Every(15.0, "look-again"))
def recheck_unconfirmed_keys(**_: object) -> bool:
    """Update keys at S3 regions that were sent while too few nodes answered."""
    if has_keys := UnconfirmedKey.objects.exists():
        # Imported here because the S3 client library is large.
        from replication.regions.s3_endpoints import key_rechecks

        key_rechecks.recheck_due_keys()
    return not has_keys


@background_task(
    "rs3gw.console.tasks.end_pauses", Every(10.0, "end-pauses"), hangs_after_seconds=60
)
def end_pauses(**_: object) -> Idle:
    """Resume replication when a timed pause has ended."""
    region_pauses.end_expired()
    ends = [pause.until for pause in region_pauses.current_pauses().values() if pause.until]
    return idle.until(min(ends, default=None))


@background_task(
    "replication.tasks.share_grants", Every(10.0, "share-grants"), hangs_after_seconds=60
)
def share_grants(**_: object) -> bool:
    """Withdraw duplicate claims of buckets, and send changed grants to the other nodes."""
    _withdrawn, are_all_sent = run_steps(
        late_claims.withdraw_late_claims, grant_rows.publish_unsent
    )
    return bool(are_all_sent)


@background_task(
    "replication.tasks.fetch_conflict_bodies",
    Every(60.0, "fetch-conflict-bodies"),
    hangs_after_seconds=3600,
)
def fetch_conflict_bodies(**_: object) -> bool:
    """Fetch the data of replaced writes whose conflict waits for a decision."""
    return kept_bodies.fetch_missing()
