"""The background task that shares people."""

from rs3gw.common.background_tasks.declarations import Every, background_task
from rs3gw.common.background_tasks.next_run import IDLE, NextRun
from rs3gw.people import sources
from rs3gw.shared_people import people_registers


@background_task(
    "rs3gw.console.tasks.share_people", Every(10.0, "share-people"), hangs_after_seconds=60
)
def share_people(**_: object) -> NextRun:
    """Send changes of people and their logins to the other nodes."""
    people_registers.publish_changes()
    sources.delete_ended_access()
    sources.delete_ended_invitations()
    return IDLE
