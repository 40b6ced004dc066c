"""Performs the object changes that begin on this node: put, copy, delete, tags and locks.

Every change of an object goes through this module. One transaction stores the entry (the version's
row in the index) and appends an event to this node's replication log. The function then waits as
the bucket's write mode requires: for no other node (`async`), for a majority (`quorum`) or for all
(`sync`) members, the nodes of this region.

A body is an object's bytes. A small body is stored inline, in the database, and a large one as
files: whole copies, or the pieces of an erasure code. The log is split into shards by key, and each
event takes the next sequence number of its shard. A tombstone is an entry that records a delete. A
conditional write first takes a claim, a lock on its key at the other members.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import nullcontext, suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster.core.config import ReplicationMode
from replication.core.events import PARTS_PLACED, UNNOTED, ReplicationEvent
from replication.log import bucket_state, event_log, notification_hooks, region_hooks, write_holds
from replication.log.core.durability import copy_rule
from replication.log.entry_conversion import attribute_event, event_from_entry
from replication.log.errors import WriteIndeterminate
from replication.log.receiving import future_changes
from replication.log.sending import worker_wakeup
from replication.log.status.selectors import keys_awaiting_import
from replication.log.visibility import change_notes
from replication.log.writes import bucket_consistency, key_claims, write_modes, write_order
from replication.models import AppliedActor
from rs3gw.bodies import body_reads, coded_counts
from rs3gw.bodies.core import holdings
from rs3gw.bodies.placing import arriving_bodies
from rs3gw.bodies.placing.arriving_bodies import NewBody
from rs3gw.common import clock, identity, ids
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.logs import request_ids
from rs3gw.storage import (
    clock_shards,
    commit,
    key_heads,
    past_versions,
    rows,
    selectors,
    short_transactions,
    version_attributes,
    versions,
)
from rs3gw.storage.core import write_causes
from rs3gw.storage.core.attribute_merging import Attribute, apply_attributes
from rs3gw.storage.core.objects import (
    MODIFIED_MS,
    NO_HEADERS,
    NULL_VERSION,
    Entry,
    ObjectHeaders,
    ResolvedConflict,
)
from rs3gw.storage.core.siblings import Sibling, Stamp
from rs3gw.storage.disks.blobs import StagedBody
from rs3gw.storage.errors import NoSuchBucket, NoSuchKey
from rs3gw.storage.models import Bucket, BucketState
from rs3gw.storage.version_attributes import VersionDot

# The most deletes that are checked and stored together. Between groups, a long transaction can end.
DELETES_PER_GROUP = 25
# Called in the transaction with the version that a write replaces; raises to refuse the write.
Condition = Callable[[Entry | None], None]
# Called in the transaction with the bucket; raises to refuse the write.
Check = Callable[[Bucket], None]
# Called in the transaction with the bucket as it is then; returns the entry to store, or raises.
EntryFactory = Callable[[Bucket], Entry]
EntriesFactory = Callable[[Bucket], Sequence[Entry]]


def put_object(
    *,
    bucket: Bucket,
    key: str,
    body: StagedBody,
    headers: ObjectHeaders,
    checksums: Mapping[str, str] | None = None,
    condition: Condition | None = None,
) -> Entry:
    """Store an object and replicate it as the write mode requires.

    Args:
        key: 1 to 1024 bytes of UTF-8.
        body: The received bytes, which are moved into place here.
        checksums: Which of the body's checksums to keep; None for all.
        condition: Called in the transaction with the version that is replaced, or None; raises to
            refuse the write.

    Raises:
        NoSuchBucket: The bucket was deleted in the meantime.
        WriteIndeterminate: Stored here, but too few nodes confirmed it in time.
    """
    entry = _new_entry(
        bucket,
        key,
        headers,
        etag=body.md5_hex,
        sha256=body.sha256_hex,
        size_bytes=body.size_bytes,
        checksums=dict(body.checksums if checksums is None else checksums),
        checksum_type="FULL_OBJECT" if body.checksums else "",
    )
    make = partial(_new_version, entry, condition)
    body.install(records_later=True)
    try:
        return _write_and_replicate(
            bucket,
            key,
            make,
            inline=body.inline,
            has_new_body=isinstance(body, NewBody),
            also=None if body.inline is not None else lambda _: body.record_disk(),
            is_exclusive=condition is not None,
        )
    finally:
        body.ensure_recorded()


def copy_object(
    *,
    bucket: Bucket,
    key: str,
    source: Entry,
    headers: ObjectHeaders,
    condition: Condition | None = None,
) -> Entry:
    """Store a copy of a version: a new index entry with the same bodies.

    Raises:
        NoSuchBucket: The bucket was deleted in the meantime.
        WriteIndeterminate: Stored here, but too few nodes confirmed it in time.
    """
    _prepare_reuse(source)
    # The copy is a local write, even if its source was imported.
    entry = _with_content_of(source, _new_entry(bucket, key, replace(headers, imported={})))
    make = partial(_new_version, entry, condition)
    is_coded = not source.headers.tier and bool(coded_counts.groups_of(source.bodies()))
    return _write_and_replicate(
        bucket,
        key,
        make,
        is_exclusive=condition is not None,
        is_placed=is_coded and _has_enough_pieces(bucket, source),
        shares_pieces=is_coded,
    )


def _prepare_reuse(source: Entry) -> None:
    """Make sure that a new version can refer to the bodies of `source` on the nodes."""
    body_reads.require_right_bytes(source)
    if source.headers.tier:
        arriving_bodies.restore_absent(list(source.bodies()), is_accepted=False)


def _has_enough_pieces(bucket: Bucket, source: Entry) -> bool:
    """Return whether the erasure-coded bodies of `source` are as safe as `bucket` requires."""
    rule = copy_rule(bucket_consistency.write_mode(bucket), write_modes.current_layout())
    return coded_counts.are_as_safe_as(source.bodies(), rule.copies)


def _with_content_of(source: Entry, entry: Entry) -> Entry:
    """Return a copy of `entry` that refers to the bytes, size and checksums of `source`."""
    return replace(
        entry,
        etag=source.etag,
        sha256=source.sha256,
        size_bytes=source.size_bytes,
        checksums=source.checksums,
        checksum_type=source.checksum_type,
        parts=source.parts,
    )


def write_conflict_winner(*, bucket: Bucket, source: Entry, author: str, check: Check) -> Entry:
    """Resolve a conflict: rewrite the chosen value of a key, superseding all others.

    Args:
        source: The chosen value; a delete deletes the key.
        check: Called in the transaction; raises to refuse the write.

    Raises:
        NoSuchBucket, WriteIndeterminate: As in `copy_object`.
    """

    def make(current: Bucket) -> Entry:
        check(current)
        entry = _new_entry(current, source.key, source.headers, settles=ResolvedConflict(by=author))
        if source.is_delete():
            entry.is_delete_marker = bool(current.versioning)
            entry.is_tombstone = not current.versioning
        return _new_version(_with_content_of(source, entry), None, current)

    return _write_and_replicate(bucket, source.key, make)


def rewrite_object(
    *, bucket: Bucket, source: Entry, cause: str, check: Callable[[Bucket, Entry], None]
) -> Entry:
    """Write an earlier value of a key again, under a claim of the key.

    Args:
        check: Called in the transaction with the bucket and the new entry; raises to refuse it.

    Raises:
        KeyClaimed, NoSuchBucket, WriteIndeterminate: As in `delete_object`.
    """
    _prepare_reuse(source)
    headers = replace(source.headers, imported={}, cause=cause)

    def make(current: Bucket) -> Entry:
        entry = _new_entry(current, source.key, headers, version_id=_new_version_id(current))
        check(current, entry)
        return _with_content_of(source, entry)

    return _write_and_replicate(bucket, source.key, make, is_exclusive=True)


def commit_upload(
    *,
    bucket: Bucket,
    entry: Entry,
    condition: Condition | None,
    end: Callable[[Entry], None],
    is_placed: bool,
) -> Entry:
    """Store the object of a completed upload, and replicate it.

    Args:
        is_placed: Its parts have their copies already, so only the entry is replicated.
        condition: As in `put_object`.
        end: Called in the transaction with the stored entry; raises to refuse the write.

    Raises:
        NoSuchBucket: The bucket was deleted in the meantime.
        WriteIndeterminate: Stored here, but too few nodes confirmed it in time.
    """
    make = partial(_new_version, entry, condition)
    return _write_and_replicate(
        bucket, entry.key, make, also=end, is_exclusive=condition is not None, is_placed=is_placed
    )


def write_entries(
    bucket: Bucket,
    key: str,
    make: EntriesFactory,
    inline: bytes | None,
    *,
    keeps_times: bool = False,
) -> None:
    """Store several versions of one key in one transaction, keeping their version IDs.

    Args:
        make: Called in the transaction with the current bucket; returns the entries to store.
        inline: The small body of the first entry, if it has one.
        keeps_times: Whether the entries rewrite stored versions, and each gets the timestamp
            directly after its old timestamp. A concurrent write at another node then wins against
            the rewrite, as it would have won against the stored version.

    Raises:
        NoSuchBucket, WriteIndeterminate: As in `put_object`.
    """
    shard, node = clock_shards.shard_of(bucket.name, key), identity.load().node_id

    def change() -> list[ReplicationEvent]:
        rows.lock_shard(shard)
        current, events = current_bucket(bucket), list[ReplicationEvent]()
        write_holds.check_accepts_writes(current)
        for entry in make(current):
            stamp, position = rows.allocate_stamp(shard, clock.now_ms())
            if keeps_times:
                stamp = Stamp(stamp.actor, stamp.seq, entry.hlc + 1)
            entry.row_id, entry.bucket_id = None, current.id
            entry.origin_node, entry.origin_region = node, settings.RS3GW_REGION
            body = None if events else inline
            stored = versions.write_entry(entry, stamp=stamp, inline=body, stays_kept=True)
            events.append(_append_to_log(stored, current, shard, position))
        return events

    write_modes.require_not_closed_by_leave()
    for event in commit.run(change):
        write_modes.replicate_and_wait(
            event, shard=shard, mode=bucket_consistency.write_mode(bucket)
        )


@dataclass(frozen=True, slots=True)
class DeleteResult:
    """The result of a delete.

    Attributes:
        version_id: The deleted version, or the new delete marker; None in a bucket without
            versions.
        is_delete_marker: Whether that version is, or was, a delete marker.
    """

    version_id: str | None = None
    is_delete_marker: bool = False


@dataclass(slots=True)
class DeleteRequest:
    """The arguments and the result of one delete. `delete_object` explains the arguments.

    Attributes:
        cause: Why the delete is made if no client has asked for it, such as a lifecycle expiry.
        result: Is set when the delete has been carried out or refused.
        is_missing: Is set by `make`: whether there was nothing to delete on this node.
        has_parts: Is set by `make`: whether the deleted version came from a multipart upload.
    """

    key: str
    version_id: str | None = None
    condition: Condition | None = None
    imported: Mapping[str, str] | None = None
    result: DeleteResult | Rs3gwError | None = None
    is_missing: bool = False
    cause: str = ""
    has_parts: bool = False

    def make(self, bucket: Bucket) -> Entry:
        """Check the delete, set `result`, and return the tombstone or delete marker to store."""
        write_holds.check_accepts_writes(bucket)
        found = selectors.find_version(bucket, self.key, self.version_id)
        self.is_missing, self.has_parts = found is None, bool(found and found.parts)
        if self.condition is not None:
            self.condition(found)
        if bucket.history and self.version_id is not None:
            past_versions.check_delete(bucket, self.key, self.version_id)
        # Rules select a delete by what its object was like.
        was = NO_HEADERS if found is None else found.headers
        headers = ObjectHeaders.of(
            owner=bucket.owner,
            cause=self.cause,
            imported=self.imported or {},
            content_type=was.content_type,
            metadata=was.metadata,
            tags=was.tags,
        )
        entry = _new_entry(bucket, self.key, headers, size_bytes=found.size_bytes if found else 0)
        if self.version_id is None and bucket.versioning:
            entry.version_id, entry.is_delete_marker = _new_version_id(bucket), True
            self.result = DeleteResult(entry.version_id, is_delete_marker=True)
        else:
            entry.version_id, entry.is_tombstone = self.version_id or NULL_VERSION, True
            was_marker = bool(self.version_id and found and found.is_delete_marker)
            self.result = DeleteResult(self.version_id, was_marker)
        if found is not None and found.version_id == entry.version_id:
            region_hooks.keep_unsent(bucket, entry)
        return entry


class _NothingToDeleteError(Exception):
    """Rolls back a delete that needs no tombstone, so that it uses up no sequence number."""


def delete_object(
    *,
    bucket: Bucket,
    key: str,
    version_id: str | None = None,
    condition: Condition | None = None,
    is_exclusive: bool = False,
    imported: Mapping[str, str] | None = None,
) -> DeleteResult:
    """Delete a key, or one version of it.

    Without a version id, a bucket with versions gets a delete marker. Otherwise a tombstone carries
    the delete to the other nodes. A key that is unknown here gets one too if there are other nodes,
    because the object may have been stored there and not have arrived yet.

    Args:
        version_id: The version; None for the key.
        condition: Called in the transaction with the version that would be deleted or hidden, or
            None; raises to refuse the delete.
        is_exclusive: The condition compares with what the key holds, so it needs a claim.
        imported: For a delete that an import brings; see `ObjectHeaders`.

    Raises:
        NoSuchBucket: The bucket was deleted in the meantime.
        KeyClaimed: Another conditional write of the key is under way.
        WriteIndeterminate: Stored here, but too few nodes confirmed it in time.
    """
    delete = DeleteRequest(key, version_id, condition, imported)
    is_alone = not cluster_selectors.registered_peers()
    region_hooks.fetch_unsent(bucket, [(key, version_id)])

    def make(current: Bucket) -> Entry:
        entry = delete.make(current)
        if is_alone and delete.is_missing and _skippable_deletes(current, [delete]):
            raise _NothingToDeleteError
        return entry

    with suppress(_NothingToDeleteError):
        _write_and_replicate(bucket, key, make, is_exclusive=is_exclusive)
    assert isinstance(delete.result, DeleteResult)
    return delete.result


def delete_objects(bucket: Bucket, deletes: Sequence[DeleteRequest]) -> None:
    """Carry out up to about a hundred deletes in few transactions, and replicate them together.

    Each request's `result` is set, and may be an error. None of the deletes takes a claim.
    """
    mode = bucket_consistency.write_mode(bucket)
    by_shard: dict[int, list[DeleteRequest]] = defaultdict(list)
    for delete in (
        () if cluster_selectors.registered_peers() else _skippable_deletes(bucket, deletes)
    ):
        delete.result = DeleteResult(delete.version_id)
    pending = [delete for delete in deletes if delete.result is None]
    region_hooks.fetch_unsent(bucket, [(delete.key, delete.version_id) for delete in pending])
    ordered_keys = []
    for delete in pending:
        by_shard[clock_shards.shard_of(bucket.name, delete.key)].append(delete)
        # An expiry is meant to lose against a write that it has not seen.
        if mode == ReplicationMode.ASYNCHRONOUS or delete.cause.startswith(write_causes.EXPIRY):
            write_order.fetch_promised_writes(bucket, delete.key)
        else:
            ordered_keys.append(delete.key)
    orders = write_order.fetch_earlier_writes_of_keys(bucket, ordered_keys)
    checks = {key: order.follows_earlier_writes for key, order in orders.items()}
    sent = []
    for shard, some in by_shard.items():
        done = short_transactions.run_in_batches(some, partial(_store_deletes, bucket, shard))
        for delete, event in filter(None, done):
            pushed = (
                None
                if mode == ReplicationMode.ASYNCHRONOUS
                else write_modes.start_replication(event, mode)
            )
            sent.append((delete, shard, event, pushed))
    for delete, shard, event, pushed in sent:
        try:
            write_modes.replicate_and_wait(
                event, shard=shard, mode=mode, is_in_order=checks.get(delete.key), pushed=pushed
            )
        except Rs3gwError as error:
            delete.result = error


def _skippable_deletes(bucket: Bucket, deletes: Sequence[DeleteRequest]) -> list[DeleteRequest]:
    """Return the deletes that a lone node need not store, because their keys do not exist."""
    if bucket.versioning or all(one.condition for one in deletes):
        return []
    unknown = versions.keys_without_versions([(bucket.id, delete.key) for delete in deletes])
    if not unknown or keys_awaiting_import([(bucket.name, key) for _, key in unknown]):
        return []
    return [one for one in deletes if one.condition is None and (bucket.id, one.key) in unknown]


_CheckedDelete = tuple[DeleteRequest, Entry, list[Sibling]]
_StoredDelete = tuple[DeleteRequest, ReplicationEvent]


def _store_deletes(
    bucket: Bucket, shard: int, deletes: Sequence[DeleteRequest]
) -> Iterator[list[_StoredDelete | None]]:
    """Store deletes of one shard in the caller's transaction, and yield after each group.

    Each yielded list has one item for each delete of the group: the request and its event, or None
    if the delete was refused.
    """
    rows.lock_shard(shard)
    current = None
    while deletes:
        # A bucket that was deleted elsewhere may end with its last object.
        if current is None or current.state != BucketState.LIVE:
            current = current_bucket(bucket)
        group = list(_check_next_group(current, deletes))
        deletes = deletes[len(group) :]
        # A refused delete must not take a number: other nodes would wait for it.
        stored = iter(_store_group(current, shard, list(filter(None, group))))
        yield [next(stored) if checked else None for checked in group]


def _check_next_group(
    current: Bucket, deletes: Sequence[DeleteRequest]
) -> Iterator[_CheckedDelete | None]:
    """Check the first few deletes, and yield for each what `_store_group` needs; None if refused.

    The group ends before a repeated key, because that delete must see what the earlier one stores.
    """
    keys = set()
    for delete in deletes[:DELETES_PER_GROUP]:
        if delete.key in keys:
            return
        keys.add(delete.key)
        try:
            entry = delete.make(current)
            yield delete, entry, key_heads.read_heads(current.id, delete.key, [entry.version_id])
        except Rs3gwError as error:
            delete.result = error
            yield None
        # Thousands of parts may use up the time of a transaction.
        if delete.has_parts:
            return


def _store_group(
    current: Bucket, shard: int, group: Sequence[_CheckedDelete]
) -> list[_StoredDelete]:
    """Store the entries and events of a group of checked deletes.

    Each step is done for the whole group, which is much faster than all steps for each delete.
    """
    stamps = rows.allocate_stamps(shard, clock.now_ms(), len(group))
    written = [
        (delete, versions.write_entry(entry, stamp=stamp, inline=None, siblings=heads), position)
        for (delete, entry, heads), (stamp, position) in zip(group, stamps, strict=True)
    ]
    return [
        (delete, _append_to_log(stored, current, shard, position))
        for delete, stored, position in written
    ]


def _new_entry(bucket: Bucket, key: str, headers: ObjectHeaders, **known: Any) -> Entry:
    """Return an unsaved entry that originates on this node. `known` are further fields of it."""
    return Entry(
        **known,
        bucket_id=bucket.id,
        key=key,
        headers=headers,
        origin_node=identity.load().node_id,
        origin_region=settings.RS3GW_REGION,
    )


def _new_version(entry: Entry, condition: Condition | None, bucket: Bucket) -> Entry:
    """Check the condition of a write, and give its entry the version id that the bucket needs."""
    if condition is not None:
        condition(selectors.find_entry(bucket, entry.key))
    cause = "" if condition is None else write_causes.CONDITION
    if entry.headers.cause != cause:
        entry.headers = replace(entry.headers, cause=cause)
    entry.bucket_id, entry.version_id = bucket.id, _new_version_id(bucket)
    return entry


def _new_version_id(bucket: Bucket) -> str:
    return ids.new_version_id() if bucket.versioning == "Enabled" else NULL_VERSION


def current_bucket(bucket: Bucket) -> Bucket:
    """Read a bucket again, inside the transaction that changes something in it.

    Raises:
        NoSuchBucket: The bucket was deleted, or its name now belongs to another owner.
    """
    # The row may differ: two nodes may have created the bucket at the same time.
    current = selectors.find_bucket(bucket.name)
    if current is None or current.owner != bucket.owner:
        raise NoSuchBucket(f"The bucket {bucket.name!r} does not exist.")
    return current


def _write_and_replicate(  # noqa: PLR0913  (optional steps of a write)
    bucket: Bucket,
    key: str,
    make: EntryFactory,
    *,
    inline: bytes | None = None,
    has_new_body: bool = False,
    also: Callable[[Entry], None] | None = None,
    is_exclusive: bool = False,
    is_placed: bool = False,
    shares_pieces: bool = False,
) -> Entry:
    """Store an entry with its event, replicate it as the write mode requires, and return it.

    Args:
        make: Called in the transaction with the current bucket; returns the entry to store.
        inline: The small body, if the caller has it in memory.
        has_new_body: Whether the large body was just stored as the write mode requires.
        also: Called in the transaction with the stored entry.
        is_exclusive: Whether `make` checks a condition on the key, so that a claim is needed.
        is_placed: As in `commit_upload`.
        shares_pieces: Whether the entry is a copy of an erasure-coded version.
    """
    mode = bucket_consistency.write_mode(bucket)
    shard = clock_shards.shard_of(bucket.name, key)

    def change() -> tuple[Entry, ReplicationEvent]:
        stamp, position, siblings = rows.begin_write(bucket, key, shard)
        current = current_bucket(bucket) if siblings is None else bucket
        write_holds.check_accepts_writes(current)
        stored = versions.write_entry(make(current), stamp=stamp, inline=inline, siblings=siblings)
        if also is not None:
            also(stored)
        return stored, _append_to_log(stored, current, shard, position, is_placed=is_placed)

    if mode == ReplicationMode.ASYNCHRONOUS:
        write_order.fetch_promised_writes(bucket, key)
        with key_claims.lock_key_at_live_members(bucket, key) if is_exclusive else nullcontext():
            write_modes.require_not_closed_by_leave()
            stored, event = commit.run(
                change, then=worker_wakeup.notify_callback(shard), may_wait=True
            )
            change_notes.add(event)
        request_ids.record_write(event.actor, event.seq)
        if shares_pieces:
            _tell_keepers_of_pieces(stored, event)
        return stored
    # A claim fetches the earlier writes from a majority itself.
    is_in_order = (
        None
        if is_exclusive
        else write_order.fetch_earlier_writes(bucket, key).follows_earlier_writes
    )
    with key_claims.lock_key(bucket, key) if is_exclusive else nullcontext():
        write_modes.require_not_closed_by_leave()
        stored, event = commit.run(change, may_wait=True)
        write_modes.replicate_and_wait(
            event,
            shard=shard,
            inline=inline,
            mode=mode,
            is_in_order=is_in_order,
            is_placed=has_new_body,
        )
    return stored


def _tell_keepers_of_pieces(entry: Entry, event: ReplicationEvent) -> None:
    """Make sure that other nodes know of a copied object that depends on the pieces they keep.

    If this node failed now, they would otherwise delete the pieces together with the source object.
    Nothing is sent if this node's own pieces are enough to read the object.

    Raises:
        WriteIndeterminate: No other node has confirmed the event in time.
    """
    groups, own = coded_counts.groups_of(entry.bodies()).values(), [identity.load().node_id]
    has_enough = all(holdings.failures_to_lose(group, own)[0] for group in groups)
    if not has_enough and not write_modes.wait_for_members(event):
        raise WriteIndeterminate(version_id=event.version_id, acked=1, needed=2)


def _append_to_log(
    stored: Entry, bucket: Bucket, shard: int, position: int, *, is_placed: bool = False
) -> ReplicationEvent:
    """Write the event of a stored entry to the log, and return it."""
    event = event_from_entry(stored, bucket, origin_region=settings.RS3GW_REGION)
    if is_placed:
        event = replace(event, payload={**event.payload, PARTS_PLACED: True})
    if not change_notes.is_client_request() and bucket_consistency.requires_acks(bucket):
        event = replace(event, payload={**event.payload, UNNOTED: True})
    if bucket.state == BucketState.DELETE_CONFLICT:
        bucket_state.recompute_bucket_rows(bucket_state.base_name(bucket))
    # The source of an exact import has sent the notifications of its versions.
    if bucket.notification and MODIFIED_MS not in stored.headers.imported:
        event = notification_hooks.attach(event, bucket)
    event_log.append(event, shard=shard, position=position)
    return event


def set_attribute(
    *,
    bucket: Bucket,
    key: str,
    version_id: str | None,
    name: str,
    value: Callable[[Entry], Mapping[str, Any]],
) -> Entry:
    """Change the tags, the access list, the retention or the legal hold of a version.

    Args:
        version_id: The version; None for the newest.
        name: One of `rs3gw.storage.core.attribute_merging.NAMES`.
        value: Called in the transaction with the version; returns the new value, or raises.

    Returns:
        The changed version.

    Raises:
        NoSuchKey: It was deleted in the meantime.
        NoSuchBucket, WriteIndeterminate: As in `put_object`.
    """
    shard = clock_shards.shard_of(bucket.name, key)

    def change() -> tuple[Entry, ReplicationEvent]:
        rows.lock_shard(shard)
        current = current_bucket(bucket)
        write_holds.check_accepts_writes(current)
        entry = selectors.find_entry(current, key, version_id)
        if entry is None:
            raise NoSuchKey
        version = VersionDot(entry.actor, entry.seq)
        # Attributes that were fetched with their version have not advanced the clock.
        if (earlier_hlc := version_attributes.newest_hlc(version)) <= future_changes.newest_hlc():
            rows.observe_clock(shard, earlier_hlc)
        stamp, position = rows.allocate_stamp(shard, clock.now_ms())
        attribute = Attribute(name, value(entry), stamp)
        changed = replace(entry, headers=apply_attributes(entry.headers, [attribute]))
        version_attributes.write(version, attribute)
        event = attribute_event(
            changed,
            current,
            attribute,
            origin_node=identity.load().node_id,
            origin_region=settings.RS3GW_REGION,
            is_replica=AppliedActor.objects.filter(actor=entry.actor, is_remote=True).exists(),
        )
        if current.notification:
            event = notification_hooks.attach(event, current)
        event_log.append(event, shard=shard, position=position)
        return changed, event

    mode = bucket_consistency.write_mode(bucket)
    has_asked_majority = write_order.fetch_earlier_attributes(bucket, key, mode)
    write_modes.require_not_closed_by_leave()
    entry, event = commit.run(change)
    write_modes.replicate_and_wait(
        event, shard=shard, mode=mode, is_in_order=lambda _: has_asked_majority
    )
    return entry
