"""Background tasks of a node that imports ("takes over") the drives of a stopped MinIO."""

from django.conf import settings

from rs3gw.common.background_tasks.declarations import Every, background_task
from rs3gw.common.background_tasks.next_run import AGAIN, IDLE, NextRun
from rs3gw.importing.minio import key_records


@background_task("rs3gw.minio.tasks.publish_key_review", Every(30.0, "publish-key-review"))
def publish_key_review(**_: object) -> NextRun:
    """Send the review of the keys from MinIO's drives to the other nodes of the region.

    The review is a list of the imported access keys that MinIO may have refused, on which an admin
    has to decide. The node writes the review while it starts, when it may be unable to replicate
    to the rest of its region (its cluster). This task sends the review afterwards.

    Returns:
        `AGAIN`, to retry in 30 seconds, if the review cannot be sent yet. Otherwise `IDLE`, which
        lets the task sleep until the database changes.
    """
    # The setting lists MinIO's drives, and is empty on a node that takes over none.
    if settings.RS3GW_MINIO_DRIVES and not key_records.publish():
        return AGAIN
    return IDLE
