"""Background tasks of the console."""

from rs3gw.common.background_tasks.declarations import Every, background_task
from rs3gw.console import shared_people


@background_task(
    "rs3gw.console.tasks.share_people", Every(10.0, "share-people"), hangs_after_seconds=60
)
def share_people(**_: object) -> None:
    """Send changes of people and their logins to the other nodes."""
    shared_people.share()
