"""Detects at startup whether this node was restored or copied, and logs it."""

import logging
from contextlib import suppress
from dataclasses import replace

from django.conf import settings
from django.db import OperationalError, connection

from cluster import conf as cluster_conf
from cluster.core.readmission_votes import Occupant
from cluster.services import member_table, readmission
from rs3gw.backup import confirming, unknown_report
from rs3gw.backup.journal import opening
from rs3gw.backup_status import index_copies
from rs3gw.common import data_location, identity, node_confirmation
from rs3gw.common.environment import rehearsal_mark
from rs3gw.common.node_confirmation import Cause
from rs3gw.storage import unseen_writes

logger = logging.getLogger(__name__)


def detect_restore_or_copy() -> None:
    """Mark this node as unconfirmed if there is a reason; call it before any task runs."""
    data_location.detect_copy()
    row, actor = member_table.own_row(), identity.load().actor
    if not node_confirmation.has_unconfirmed_mark():
        if settings.RS3GW_STAY_UNCONFIRMED:
            reason = "It was started with RS3GW_STAY_UNCONFIRMED."
            node_confirmation.mark_unconfirmed(Cause.COPIED, reason, shared_actor=actor)
        elif row is not None and row.actor not in {0, actor} and not data_location.is_recorded():
            # A release before 1901a5e7 has restored it, and it has not run since.
            node_confirmation.mark_unconfirmed()
    data_location.record()
    # Only a process that does not serve yet can tell that the journal's state is from before.
    with suppress(OperationalError):
        index_copies.may_have_journal()
    unseen_writes.record_start()
    unknown_report.record_start()


def prepare() -> None:
    """Prepare an unconfirmed node before it serves; its ports are not open yet."""
    detect_restore_or_copy()
    if node_confirmation.is_rehearsal():
        logger.warning("this node is a rehearsal. %s", rehearsal_mark.EFFECT)
        return
    row = member_table.own_row()
    former_address = "" if row is None else str(row.address)
    if node_confirmation.is_confirmed() and _original_still_answers_at(former_address):
        reason = f"A node with the same name and data runs at {former_address}."
        node_confirmation.mark_unconfirmed(Cause.COPIED, reason, shared_actor=identity.load().actor)
    mark = node_confirmation.unconfirmed_mark()
    if mark is None:
        return
    # The members are asked again, and the node's row gets its new address in a moment.
    address = mark.original_address or former_address
    node_confirmation.save(replace(mark, obstacle="", original_address=address), is_update=True)
    opening.give_up_backups()
    if _has_own_database():
        # New notes would make an old database look as new as the journal on the disks.
        opening.end()
        confirming.renew_shared_writer_id()
    logger.warning(
        "this node is unconfirmed. %s %s %s",
        mark.reason,
        node_confirmation.EFFECT,
        node_confirmation.why_not_confirmable() or node_confirmation.HOW_TO_CONFIRM,
    )


def _original_still_answers_at(address: str) -> bool:
    """Return whether this node has a new address while its name still answers at the old one.

    That reveals a cloned machine, whose files look the same as before.
    """
    has_moved = address not in {"", settings.RS3GW_CLUSTER_ADVERTISE_ADDR}
    can_probe = (
        has_moved and bool(cluster_conf.initial_signing_key()) and not data_location.may_be_in_use()
    )
    return can_probe and readmission.identify_node_at(address) == Occupant.ORIGINAL


def _has_own_database() -> bool:
    """Return whether the database was copied with the data directory, and so is not shared."""
    name = str(connection.settings_dict["NAME"])
    return connection.vendor == "sqlite" and name.startswith(f"{settings.RS3GW_DATA_DIR}/")
