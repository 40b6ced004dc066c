"""Fetches entries from other members before a request is answered from the local index.

`latest_changes` brings what the members that are up have written themselves. A node that was down
may also lack the changes of other regions and of members that are down now. While it is behind, it
asks the reachable members, which answer from their own index. That state is kept in memory, so an
up-to-date node makes no extra query.
"""

import logging
import threading
from collections.abc import Mapping

from prometheus_client import Counter

from cluster import selectors as cluster_selectors
from cluster.core.node import Lifecycle, NodeInfo
from cluster.rpc import call_many
from cluster.rpc.body_formats import PARSE_ERRORS
from replication.log.core.batch_encoding import Batch
from replication.log.core.consistency_and_quorum_sizes import ReadMode
from replication.log.errors import ReadRefused
from replication.log.member_endpoints import READ_REGISTERS, ControlSnapshot, RegisterQuery
from replication.log.receiving import copy_on_join
from replication.log.sending import link_breakers
from replication.log.status.selectors import frontiers
from replication.log.visibility import latest_changes
from replication.log.writes import bucket_consistency, quorum_reads
from replication.repair import catch_up
from replication.repair.core.missing_changes import LagTracker
from rs3gw.common import clock, process_state, shared_state
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.storage.models import Bucket

logger = logging.getLogger(__name__)
REQUEST_TIMEOUT_SECONDS = 0.4
_NOT_ACTIVE_YET = frozenset({Lifecycle.STARTING, Lifecycle.JOINING})
_remote_lookups = Counter(
    "rs3gw_missing_asked_total",
    "Times that this node, being behind, asked others for a key or bucket: found or missing.",
    ["what", "outcome"],
)


# The changes that this node lacks; threads of both ports use it.
_lag_tracker = shared_state.in_supervisor(__name__, LagTracker(clock.monotonic()))
_lock = threading.Lock()
# Saves most answers of 404 a call to the supervisor.
_current_until = [0.0]
_own_frontiers = cached_while_quiet(frontiers)


@process_state.on_reset
def _reset_lag_tracker() -> None:
    with _lock:
        _lag_tracker.forget(clock.monotonic())
        _current_until[0] = 0.0


def record_frontiers(node_id: str, theirs: Mapping[int, int]) -> None:
    """Record a member's frontiers."""
    own = _own_frontiers()
    with _lock:
        _lag_tracker.record(node_id, theirs, own, clock.monotonic())


def _peers_if_behind() -> list[NodeInfo]:
    """Return the reachable members if this node is behind, else an empty list."""
    peers = [node for node in cluster_selectors.routable() if not node.is_self]
    if not peers or cluster_selectors.self_info().lifecycle in _NOT_ACTIVE_YET:
        return peers
    if not _is_behind(peers):
        return []
    # Missing changes may have arrived since the last gossip, so recheck before asking others.
    own = frontiers()
    with _lock:
        _lag_tracker.discard_arrived(own)
    return peers if _is_behind(peers) else []


def _is_behind(peers: list[NodeInfo]) -> bool:
    now = clock.monotonic()
    if now >= _current_until[0]:
        with _lock:
            _current_until[0] = _lag_tracker.current_until([node.node_id for node in peers], now)
    return now >= _current_until[0]


def fetch_key_if_behind(bucket: Bucket, key: str) -> bool:
    """Query the peers once for a key that is missing locally, if this node is behind.

    Returns:
        Whether entries arrived, so that a second lookup may find it.
    """
    peers = _peers_if_behind()
    if not peers:
        return False
    request, endpoint = quorum_reads.key_request(bucket, key), quorum_reads.DIFFERING_VERSIONS
    replies = call_many(
        link_breakers.usable_members(peers),
        endpoint,
        request,
        timeout_seconds=REQUEST_TIMEOUT_SECONDS,
    )
    taken = [_merge_key_entries(batch) for batch in replies.answers.values() if batch is not None]
    return _count_lookup("key", is_found=any(taken))


def _merge_key_entries(batch: Batch) -> bool:
    if batch.events:
        copy_on_join.merge_entries(batch)
    return bool(batch.events)


def fetch_bucket_if_behind(name: str) -> bool:
    """Query the peers once for an unknown bucket; return whether it was found.

    Its settings are fetched too, so its access rules apply from the first request.
    """
    peers = _peers_if_behind()
    if not peers:
        return False
    query = RegisterQuery(bucket=name)
    replies = call_many(
        link_breakers.usable_members(peers),
        READ_REGISTERS,
        query,
        timeout_seconds=REQUEST_TIMEOUT_SECONDS,
    )
    taken = [_merge_bucket_snapshot(snapshot) for snapshot in replies.answers.values()]
    return _count_lookup("bucket", is_found=any(taken))


def _merge_bucket_snapshot(snapshot: ControlSnapshot) -> bool:
    """Merge what a member knows of a bucket; return whether it knows any."""
    try:
        if snapshot["buckets"]:
            copy_on_join.merge_control_snapshot(snapshot)
        return bool(snapshot["buckets"])
    except PARSE_ERRORS as error:
        logger.warning("a member sent an unreadable answer about a bucket: %r", error)
        return False


def _count_lookup(what: str, *, is_found: bool) -> bool:
    _remote_lookups.labels(what, "found" if is_found else "missing").inc()
    return is_found


def prepare_read(bucket: Bucket, key: str, *, is_behind: bool = False) -> None:
    """Fetch what a read must see; `is_behind` if the client has seen later changes than this node.

    Raises:
        ReadRefused: Too few members answer, and the bucket's reads ask a majority, or this node was
            down and has not caught up yet.
    """
    mode = bucket_consistency.consistency_of(bucket).read
    if mode != ReadMode.LOCAL:
        latest_changes.fetch_key(bucket.name, key)
    if mode == ReadMode.QUORUM:
        quorum_reads.refresh_key(bucket, key)
    elif not catch_up.is_caught_up():
        catch_up.refresh_key(bucket, key)
    elif is_behind:
        quorum_reads.refresh_from_all_members(bucket, key)


def prepare_listing(bucket: Bucket, prefix: str = "") -> None:
    """Fetch what a listing of a bucket must show.

    Raises:
        ReadRefused: This node was down, or the bucket's reads ask a majority; too few members
            answer, or what they have does not arrive in time.
    """
    if not catch_up.wait_until_caught_up():
        raise ReadRefused(catch_up.NOT_CAUGHT_UP)
    if not bucket_consistency.has_local_reads(bucket):
        latest_changes.fetch_prefix(bucket.name, prefix)
    if bucket_consistency.consistency_of(bucket).read == ReadMode.QUORUM:
        catch_up.wait_for_confirmed_writes()


def fetch_missing_key(bucket: Bucket, key: str) -> bool:
    """Query the peers for a key that is missing locally; return whether entries arrived."""
    # Quorum reads have asked a majority already.
    return bucket_consistency.consistency_of(
        bucket
    ).read != ReadMode.QUORUM and fetch_key_if_behind(bucket, key)


def prepare_condition(bucket: Bucket, key: str) -> None:
    """Fetch what the condition of a write is checked against, before its body is read.

    Raises:
        ReadRefused: Too few members answer, and they confirm the bucket's writes, or this node was
            down.
    """
    if bucket_consistency.requires_acks(bucket):
        quorum_reads.refresh_key(bucket, key)
    else:
        latest_changes.fetch_key(bucket.name, key)
        prepare_delete(bucket, key)


def prepare_delete(bucket: Bucket, key: str) -> None:
    """Fetch what is to be deleted, if it was written while this node was down.

    Raises:
        ReadRefused: A member that has it does not respond.
    """
    if not catch_up.is_caught_up():
        catch_up.refresh_key(bucket, key)
