"""Sends the requests by which this node stores the bytes of objects on the other nodes.

A *body* is the stored bytes of an object, and a *member* is a node of this region (the cluster). A
body's files are whole copies, or pieces of an erasure code. This module is the client of three
endpoints in `file_endpoints`, which `own_files` serves on each member:

- Write (`start_write`, `write_together`): a body is sent in *segments* of about 2 MiB, which the
  member collects in temporary files. The `Result` of each segment lists those temporary files in
  `files`. After the last segment, the `Result` lists the finished files in `holding` instead. The
  `Result` of a failed write has neither.
- Discard (`discard`): the member deletes the temporary files of a write that was given up.
- Keep (`keep`, `keep_here_and_at`): the member reports which files of a body it has, and restarts
  their grace period, so that garbage collection spares them until a new object refers to them.

A `Holding` is the files that one node has of a body, and a `Report` is its form on the wire.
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
# For how many seconds a *patient* write (see `start_write`) keeps resending a segment to an
# unreachable member.
RESEND_SECONDS_MAX = 60.0
# The pause between two such attempts.
RESEND_PAUSE_SECONDS = 1.0
# The longest round trip, in seconds, of a member that counts as near. A member with a longer round
# trip is probably at another site.
NEAR_SECONDS_MAX = 0.015
# The files that the nodes have: by the body's hash, and then by the node's name. Each body that was
# asked about has an entry. A node is left out if it has no file of the body or did not answer.
Found = dict[str, dict[str, Holding]]


@dataclass(frozen=True, slots=True)
class _Write:
    """A segment on its way to a member, and the future that gets the member's answer."""

    request: SegmentWrite
    is_patient: bool
    future: Future[Result] = field(default_factory=Future)


# By the member's name, the writes that wait to share the next request to that member.
# `resettable` returns the dict unchanged, and registers it to be cleared with the process's state.
_queues: dict[str, MemberQueue[_Write]] = process_state.resettable({})
# A child process has none of the threads that send its parent's batches.
os.register_at_fork(after_in_child=_queues.clear)


def start_write(node_id: str, request: SegmentWrite, *, is_patient: bool) -> Future[Result]:
    """Start sending a segment to a member in another thread, and return the future of its answer.

    The future never raises. After a failure, its result has neither `files` nor a `holding`.

    Small bodies, which have only one segment, are batched into one request if they are ready for
    the same member at the same time. Background writes, such as repairs, are never batched. Nor are
    writes to a member that is not near, because a batch waits for the previous request, which would
    cost a long round trip.

    Args:
        is_patient: Resend the segment while the member is unreachable, so that the body's earlier
            segments need not be sent again. A body's first segment is never resent.
    """
    write = _Write(request, is_patient)
    # The first segment has no temporary `files` yet, and only the last segment has an `ending`.
    is_whole_body = request.files is None and request.segment.ending is not None
    if is_whole_body and not request.is_background and is_near(node_id):
        _start_with_others(node_id, write)
    else:
        _start_alone(node_id, write)
    return write.future


def _start_with_others(node_id: str, write: _Write) -> None:
    """Add a write to the batch that will go to a member in one request.

    The write that begins a batch also starts the thread that sends it. Further writes can join
    while that thread waits for the member's previous request to end.
    """
    # `setdefault` gives racing threads the same queue. `get` only saves making one for each write.
    member_queue = _queues.get(node_id) or _queues.setdefault(node_id, MemberQueue())
    new_batch = member_queue.add(write, write.request.sent_bytes)
    if new_batch is None:
        # The write has joined a batch that an earlier caller's thread will send.
        return

    def send_batch() -> None:
        # `sending` waits for the batch's turn, and then lets no further write join it.
        with member_queue.sending(new_batch) as writes:
            results = _results_of(node_id, writes)
        _hand_over(node_id, writes, results)

    # Each `threads_key` has its own pool of threads, which refuses a task if too many are queued.
    threads_key = (node_id, WRITE_FILES.path, "write")
    is_accepted = peer_threads.threads.submit(threads_key, send_batch)
    if not is_accepted:
        # Nothing will send the batch, so fail all writes that have joined it by now.
        unsent_writes = member_queue.close(new_batch)
        for unsent in unsent_writes:
            unsent.future.set_result(Result())


def _start_alone(node_id: str, write: _Write) -> None:
    """Send a write in a request of its own; the write fails if the thread pool refuses it."""

    def send() -> None:
        _hand_over(node_id, [write], _results_of(node_id, [write]))

    kind = "repair" if write.request.is_background else "write"
    threads_key = (node_id, WRITE_FILES.path, kind)
    is_accepted = peer_threads.threads.submit(threads_key, send)
    if not is_accepted:
        write.future.set_result(Result())


def _hand_over(node_id: str, writes: Sequence[_Write], results: Sequence[Result]) -> None:
    """Complete each write's future with its result, but retry a write that failed in a batch.

    The retry is a request of its own. It may succeed, because the batch may have failed on another
    body, or on a slow disk that the member did not wait for. There is no retry if disks were full
    or the member was unreachable.
    """
    was_sent_alone = len(writes) == 1
    for write, result in zip(writes, results, strict=True):
        # A batch has only bodies of one segment, so each success in it has a `holding`.
        is_stored = bool(result.holding)
        would_fail_again = bool(result.full_disks or result.unreachable)
        if was_sent_alone or is_stored or would_fail_again:
            write.future.set_result(result)
        else:
            _start_alone(node_id, write)


def _results_of(node_id: str, writes: Sequence[_Write]) -> list[Result]:
    """Send one request, and return a result for each of its segments; never raises."""
    requests = [write.request for write in writes]
    unreachable = None
    try:
        # Resending is worthwhile only if the member has temporary files from earlier segments.
        # Such a segment is never batched, so it is enough to look at the first write.
        first_write = writes[0]
        continues_body = bool(first_write.request.files)
        if first_write.is_patient and continues_body:
            return _write_patiently(_client(node_id), requests)
        return write_together(node_id, requests)
    except (PeerError, StorageError) as error:
        logger.debug("%s has not taken its files: %s", node_id, error)
        unreachable = error if isinstance(error, PeerUnreachable) else None
    except Exception:
        logger.exception("files were not sent to %s", node_id)
    return [Result(unreachable=unreachable) for _ in writes]


def _write_patiently(
    client: transport.PeerClient, requests: Sequence[SegmentWrite]
) -> list[Result]:
    """Send a request, and retry for up to `RESEND_SECONDS_MAX` if the member is unreachable."""
    deadline = clock.monotonic() + RESEND_SECONDS_MAX
    while clock.monotonic() < deadline and not stopping.is_stopping():
        with suppress(PeerUnreachable):
            return _write(client, requests)
        clock.sleep(RESEND_PAUSE_SECONDS)
    # The last attempt lets `PeerUnreachable` through to the caller.
    return _write(client, requests)


def write_together(node_id: str, requests: Sequence[SegmentWrite]) -> list[Result]:
    """Send one or more segments in a single request, from this thread; raises `PeerError`."""
    return _write(_client(node_id), requests)


def _write(client: transport.PeerClient, requests: Sequence[SegmentWrite]) -> list[Result]:
    """Send segments in one request, and return the member's result for each segment."""
    answers = call(client, WRITE_FILES, requests)
    if len(answers) != len(requests):
        raise BrokenAnswer
    return list(map(_result_of, answers))


def _result_of(answer: WriteAnswer) -> Result:
    """Convert a member's answer from its wire format to a `Result`."""
    files = {Piece.parse(piece): TemporaryFile(*file) for piece, file in answer["files"].items()}
    return Result(
        files=files, full_disks=answer["full_disks"], holding=_holding_in(answer["holding"])
    )


def _holding_in(report: Report) -> Holding:
    """Return the files that are listed in a member's report on a body."""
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
    # A request normally waits until this node's commits are flushed to disk, so that it tells the
    # member nothing that a power loss could undo. A request about files tells nothing of the
    # database, hence `waits_for_sync=False`. `level` is the release that the member runs.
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
        return until(_by_body(hashes, own_holdings, answers))

    database.release_connections()
    if is_enough(answers={}):
        # This node's own files are enough, so no member is asked.
        return _by_body(hashes, own_holdings, answers={})
    request = list(hashes)
    calls = start_calls(KEEP_FILES, [(node, request) for node in members])
    replies = calls.wait(until=is_enough, seconds_max=seconds_max)
    return _by_body(hashes, own_holdings, replies.answers)


def keep_here_and_at(node_id: str, hashes: Sequence[str]) -> Found:
    """Protect and return the files of some bodies, like `keep`, on this node and one member.

    Raises:
        PeerError: The member does not answer.
    """
    own_holdings = own_files.keep(hashes)
    answer = call(_client(node_id), KEEP_FILES, list(hashes))
    return _by_body(hashes, own_holdings, {node_id: answer})


def _by_body(
    hashes: Sequence[str],
    own_holdings: Mapping[str, Holding],
    answers: Mapping[str, Mapping[str, Report]],
) -> Found:
    """Merge this node's files and the members' answers into one mapping by the body's hash."""
    by_node = {identity.load().node_id: own_holdings}
    for node_id, answer in answers.items():
        by_node[node_id] = {sha256: _holding_in(report) for sha256, report in answer.items()}
    return {
        sha256: {
            node_id: holding_by_hash[sha256]
            for node_id, holding_by_hash in by_node.items()
            if holding_by_hash.get(sha256)
        }
        for sha256 in hashes
    }
