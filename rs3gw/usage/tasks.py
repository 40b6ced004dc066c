"""Background tasks of the usage history."""

from rs3gw.common.background_tasks.declarations import Every, background_task
from rs3gw.common.background_tasks.next_run import AGAIN, NextRun
from rs3gw.usage import daily_usage


@background_task("rs3gw.usage.tasks.update_history", Every(30.0, "update-usage"))
def update_history(**_: object) -> NextRun:
    """Record the size and traffic of each bucket for usage reports."""
    daily_usage.update()
    return AGAIN
