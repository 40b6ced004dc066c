"""Keeps a body whose writer may have committed its object, and failed before it told anybody.

Such a writer may have no copy of its own. When it returns, its object replaces the former one.
"""

import math

from cluster import selectors as cluster_selectors
from replication.models import RegionBody

# For so long around a writer's last contact, the bytes of a deleted object may have come again.
MARGIN_SECONDS = 30.0
# It may have been on its way to another holder for long.
BYTES_PER_SECOND_MIN = 2**20


def may_need(sha256: str, written_at: float, size_bytes: int) -> bool:
    """Return whether a member that is down now may know of an object with this unused body."""
    absent = cluster_selectors.absent_peers()
    until = written_at + MARGIN_SECONDS + size_bytes / BYTES_PER_SECOND_MIN
    if absent and (row := RegionBody.objects.filter(pk=sha256, had_object=False).first()):
        # An upload takes any time, a crash blurs the last contact, and a move renews the file.
        written_at, until = min(written_at, row.since_ms / 1000), math.inf
    return any(
        written_at - MARGIN_SECONDS <= node.last_seen.timestamp() <= until for node in absent
    )
