"""Marks a node as unconfirmed when `core.doubts` has a doubt, at its start or later."""

import logging

from rs3gw.common import identity, node_confirmation
from rs3gw.common.copy_signs import Signs
from rs3gw.common.node_confirmation import Cause
from rs3gw.start.core.doubts import Doubt, doubt_about
from rs3gw.start.core.evidence import Folder, History
from rs3gw.storage.core.generations import Age

logger = logging.getLogger(__name__)


def mark(doubt: Doubt) -> None:
    """Keep the node from deleting and sending until it is confirmed."""
    if doubt.is_copy:
        # A copy still has its original's writer ID, and two running nodes must not share one.
        writer_id = identity.load().actor
        node_confirmation.mark_unconfirmed(Cause.COPIED, doubt.reason, shared_actor=writer_id)
    else:
        node_confirmation.mark_unconfirmed(Cause.RESTORED, doubt.reason)


def judge(signs: Signs) -> None:
    """Weigh evidence that has appeared outside a start, by the start's own rules."""
    history = History(
        copy_reason=signs.copy_reason,
        is_journal_ahead=signs.is_journal_ahead,
        is_marked=node_confirmation.has_unconfirmed_mark(),
    )
    drives = [Folder(age=Age.NEWER, **disk._asdict()) for disk in signs.newer_disks]
    if doubt := doubt_about(history, drives):
        mark(doubt)
        logger.error("this node deletes and sends nothing until it is confirmed. %s", doubt.reason)
