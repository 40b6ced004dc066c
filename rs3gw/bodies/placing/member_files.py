"""Sends the requests by which this node stores the bytes of objects on the other nodes.

A *body* is the stored bytes of an object. A node stores a body as files: whole copies, or pieces of
an erasure code. The other nodes of this region (the cluster) are called *members*. The callers
choose the members, and this module is the client for three kinds of request to them.

Write: `start_write` sends one *segment* of a body, about 2 MiB, from a pool thread. A body of three
segments thus takes three calls for each member, and each call leads to a `Result`:

- After segments 1 and 2, `Result.files` lists the member's temporary files. The caller passes
  these files back with the later segments.
- After segment 3, `Result.holding` lists the member's finished files.
- After a failure, both are empty. `Result.full_disks` or `Result.unreachable` may give the reason.

Background replication forms its own batches, and sends them with the blocking `write_together`.

Discard: `discard` makes a member delete the temporary files of a write that was given up.

Keep: `keep` and `keep_here_and_at` ask which files of a body already exist. The request also
restarts the files' grace period, so that garbage collection spares them until a new object refers
to them.
"""

import logging
import math
import os
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass, field

from cluster import round_trips, transport
from cluster import selectors as cluster_selectors
from cluster.errors import (
    BrokenAnswer,
    PeerError,
    PeerUnreachable,
)
from cluster.rpc import call, peer_threads, start_calls
from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.holdings import Holding, Report
from rs3gw.bodies.placing import file_endpoints, own_files
from rs3gw.bodies.placing.file_endpoints import (
    KEEP_FILES,
    WRITE_FILES,
    SegmentWrite,
    WriteAnswer,
)
from rs3gw.bodies.placing.own_files import Result
from rs3gw.bodies.placing.shared_requests import MemberQueue
from rs3gw.common import clock, database, identity, process_state, stopping
from rs3gw.storage.core.pieces import Piece
from rs3gw.storage.disks.segment_writes import TemporaryFile
from rs3gw.storage.errors import StorageError

logger = logging.getLogger(__name__)
# For how many seconds a write with `is_patient` keeps resending a segment to an unreachable member.
RESEND_SECONDS_MAX = 60.0
# The pause between two such attempts.
RESEND_PAUSE_SECONDS = 1.0
# The longest round trip, in seconds, of a member that counts as near. A member with a longer round
# trip is probably at another site.
NEAR_SECONDS_MAX = 0.015
# The result of `keep`: `found[sha256][node_id]` is a `Holding`, the files that the node has of the
# body. Each requested hash has an entry. A node is left out if it has no file or did not answer.
Found = dict[str, dict[str, Holding]]


@dataclass(frozen=True, slots=True)
class _PendingWrite:
    """A segment on its way to a member, and the future that gets the member's answer."""

    request: SegmentWrite
    is_patient: bool
    future: Future[Result] = field(default_factory=Future)


# By the member's name, the writes that wait to share the next request to that member.
# `resettable` returns the dict unchanged, and registers it to be cleared with the process's state.
_queues: dict[str, MemberQueue[_PendingWrite]] = process_state.resettable({})
# A child process has none of the threads that send its parent's batches.
os.register_at_fork(after_in_child=_queues.clear)


def start_write(node_id: str, request: SegmentWrite, *, is_patient: bool) -> Future[Result]:
    """Start sending a segment to a member in another thread, and return the future of its answer.

    The future never raises. After a failure, its result has neither `files` nor a `holding`.

    Small bodies, which have only one segment, share a request if they are ready for the same member
    at the same time. Such a batch waits for the previous request, which would take too long with a
    distant member, so only writes to near members are batched. Background writes, such as repairs,
    are never batched.

    Batched or not, a pool thread calls `_send_catching_errors` and then `_complete_or_retry`.

    Args:
        is_patient: Resend the segment while the member is unreachable, so that the body's earlier
            segments need not be sent again. A body's first segment is never resent.
    """
    write = _PendingWrite(request, is_patient)
    # The first segment has no temporary `files` yet, and only the last segment has an `ending`.
    is_whole_body = request.files is None and request.segment.ending is not None
    if is_whole_body and not request.is_background and is_near(node_id):
        _start_batched(node_id, write)
    else:
        _start_unbatched(node_id, write)
    return write.future


def _start_batched(node_id: str, write: _PendingWrite) -> None:
    """Add a write to the batch that will go to a member in one request.

    The write that begins a batch also starts the thread that sends it. Further writes can join
    while that thread waits for the member's previous request to end.
    """
    # `setdefault` gives racing threads the same queue. `get` only saves making one for each write.
    member_queue = _queues.get(node_id) or _queues.setdefault(node_id, MemberQueue())
    # `add` returns a batch only if this write is the first in it.
    new_batch = member_queue.add(write, write.request.sent_bytes)
    if new_batch is None:
        # The write has joined a batch that an earlier caller's thread will send.
        return

    def send_batch() -> None:
        # `sending` waits for the batch's turn, and then lets no further write join it.
        with member_queue.sending(new_batch) as writes:
            results = _send_catching_errors(node_id, writes)
        _complete_or_retry(node_id, writes, results)

    # Each key selects a separate thread pool, which refuses a task if too many are queued.
    pool_key = (node_id, WRITE_FILES.path, "write")
    is_accepted = peer_threads.threads.submit(pool_key, send_batch)
    if not is_accepted:
        # Nothing will send the batch, so fail all writes that have joined it by now.
        unsent_writes = member_queue.close(new_batch)
        for unsent in unsent_writes:
            unsent.future.set_result(Result())


def _start_unbatched(node_id: str, write: _PendingWrite) -> None:
    """Send a write in a request of its own; the write fails if the thread pool refuses it."""

    def send() -> None:
        _complete_or_retry(node_id, [write], _send_catching_errors(node_id, [write]))

    kind = "repair" if write.request.is_background else "write"
    pool_key = (node_id, WRITE_FILES.path, kind)
    is_accepted = peer_threads.threads.submit(pool_key, send)
    if not is_accepted:
        write.future.set_result(Result())


def _complete_or_retry(
    node_id: str, writes: Sequence[_PendingWrite], results: Sequence[Result]
) -> None:
    """Complete each write's future with its result, but retry a write that failed in a batch.

    The retry is a request of its own. It may succeed, because another body may have made the batch
    fail. A member also reports a write as failed if it takes much longer than the rest of its
    batch. There is no retry if disks were full or the member was unreachable.
    """
    was_sent_alone = len(writes) == 1
    for write, result in zip(writes, results, strict=True):
        # A batch has only bodies of one segment, so each success in it has a `holding`.
        is_stored = bool(result.holding)
        would_fail_again = bool(result.full_disks or result.unreachable)
        if was_sent_alone or is_stored or would_fail_again:
            write.future.set_result(result)
        else:
            _start_unbatched(node_id, write)


def _send_catching_errors(node_id: str, writes: Sequence[_PendingWrite]) -> list[Result]:
    """Send one request, and return a result for each of its segments; never raises."""
    requests = [write.request for write in writes]
    unreachable = None
    try:
        # Resending is worthwhile only if the member has temporary files from earlier segments.
        # Such a segment is never batched, so it is enough to look at the first write.
        first_write = writes[0]
        has_earlier_segments = bool(first_write.request.files)
        if first_write.is_patient and has_earlier_segments:
            return _send_with_retries(_client(node_id), requests)
        return write_together(node_id, requests)
    except (PeerError, StorageError) as error:
        logger.debug("%s has not taken its files: %s", node_id, error)
        unreachable = error if isinstance(error, PeerUnreachable) else None
    except Exception:
        logger.exception("files were not sent to %s", node_id)
    return [Result(unreachable=unreachable) for _ in writes]


def _send_with_retries(
    client: transport.PeerClient, requests: Sequence[SegmentWrite]
) -> list[Result]:
    """Send a request, and retry for up to `RESEND_SECONDS_MAX` if the member is unreachable."""
    deadline = clock.monotonic() + RESEND_SECONDS_MAX
    while clock.monotonic() < deadline and not stopping.is_stopping():
        with suppress(PeerUnreachable):
            return _send(client, requests)
        clock.sleep(RESEND_PAUSE_SECONDS)
    # The last attempt lets `PeerUnreachable` through to the caller.
    return _send(client, requests)


def write_together(node_id: str, requests: Sequence[SegmentWrite]) -> list[Result]:
    """Send segments to a member in one request, wait, and return a result for each segment.

    Raises:
        PeerError: The request has failed. Unlike `start_write`, this function does not retry.
    """
    return _send(_client(node_id), requests)


def _send(client: transport.PeerClient, requests: Sequence[SegmentWrite]) -> list[Result]:
    """Send segments in one request, and return the member's result for each segment."""
    answers = call(client, WRITE_FILES, requests)
    if len(answers) != len(requests):
        raise BrokenAnswer
    return list(map(_parse_result, answers))


def _parse_result(answer: WriteAnswer) -> Result:
    """Convert a member's answer from its wire format to a `Result`."""
    files = {Piece.parse(piece): TemporaryFile(*file) for piece, file in answer["files"].items()}
    return Result(
        files=files, full_disks=answer["full_disks"], holding=_parse_holding(answer["holding"])
    )


def _parse_holding(report: Report) -> Holding:
    """Convert a `Report`, the wire format of a member's files of a body, to a `Holding`."""
    _size_bytes, holding = holdings.from_report(report)
    return holding


def is_near(node_id: str) -> bool:
    """Return whether the round trip to a member is as short as within one site.

    An unknown member counts as near. A write to it fails either way.
    """
    node = cluster_selectors.member(node_id)
    return node is None or round_trips.least_seconds_to(node.address) <= NEAR_SECONDS_MAX


def _client(node_id: str) -> transport.PeerClient:
    """Return a client for a member; raise `PeerUnreachable` if the node has left the region.

    This thread's database connections are released, because a wait for the network follows.
    """
    node = cluster_selectors.member(node_id)
    if node is None:
        raise PeerUnreachable(f"{node_id} is no longer a member.")
    database.release_connections()
    # By default, a client waits until this node's database commits are on disk before it sends.
    # Requests about files reveal no database state, so `waits_for_sync=False` skips that wait.
    # `level` is the release that the member runs.
    return transport.PeerClient(
        node.address, node_id=node_id, level=node.level, waits_for_sync=False
    )


def discard(node_id: str, files: Iterable[TemporaryFile]) -> None:
    """Ask a member to delete temporary files, without waiting for its answer.

    A member that misses the request deletes the files by itself when they are old.
    """
    if node := cluster_selectors.member(node_id):
        request = [(file.disk, file.name) for file in files]
        start_calls(file_endpoints.DISCARD_FILES, [(node, request)])


def keep(
    hashes: Sequence[str],
    node_ids: Collection[str],
    until: Callable[[Found], bool] = lambda _: False,
    seconds_max: float = math.inf,
) -> Found:
    """Protect the files of some bodies from garbage collection, and return the files that exist.

    This is done on this node and on the given members. Members that are down or do not answer in
    time are left out of the result.

    Args:
        hashes: The SHA-256 of each body; at most `file_endpoints.KEPT_BODIES_MAX` (200).
        node_ids: The members to ask.
        until: Gets the files found so far, and returns True if further answers are not needed.
        seconds_max: The longest wait for the answers.
    """
    own_holdings = own_files.keep(hashes)
    members = [
        node
        for node in cluster_selectors.routable()
        if node.node_id in node_ids and not node.is_self
    ]

    def is_enough(answers: Mapping[str, Mapping[str, Report]]) -> bool:
        """Return whether this node's files and the members' answers so far satisfy the caller."""
        return until(_merge_holdings(hashes, own_holdings, answers))

    database.release_connections()
    if is_enough(answers={}):
        # This node's own files are enough, so no member is asked.
        return _merge_holdings(hashes, own_holdings, answers={})
    request = list(hashes)
    calls = start_calls(KEEP_FILES, [(node, request) for node in members])
    replies = calls.wait(until=is_enough, seconds_max=seconds_max)
    return _merge_holdings(hashes, own_holdings, replies.answers)


def keep_here_and_at(node_id: str, hashes: Sequence[str]) -> Found:
    """Protect and return the files of some bodies, like `keep`, on this node and one member.

    Unlike `keep`, this function does not treat a member that is down as having no files.

    Raises:
        PeerError: The member does not answer.
    """
    own_holdings = own_files.keep(hashes)
    answer = call(_client(node_id), KEEP_FILES, list(hashes))
    return _merge_holdings(hashes, own_holdings, {node_id: answer})


def _merge_holdings(
    hashes: Sequence[str],
    own_holdings: Mapping[str, Holding],
    answers: Mapping[str, Mapping[str, Report]],
) -> Found:
    """Merge this node's files and the members' answers into one mapping by the body's hash."""
    by_node = {identity.load().node_id: own_holdings}
    for node_id, answer in answers.items():
        by_node[node_id] = {sha256: _parse_holding(report) for sha256, report in answer.items()}
    return {
        sha256: {
            node_id: holding_by_hash[sha256]
            for node_id, holding_by_hash in by_node.items()
            if holding_by_hash.get(sha256)
        }
        for sha256 in hashes
    }
