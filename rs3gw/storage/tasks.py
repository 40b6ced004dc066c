"""Background work of the object store."""

from celery import shared_task
from django.conf import settings

from rs3gw.common import clock
from rs3gw.storage import commit, conflicts, garbage_collector, move_bodies, usage, versions

MOVE_SECONDS = 60.0


@shared_task(time_limit=3600)
def collect_unused_blobs(**_: object) -> None:
    """Delete unused bodies, and move some that are in the wrong store."""
    garbage_collector.collect(now=clock.now(), grace_seconds=settings.RS3GW_BLOB_GRACE_SECONDS)
    move_bodies.move_some(MOVE_SECONDS)


@shared_task(time_limit=600)
def tend_conflicts(**_: object) -> None:
    """Apply changed strategies to standing conflicts, and delete old settled ones."""
    versions.apply_strategies()
    while commit.run(conflicts.expire) == conflicts.BATCH_ROWS:
        pass


@shared_task(time_limit=600)
def measure_buckets(**_: object) -> None:
    """Continue counting the objects and bytes of buckets."""
    usage.measure()


@shared_task(time_limit=3600)
def make_room(**_: object) -> None:
    """Free the space of deleted objects early if the disk is nearly full."""
    garbage_collector.make_room(now=clock.now())
