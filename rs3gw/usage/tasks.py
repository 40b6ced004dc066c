"""Background work of the usage history."""

from celery import shared_task

from rs3gw.usage import history


@shared_task(time_limit=600)
def update_history(**_: object) -> None:
    history.update()
