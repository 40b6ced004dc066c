"""Asks the other members to write, discard or keep files. It is the client of `own_files`."""

import logging
import math
import os
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial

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
RESEND_SECONDS_MAX = 60.0
RESEND_PAUSE_SECONDS = 1.0
# A member with a longer round trip is far: it is probably at another site.
NEAR_SECONDS_MAX = 0.015
# The files that each node has of each body.
Found = dict[str, dict[str, Holding]]


@dataclass(frozen=True, slots=True)
class _Write:
    """A segment on its way to a member, and the future that gets the member's answer."""

    request: SegmentWrite
    is_patient: bool
    future: Future[Result] = field(default_factory=Future)


_queues: dict[str, MemberQueue[_Write]] = process_state.resettable({})
# A child process has none of the threads that send its parent's batches.
os.register_at_fork(after_in_child=_queues.clear)


def start_write(node_id: str, request: SegmentWrite, *, is_patient: bool) -> Future[Result]:
    """Send a segment in a thread of that member. After a failure, the result has no files.

    Bodies of a single segment share a request if they are ready at the same time. That does not
    apply to a far member, where the wait for an earlier request would cost a long round trip.

    Args:
        is_patient: Outlast a broken line, so that the segments before it need not be sent again.
    """
    write = _Write(request, is_patient)
    is_whole_body = request.files is None and request.segment.ending is not None
    if is_whole_body and not request.is_background and is_near(node_id):
        _start_with_others(node_id, write)
    else:
        _start_alone(node_id, write)
    return write.future


def _start_with_others(node_id: str, write: _Write) -> None:
    queue = _queues.get(node_id) or _queues.setdefault(node_id, MemberQueue())
    batch = queue.add(write, write.request.sent_bytes)
    if batch is None:
        return

    def send_batch() -> None:
        with queue.sending(batch) as writes:
            results = _results_of(node_id, writes)
        _hand_over(node_id, writes, results)

    if not peer_threads.threads.submit((node_id, WRITE_FILES.path, "write"), send_batch):
        for refused in queue.close(batch):
            refused.future.set_result(Result())


def _start_alone(node_id: str, write: _Write) -> None:
    def send() -> None:
        _hand_over(node_id, [write], _results_of(node_id, [write]))

    kind = "repair" if write.request.is_background else "write"
    if not peer_threads.threads.submit((node_id, WRITE_FILES.path, kind), send):
        write.future.set_result(Result())


def _hand_over(node_id: str, writes: Sequence[_Write], results: Sequence[Result]) -> None:
    """Give each writer its result, or repeat its body alone if a shared request has not stored it.

    The cause may be another body of that request, or a slow disk that the member did not wait for.
    """
    for write, result in zip(writes, results, strict=True):
        if len(writes) == 1 or result.holding or result.full_disks or result.unreachable:
            write.future.set_result(result)
        else:
            _start_alone(node_id, write)


def _results_of(node_id: str, writes: Sequence[_Write]) -> list[Result]:
    """Send one request, and return a result for each of its segments; never raises."""
    requests, unreachable = [write.request for write in writes], None
    try:
        if writes[0].is_patient and requests[0].files:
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
    deadline = clock.monotonic() + RESEND_SECONDS_MAX
    while clock.monotonic() < deadline and not stopping.is_stopping():
        with suppress(PeerUnreachable):
            return _write(client, requests)
        clock.sleep(RESEND_PAUSE_SECONDS)
    return _write(client, requests)


def write_together(node_id: str, requests: Sequence[SegmentWrite]) -> list[Result]:
    """Send segments of several bodies in one request, from this thread; raises `PeerError`."""
    return _write(_client(node_id), requests)


def _write(client: transport.PeerClient, requests: Sequence[SegmentWrite]) -> list[Result]:
    answers = call(client, WRITE_FILES, requests)
    if len(answers) != len(requests):
        raise BrokenAnswer
    return list(map(_result_of, answers))


def _result_of(answer: WriteAnswer) -> Result:
    files = {Piece.parse(piece): TemporaryFile(*file) for piece, file in answer["files"].items()}
    return Result(files, answer["full_disks"], holdings.from_report(answer["holding"])[1])


def is_near(node_id: str) -> bool:
    """Return whether the round trip to a member is as short as within one site."""
    node = cluster_selectors.member(node_id)
    return node is None or round_trips.least_seconds_to(node.address) <= NEAR_SECONDS_MAX


def _client(node_id: str) -> transport.PeerClient:
    node = cluster_selectors.member(node_id)
    if node is None:
        raise PeerUnreachable(f"{node_id} is no longer a member.")
    database.release_connections()
    # Files say nothing about this node's database.
    return transport.PeerClient(
        node.address, node_id=node_id, level=node.level, waits_for_sync=False
    )


def discard(node_id: str, files: Iterable[TemporaryFile]) -> None:
    """Do not wait. A member that does not hear of it deletes the files when they are old."""
    if node := cluster_selectors.member(node_id):
        start_calls(file_endpoints.DISCARD_FILES, [(node, [(f.disk, f.name) for f in files])])


def keep(
    hashes: Sequence[str],
    node_ids: Collection[str],
    until: Callable[[Found], bool] = lambda _: False,
    seconds_max: float = math.inf,
) -> Found:
    """Have this node and these members keep their files of up to 200 bodies for a new object.

    Args:
        until: Ends the wait for further members.
    """
    own = own_files.keep(hashes)
    nodes = [n for n in cluster_selectors.routable() if n.node_id in node_ids and not n.is_self]

    found_by = partial(_by_body, hashes, own)
    database.release_connections()
    if until(found_by({})):
        return found_by({})
    request = list(hashes)
    calls = start_calls(KEEP_FILES, [(node, request) for node in nodes])
    replies = calls.wait(until=lambda answers: until(found_by(answers)), seconds_max=seconds_max)
    return found_by(replies.answers)


def keep_at(node_id: str, hashes: Sequence[str]) -> Found:
    """Like `keep`, for one member that must answer; raises `PeerError`."""
    own = own_files.keep(hashes)
    answer = call(_client(node_id), KEEP_FILES, list(hashes))
    return _by_body(hashes, own, {node_id: answer})


def _by_body(
    hashes: Sequence[str], own: Mapping[str, Holding], answers: Mapping[str, Mapping[str, Report]]
) -> Found:
    by_node = {identity.load().node_id: own} | {
        node: {name: holdings.from_report(report)[1] for name, report in answer.items()}
        for node, answer in answers.items()
    }
    return {name: {n: one[name] for n, one in by_node.items() if one.get(name)} for name in hashes}
