"""Fill the index of a bucket."""

from replication.log.writes import object_writes
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from rs3gw.storage.models import ObjectVersion

LOST_WRITER = 4096


def put(bucket, key, text):
    body = blobs.stage([text.encode()])
    return object_writes.put_object(bucket=bucket, key=key, body=body, headers=ObjectHeaders())


def add_rows(count, step):
    """Copy an entry under other keys, with sequence numbers that lie `step` apart."""
    row = ObjectVersion.objects.first()
    for number in range(count):
        row.pk, row.entry_sum, row.key = None, None, f"row-{number}"
        row.actor, row.seq = LOST_WRITER, 1 + number * step
        row.save()
