"""Keeps a body whose writer may have committed its object, and failed before it told anybody.

Such a writer may have no copy of its own. When it returns, its object replaces the former one.
"""

from cluster import selectors as cluster_selectors

# How long before and after its writer was last seen such a body may have arrived.
MARGIN_SECONDS = 30.0
# It may have been on its way to another holder for long.
BYTES_PER_SECOND_MIN = 2**20


def may_need(written_at: float, size_bytes: int) -> bool:
    """Return whether a member that is down now has gone down just when a file arrived."""
    until = written_at + MARGIN_SECONDS + size_bytes / BYTES_PER_SECOND_MIN
    return any(
        written_at - MARGIN_SECONDS <= node.last_seen.timestamp() <= until
        for node in cluster_selectors.registered_peers()
        if not node.is_routable
    )
