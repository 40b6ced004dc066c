"""Background tasks of the object store."""

from django.conf import settings

from rs3gw.common import clock
from rs3gw.common.background_tasks import next_run
from rs3gw.common.background_tasks.declarations import Every, background_task
from rs3gw.common.background_tasks.next_run import AGAIN, IDLE, NextRun
from rs3gw.common.background_tasks.steps import run_steps
from rs3gw.storage import (
    commit,
    conflicts,
    keyring_check,
    usage,
    usage_recount,
    versions,
    write_health,
)
from rs3gw.storage.disks import (
    body_locations,
    disk_list,
    disk_probes,
    disk_totals,
    leftovers,
    location_fill,
    marked_files,
    move_bodies,
    smart_checks,
    waiting_deletes,
)

MOVE_SECONDS = 60.0


@background_task(
    "rs3gw.storage.tasks.collect_unused_blobs",
    Every(300.0, "collect-bodies"),
    hangs_after_seconds=3600,
)
def collect_unused_blobs(**_: object) -> NextRun:
    """Delete what interrupted transfers have left, then move data that is in the wrong store."""
    grace_seconds = settings.RS3GW_BLOB_GRACE_SECONDS
    run_steps(
        lambda: leftovers.tidy(now=clock.now(), grace_seconds=grace_seconds),
        # The grace period may have been shortened.
        lambda: waiting_deletes.wake(
            body_locations.working_ids(), grace_seconds, waiting_deletes.GRACE_SECONDS_MAX
        ),
        disk_totals.merge_writers,
        lambda: move_bodies.move_with_time_limit(MOVE_SECONDS),
    )
    if settings.RS3GW_BODY_ENDPOINT is not None:
        return AGAIN
    # Uploads that fail leave files behind without a commit.
    return next_run.for_check(grace_seconds)


@background_task(
    "rs3gw.storage.tasks.check_disks", Every(2.0, "check-disks"), runs_unconfirmed=True
)
def check_disks(**_: object) -> NextRun:
    """Check that each disk is mounted, answers and has room."""
    disks = disk_probes.check_all()
    smart_checks.check_due(disks)
    return AGAIN if disks else IDLE


@background_task("rs3gw.storage.tasks.record_files", Every(2.0, "record-files"))
def record_files(**_: object) -> NextRun:
    """Stamp the disks that have changed, and read those whose files the index may not know."""
    is_filling = location_fill.take_turn()
    has_marks = marked_files.record_abandoned()
    # No commit announces that a disk is back.
    return AGAIN if is_filling or has_marks or disk_list.all_disks() else IDLE


@background_task("rs3gw.storage.tasks.tend_conflicts", Every(10.0, "tend-conflicts"))
def update_conflicts(**_: object) -> NextRun:
    """Apply changed strategies to open conflicts, and delete old resolved ones."""
    run_steps(versions.apply_strategies, _delete_old_conflicts)
    return next_run.for_cleanup(settings.RS3GW_CONFLICT_RETENTION_SECONDS)


def _delete_old_conflicts() -> None:
    while conflicts.has_expired() and commit.run(conflicts.delete_expired) == conflicts.BATCH_ROWS:
        pass


@background_task(
    "rs3gw.storage.tasks.measure_buckets", Every(30.0, "measure-buckets"), runs_unconfirmed=True
)
def measure_buckets(**_: object) -> NextRun:
    """Add the latest changes to the figures of buckets; after an upgrade, count them once."""
    usage.measure()
    # A run that leaves work has committed its progress.
    return IDLE


@background_task("rs3gw.storage.tasks.check_usage", Every(300.0, "check-usage", is_check=True))
def check_usage(**_: object) -> NextRun:
    """Count a part of the index again, and correct the figures of buckets if they differ."""
    return next_run.for_check(usage_recount.check())


@background_task(
    "rs3gw.storage.tasks.make_room", Every(15.0, "make-room"), hangs_after_seconds=3600
)
def free_disk_space(**_: object) -> NextRun:
    """Free the space of deleted objects early if the disk is nearly full."""
    leftovers.make_room(now=clock.now())
    return AGAIN


@background_task(
    "rs3gw.storage.tasks.check_data_directory",
    Every(5.0, "check-data-directory"),
    hangs_after_seconds=60,
)
def check_data_directory(**_: object) -> NextRun:
    """Check that the data directory is writable. It writes only after another write has failed."""
    run_steps(write_health.require_writable_data_directory, write_health.try_write_if_suspected)
    return AGAIN


@background_task(
    "rs3gw.storage.tasks.check_keyring", Every(15.0, "check-keyring"), runs_unconfirmed=True
)
def check_keyring(**_: object) -> NextRun:
    """After the keyring or a secret has changed, look for objects that no key opens."""
    return AGAIN if keyring_check.take_turn() else IDLE
