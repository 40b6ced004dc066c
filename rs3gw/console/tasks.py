"""Scheduled tasks of the console."""

from celery import shared_task

from replication.regions import grant_rows, pauses
from replication.regions.failover import worker as failover
from rs3gw.console import shared_people


@shared_task(time_limit=60)
def end_pauses(**_: object) -> None:
    pauses.end_expired()
    # On the same tick, so that an idle node does not wake up once more.
    failover.supervise()


@shared_task(time_limit=60)
def share_people(**_: object) -> None:
    shared_people.share()
    # On the same tick, so that an idle node does not wake up once more.
    grant_rows.send()
