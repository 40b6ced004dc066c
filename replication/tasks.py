"""Celery tasks of replication."""

import random
import threading
from collections.abc import Callable
from datetime import timedelta
from typing import TypeVar

from celery import shared_task
from django.conf import settings

from cluster import selectors as cluster_selectors
from replication.log import (
    bucket_state,
    drain,
    early_changes,
    lanes,
    large_transfers,
    link_history,
    links,
    multipart_uploads,
    notification_hooks,
)
from replication.models import UnconfirmedKey
from replication.regions import resending
from replication.regions.copying import worker
from replication.regions.insight import canaries, topology
from replication.repair import eviction, garbage_collection
from replication.repair.anti_entropy import comparisons, gaps, index_sums
from replication.repair.healing.worker import heal_round, scrub_round
from rs3gw.common import clock

HEAL_PAUSE_SECONDS = 2.0
JOB_EXPIRES_SECONDS = 30.0
T = TypeVar("T")
_locks: dict[str, threading.Lock] = {}


def _unless_running(work: Callable[[], T]) -> T | None:
    """Do something, unless another thread of this process is doing it."""
    lock = _locks.setdefault(f"{work.__module__}.{work.__qualname__}", threading.Lock())
    if not lock.acquire(blocking=False):
        return None
    try:
        return work()
    finally:
        lock.release()


@shared_task(time_limit=600)
def drain_lane(*, lane_id: int, **_: object) -> None:
    """Send the events of a lane, unless another worker does."""
    drain.drain(lane_id, stays=True)


@shared_task(time_limit=600)
def carry(*, lane_id: int, stream: str, **_: object) -> None:
    """Send a stream of a lane, and ask for another turn if something is left."""
    if large_transfers.carry(lane_id, stream):
        large_transfers.wake_streams([(lane_id, stream)])


@shared_task(time_limit=60)
def sweep(**_: object) -> bool:
    """Start the lanes whose wake-up message was lost, and send waiting notifications.

    Returns:
        Whether nothing waits, so that only a change can bring something; see `rs3gw.server.beat`.
    """
    lanes.free_abandoned_lanes()
    cluster_selectors.read()
    lanes.ensure_lanes()
    links.ensure_rows()
    has_notifications = notification_hooks.wake()
    has_early_changes = early_changes.release_due()
    if not lanes.is_anything_waiting():
        return not (has_notifications or has_early_changes)
    for lane_id in lanes.due_lane_ids():
        drain_lane.apply_async(
            kwargs={"lane_id": lane_id}, expires=settings.RS3GW_SWEEP_INTERVAL_SECONDS * 5
        )
    # As many streams as there are threads; a random choice gives each of them its turn.
    waiting = large_transfers.due()
    count = min(len(waiting), settings.RS3GW_CARRY_THREADS)
    large_transfers.wake_streams(random.Random().sample(waiting, count))
    return False


@shared_task(time_limit=600)
def trim_log(**_: object) -> None:
    """Delete events that every destination has, and uploads that have ended elsewhere."""
    eviction.rejoin()
    garbage_collection.enforce_limits()
    retention = timedelta(seconds=settings.RS3GW_EVENT_RETENTION_SECONDS)
    garbage_collection.trim_log(before=clock.utcnow() - retention)
    multipart_uploads.settle()
    multipart_uploads.drop_stale()


@shared_task(time_limit=600)
def close_gaps(**_: object) -> None:
    """Get changes from other members whose writer is gone and did not reach this node."""
    _unless_running(gaps.close_gaps)


@shared_task(time_limit=6 * 3600)
def compare(*, by_schedule: bool = False, **_: object) -> bool:
    """Run the waiting comparisons; by schedule, ask for one first.

    Returns:
        Whether none is left, so that only a change can bring one; see `rs3gw.server.beat`.
    """
    if by_schedule:
        comparisons.start_by_schedule(random.Random())
    _unless_running(comparisons.work)
    return not by_schedule and not comparisons.open_comparisons().exists()


@shared_task(time_limit=600)
def sum_index(**_: object) -> bool:
    """Add recent changes to the sums of the index; return whether nothing is left to do."""
    return index_sums.update()


@shared_task(time_limit=600)
def send_canaries(**_: object) -> None:
    _unless_running(canaries.send_canaries)


@shared_task(time_limit=600)
def forget(**_: object) -> None:
    """Remove tombstones that are no longer needed, and give hidden buckets their names back."""
    bucket_state.restore_displaced_buckets()
    garbage_collection.forget_tombstones()


@shared_task(time_limit=600)
def tidy(**_: object) -> None:
    """Remove rows and files that nobody needs any more."""
    garbage_collection.tidy()


@shared_task(time_limit=600)
def heal(**_: object) -> None:
    """Fetch missing bodies, and move misplaced ones."""
    if _unless_running(heal_round):
        heal.apply_async(
            countdown=HEAL_PAUSE_SECONDS, expires=settings.RS3GW_HEAL_INTERVAL_SECONDS + 30
        )


@shared_task(time_limit=600)
def scrub(**_: object) -> None:
    """Continue to read all bodies and check them."""
    _unless_running(scrub_round)


@shared_task(time_limit=600)
def work_on_jobs(**_: object) -> bool:
    """Continue jobs between regions, watch refused buckets, and settle held deletes.

    Returns:
        Whether there are none, so that only a change can bring one; see `rs3gw.server.beat`.
    """
    is_refused = _unless_running(resending.watch) is not False
    if not worker.has_work():
        return not is_refused
    if _unless_running(worker.work):
        work_on_jobs.apply_async(expires=JOB_EXPIRES_SECONDS)
    return False


@shared_task(time_limit=600)
def take_history(**_: object) -> None:
    """Sample the links once a minute, and ask other regions for their reports."""

    def work() -> None:
        if link_history.write_samples():
            topology.ask_links()

    _unless_running(work)


@shared_task(time_limit=600)
def look_again(**_: object) -> None:
    """Update keys at S3 regions that were sent while too few members answered."""
    if UnconfirmedKey.objects.exists():
        # Imported here because the S3 client library is large.
        from replication.regions.s3_endpoints import unconfirmed

        _unless_running(unconfirmed.recheck_due)
