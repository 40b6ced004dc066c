"""Evicts members that were down for longer than their changes are kept.

No node waits for an evicted member any more: its lanes are dropped, and its events are refused.
Gossip spreads the eviction. When the member learns of it, it joins again: it copies another
member's index, and objects that only it has go into quarantine
(`replication.repair.returned_members`), where an operator accepts or discards them. Then it reports
that it is back, and the lanes to it restart.
"""

import logging
from dataclasses import replace

from django.conf import settings
from django.db import IntegrityError, transaction
from django.db.models import Max

from cluster import selectors as cluster_selectors
from cluster.core.node import NodeInfo
from cluster.reports import Section
from cluster.services import joining
from cluster.services.errors import ClusterConflict
from cluster.services.member_table import REMOVED_WHILE_DOWN
from replication.core.events import ReplicationEvent
from replication.log import bucket_owners, entry_conversion, event_log
from replication.log.core.applied_by_all import may_evict
from replication.log.errors import ControlError
from replication.log.receiving.applied_events import close_gap
from replication.log.sending import lanes
from replication.log.status import member_progress, selectors
from replication.log.writes import write_modes
from replication.models import (
    DestinationKind,
    Eviction,
    QuarantinedVersion,
    QuarantineOutcome,
    ReplicationEventRecord,
    SkippedEvent,
)
from replication.repair import absent_changes, returned_members
from rs3gw.common import clock, identity
from rs3gw.common.prepared_query import prepared
from rs3gw.storage import clock_shards, commit, key_heads, rows, versions
from rs3gw.storage import selectors as storage_selectors
from rs3gw.storage.models import Bucket, ClockShard, KeptBody

logger = logging.getLogger(__name__)
SKIPS_SENT_MAX = 200
_first_skips = prepared(SkippedEvent.objects.order_by("pk")[:SKIPS_SENT_MAX])
_ended = prepared(Eviction.objects.exclude(ended_at=None).values_list("node_id", "incarnation"))
HISTORY_MAX = 1000
REASON_CHARS_MAX = 255
# For each evicted node, by its name: the incarnation under which it was evicted, and the reason.
Evictions = dict[str, tuple[int, str]]
# The ranges of changes that will never be sent, by the name of their destination ("" for all
# nodes). A range is the ID of a writer, and its first and last sequence number.
SkippedRanges = dict[str, list[tuple[int, int, int]]]


class Stability(member_progress.ReportedProgress, total=False):
    """What a member tells the others by gossip about its progress and about evictions.

    Attributes:
        evicted: The members that the sender knows to be evicted.
        rejoined: The incarnation under which the sender last came back from an eviction.
        skipped: The changes that the sender will never send.
    """

    evicted: Evictions
    rejoined: int
    skipped: SkippedRanges


def evict(node: NodeInfo, *, reason: str, decided_by: str, incarnation: int | None = None) -> bool:
    """Stop waiting for another member; return False if it was evicted already.

    `decided_by` is a node or an operator. `incarnation` is the member's when another node evicted
    it; the member is back when it has joined again under that one or a later one.
    """
    try:
        with transaction.atomic():
            row = Eviction.objects.create(
                node_id=node.node_id,
                actor=node.actor,
                incarnation=node.incarnation if incarnation is None else incarnation,
                reason=reason[:REASON_CHARS_MAX],
                decided_by=decided_by,
                evicted_at=clock.utcnow(),
            )
            Eviction.objects.filter(pk__lte=row.pk - HISTORY_MAX, ended_at__isnull=False).delete()
    except IntegrityError:
        return False
    lanes.delete_lanes(DestinationKind.MEMBER, node.node_id)
    member_progress.forget_member(node.node_id)
    logger.warning("%s is evicted and must join again: %s", node.node_id, reason)
    return True


def evict_by_limit(node: NodeInfo, reason: str) -> bool:
    """Evict a member that exceeds a limit, unless this node must not decide that alone."""
    now = cluster_selectors.read_fresh_snapshot()
    if not now.has_vote:
        # This node has not joined yet, so its log may be from an old copy of its data.
        return False
    decides = may_evict(
        registered=len(now.registered),
        reachable=len(now.routable),
        evicted=len(member_progress.open_evictions()),
    )
    if not decides:
        logger.warning(
            "%s: %s; there is no majority to evict it, so its changes are kept",
            node.node_id,
            reason,
        )
        return False
    return evict(node, reason=reason, decided_by=identity.load().node_id)


def evict_member(node_id: str, *, reason: str, author: str) -> None:
    """Evict a member at an operator's request.

    Raises:
        ControlError: It is this node, no member, or evicted already.
    """
    node = cluster_selectors.member(node_id)
    if node is None or node.is_self:
        raise ControlError(f"{node_id} is not another member of this region.")
    if not evict(node, reason=reason or "evicted by an operator", decided_by=author):
        raise ControlError(f"{node_id} is already evicted.")


def end_eviction(row: Eviction, outcome: str) -> None:
    """End an eviction and restart the lanes to the member."""
    ended = Eviction.objects.filter(pk=row.pk, ended_at__isnull=True).update(
        ended_at=clock.utcnow(), outcome=outcome
    )
    if ended:
        logger.info("%s is no longer evicted: %s", row.node_id, outcome)
        lanes.ensure_lanes()


def end_obsolete_evictions() -> None:
    """End the evictions of nodes that have left, or are back with an empty disk."""
    for row in member_progress.open_evictions():
        node = cluster_selectors.member(row.node_id)
        if node is None:
            end_eviction(row, "left the region")
        elif node.actor != row.actor and node.is_member:
            end_eviction(row, "came back with a new disk")


def _own_stability() -> Stability:
    """Build this node's section of a gossip message."""
    own = cluster_selectors.self_info()
    # Read the membership first: a node that is a member has taken over what it copied.
    own_progress = member_progress.own_progress()
    section = Stability(
        actor=own.actor,
        incarnation=own.incarnation if own.is_member else 0,
        frontiers={str(actor): seq for actor, seq in own_progress.frontiers.items()},
        settled={str(actor): seq for actor, seq in own_progress.settled.items()},
    )
    if evictions := member_progress.open_evictions():
        section["evicted"] = {row.node_id: (row.incarnation, row.reason) for row in evictions}
    if rejoined := _rejoined_incarnation(own.node_id):
        section["rejoined"] = rejoined
    if skipped := _skipped_ranges():
        section["skipped"] = skipped
    return section


def _rejoined_incarnation(own_id: str) -> int:
    return max((number for node_id, number in _ended() if node_id == own_id), default=0)


def _skipped_ranges() -> SkippedRanges:
    skips: SkippedRanges = {}
    for row in _first_skips():
        skips.setdefault(row.destination, []).append((row.actor, row.low, row.high))
    return skips


def _apply_stability(node_id: str, section: Stability) -> None:
    """Apply the section that a member has sent. The progress of an evicted member is ignored."""
    node = cluster_selectors.member(node_id)
    if node is None or node.is_self:
        return
    _end_evictions_on_rejoin(node, section.get("rejoined", 0))
    _apply_evictions(node, section.get("evicted", {}))
    _apply_skipped_ranges(node, section.get("skipped", {}))
    if node.node_id not in member_progress.evicted_ids():
        member_progress.save_reported_progress(node, section)


SECTION = Section(
    "stability",
    Stability,
    for_members=_own_stability,
    on_arrival=_apply_stability,
    uses_only_database=True,
)


def _end_evictions_on_rejoin(node: NodeInfo, incarnation: int) -> None:
    if not incarnation:
        return
    for row in member_progress.open_evictions():
        if row.node_id == node.node_id and row.incarnation <= incarnation:
            end_eviction(row, "joined again")


def _apply_evictions(sender: NodeInfo, evicted: Evictions) -> None:
    """Adopt the evictions that a member reports, unless the evicted node has come back since."""
    if not sender.is_member:
        return
    for node_id, (incarnation, reason) in evicted.items():
        if node_id == identity.load().node_id:
            _apply_own_eviction(incarnation, reason, sender)
            continue
        node = cluster_selectors.member(node_id)
        was_back = Eviction.objects.filter(
            node_id=node_id, incarnation__gte=incarnation, ended_at__isnull=False
        ).exists()
        if node is not None and not was_back:
            evict(node, reason=reason, decided_by=sender.node_id, incarnation=incarnation)


def _apply_own_eviction(incarnation: int, reason: str, sender: NodeInfo) -> None:
    own = cluster_selectors.self_info()
    if not member_progress.is_active_member() or incarnation > own.incarnation:
        return
    if incarnation <= _rejoined_incarnation(own.node_id) or member_progress.is_rejoining():
        return
    logger.warning("this node was evicted by %s, so it joins again: %s", sender.node_id, reason)
    commit.run(lambda: _record_own_eviction(own, reason, sender))
    rejoin()


def rejoin() -> None:
    """Start to join again, if this node was evicted and has not started yet."""
    if member_progress.is_rejoining() and member_progress.is_active_member():
        try:
            joining.join()
        except ClusterConflict as error:
            logger.info("this node cannot join again yet: %s", error)


def evict_self_if_removed(node_id: str) -> None:
    """Treat this node as evicted if it was removed while down: its state may be very old."""
    own = cluster_selectors.read_fresh_snapshot().own
    if node_id != own.node_id or own.is_member or member_progress.is_rejoining():
        return
    last = next(iter(cluster_selectors.transitions(node_id, limit=1)), None)
    if last is not None and last.reason == REMOVED_WHILE_DOWN:
        commit.run(lambda: _record_own_eviction(own, last.reason, own))


def _record_own_eviction(own: NodeInfo, reason: str, sender: NodeInfo) -> None:
    """Record that this node was evicted, and how far its own log had come by then."""
    # The node was evicted under its current incarnation or an earlier one.
    notice = {
        "actor": own.actor,
        "incarnation": own.incarnation,
        "reason": reason[:REASON_CHARS_MAX],
        "decided_by": sender.node_id,
        "evicted_at": clock.utcnow(),
        "own_frontier": {str(a): s for a, s in ClockShard.objects.values_list("actor", "seq")},
        "own_log_id": ReplicationEventRecord.objects.aggregate(last=Max("pk"))["last"] or 0,
    }
    # Several members may report the eviction at the same time.
    Eviction.objects.get_or_create(node_id=own.node_id, ended_at=None, defaults=notice)


def _apply_skipped_ranges(sender: NodeInfo, skipped: SkippedRanges) -> None:
    """Close the gaps that a member reports it will never fill, for its own writers only."""
    own_id = identity.load().node_id
    ranges = [
        (actor, low, high)
        for destination in ("", own_id)
        for actor, low, high in skipped.get(destination, [])
        if actor & ~member_progress.SHARD_MASK == sender.actor
    ]
    known = selectors.frontiers() if ranges else {}
    missing = [(actor, low, high) for actor, low, high in ranges if known.get(actor, 0) < high]
    if missing:
        commit.run(lambda: _close_gaps(missing))


def _close_gaps(ranges: list[tuple[int, int, int]]) -> None:
    for actor, low, high in ranges:
        close_gap(actor, low, high)
        absent_changes.record(actor, low, high)


def accept_quarantined(row: QuarantinedVersion, *, author: str) -> None:
    """Write an object from quarantine again, as a new write of this node.

    Raises:
        ControlError: It was already decided, its bucket is gone, or the key is in use by now.
        WriteIndeterminate: Stored here, but too few nodes confirmed it in time.
    """
    event = ReplicationEvent.from_wire(row.entry)
    shard = clock_shards.shard_of(row.bucket, row.key)

    def change() -> ReplicationEvent:
        stamp, position = rows.allocate_stamp(shard, clock.now_ms())
        _record_outcome(row, QuarantineOutcome.ACCEPTED, author)
        bucket = _target_bucket(row)
        entry = entry_conversion.entry_from_event(event, bucket)
        own = identity.load().node_id
        entry = replace(entry, origin_node=own, origin_region=settings.RS3GW_REGION)
        stored = versions.write_entry(entry, stamp=stamp, inline=None)
        written = entry_conversion.event_from_entry(
            stored, bucket, origin_region=settings.RS3GW_REGION
        )
        event_log.append(written, shard=shard, position=position)
        return written

    write_modes.replicate_and_wait(commit.run(change), shard=shard)


def _target_bucket(row: QuarantinedVersion) -> Bucket:
    """Return the bucket of a quarantined object; raise `ControlError` if its key is in use."""
    bucket = storage_selectors.find_bucket(row.bucket)
    if bucket is None:
        raise ControlError(
            f"The bucket {row.bucket!r} no longer exists. Create it, then accept the object."
        )
    if bucket_owners.owner_of_incarnation(row.bucket_incarnation) not in (None, bucket.owner):
        raise ControlError(
            f"The bucket {row.bucket!r} was deleted, and another team has its name now. "
            "Discard the object."
        )
    values = key_heads.read_version(bucket.pk, row.key, row.version_id)
    if any(not v.is_tombstone for v in values):
        raise ControlError(
            f"{row.bucket}/{row.key} exists again. Delete that object first, or discard this one."
        )
    return bucket


def discard_quarantined(row: QuarantinedVersion, *, author: str) -> None:
    """Discard a quarantined object; its bodies are deleted when nothing else needs them."""
    commit.run(lambda: _record_outcome(row, QuarantineOutcome.DISCARDED, author))


def _record_outcome(row: QuarantinedVersion, outcome: QuarantineOutcome, author: str) -> None:
    open_rows = QuarantinedVersion.objects.filter(pk=row.pk, outcome=QuarantineOutcome.OPEN)
    if not open_rows.update(outcome=outcome, decided_by=author, decided_at=clock.utcnow()):
        raise ControlError(f"{row} was already decided.")
    KeptBody.objects.filter(holder=returned_members.quarantine_holder_name(row)).delete()
