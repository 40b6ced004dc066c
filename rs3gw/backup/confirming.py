"""Says what the confirmation of a restored or copied node would start, and confirms it."""

from dataclasses import replace

from cluster import selectors as cluster
from cluster.core.node import Lifecycle
from replication.repair import writer_ids
from rs3gw.common import confirmation


def take_own_writer_id() -> None:
    """Give a copied node its own writer id, or other regions would take its changes for old ones.

    A node that has other members asks them when it joins whether it needs one.
    """
    mark = confirmation.current_mark()
    if mark is None or not mark.shared_actor:
        return
    others = [row for row in cluster.read().rows.values() if not row.is_self]
    if all(row.state == Lifecycle.LEFT for row in others):
        writer_ids.renew_actor()
        confirmation.save(replace(mark, shared_actor=0), is_update=True)
