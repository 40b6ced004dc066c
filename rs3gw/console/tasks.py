"""Scheduled tasks of the console."""

from celery import shared_task

from replication.regions import grant_rows, pauses
from replication.regions.failover import worker as failover
from replication.regions.grants import late_claims
from rs3gw.console import shared_people
from rs3gw.notifications import targets


@shared_task(time_limit=60)
def end_pauses(**_: object) -> None:
    pauses.end_expired()
    # On the same tick, so that an idle node does not wake up once more.
    failover.supervise()


@shared_task(time_limit=60)
def share_people(**_: object) -> None:
    shared_people.share()
    # On the same tick, so that an idle node does not wake up once more.
    late_claims.settle()
    grant_rows.send()
    targets.withdraw_from_deleted()
