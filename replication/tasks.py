"""Declares the worker's background tasks that send the event log and repair the region's data.

Each task is a thin entry point, and the work is in the module that it calls. The first line of a
task's docstring is shown to operators. A task returns when it wants to run next: `AGAIN` at its
next interval, `IDLE` only after the next database commit, or at a given time.

A lane is the queue of changes from this node's log to one destination. A stream is a side queue of
a lane, for large objects. A tombstone is the record of a delete. An evicted node has lagged so far
that the others no longer keep their changes for it.
"""

import random
from datetime import timedelta

from celery.signals import worker_init
from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster.services import own_weight
from replication.log import bucket_state, handed_keys, notification_hooks
from replication.log.sending import (
    clock_skew_retries,
    drain,
    lane_routes,
    lanes,
    large_transfers,
    link_breakers,
    operator_actions,
)
from replication.log.sending.worker_wakeup import TASK_CARRY, TASK_DRAIN_LANE, notifier
from replication.log.status import member_progress
from replication.log.writes import key_handover, multipart_uploads, upload_sharing
from replication.repair import eviction, log_and_tombstone_cleanup
from replication.repair.anti_entropy import comparison_jobs, index_sums, missing_events
from replication.repair.healing import (
    disk_jobs,
    disk_workers,
    healing_jobs,
    lost_overwrites,
    majority_writes,
    outdated_files,
    scrub_jobs,
)
from replication.repair.placement import map_versions
from replication.repair.protection import first_goal
from rs3gw.bodies.census import deleted_bodies
from rs3gw.common import clock, traffic_tables
from rs3gw.common.background_tasks import next_run
from rs3gw.common.background_tasks.declarations import Every, Queue, background_task
from rs3gw.common.background_tasks.next_run import AGAIN, IDLE, NextRun
from rs3gw.common.background_tasks.steps import run_steps
from rs3gw.common.commit_detection import cached_while_quiet

TRIM_SECONDS = settings.RS3GW_TRIM_INTERVAL_SECONDS


@worker_init.connect
def _start_relay(**_: object) -> None:
    """Start the relay that passes the web processes' wake-ups on, when the worker starts."""
    notifier.start_relay()


# A second copy takes a lane over when the first one hangs and its lease has expired.
@background_task(TASK_DRAIN_LANE, queue=Queue.REPLICATE, copies_max=2)
def drain_lane(*, lane_id: int, **_: object) -> NextRun:
    """Send the waiting changes of a lane to its node or region."""
    drain.drain(lane_id, linger=True)
    return IDLE


@background_task(TASK_CARRY, queue=Queue.CARRY, hangs_after_seconds=6 * 3600)
def send_stream(*, lane_id: int, stream: str, **_: object) -> NextRun:
    """Send large objects, and changes that a bandwidth limit delays."""
    large_transfers.take_turn(lane_id, stream)
    return IDLE


@background_task(
    "replication.tasks.sweep",
    Every(settings.RS3GW_SWEEP_INTERVAL_SECONDS, "sweep"),
    queue=Queue.REPLICATE,
    hangs_after_seconds=60,
)
def sweep(**_: object) -> NextRun:
    """Start to send waiting changes and notifications, and apply postponed changes."""
    has_work = run_steps(
        _update_lanes, notification_hooks.wake, clock_skew_retries.release_due, _start_lanes
    )
    return AGAIN if any(has_work) else IDLE


def _update_lanes() -> None:
    """Release the lanes whose sender has died, and create the lanes for new destinations."""
    lanes.free_abandoned_lanes()
    _create_lanes_and_links()


@cached_while_quiet
def _create_lanes_and_links() -> None:
    """Create the missing rows of lanes and links. The cache skips this until the next commit."""
    cluster_selectors.read_fresh_snapshot()
    traffic_tables.run_unwatched(lanes.ensure_lanes)
    traffic_tables.run_unwatched(link_breakers.ensure_rows)


def _start_lanes() -> bool:
    """Start the lanes whose wake-up message was lost; return whether any events wait."""
    if not lanes.has_pending_events():
        return False
    for lane_id in lanes.due_lane_ids(lane_routes.member_head_start_seconds()):
        drain_lane.apply_async(
            kwargs={"lane_id": lane_id}, expires=settings.RS3GW_SWEEP_INTERVAL_SECONDS * 5
        )
    large_transfers.wake_due_streams()
    return True


@background_task("replication.tasks.trim_log", Every(TRIM_SECONDS, "trim-log"))
def trim_log(**_: object) -> NextRun:
    """Give up destinations that are too far behind, and delete delivered changes from the log."""
    before = clock.utcnow() - timedelta(seconds=settings.RS3GW_EVENT_RETENTION_SECONDS)
    run_steps(
        log_and_tombstone_cleanup.enforce_limits,
        lambda: log_and_tombstone_cleanup.trim_log(before=before),
    )
    if log_and_tombstone_cleanup.has_backlog():
        return AGAIN
    return next_run.for_cleanup(settings.RS3GW_EVENT_RETENTION_SECONDS)


@background_task("replication.tasks.update_map", Every(5.0, "update-map"))
def update_map(**_: object) -> NextRun:
    """Announce this node's size, and store the placement map when the nodes have changed."""
    is_waiting = run_steps(
        own_weight.announce_if_changed, first_goal.record_if_possible, map_versions.store_if_changed
    )
    return AGAIN if any(is_waiting) else IDLE


@background_task("replication.tasks.hand_over_keys", Every(5.0, "hand-over-keys"))
def hand_over_keys(**_: object) -> NextRun:
    """Give the region the keys for what this node encrypted before it had a cluster secret."""
    if not handed_keys.missing_registers():
        return IDLE
    if cluster_selectors.write_refusal_reason() or not member_progress.is_active_member():
        return AGAIN
    # This comes first, so that a crash between the two steps repeats both.
    operator_actions.retry_sealed()
    key_handover.hand_over()
    return IDLE


@background_task("replication.tasks.rejoin", Every(TRIM_SECONDS, "rejoin"))
def rejoin(**_: object) -> NextRun:
    """Join the region again if this node was evicted."""
    eviction.rejoin()
    return AGAIN if member_progress.is_rejoining() else IDLE


@background_task("replication.tasks.share_uploads", Every(min(10.0, TRIM_SECONDS), "share-uploads"))
def share_uploads(**_: object) -> NextRun:
    """Send the records of unfinished multipart uploads to the members that may lack them."""
    return AGAIN if upload_sharing.send_missing() else IDLE


@background_task("replication.tasks.finish_uploads", Every(TRIM_SECONDS, "finish-uploads"))
def finish_uploads(**_: object) -> NextRun:
    """Replicate completed multipart uploads, and delete those that ended on another node."""
    run_steps(multipart_uploads.replicate_completed_uploads, multipart_uploads.delete_stale_uploads)
    return multipart_uploads.next_work()


@background_task(
    "replication.tasks.close_gaps", Every(settings.RS3GW_GAP_CHECK_SECONDS, "close-gaps")
)
def close_gaps(**_: object) -> NextRun:
    """Fetch changes that a failed node sent to other nodes but not to this one."""
    missing_events.close_gaps()
    return AGAIN if missing_events.may_have_gaps() else IDLE


@background_task(
    "replication.tasks.compare",
    Every(5.0, "carry-out-comparisons"),
    Every(settings.RS3GW_COMPARE_INTERVAL_SECONDS, "compare", {"by_schedule": True}, is_check=True),
    hangs_after_seconds=6 * 3600,
)
def compare(*, by_schedule: bool = False, **_: object) -> NextRun:
    """Compare this node's index with those of other nodes, and repair differences.

    Args:
        by_schedule: Only request the regular comparison; the next run without it does the work.
    """
    if by_schedule:
        comparison_jobs.start_scheduled(random.Random())
        return AGAIN
    comparison_jobs.run_open_jobs()
    return AGAIN if comparison_jobs.has_open_comparisons() else IDLE


@background_task("replication.tasks.sum_index", Every(10.0, "sum-index"), runs_unconfirmed=True)
def sum_index(**_: object) -> NextRun:
    """Update the checksums of the index that comparisons use."""
    are_current = index_sums.update()
    return IDLE if are_current else AGAIN


@background_task("replication.tasks.forget", Every(TRIM_SECONDS, "forget"))
def delete_old_tombstones(**_: object) -> NextRun:
    """Give hidden buckets their names back, and remove old records of deletes."""
    run_steps(bucket_state.restore_bucket_names, log_and_tombstone_cleanup.purge_tombstones)
    if log_and_tombstone_cleanup.is_tombstone_scan_open():
        return AGAIN
    return next_run.for_cleanup(settings.RS3GW_TOMBSTONE_MIN_AGE_SECONDS)


@background_task("replication.tasks.tidy", Every(10 * TRIM_SECONDS, "tidy"))
def delete_obsolete_rows(**_: object) -> NextRun:
    """Remove obsolete rows of deleted buckets, former nodes and old deliveries."""
    run_steps(log_and_tombstone_cleanup.purge_obsolete_rows, deleted_bodies.forget_old)
    return next_run.for_cleanup(
        settings.RS3GW_TOMBSTONE_MIN_AGE_SECONDS, settings.RS3GW_EVENT_RETENTION_SECONDS
    )


@background_task(
    "replication.tasks.count_copies",
    Every(min(5.0, settings.RS3GW_HEAL_INTERVAL_SECONDS), "count-copies"),
)
def count_copies(**_: object) -> NextRun:
    """Count the copies of objects that have changed, and queue what has to be done about them."""
    healing_jobs.count_round()
    return healing_jobs.next_count()


@background_task(
    "replication.tasks.heal",
    Every(settings.RS3GW_HEAL_INTERVAL_SECONDS, "heal"),
    hangs_after_seconds=3600,
)
def heal(**_: object) -> NextRun:
    """Repair damaged rows of the index, and look for lost objects in paired regions."""
    healing_jobs.heal_round()
    return healing_jobs.next_healing()


@background_task(
    "replication.tasks.settle_overwrites",
    Every(min(5.0, settings.RS3GW_HEAL_INTERVAL_SECONDS), "settle-overwrites"),
)
def settle_overwrites(**_: object) -> NextRun:
    """Release overwritten objects whose successors have their copies, or bring them back."""
    return lost_overwrites.settle()


@background_task(
    "replication.tasks.run_disk_jobs",
    Every(min(2.0, settings.RS3GW_HEAL_INTERVAL_SECONDS), "run-disk-jobs"),
)
def run_disk_jobs(**_: object) -> NextRun:
    """Start the workers of the disks, and the jobs that failed, drained and new disks need."""
    states = disk_jobs.disk_states()
    try:
        majority_writes.observe()
        if states:
            _run_disk_round(states)
            outdated_files.take_turn()
    finally:
        due_at = disk_workers.start_due()
    return AGAIN if states else next_run.at(due_at)


def _disk_round(_states: object) -> bool:
    """Run one round of the disks' jobs. The argument only serves as the key of the cache."""
    return disk_jobs.disk_round()


_run_disk_round = cached_while_quiet(_disk_round, is_lasting=bool)


@background_task(
    "replication.tasks.scrub",
    Every(settings.RS3GW_HEAL_INTERVAL_SECONDS, "scrub"),
    hangs_after_seconds=3600,
)
def scrub(**_: object) -> NextRun:
    """Check stored data for damage, and continue to move objects between storage classes."""
    scrub_jobs.scrub_round()
    return scrub_jobs.next_scrub()
