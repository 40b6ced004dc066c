"""Fetches the changes that a client's request must see, but that replication has not delivered yet.

A client must be able to read at any node what it has written at another. Changes normally arrive
through lanes, the background queues of the other members (nodes of this region). In addition, each
member gives this node a promise, a short lease during which it announces every write by a note
before it answers its client. A note has the write's number and a slot, the hash of its key. By
comparing these numbers with what has arrived, a request knows from memory whether anything that
concerns it is missing. Usually nothing is.

Otherwise the request waits a moment for the lane, and then fetches only the events that concern it
from the log of their writer (`actor`). So a backlog or a large transfer does not delay it.
"""

import logging
import threading
from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from django.conf import settings
from django.db import OperationalError
from prometheus_client import Counter

from cluster import selectors as cluster_selectors
from cluster.errors import PeerTimeout
from cluster.rpc import call
from replication.core.events import ReplicationEvent
from replication.log.core.batch_encoding import Batch, decode_batch
from replication.log.core.promises import RENEW_SECONDS, SETTINGS_SLOT, KnownWriter, slot_of
from replication.log.errors import ReadRefused
from replication.log.member_endpoints import READ_CHANGES, ChangesRequest
from replication.log.receiving import applier, copy_on_join
from replication.log.status import member_progress
from replication.log.visibility import change_notes, promise_requests, promise_table
from replication.log.visibility.promise_requests import READ_WAIT_SECONDS, WRITE_WAIT_SECONDS
from replication.log.visibility.promise_table import Member, lock
from rs3gw.common import cache, clock, database, process_state
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage.core.siblings import Dot
from rs3gw.storage.errors import StorageBusy

logger = logging.getLogger(__name__)
# The pauses between the checks whether the lane has delivered a change; about 60 ms in all.
LANE_PAUSES_SECONDS = (0.001, 0.001, 0.002, 0.002, 0.004, 0.004, *[0.008] * 6)
# A lane that is more than this many events behind is not waited for.
LANE_EVENTS_MAX = 200
# After a fetch, the writer is asked for this many seconds not to delay its batches to this node.
# Clients that read what was just written tend to go on doing so.
AWAITED_SECONDS = 0.25
# The longest time, in seconds, that one request fetches from one writer before it gives up.
FETCH_SECONDS_MAX = 20.0
# For how many seconds a member is not asked after a fetch timed out although the member still
# renews its promise. Such a member answers from its memory, but not from its database.
SKIP_SECONDS = 5.0
# The most entries in `_progress`. When it is full, it is emptied.
SCOPES_MAX = 2000
STILL_FETCHING = (
    "This node is still fetching changes that another node has acknowledged. Retry in a moment."
)
FETCHES = Counter(
    "rs3gw_latest_changes_fetches_total",
    "Fetches of changes that a client needed before their lane had delivered them: 'done',"
    " or 'failed' and served from local data.",
    ["outcome"],
)
_CHANGES = READ_CHANGES.parsed_by(decode_batch)
_FRONTIER = "SELECT frontier FROM replication_appliedactor WHERE actor = %s"


class _Scope(NamedTuple):
    """The changes that a request needs: of a key, of a prefix, or (no bucket) of all settings."""

    bucket: str = ""
    key: str = ""
    is_prefix: bool = False


class _Progress:
    """How far this process has fetched one writer's changes in one scope.

    Attributes:
        through: The sequence number up to which they were fetched.
        wanted: The highest number that a request waits for, so that one fetch serves all requests.
        failures: The count of failed fetches. Requests that waited for one do not repeat it.
        has_refused_events: Whether this node could not apply one of the fetched events.
    """

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.through = self.wanted = self.failures = 0
        self.has_refused_events = False


_SETTINGS = _Scope()
_progress: dict[tuple[int, _Scope], _Progress] = process_state.resettable({})
# For each writer, where its lane was when a wait for it ran out. Nobody waits again until it moves.
_stalled_at: dict[int, int] = process_state.resettable({})
# For each member, the monotonic time until which it is not asked; see `SKIP_SECONDS`.
_skipped_until: dict[str, float] = process_state.resettable({})


def fetch_settings(*, is_read: bool, renews: bool = True) -> Sequence[str]:
    """Fetch buckets, their settings, access keys and everything else that is not an object.

    Args:
        renews: Whether to keep the members' promises for further requests.

    Returns:
        The members of which some changes may still be missing.
    """
    if members := _members():
        if renews:
            promise_requests.renewer.record_client(clock.monotonic())
        if not promise_table.has_all_changes(members):
            return _fetch(members, _SETTINGS, SETTINGS_SLOT, is_read=is_read)
    return ()


def fetch_key(bucket_name: str, key: str, *, is_read: bool = True) -> Sequence[str]:
    """Fetch the missing changes of a key; return the members whose changes may still be missing.

    Raises:
        ReadRefused: The request is a read, and the fetch has taken too long.
    """
    if (members := _members()) and not promise_table.has_all_changes(members):
        return _fetch(members, _Scope(bucket_name, key), slot_of(bucket_name, key), is_read=is_read)
    return ()


def read_event(member: Member, bucket_name: str, key: str, dot: Dot) -> ReplicationEvent | None:
    """Return an event about a key from its writer's log; None if the log no longer has it.

    Raises:
        PeerError: The member does not answer.
    """
    actor, seq = dot
    request = ChangesRequest(
        actor=actor, after=seq - 1, through=seq, bucket=bucket_name, key=key, is_prefix=False
    )
    return next(iter(call(member.client, _CHANGES, request).events), None)


def silent_member_ids() -> set[str]:
    """Return the members that a client's request must not wait for again."""
    members = _members()
    promise_requests.wait_for_promises(members, clock.monotonic(), READ_WAIT_SECONDS)
    return {m.node.node_id for m in members if not m.is_up(clock.monotonic(), READ_WAIT_SECONDS)}


def fetch_prefix(bucket_name: str, prefix: str) -> None:
    """Fetch the missing changes of all keys with a prefix; raises `ReadRefused` if too slow."""
    scope = _Scope(bucket_name, prefix, is_prefix=True)
    _fetch(_members(), scope, slot_of(bucket_name), is_read=True)


def fetch_bucket(bucket_name: str, known: VectorClock) -> dict[int, int]:
    """Fetch the missing changes of a whole bucket; return how far each writer was fetched.

    Args:
        known: The changes that are here. They may have overtaken others, which are fetched too.
    """
    slot = slot_of(bucket_name)
    for member in _members():
        member.record_notes(
            (w.actor, slot, known[w.actor]) for w in member.writers if w.actor in known
        )
    fetch_prefix(bucket_name, "")
    return {
        actor: progress.through
        for (actor, scope), progress in _progress.copy().items()
        if scope == _Scope(bucket_name, is_prefix=True) and not progress.has_refused_events
    }


def _members() -> Sequence[Member]:
    """Return the other members with their promises; none unless a client's request is running."""
    return promise_table.members() if change_notes.is_client_request() else ()


def _fetch(members: Sequence[Member], scope: _Scope, slot: int, *, is_read: bool) -> list[str]:
    """Fetch a scope's announced changes from all members; return those that may have more.

    A member is in the result if its promise was not valid, or if a fetch from it has failed.
    """
    began_at, incomplete = clock.monotonic(), []
    wait_seconds = READ_WAIT_SECONDS if is_read else WRITE_WAIT_SECONDS
    for member in members:
        if member.held.until < began_at and _may_wait():
            promise_requests.wait_for_promises(members, began_at, wait_seconds)
        is_complete = member.held.until >= began_at
        for writer in member.writers:
            if not writer.actor or not (through := writer.missing_through(slot)):
                continue
            if not _may_wait():
                is_complete &= is_read
                continue
            try:
                is_complete &= _fetch_from(member, writer, scope, through, wait_seconds)
            except ReadRefused:
                if is_read:
                    raise
                is_complete = False
            # A read does without a change that this node has refused. A write must follow it.
            if not is_read and _progress_of(writer.actor, scope).has_refused_events:
                is_complete = False
        if not is_complete:
            incomplete.append(member.node.node_id)
    return incomplete


def _may_wait() -> bool:
    """Return whether the caller may wait for other nodes.

    It may not inside a transaction, nor on a new node, which is copying everything anyway.
    """
    return not (database.thread_connection().in_atomic_block or cluster_selectors.is_copying())


def _fetch_from(
    member: Member, writer: KnownWriter, scope: _Scope, through: int, wait_seconds: float
) -> bool:
    """Get one writer's changes in a scope up to `through`; return whether they are here now."""
    actor = writer.actor
    progress = _progress_of(actor, scope)
    is_awaited = progress.through < through and _is_usable(member, wait_seconds)
    is_on_its_way = is_awaited and member.held.deferred_until < clock.monotonic()
    applied = _wait_for_lane(actor, through if is_on_its_way else 0)
    is_complete = max(applied, progress.through) >= through
    if not is_complete:
        request = ChangesRequest(
            actor=actor,
            after=applied,
            through=through,
            bucket=scope.bucket,
            key=scope.key,
            is_prefix=scope.is_prefix,
        )
        is_complete = _fetch_pages(member, request, progress, wait_seconds)
    has_settings = is_complete and scope is _SETTINGS
    if has_settings:
        # The process that stored them empties the caches only after its commit.
        cache.forget()
    with lock:
        if writer.actor == actor:
            writer.applied = max(writer.applied, applied)
            if has_settings:
                writer.settings_in_effect = max(writer.settings_in_effect, through)
    return is_complete


def _is_usable(member: Member, wait_seconds: float) -> bool:
    """Return whether a member is up and is not being skipped."""
    now = clock.monotonic()
    return member.is_up(now, wait_seconds) and now >= _skipped_until.get(member.node.node_id, 0.0)


def _wait_for_lane(actor: int, through: int) -> int:
    """Wait briefly for a writer's lane to reach `through`; return the number it has reached.

    The changes are usually on their way, and a fetch would do the same work again.
    """
    pauses = iter(LANE_PAUSES_SECONDS)
    while True:
        (applied,) = database.fetch_one(_FRONTIER, (actor,)) or (0,)
        if applied >= through or _stalled_at.get(actor) == applied:
            return int(applied)
        if through - applied <= LANE_EVENTS_MAX and (pause := next(pauses, 0.0)):
            clock.sleep(pause)
        else:
            _stalled_at[actor] = applied


def _progress_of(actor: int, scope: _Scope) -> _Progress:
    if len(_progress) >= SCOPES_MAX:
        _progress.clear()
    return _progress.setdefault((actor, scope), _Progress())


def _fetch_pages(
    member: Member, request: ChangesRequest, progress: _Progress, wait_seconds: float
) -> bool:
    """Fetch page after page until the request is satisfied, and return whether it is.

    Concurrent requests share the work: one of them fetches, and the others wait for its lock.

    Raises:
        ReadRefused: `FETCH_SECONDS_MAX` has passed. The next request goes on from here.
    """
    node_id, deadline = member.node.node_id, clock.monotonic() + FETCH_SECONDS_MAX
    progress.wanted, failures = max(progress.wanted, request["through"]), progress.failures

    def is_due() -> bool:
        is_missing = progress.through < request["through"]
        return is_missing and progress.failures == failures and _is_usable(member, wait_seconds)

    while is_due() and not member_progress.is_evicted_or_removed(node_id):
        if clock.monotonic() > deadline:
            raise ReadRefused(STILL_FETCHING)
        if progress.lock.acquire(timeout=promise_requests.POLL_SECONDS):
            try:
                if is_due() and not _fetch_page(member, request.copy(), progress):
                    progress.failures += 1
            finally:
                progress.lock.release()
    return progress.through >= request["through"]


def _fetch_page(member: Member, request: ChangesRequest, progress: _Progress) -> bool:
    """Fetch and store the next events; return False if the member or this node's disk fails."""
    node_id, asked_at = member.node.node_id, clock.monotonic()
    request["after"] = max(request["after"], progress.through)
    request["through"] = max(request["through"], progress.wanted)
    try:
        batch = call(member.client, _CHANGES, request, timeout_seconds=READ_WAIT_SECONDS)
        if batch.events:
            member.held.awaited_until = clock.monotonic() + AWAITED_SECONDS
            progress.has_refused_events |= not _store(batch, node_id)
    except (Rs3gwError, OperationalError) as error:
        FETCHES.labels("failed").inc()
        logger.debug("cannot fetch the latest changes of %s: %s", node_id, error)
        if isinstance(error, PeerTimeout) and member.held.heard_at > asked_at + RENEW_SECONDS:
            _skipped_until[node_id] = clock.monotonic() + SKIP_SECONDS
        return False
    FETCHES.labels("done").inc()
    progress.through = batch.through[request["actor"]]
    return True


def _store(batch: Batch, node_id: str) -> bool:
    """Store fetched events; return whether none was refused."""
    sender = applier.Sender(node_id=node_id, region=settings.RS3GW_REGION)
    codes = [result.code for result in applier.apply_batch(batch, sender)]
    # These are shown, but do not count as applied: their lane must still bring the body. Until
    # then it is read from the writer.
    early = [event for event, code in zip(batch.events, codes, strict=False) if code == "need_body"]
    copy_on_join.merge_entries(replace(batch, events=tuple(early)))
    if "retry" in codes:
        raise StorageBusy
    return "parked" not in codes
