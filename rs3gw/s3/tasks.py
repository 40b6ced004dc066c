"""Background work of the S3 endpoint."""

from celery import shared_task

from replication.jobs import turns
from rs3gw.notifications import capture
from rs3gw.s3 import traffic
from rs3gw.s3.lifecycle import run
from rs3gw.s3.tiers import job


@shared_task(time_limit=3600)
def expire_objects(**_: object) -> None:
    with capture.caused_by(lambda: capture.LIFECYCLE):
        run.run()
    if moving := job.start():
        turns.work_on(moving)


@shared_task(time_limit=600)
def deliver_access_logs(**_: object) -> None:
    traffic.deliver_logs()
