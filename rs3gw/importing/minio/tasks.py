"""Background tasks of a node that has taken over MinIO's drives."""

from django.conf import settings

from rs3gw.common.background_tasks.declarations import Every, background_task
from rs3gw.common.background_tasks.next_run import AGAIN, IDLE, NextRun
from rs3gw.importing.minio import key_records


@background_task("rs3gw.minio.tasks.publish_key_review", Every(30.0, "publish-key-review"))
def publish_key_review(**_: object) -> NextRun:
    """Send the review of the keys from MinIO's drives to the other nodes of the region.

    The review records which imported access keys MinIO may have locked out. It is written while the
    node starts, when the node may be unable to replicate, so this task retries until the records
    are sent.
    """
    if settings.RS3GW_MINIO_DRIVES and not key_records.publish():
        return AGAIN
    return IDLE
