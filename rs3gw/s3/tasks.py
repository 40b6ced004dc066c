"""Background tasks of the S3 endpoint."""

from django.conf import settings

from replication.jobs import turns
from rs3gw.common.background_tasks.declarations import Every, background_task
from rs3gw.common.background_tasks.steps import run_steps
from rs3gw.notifications import capture
from rs3gw.s3 import traffic
from rs3gw.s3.lifecycle import expiry_run
from rs3gw.s3.tiers import transition_job


@background_task(
    "rs3gw.s3.tasks.expire_objects",
    Every(settings.RS3GW_LIFECYCLE_INTERVAL_SECONDS, "expire-objects"),
    hangs_after_seconds=3600,
)
def expire_objects(**_: object) -> None:
    """Apply lifecycle rules: delete expired objects, then move others to storage classes."""
    run_steps(_delete_expired, _start_transitions)


def _delete_expired() -> None:
    with capture.caused_by(lambda: capture.LIFECYCLE):
        expiry_run.run()


def _start_transitions() -> None:
    if moving := transition_job.start():
        turns.run_time_slice(moving)


@background_task("rs3gw.s3.tasks.deliver_access_logs", Every(60.0, "deliver-access-logs"))
def deliver_access_logs(**_: object) -> None:
    """Write the access logs of buckets into their target buckets."""
    traffic.deliver_logs()
