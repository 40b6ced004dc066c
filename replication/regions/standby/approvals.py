"""Carries out an admin's decision about a held change."""

from cluster import conf
from replication.core.events import ReplicationEvent
from replication.log import entry_conversion
from replication.log.core.batch_encoding import Batch
from replication.log.core.batch_results import DELIVERED_CODES
from replication.log.errors import ControlError
from replication.log.receiving import applier
from replication.log.writes import bucket_writes, write_modes
from replication.regions.agreed import own_people
from replication.regions.kept_deletes.core.waves import Action
from replication.regions.standby import held_changes, kept_buckets
from replication.regions.standby.held_changes import (
    APPROVED,
    DELETION,
    LIFECYCLE,
    REJECTED,
    HeldChange,
    Stored,
)
from rs3gw.common import identity
from rs3gw.common.crypto import named_keys
from rs3gw.storage import selectors

PERMISSION = "replication.change_replicationregion"


def approve(change_id: str, *, author: str) -> HeldChange:
    """Let a held change take effect; a copy that still has objects is opened for their removal.

    Raises:
        ControlError: No such change waits, or it cannot be applied.
        OwnPersonNeeded: The acting login came through the mirror.
    """
    if kept := kept_buckets.decide(change_id, Action.RELEASE, author=author):
        return kept
    if of_key := _decide_about_key(change_id, APPROVED, author):
        return of_key
    stored = _find(change_id)
    own_people.require("approve held changes", stored.bucket)
    write_modes.require_writable()
    if stored.value["kind"] == held_changes.LOCK:
        return _end_lock(stored, author)
    if stored.value["kind"] == DELETION:
        if selectors.is_bucket_empty(stored.bucket) and not stored.bucket.history:
            bucket_writes.delete_bucket(bucket=stored.bucket)
    elif stored.value["kind"] != LIFECYCLE:
        _apply_event(stored)
    return stored.save_decision(APPROVED, author)


def reject(change_id: str, *, author: str) -> HeldChange:
    """Keep a bucket as it is, or bring it back. A waiting change can still be approved later."""
    kept = kept_buckets.decide(change_id, Action.UNDO, author=author)
    decided = kept or _decide_about_key(change_id, REJECTED, author)
    return decided or _find(change_id).save_decision(REJECTED, author)


def list_all() -> list[HeldChange]:
    return [*held_changes.list_changes(), *kept_buckets.list_changes()]


def _decide_about_key(change_id: str, state: str, author: str) -> HeldChange | None:
    held = named_keys.exist() and named_keys.service().decide_deletion(change_id, state, author)
    return held_changes.of_key(held) if held else None


def _end_lock(stored: Stored, author: str) -> HeldChange:
    # The gate lets the change pass once it is approved.
    approved = stored.save_decision(APPROVED, author)
    try:
        _apply_event(stored)
    except ControlError:
        stored.save_decision(held_changes.WAITING, "")
        raise
    return approved


def _find(change_id: str) -> Stored:
    for stored in held_changes.stored_changes():
        if stored.change.id == change_id:
            return stored
    raise ControlError(
        "This change no longer waits: it was approved, or a later one has replaced it. "
        "List the held changes again."
    )


def _apply_event(stored: Stored) -> None:
    """Apply the change with its own time, so that a later one from its region still wins."""
    node_id, region = identity.load().node_id, stored.value["region"]
    event = entry_conversion.as_copy(ReplicationEvent.from_wire(stored.value["event"]))
    batch = Batch(
        sender_node=node_id, sender_region=region, cluster_id=conf.cluster_id(), events=(event,)
    )
    sender = applier.Sender(node_id=node_id, region=region)
    [result] = applier.apply_batch(batch, sender, is_admitted=True)
    if result.code not in DELIVERED_CODES:
        raise ControlError(f"The change could not be applied: {result.reason}. Try again.")
