"""Writes, merges and removes the versions of a key.

These functions run in the caller's transaction, which also logs the event for other nodes.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from django.conf import settings
from django.db.models import F

from rs3gw.common import clock, database, hlc
from rs3gw.common.database import execute_many
from rs3gw.common.vector_clock import EMPTY_CLOCK, VectorClock
from rs3gw.storage import (
    commit,
    conflict_strategies,
    conflicts,
    key_heads,
    rows,
    short_transactions,
    version_attributes,
)
from rs3gw.storage.clock_shards import shard_of
from rs3gw.storage.conflicts import KeyChange
from rs3gw.storage.core import write_causes
from rs3gw.storage.core.copy_wanted import HERE
from rs3gw.storage.core.objects import NULL_VERSION, Entry, ResolvedConflict
from rs3gw.storage.core.siblings import (
    NO_DOT,
    ConcurrentWinner,
    Dot,
    JoinResult,
    Outcome,
    Sibling,
    Stamp,
    causal_context,
    concurrent_winner,
    conflicting_values,
    join,
    latest,
)
from rs3gw.storage.models import (
    Bucket,
    ConflictRecord,
)

# Picks some of the values of one version.
Choose = Callable[[Sequence[Sibling]], Sequence[Sibling]]
Key = tuple[int, str]
_DELETE_ROW = "DELETE FROM storage_objectversion WHERE id = %s"
_PLACE = (
    'SELECT bucket_id, key, version_id, "placing", origin_region FROM storage_objectversion '
    "WHERE actor = %s AND seq = %s"
)
BATCH_ROWS = 200
BATCHES_MAX = 20


@dataclass(frozen=True, slots=True)
class MergeResult:
    """The result of merging a version from another node.

    Attributes:
        outcome: Whether it is in the state of its key now.
        newer: A concurrent value that readers see instead of it, if there is one.
    """

    outcome: Outcome
    newer: ConcurrentWinner | None = None


def write_entry(
    entry: Entry,
    *,
    stamp: Stamp,
    inline: bytes | None,
    seen: VectorClock | None = None,
    siblings: Sequence[Sibling] | None = None,
    stays_kept: bool = False,
) -> Entry:
    """Store a local write over everything its key holds here, and return what was stored.

    Runs inside the caller's transaction, after `stamp` was taken. It fills in `entry` itself.

    Args:
        inline: Its small body, if the caller has it in memory.
        seen: Further changes that the entry replaces, although this node does not hold them.
        siblings: All values of its key, or its heads for this version, if they were just read.
        stays_kept: Whether it keeps its `KeptMark`; a client's copy is a new object without one.
    """
    if siblings is None:
        siblings = key_heads.read_heads(entry.bucket_id, entry.key, [entry.version_id])
    entry.actor, entry.seq, entry.hlc = stamp.actor, stamp.seq, stamp.hlc
    context = causal_context(siblings) if siblings else EMPTY_CLOCK
    entry.context = context.merge(seen) if seen else context
    entry.last_modified = clock.from_ms(hlc.physical_ms(stamp.hlc))
    entry.settles = _resolved_conflict(siblings, entry) if len(siblings) > 1 else None
    entry.placing, entry.is_latest = HERE, True
    if entry.headers.tier or entry.headers.original:
        # Both belong to the old dot: the new version is on the disks, and is no stand-in.
        entry.headers = replace(entry.headers, tier="", original={})
    if entry.headers.kept and not stays_kept:
        entry.headers = replace(entry.headers, kept={})
    # Readers see a write that follows all values. Only a conflict, or a deleted version that
    # uncovers another one, needs the whole join.
    has_others = len(siblings) > 1 or (siblings and siblings[0].version_id != entry.version_id)
    if entry.settles or (entry.is_tombstone and has_others):
        return _join_and_store(entry, siblings, inline)[0]
    for sibling in siblings:
        if sibling.version_id == entry.version_id:
            rows.delete_versions([sibling.row_id])
        elif sibling.is_latest is not False:
            rows.set_latest(sibling.row_id, is_latest=False)
    if inline is not None:
        # First, or a trigger would have the census look for the body.
        rows.upsert_inline(entry.sha256, inline)
    entry.row_id = rows.insert_entry(entry, is_latest=True)
    return entry


def _resolved_conflict(siblings: Sequence[Sibling], entry: Entry) -> ResolvedConflict | None:
    """Return the conflict that a local write resolves, if any.

    Deleting one version resolves a conflict only if no other two values still conflict.
    """
    rivals = conflicting_values(siblings)
    is_purge = entry.is_tombstone and entry.version_id != NULL_VERSION
    others = [s for s in rivals if s.version_id != entry.version_id]
    if not rivals or (is_purge and conflicting_values(others)):
        return None
    # An entry that is written again still has its first settlement; that is no new decision.
    is_decision = entry.settles is not None and not entry.settles.writes
    by = entry.settles.by if entry.settles is not None and is_decision else ""
    return ResolvedConflict(writes=tuple(s.stamp for s in rivals), by=by)


def merge_entry(entry: Entry, *, inline: bytes | None) -> MergeResult:
    """Join a version that another node wrote into the state of its key.

    Runs inside the caller's transaction. Any order and number of deliveries ends in one state.
    """
    siblings = key_heads.read_heads(entry.bucket_id, entry.key, [entry.version_id])
    complete = version_attributes.with_stored_attributes(entry)
    if entry.headers.cause and write_causes.is_expiry(entry):
        conflicts.keep_wrongly_expired(entry.as_written(), siblings)
    if _supersedes_all_siblings(complete, siblings):
        if siblings:
            rows.delete_versions([siblings[0].row_id])
        if inline is not None:
            rows.upsert_inline(entry.sha256, inline)
        rows.insert_entry(complete, is_latest=True)
        return MergeResult("applied")
    stored, outcome = _join_and_store(complete, siblings, inline)
    if outcome == "superseded":
        conflicts.add_value_after_resolution(complete.as_written())
        if entry.settles is not None:
            conflicts.record_resolution(complete.as_written(), entry.settles)
        return MergeResult(outcome)
    if entry.headers.cause and not stored.is_latest:
        # In a bucket with versions, a write is stored even after the one that ended its conflict.
        conflicts.add_value_after_resolution(complete.as_written())
    is_seen = outcome == "applied" and stored.is_latest
    return MergeResult(outcome, None if is_seen else concurrent_winner_of(complete))


def _supersedes_all_siblings(entry: Entry, siblings: Sequence[Sibling]) -> bool:
    """Return whether the key is new, or its only value is the one that the entry overwrote."""
    if entry.settles or len(siblings) > 1:
        return False
    if not siblings:
        return True
    [old] = siblings
    return (
        old.version_id == entry.version_id
        and not entry.is_stand_in
        and (old.stamp.actor != entry.actor or old.stamp.seq < entry.seq)
        and entry.context.covers(old.stamp.actor, old.stamp.seq)
        and not old.context.covers(entry.actor, entry.seq)
    )


def is_replaced(bucket: Bucket, key: str, change: Sibling) -> bool:
    """Return whether a value on this node has already replaced a change."""
    same = key_heads.read_version(bucket.pk, key, change.version_id)
    return join(same, change).outcome == "superseded"


def sibling_of(entry: Entry) -> Sibling:
    written = entry.as_written()
    return Sibling(
        Stamp(written.actor, written.seq, entry.hlc),
        entry.context,
        entry.is_tombstone,
        entry.version_id,
        payload=written,
        is_marker=entry.is_delete_marker,
        placing=written.placing,
        stand_in=NO_DOT if written is entry else (entry.actor, entry.seq),
    )


def concurrent_winner_of(entry: Entry) -> ConcurrentWinner | None:
    """Return the value that readers see instead of an already merged change."""
    siblings = key_heads.read_heads(entry.bucket_id, entry.key, [entry.version_id])
    return concurrent_winner(
        siblings, sibling_of(entry), conflict_strategies.winner_picker(entry.bucket_id)
    )


def _join_and_store(
    entry: Entry, siblings: Sequence[Sibling], inline: bytes | None
) -> tuple[Entry, Outcome]:
    incoming = sibling_of(entry)
    result = _join_same_version(siblings, incoming)
    if result.outcome != "applied":
        return entry, result.outcome
    others = [s for s in siblings if s not in result.dropped]
    settled = entry.settles.writes if entry.settles else ()
    gone = rows.read_entries([s.row_id for s in siblings if s.stamp in settled])
    for sibling in result.dropped:
        # A copy that a rule removes keeps its attributes, because it may come back.
        is_same = sibling.row_dot == incoming.row_dot
        rows.delete_versions([sibling.row_id], keeps_attributes=is_same)
    best = latest([*others, incoming], conflict_strategies.winner_picker(entry.bucket_id))
    row_id = rows.insert_entry(entry, is_latest=best is incoming)
    for sibling in others:
        was_latest, is_latest = sibling.is_latest, sibling is best
        if was_latest != is_latest:
            rows.set_latest(sibling.row_id, is_latest=is_latest)
    if inline is not None:
        rows.upsert_inline(entry.sha256, inline)
    before, after = conflicting_values(siblings), conflicting_values([*others, incoming])
    if before or after or entry.settles:
        conflicts.update_records(
            KeyChange(
                bucket_id=entry.bucket_id,
                key=entry.key,
                before=before,
                after=after,
                gone=gone,
                write=entry.as_written(),
            )
        )
    return replace(entry, row_id=row_id, is_latest=best is incoming), "applied"


def _join_same_version(siblings: Sequence[Sibling], change: Sibling) -> JoinResult:
    return join([s for s in siblings if s.version_id == change.version_id], change)


def purge_values(
    bucket_id: int,
    key: str,
    version_id: str,
    choose: Choose,
) -> int:
    """Remove from a key what `choose` picks of one version's values; return how many.

    Runs inside the caller's transaction, which keeps writers of the key out until it ends.
    """
    _lock(bucket_id, key)
    same = key_heads.read_version(bucket_id, key, version_id)
    chosen = {sibling.row_id for sibling in choose(same)}
    if chosen:
        remove_rows(bucket_id, key, chosen)
    return len(chosen)


def _lock(bucket_id: int, key: str) -> None:
    row = database.fetch_one("SELECT name FROM storage_bucket WHERE id = %s", (bucket_id,))
    if row is None:
        raise Bucket.DoesNotExist
    rows.lock_shard(shard_of(row[0], key))


def remove_rows(bucket_id: int, key: str, row_ids: Collection[int]) -> None:
    """Remove values without logging a change, and mark the latest of the remaining ones."""
    siblings = key_heads.read_heads_without_rows(bucket_id, key, row_ids)
    left = [s for s in siblings if s.row_id not in row_ids]
    before, after = conflicting_values(siblings), conflicting_values(left)
    if before:
        conflicts.update_records(
            KeyChange(bucket_id=bucket_id, key=key, before=before, after=after)
        )
    rows.delete_versions(list(row_ids))
    update_latest_flag(bucket_id, key, left)


def update_latest_flag(bucket_id: int, key: str, siblings: Sequence[Sibling]) -> None:
    """Mark which of the values of a key readers see, inside the caller's transaction."""
    best = latest(siblings, conflict_strategies.winner_picker(bucket_id))
    for sibling in siblings:
        if sibling.is_latest != (sibling is best):
            rows.set_latest(sibling.row_id, is_latest=sibling is best)


def reevaluate_conflict(record: ConflictRecord) -> None:
    """Re-evaluate an active conflict under its bucket's current strategy.

    Runs inside the caller's transaction, which keeps writers of the key out until it ends.
    """
    _lock(record.bucket_id, record.key)
    siblings = key_heads.read_heads(record.bucket_id, record.key)
    rivals = conflicting_values(siblings)
    if not rivals:
        conflicts.delete_records([record])
        return
    conflicts.reapply_strategy(record, conflict_strategies.strategy_text(record.bucket_id), rivals)
    update_latest_flag(record.bucket_id, record.key, siblings)


def keys_without_versions(wanted: Sequence[Key]) -> frozenset[Key]:
    """Return which of these keys, at most a few hundred, are named once and hold no value here."""
    by_bucket: dict[int, list[str]] = defaultdict(list)
    for (bucket_id, key), count in Counter(wanted).items():
        if count == 1:
            by_bucket[bucket_id].append(key)
    free: set[Key] = set()
    for bucket_id, keys in by_bucket.items():
        held = key_heads.existing_keys(bucket_id, keys)
        free.update((bucket_id, key) for key in keys if key not in held)
    return frozenset(free)


def merge_in_bulk(
    found: Collection[Entry], inline: Mapping[str, bytes], *, may_replace: bool
) -> frozenset[Dot]:
    """Store the simple ones of a few hundred entries, with their small bodies; return their dots.

    An entry is simple if its key is new or, with `may_replace`, has only the value that the entry
    overwrote. Entries that share a key, have parts, resolve a conflict, were moved by a rule or
    have changed attributes need `merge_entry`. The caller's transaction must have locked the keys.
    """
    counts = Counter([(entry.bucket_id, entry.key) for entry in found])
    by_bucket: dict[int, list[Entry]] = defaultdict(list)
    for entry in found:
        is_plain = not entry.parts and entry.settles is None and entry.placing == HERE
        if is_plain and counts[entry.bucket_id, entry.key] == 1:
            by_bucket[entry.bucket_id].append(entry)
    changed = version_attributes.dots_with_attributes([(entry.actor, entry.seq) for entry in found])
    simple, replaced = [], []
    for bucket_id, entries in by_bucket.items():
        keys = [entry.key for entry in entries]
        values: Mapping[str, Sibling | None] = (
            key_heads.only_values(bucket_id, keys)
            if may_replace
            else dict.fromkeys(key_heads.existing_keys(bucket_id, keys))
        )
        for entry in entries:
            if (entry.actor, entry.seq) in changed:
                continue
            if entry.key not in values:
                simple.append(entry)
            elif (old := values[entry.key]) and _supersedes_all_siblings(entry, [old]):
                simple.append(entry)
                replaced.append((old.row_id,))
    now = clock.utcnow()
    bodies = {entry.sha256: inline[entry.sha256] for entry in simple if entry.sha256 in inline}
    execute_many(_DELETE_ROW, replaced)
    execute_many(rows.INSERT_INLINE, [(sha256, data, now) for sha256, data in bodies.items()])
    execute_many(rows.INSERT_ENTRY, [rows.entry_values(entry, is_latest=True) for entry in simple])
    return frozenset([(entry.actor, entry.seq) for entry in simple])


def merge_replica(entry: Entry, *, may_be_elsewhere: bool = False) -> MergeResult:
    """Merge a copy from another node, and remove it from the key that it had before.

    Rules of other regions never move or remove what was written in this region.

    Args:
        may_be_elsewhere: Look for its dot in other places even if no rule has placed it. Two
            members may have received it by two ways at once.
    """
    if (may_be_elsewhere or entry.placing != HERE) and not _apply_placing(entry):
        return MergeResult("superseded")
    return merge_entry(entry, inline=None)


def _apply_placing(entry: Entry) -> bool:
    """Return whether a rule's decision about a copy applies; if so, free its former key."""
    row = database.fetch_one(_PLACE, (entry.actor, entry.seq))
    if row is None:
        return True
    bucket_id, key, version_id, placing, region = row
    is_own = region == settings.RS3GW_REGION
    if (bucket_id, key) == (entry.bucket_id, entry.key):
        return not is_own or placing == entry.placing
    if is_own or _replica_location_rank(placing, bucket_id, key) >= _replica_location_rank(
        entry.placing, entry.bucket_id, entry.key
    ):
        return False
    dot = (entry.actor, entry.seq)
    purge_values(
        bucket_id,
        key,
        version_id,
        lambda values: [v for v in values if v.row_dot == dot],
    )
    return True


def _replica_location_rank(placing: int, bucket_id: int, key: str) -> tuple[int, str, str]:
    """Return the rank of a copy's place; all members keep the copy in the highest."""
    return placing, Bucket.objects.values_list("name", flat=True).get(pk=bucket_id), key


def apply_strategies() -> int:
    """Re-evaluate active conflicts under their buckets' current strategy; return how many.

    A run decides a bounded number; the next one goes on.
    """
    decided = 0
    changed = Bucket.objects.exclude(resolution=F("resolution_in_force")).order_by("pk")
    for bucket in changed[:BATCHES_MAX]:
        for _ in range(BATCHES_MAX):
            count = _reevaluate_batch(bucket.pk)
            decided += count
            if count < BATCH_ROWS:
                break
    return decided


def _reevaluate_batch(bucket_id: int) -> int:
    """Re-evaluate a batch; after the last, record that the strategy is in force."""
    rule = Bucket.objects.values_list("resolution", flat=True).get(pk=bucket_id)
    standing = ConflictRecord.objects.filter(bucket=bucket_id, is_standing=True)
    outdated = standing.exclude(rule=rule)
    found = list(outdated.order_by("pk").values_list("pk", "key")[:BATCH_ROWS])

    def reevaluate(conflict: tuple[int, str]) -> None:
        _lock(bucket_id, conflict[1])
        # A write may have resolved it in the meantime.
        if record := standing.filter(pk=conflict[0]).first():
            reevaluate_conflict(record)

    def finish() -> None:
        if not outdated.exists():
            Bucket.objects.filter(pk=bucket_id, resolution=rule).update(resolution_in_force=rule)

    short_transactions.run_each(found, reevaluate)
    if len(found) < BATCH_ROWS:
        commit.run(finish)
    return len(found)
