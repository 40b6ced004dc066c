"""Removed nodes, and what a node does when it learns that it was removed.

A removal names a node and its writer id, and is kept forever. Other nodes answer 421 to that
writer id. A removed node learns it from such a response or from gossip. It then refuses writes and
keeps its data until it joins with a new writer id.
"""

import json
import logging
from collections.abc import Mapping

from django.db import transaction

from cluster import selectors
from cluster.core.former_writers import founded_ms
from cluster.core.membership import MalformedMessage
from cluster.core.node import LABEL_FOUNDED, LABEL_REFUSES_WRITES
from cluster.core.removed_nodes import (
    BY_RESTORE,
    Removal,
    Removals,
    removal_from_json,
    removals_from_json,
)
from cluster.models import Node, RemovedNode
from cluster.reports import Codec, Section
from cluster.services import member_table
from rs3gw.common import clock, identity

logger = logging.getLogger(__name__)


def remove(row: Node, *, removed_by: str, is_forced: bool = False) -> bool:
    """Remove a node under a new epoch; return False if its row changed at the same moment."""
    removal = Removal(
        node_id=row.node_id,
        actor=row.actor,
        epoch=selectors.read_fresh_snapshot().removals.epoch + 1,
        removed_by=f"{removed_by or 'an operator'} on {identity.load().node_id}",
        at_ms=clock.now_ms(),
    )
    with transaction.atomic():
        if row.actor:
            _store(removal)
        reason = f"removed by {removal.removed_by}, epoch {removal.epoch}"
        is_done = member_table.remove_row(row, reason=reason, is_forced=is_forced)
        transaction.set_rollback(not is_done)
    selectors.invalidate_cache()
    return is_done


def remove_original() -> None:
    """Found the cluster anew, without this node's original. Call it before the first start."""
    row = member_table.own_row()
    if row is not None and row.actor not in (0, identity.load().actor):
        latest_ms = max(founded_ms(one.metadata) for one in Node.objects.all())
        removal = Removal(
            node_id=row.node_id,
            actor=row.actor,
            epoch=selectors.read_fresh_snapshot().removals.epoch + 1,
            removed_by=BY_RESTORE,
            at_ms=max(clock.now_ms(), latest_ms + 1),
        )
        labels = {**row.metadata, LABEL_FOUNDED: str(removal.at_ms)}
        labels.pop(LABEL_REFUSES_WRITES, None)
        Node.objects.filter(is_self=True).update(actor=identity.load().actor, metadata=labels)
        _store(removal)


def merge_removals(received: Removals) -> None:
    """Store removals that a peer knows; if this node is among them, it takes itself out."""
    known = selectors.snapshot().removals
    news = [r for r in received if known.merge(Removals([r])) != known]
    for removal in news:
        _store(removal)
    if news:
        selectors.invalidate_cache()
    if selectors.own_removal_record() is not None:
        fence_if_removed()


def _store(removal: Removal) -> None:
    known = RemovedNode.objects.filter(node_id=removal.node_id, actor=removal.actor).first()
    if known is not None and removal.order_key() <= selectors.removal_from_row(known).order_key():
        return
    RemovedNode.objects.update_or_create(
        node_id=removal.node_id,
        actor=removal.actor,
        defaults={
            "epoch": removal.epoch,
            "removed_by": removal.removed_by,
            "removed_at": clock.from_ms(removal.at_ms),
        },
    )


def fence_if_removed() -> bool:
    """Take this node out of the cluster if it was removed; return whether it is out."""
    snapshot = selectors.read_fresh_snapshot()
    if snapshot.own_removal is None:
        return False
    if member_table.mark_self_removed(snapshot.own_removal):
        logger.error("%s", snapshot.closed_because)
    return True


def handle_removed_response(body: bytes) -> None:
    """Handle the response of a peer that refuses this node as removed."""
    try:
        notice: object = json.loads(body)
        if not isinstance(notice, Mapping) or notice.get("code") != "removed":
            return
        removal = removal_from_json(notice.get("removal"))
    except ValueError, MalformedMessage:
        return
    # A delayed response may name the writer id from before this node joined again.
    if removal.node_id == identity.load().node_id:
        merge_removals(Removals([removal]))


# The section of the node's status report in which gossip carries the removals of nodes.
SECTION: Section[Removals] = Section(
    "removals",
    Codec(removals_from_json, Removals.to_json),
    for_members=lambda: selectors.snapshot().removals,
    on_arrival=lambda _sender, removals: merge_removals(removals),
    uses_only_database=True,
)
