"""Fetches the bodies that only an open conflict still needs.

The nodes that hold such a body may not know the conflict, and would collect it.
"""

import logging

from rs3gw.bodies import body_reads, coded_counts, indexed_sizes
from rs3gw.storage import conflicts
from rs3gw.storage.disks import blobs
from rs3gw.storage.errors import BodyLost, StorageError
from rs3gw.storage.models import ConflictState, ConflictValue

logger = logging.getLogger(__name__)
VALUES_MAX = 10_000


def fetch_missing() -> bool:
    """Put these bodies on this node, the newest first; return whether none is left to retry."""
    values = ConflictValue.objects.filter(
        record__state=ConflictState.OPEN, record__is_standing=False
    )
    is_done = True
    for value in values.select_related("record").order_by("-pk")[:VALUES_MAX]:
        entry = conflicts.read_entry(value)
        if entry is None or all(blobs.is_on_disk(sha256) for sha256, _ in entry.bodies()):
            continue
        # Its pieces stay for the version that has them too, and a whole copy would be dropped.
        shared = indexed_sizes.read(list(coded_counts.groups_of(entry.bodies())))
        try:
            body_reads.fetch_tiered_bodies(entry, skipped=shared)
        except StorageError as error:
            logger.info("a write of the conflict %s is not here: %s", value.record.identity, error)
            is_done &= isinstance(error, BodyLost)
    return is_done
