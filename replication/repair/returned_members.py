"""Compares the objects of a node that joins again with those of the region.

The node was evicted, had left, or was restored. Its data may be older than tombstones are kept, so
any of its objects may have been deleted. `replication.repair.core.rejoin_decisions` decides about
each: most are in the region and stay, and one that the region no longer knows waits in quarantine
for an operator. After an eviction, the changes that waited in its log are dropped: sent now, they
could bring back objects whose deletes the others have forgotten.
"""

import logging
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

from django.conf import settings
from django.db.models import Max

from cluster import selectors as cluster_selectors
from cluster import transport
from cluster.core.node import NodeInfo
from cluster.rpc import call
from replication.log import bucket_state, entry_conversion, event_log
from replication.log.core.applied_sequences import AppliedRanges
from replication.log.member_endpoints import KNOWN_VERSIONS, READ_REGISTERS, RegisterQuery, Versions
from replication.log.receiving import copy_on_join
from replication.log.status import member_progress, selectors
from replication.models import Eviction, MemberFrontier, QuarantinedVersion, ReplicationEventRecord
from replication.repair import absent_changes, forgotten_buckets
from replication.repair.core.rejoin_decisions import (
    MemberReport,
    MemberReports,
    RejoinAction,
    ReturnedValue,
    choose_action,
    choose_without_eviction,
    would_expose_sibling,
)
from rs3gw.common import clock, identity, process_state
from rs3gw.storage import (
    clock_shards,
    commit,
    conflict_strategies,
    key_heads,
    rows,
    short_transactions,
    version_attributes,
    versions,
)
from rs3gw.storage.core.objects import NULL_VERSION, Entry
from rs3gw.storage.core.siblings import Sibling, winner
from rs3gw.storage.models import Bucket, KeptBody, ObjectState, ObjectVersion
from rs3gw.storage.version_attributes import VersionDot

logger = logging.getLogger(__name__)
PAGE_ROWS = 300
KEYS_MAX = 500
# The id of the last index row before the copy, by the member that was copied.
_last_old_rows: dict[str, int] = process_state.resettable({})


@dataclass(frozen=True, slots=True, kw_only=True)
class _ReviewContext:
    """The inputs of the reconciliation.

    Attributes:
        source: The member that the index was copied from.
        others: Clients of the other members that answer.
        old: The last change of each of this node's writers when it was told to join again.
        shared: The last one of these that every member had taken.
        last_old_row: Rows with a higher id were stored after the copy began.
    """

    source: NodeInfo
    others: Sequence[NodeInfo]
    old: Mapping[int, int]
    shared: Mapping[int, int]
    last_old_row: int
    was_evicted: bool


def copy_from(node: NodeInfo) -> int:
    """Copy all that a member has, and note what was here before; return the number of entries.

    Raises:
        PeerError: The member stopped answering. Copying again is safe.
    """
    snapshot = call(node, READ_REGISTERS, RegisterQuery())
    forgotten_buckets.mark_deleted(snapshot)
    copy_on_join.merge_control_snapshot(snapshot)
    # Not earlier: merging buckets moves rows.
    _last_old_rows[node.node_id] = _last_row_id()
    count = copy_on_join.copy_entries(node)
    copy_on_join.adopt_frontiers(snapshot["frontiers"])
    return count


def _last_row_id() -> int:
    return ObjectVersion.objects.aggregate(last=Max("pk"))["last"] or 0


def review_old_data(node: NodeInfo) -> int:
    """Reconcile the values that this node has brought along; return how many were quarantined.

    Runs after the index was copied from `node`, and before this node is a member again.

    Raises:
        PeerError: The member stopped responding; reviewing again is safe.
    """
    notice = member_progress.own_eviction()
    context = _review_context(node, notice)
    sent: set[tuple[int, int]] = set()
    # Review deletes last: they are needed to see which values lose against them.
    count = _review_rows(context, node, sent, deletes=False)
    _review_rows(context, node, sent, deletes=True)
    forgotten_buckets.hide_emptied()
    outcome = f"joined again from {node.node_id}; {count} objects in quarantine"
    if notice is not None:
        _drop_unsent_events(notice, context.old, sent)
        Eviction.objects.filter(pk=notice.pk).update(ended_at=clock.utcnow(), outcome=outcome)
    if notice is not None or count:
        logger.warning("this node %s", outcome)
    return count


def _review_context(node: NodeInfo, notice: Eviction | None) -> _ReviewContext:
    old = {int(actor): seq for actor, seq in notice.own_frontier.items()} if notice else {}
    registered = cluster_selectors.registered_peers()
    reported = {row.node_id: row.frontiers for row in MemberFrontier.objects.all()}
    reachable = [n for n in cluster_selectors.routable() if not n.is_self]
    return _ReviewContext(
        source=node,
        others=[n for n in reachable if n.node_id != node.node_id],
        old=old,
        shared={
            actor: min(
                (reported.get(n.node_id, {}).get(str(actor), 0) for n in registered), default=0
            )
            for actor in old
        },
        last_old_row=_last_old_rows.get(node.node_id, _last_row_id()),
        was_evicted=notice is not None,
    )


def _review_rows(
    context: _ReviewContext, node: NodeInfo, sent: set[tuple[int, int]], *, deletes: bool
) -> int:
    """Reconcile all values or all deletes; return how many were quarantined."""
    count = after = 0
    while page := _read_entry_page(context, after, deletes=deletes):
        after = page[-1].row_id or 0
        known = _fetch_all_reports(context, page)
        fates = [(e, _choose_action(context, e, k)) for e, k in zip(page, known, strict=True)]
        sent |= {(entry.actor, entry.seq) for entry, fate in fates if fate == RejoinAction.SEND}
        short_transactions.run_each(fates, partial(_apply_action, node=node))
        count += sum(fate == RejoinAction.SET_ASIDE for _, fate in fates)
    return count


def _read_entry_page(context: _ReviewContext, after: int, *, deletes: bool) -> list[Entry]:
    # Values that this review writes again get higher row ids, and count as new.
    values = ObjectVersion.objects.filter(pk__gt=after).order_by("pk")
    if not context.was_evicted:
        values = values.filter(pk__lte=context.last_old_row)
    tombstone = ObjectState.TOMBSTONE
    values = values.filter(state=tombstone) if deletes else values.exclude(state=tombstone)
    ids = list(values.values_list("pk", flat=True)[:PAGE_ROWS])
    return rows.intact_entries(rows.read_rows(ids))


def _fetch_all_reports(context: _ReviewContext, page: Sequence[Entry]) -> list[MemberReports]:
    """Return the members' reports on each entry; only the source has to respond."""
    first = _fetch_reports(context.source, page)
    unclear = [
        index
        for index, entry in enumerate(page)
        if not first[index].has_row or entry.seq > context.shared.get(entry.actor, entry.seq)
    ]
    more: dict[int, tuple[MemberReport, ...]] = {}
    for member in context.others if unclear else ():
        try:
            answers = _fetch_reports(member, [page[index] for index in unclear])
        except transport.PeerError as error:
            logger.info("a member did not answer; the review continues without it: %s", error)
            continue
        for index, answer in zip(unclear, answers, strict=True):
            more[index] = (*more.get(index, ()), answer)
    return [MemberReports(answer, more.get(index, ())) for index, answer in enumerate(first)]


def _fetch_reports(member: NodeInfo, page: Sequence[Entry]) -> list[MemberReport]:
    buckets = Bucket.objects.in_bulk({entry.bucket_id for entry in page})
    keys = [
        (str(buckets[e.bucket_id].incarnation), e.key, e.version_id, e.actor, e.seq) for e in page
    ]
    return [
        MemberReport(
            has_row="row" in facts,
            has_version="version" in facts,
            was_applied="applied" in facts,
            will_send="sends" in facts,
            refuses="refuses" in facts,
        )
        for facts in call(member, KNOWN_VERSIONS, Versions(keys=keys))["known"]
    ]


def report_known_versions(keys: Iterable[Sequence[object]]) -> list[list[str]]:
    """Return this node's reports on the values of a rejoining node.

    Args:
        keys: Bucket incarnation, key, version id, and the dot of each value.

    Returns:
        For each value what is true here: `row`, this node holds it; `version`, it holds some value
        of that version; `applied`, it has applied the change that made it; `sends`, that change is
        in its log; `refuses`, it has evicted the writer.
    """
    home_ids: dict[str, int] = {}
    applied = selectors.applied_ranges()
    evicted = {row.actor for row in member_progress.open_evictions()}
    may_send = not member_progress.is_rejoining()
    answers = []
    for incarnation, key, version_id, writer, number in list(keys)[:KEYS_MAX]:
        name, actor, seq = str(incarnation), int(str(writer)), int(str(number))
        if name not in home_ids:
            bucket = Bucket.objects.filter(incarnation=name).first()
            home_ids[name] = 0 if bucket is None else bucket_state.primary_row(bucket).pk
        values = ObjectVersion.objects.filter(bucket=home_ids[name], key=key, version_id=version_id)
        dots = set(values.values_list("actor", "seq"))
        ranges = applied.get(actor, AppliedRanges())
        logged = ReplicationEventRecord.objects.filter(actor=actor, seq=seq)
        facts = {
            "row": (actor, seq) in dots,
            "version": bool(dots),
            "applied": ranges.contains(seq),
            "sends": may_send and logged.exists(),
            "refuses": actor & ~member_progress.SHARD_MASK in evicted,
        }
        answers.append([name for name, is_so in facts.items() if is_so])
    return answers


def _choose_action(context: _ReviewContext, entry: Entry, known: MemberReports) -> RejoinAction:
    best = winner(_version_siblings(entry), conflict_strategies.winner_picker(entry.bucket_id))
    is_winner = best is not None and _has_same_dot(best, entry)
    is_own = entry.actor in context.old
    is_copied = not is_own and (entry.row_id or 0) > context.last_old_row
    if not context.was_evicted:
        return choose_without_eviction(known, is_winner=is_winner, is_tombstone=entry.is_tombstone)
    if is_copied and not known.source.was_applied:
        # It came from a further member, which is ahead of the source.
        return RejoinAction.KEEP
    value = ReturnedValue(
        is_own=is_own,
        is_old=entry.seq <= context.old.get(entry.actor, entry.seq),
        is_shared=is_own and entry.seq <= context.shared[entry.actor],
        is_winner=is_winner,
        is_named=entry.version_id != NULL_VERSION,
        is_tombstone=entry.is_tombstone,
    )
    return choose_action(known, value)


def _has_same_dot(value: Sibling, entry: Entry) -> bool:
    return value.row_dot == (entry.actor, entry.seq)


def _version_siblings(entry: Entry) -> list[Sibling]:
    return key_heads.read_version(entry.bucket_id, entry.key, entry.version_id)


def _apply_action(decision: tuple[Entry, RejoinAction], *, node: NodeInfo) -> None:
    entry, fate = decision
    if fate not in (RejoinAction.WRITE_AGAIN, RejoinAction.SET_ASIDE, RejoinAction.DROP):
        return
    has_live = any(not s.is_tombstone for s in _version_siblings(entry))
    if would_expose_sibling(fate, is_tombstone=entry.is_tombstone, has_live_rival=has_live):
        return
    if fate == RejoinAction.WRITE_AGAIN:
        _rewrite_as_new_change(entry, Bucket.objects.get(pk=entry.bucket_id))
    elif fate == RejoinAction.SET_ASIDE:
        _quarantine_and_remove(entry, Bucket.objects.get(pk=entry.bucket_id), node)
    else:
        _remove_from_index(entry)


def _rewrite_as_new_change(entry: Entry, bucket: Bucket) -> None:
    """Write a value as a new change that supersedes the value and its siblings."""
    shard = clock_shards.shard_of(bucket.name, entry.key)
    stamp, position = rows.allocate_stamp(shard, clock.now_ms())
    own = identity.load().node_id
    fresh = replace(entry, row_id=None, origin_node=own, origin_region=settings.RS3GW_REGION)
    stored = versions.write_entry(fresh, stamp=stamp, inline=None, stays_kept=True)
    event = entry_conversion.event_from_entry(stored, bucket, origin_region=settings.RS3GW_REGION)
    event_log.append(event, shard=shard, position=position)


def _quarantine_and_remove(entry: Entry, bucket: Bucket, node: NodeInfo) -> None:
    if not QuarantinedVersion.objects.filter(actor=entry.actor, seq=entry.seq).exists():
        _quarantine(entry, bucket, node)
        absent_changes.record(entry.actor, entry.seq, entry.seq)
    _remove_from_index(entry)


def _remove_from_index(entry: Entry) -> None:
    versions.purge_values(
        entry.bucket_id,
        entry.key,
        entry.version_id,
        lambda values: [value for value in values if _has_same_dot(value, entry)],
    )


def _quarantine(entry: Entry, bucket: Bucket, node: NodeInfo) -> None:
    event = entry_conversion.event_from_entry(
        entry,
        bucket,
        origin_region=settings.RS3GW_REGION,
        changes=version_attributes.read(VersionDot(entry.actor, entry.seq)),
    )
    row = QuarantinedVersion.objects.create(
        bucket=bucket.name,
        bucket_incarnation=str(bucket.incarnation),
        key=entry.key,
        version_id=entry.version_id,
        actor=entry.actor,
        seq=entry.seq,
        size_bytes=entry.size_bytes,
        reason=(
            f"{node.node_id} and the other nodes have no record of this object or of its deletion"
        ),
        entry=event.to_wire(),
        created_at=clock.utcnow(),
    )
    KeptBody.objects.bulk_create(
        KeptBody(sha256=sha256, holder=quarantine_holder_name(row))
        for sha256, _ in entry_conversion.event_bodies(event)
    )


def quarantine_holder_name(row: QuarantinedVersion) -> str:
    """Return the name under which the bodies of an object in quarantine are kept."""
    return f"quarantine:{row.pk}"


def _drop_unsent_events(
    notice: Eviction, old: Mapping[int, int], sent: set[tuple[int, int]]
) -> None:
    """Delete the object events that this node logged before it was told to join again.

    Changes that it had passed on for a remote region go too: all of them were reviewed.
    """
    waiting = ReplicationEventRecord.objects.filter(
        pk__lte=notice.own_log_id, kind__in=[str(kind) for kind in entry_conversion.KEY_KINDS]
    )
    events = list(waiting.values_list("pk", "actor", "seq"))
    dropped = [row for row in events if (row[1], row[2]) not in sent]
    for start in range(0, len(dropped), PAGE_ROWS):
        commit.run(partial(_drop_events, dropped[start : start + PAGE_ROWS], old))


def _drop_events(events: Sequence[tuple[int, int, int]], old: Mapping[int, int]) -> None:
    """Delete events by (row id, actor, seq), and record the gaps of this node's old writers."""
    ReplicationEventRecord.objects.filter(pk__in=[row_id for row_id, _, _ in events]).delete()
    for actor in old:
        member_progress.record_skipped_events(
            actor, [seq for _, writer, seq in events if writer == actor]
        )
