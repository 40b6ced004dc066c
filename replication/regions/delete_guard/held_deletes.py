"""Applies an operator's decision about held deletes, on the node that holds them.

A release applies the deletes, and lets further ones pass for one window. A rejection writes the
objects again as changes that follow the deletes, so rules copy them back. Outgoing deletes wait as
parked events, and are sent or skipped.
"""

import json
import logging
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial

from django.conf import settings
from django.db.models import Max, QuerySet

from cluster import conf
from replication.core.events import EventKind, ReplicationEvent
from replication.core.failure_causes import Cause
from replication.log import bucket_owners, entry_conversion, event_log
from replication.log.core.batch_encoding import Batch
from replication.log.errors import ControlError
from replication.log.receiving import applier
from replication.log.sending.worker_wakeup import notifier
from replication.log.status import selectors as status
from replication.log.status.owed_changes import copying_rule
from replication.log.writes.bucket_writes import get_bucket_setting, put_bucket_setting
from replication.log.writes.register_writes import write_register
from replication.models import (
    DeleteHold,
    Delivery,
    DeliveryState,
    DestinationKind,
    HeldDelete,
    HoldState,
)
from replication.regions.agreed import own_people
from replication.regions.delete_guard import core, delete_counts
from replication.regions.delete_guard.hold_registers import (
    DECISIONS,
    HOLDS,
    DecisionValue,
    HoldValue,
)
from replication.regions.kept_back import bucket_past, marking
from replication.regions.kept_deletes import answers
from replication.regions.kept_deletes.core.waves import Action
from rs3gw.common import clock, identity, process_state
from rs3gw.common.prepared_query import prepared_for_arguments
from rs3gw.storage import (
    clock_shards,
    commit,
    key_heads,
    rows,
    selectors,
    short_transactions,
    versions,
)
from rs3gw.storage.core.copy_wanted import HERE
from rs3gw.storage.core.kept_marks import KeptMark
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket

logger = logging.getLogger(__name__)
PAGE_ROWS = 200
ENDED = (HoldState.RELEASED, HoldState.REJECTED)
# For each hold, the last of its deletes whose marks this process has checked.
_marked_through: dict[int, int] = process_state.resettable({})


def release_deletes(hold: DeleteHold, *, author: str) -> None:
    if hold.is_wave:
        answers.give(hold.name, Action.RELEASE, author=author)
        return
    if not hold.is_outgoing and (bucket := selectors.find_bucket(hold.bucket)):
        own_people.require("release held deletes", bucket)
    _record_decision(hold, HoldState.RELEASED, author)


def reject_deletes(hold: DeleteHold, *, author: str, into: str = "") -> None:
    """Keep the objects or bring them back; those of a wave can go `into` another bucket."""
    if hold.is_wave:
        answers.give(hold.name, Action.UNDO, author=author, into=into)
        return
    if into:
        raise ControlError("These objects are still in their bucket. Leave out the other bucket.")
    _record_decision(hold, HoldState.REJECTED, author)


def _record_decision(hold: DeleteHold, decision: HoldState, author: str) -> None:
    """Release or reject held deletes, from any node.

    Raises:
        ControlError: Nothing is held any more, or somebody has already decided.
    """
    hold.refresh_from_db()
    if hold.state != HoldState.HELD or hold.held_since is None:
        raise ControlError(f"No deletes of {hold} are held now.")
    if hold.decision:
        raise ControlError(f"{hold.decided_by} has already decided; {hold.node_id} carries it out.")
    since_ms = round(hold.held_since.timestamp() * 1000)
    value: DecisionValue = {"since_ms": since_ms, "decision": decision, "author": author}
    write_register(DECISIONS, hold.name, value, author=author)
    if hold.node_id == identity.load().node_id:
        apply_decisions()
    hold.refresh_from_db()


def apply_decisions() -> None:
    """Apply the decisions about this node's held deletes, and publish the result."""
    for hold in _holds_of(identity.load().node_id):
        if hold.state == HoldState.HELD and hold.decision in ENDED:
            commit.run(partial(_reset_counter, hold))
        if hold.state in ENDED:
            _apply_decision(hold)
        elif hold.is_outgoing:
            # Comparisons may have tried the same deletes again.
            hold.held = _parked_deletes(hold).count() or hold.held
            hold.save(update_fields=["held"])
        else:
            _add_missing_marks(hold)
        _publish_hold(hold)


@prepared_for_arguments
def _holds_of(node_id: str) -> QuerySet[DeleteHold]:
    return DeleteHold.objects.filter(node_id=node_id, held_since__isnull=False)


def _add_missing_marks(hold: DeleteHold) -> None:
    """Mark the versions of deletes that were held while a member was older than 807d75d1."""
    while True:
        unchecked = hold.deletes.filter(pk__gt=_marked_through.get(hold.pk, 0))
        page = list(unchecked.order_by("pk")[:PAGE_ROWS])
        if not page:
            return
        marking.mark_versions([ReplicationEvent.from_wire(row.event) for row in page])
        _marked_through[hold.pk] = page[-1].pk


def _reset_counter(hold: DeleteHold) -> None:
    """Reset the count before the deletes are checked again."""
    bucket = selectors.find_bucket(hold.bucket)
    limits = (
        delete_counts.default_limits() if bucket is None else delete_counts.bucket_limits(bucket)
    )
    is_released = hold.decision == HoldState.RELEASED
    counter = core.apply_decision(
        delete_counts.counter_from_row(hold), limits, now=clock.now(), is_released=is_released
    )
    delete_counts.save_counter(hold, counter, HoldState(hold.decision))


def _apply_decision(hold: DeleteHold) -> None:
    if hold.is_outgoing:
        _retry_or_skip_parked(hold)
        return
    # Deletes held from now on belong to another decision.
    last = hold.deletes.aggregate(last=Max("pk"))["last"] or 0
    while page := list(hold.deletes.filter(pk__lte=last).order_by("pk")[:PAGE_ROWS]):
        events = [ReplicationEvent.from_wire(row.event) for row in page]
        if hold.state == HoldState.RELEASED:
            _apply_deletes(hold, events)
            marking.unmark_hidden_versions(events)
        else:
            rewritten = short_transactions.run_each(events, _rewrite_deleted_object)
            for shard in {shard for shard in rewritten if shard is not None}:
                notifier.notify(shard)
        HeldDelete.objects.filter(pk__in=[row.pk for row in page]).delete()


def _parked_deletes(hold: DeleteHold) -> QuerySet[Delivery]:
    return Delivery.objects.filter(
        lane__destination_kind=DestinationKind.REGION,
        lane__destination=hold.region,
        state=DeliveryState.PARKED,
        event__bucket=hold.bucket,
        event__bucket_incarnation__in=bucket_owners.incarnations_owned_by(
            hold.bucket, delete_counts.hold_bucket_owner(hold)
        ),
        cause=Cause.HELD_DELETES,
    )


def _retry_or_skip_parked(hold: DeleteHold) -> None:
    """Send the parked deletes, or skip them so that the remote objects stay."""
    parked = _parked_deletes(hold)
    shards = set(parked.values_list("lane__shard", flat=True))
    now = clock.utcnow()
    if hold.state == HoldState.RELEASED:
        short_transactions.update_in_batches(
            parked, state=DeliveryState.RETRY, next_attempt_at=now, attempts=0
        )
    else:
        reason = f"Rejected by {hold.decided_by}."
        short_transactions.update_in_batches(
            parked, state=DeliveryState.SKIPPED, settled_at=now, reason=reason
        )
    for shard in shards:
        notifier.notify(shard)


def _apply_deletes(hold: DeleteHold, events: Sequence[ReplicationEvent]) -> None:
    batch = Batch(
        sender_node=hold.node_id,
        sender_region=hold.region,
        cluster_id=conf.cluster_id(),
        # Their dots may already count as applied, because their writer has sent everything.
        events=tuple(map(entry_conversion.as_copy, events)),
    )
    sender = applier.Sender(node_id=hold.node_id, region=hold.region)
    for result in applier.apply_batch(batch, sender, is_admitted=True):
        if result.code in ("parked", "retry"):
            logger.error("a released delete cannot be applied: %s", result.reason)


def _rewrite_deleted_object(event: ReplicationEvent) -> int | None:
    """Write the object of a rejected delete again; return the shard of the log that has it."""
    if entry_conversion.placement_decision(event) != HERE:
        # The event would only remove a copy, and the source still has the object.
        return None
    bucket = selectors.find_incarnation(event.bucket_incarnation)
    if bucket is None or not _rewrite_object(bucket, event):
        return None
    return clock_shards.shard_of(bucket.name, event.key)


def _rewrite_object(bucket: Bucket, event: ReplicationEvent) -> bool:
    shard = clock_shards.shard_of(bucket.name, event.key)
    # Keeps writers of the key out until the transaction ends.
    rows.lock_shard(shard)
    heads = key_heads.read_heads(bucket.pk, event.key, [event.version_id])
    values = [v for v in heads if not v.is_tombstone]
    if event.kind != EventKind.PUT_DELETE_MARKER:
        values = [value for value in values if value.version_id == event.version_id]
    best = max(values, key=lambda value: value.stamp.order_key(), default=None)
    if best is None:
        return False
    [entry] = rows.read_entries([best.row_id])
    stamp, position = rows.allocate_stamp(shard, clock.now_ms())
    mark = KeptMark(hlc=event.hlc, region=event.written_in)
    # The key may have been written again since the delete.
    kept = marking.with_mark(entry, mark) if entry.hlc < mark.hlc else entry.headers.kept
    headers = replace(entry.headers, kept=kept)
    fresh = replace(entry, headers=headers, row_id=None, origin_node=identity.load().node_id)
    seen = event.context.with_dot(event.actor, event.seq)
    stays_kept = not _is_undone(bucket, replace(fresh, hlc=stamp.hlc))
    stored = versions.write_entry(fresh, stamp=stamp, inline=None, seen=seen, stays_kept=stays_kept)
    rewritten = entry_conversion.event_from_entry(
        stored, bucket, origin_region=settings.RS3GW_REGION
    )
    event_log.append(rewritten, shard=shard, position=position)
    return True


def _is_undone(bucket: Bucket, entry: Entry) -> bool:
    """Return whether a version returns to where it was deleted, with the access that it had."""
    mark, own = KeptMark.from_json(entry.headers.kept), settings.RS3GW_REGION
    back = [rule for rule in status.bucket_rules(bucket.name) if rule.region == mark.region]
    event = entry_conversion.event_from_entry(entry, bucket, origin_region=own)
    is_sent_back = copying_rule(back, event) is not None
    return is_sent_back and bucket_past.is_unchanged_since(bucket, mark.hlc)


def _publish_hold(hold: DeleteHold) -> None:
    assert hold.held_since is not None
    value: HoldValue = {
        "node": hold.node_id,
        "region": hold.region,
        "is_outgoing": hold.is_outgoing,
        "bucket": hold.bucket,
        "state": str(hold.state),
        "held": hold.held,
        "sample": hold.sample,
        "since_ms": round(hold.held_since.timestamp() * 1000),
    }
    if HOLDS.read(hold.name) != value:
        write_register(HOLDS, hold.name, value, author=hold.node_id)


def get_delete_guard(bucket: Bucket) -> dict[str, object]:
    """Return a bucket's own safety limits; empty if it uses the defaults."""
    return dict(json.loads(get_bucket_setting(bucket, delete_counts.SETTING) or "{}"))


def put_delete_guard(bucket: Bucket, value: object, *, author: str) -> dict[str, object]:
    """Set a bucket's safety limits and return them.

    Raises:
        ControlError: The value is invalid.
        WriteRefused, WriteIndeterminate: As in `create_bucket`.
    """
    if not isinstance(value, Mapping):
        raise ControlError("The delete guard must be an object with fields such as count.")
    try:
        core.limits_from_json(value, delete_counts.default_limits())
    except ValueError as error:
        raise ControlError(f"The delete guard is invalid: {error}.") from None
    text = json.dumps(dict(value))
    put_bucket_setting(bucket=bucket, name=delete_counts.SETTING, value=text, author=author)
    return get_delete_guard(bucket)
