"""Marks a node as unconfirmed when `core.doubts` has a doubt, at its start or later."""

from rs3gw.common import identity, node_confirmation
from rs3gw.common.node_confirmation import Cause
from rs3gw.start.core.doubts import Doubt


def mark(doubt: Doubt) -> None:
    """Keep the node from deleting and sending until it is confirmed."""
    if doubt.is_copy:
        # A copy still has its original's writer ID, and two running nodes must not share one.
        writer_id = identity.load().actor
        node_confirmation.mark_unconfirmed(Cause.COPIED, doubt.reason, shared_actor=writer_id)
    else:
        node_confirmation.mark_unconfirmed(Cause.RESTORED, doubt.reason)
