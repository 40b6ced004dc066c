"""Background tasks of notifications."""

from rs3gw.common.background_tasks.declarations import Every, background_task
from rs3gw.common.background_tasks.next_run import IDLE, NextRun
from rs3gw.notifications import targets


@background_task(
    "rs3gw.notifications.tasks.remove_deleted_accounts",
    Every(10.0, "remove-deleted-accounts"),
    hangs_after_seconds=60,
)
def remove_deleted_accounts(**_: object) -> NextRun:
    """Remove teams that another region has deleted from notification targets."""
    targets.revoke_deleted_accounts()
    return IDLE


@background_task(
    "rs3gw.notifications.tasks.delete_abandoned_queues", Every(60.0, "delete-abandoned-queues")
)
def delete_abandoned_queues(**_: object) -> NextRun:
    """Delete the events that were still waiting for removed notification targets."""
    targets.delete_abandoned_queues()
    return IDLE
