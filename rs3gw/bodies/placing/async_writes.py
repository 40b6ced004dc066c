"""Stores the other files of bodies that only this node has so far, before their events are sent.

Those are the bodies of `async` writes, and those that a member has missed while it was down. Each
member's lane brings that member its whole copies, so a slow one delays no other. Pieces are made
in one pass for all nodes, by the lane that comes first.
"""

import logging
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from concurrent.futures import Future, wait
from dataclasses import replace
from functools import partial
from typing import TypeVar

from django.conf import settings

from cluster.rpc import peer_threads
from rs3gw.bodies import body_holders, checked_codes, copy_counts, write_room
from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.body_spans import Span
from rs3gw.bodies.core.file_sets import Files, missing_from
from rs3gw.bodies.core.transfer_window import MEDIUM_BYTES_MAX
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.bodies.placing import member_files, planners, stored_bodies
from rs3gw.bodies.placing.file_endpoints import WRITES_MAX, SegmentWrite
from rs3gw.bodies.placing.file_stream import BYTES_PER_SECOND_MIN
from rs3gw.bodies.placing.placer import Placer, read_checked
from rs3gw.bodies.placing.planners import Need
from rs3gw.bodies.sources import own_copies
from rs3gw.common import database, identity, stopping
from rs3gw.common.named_locks import NamedLock
from rs3gw.storage.core.file_segments import SEGMENT_BYTES, Cutter
from rs3gw.storage.core.pieces import WHOLE
from rs3gw.storage.disks import body_locations
from rs3gw.storage.disks.body_folders import Wait
from rs3gw.storage.disks.body_locations import LOCK_NAME, Body
from rs3gw.storage.disks.segment_writes import Terms
from rs3gw.storage.errors import BodyMissing, StorageError

logger = logging.getLogger(__name__)
LOCK_SECONDS = 30.0
POLL_SECONDS = 1.0
# How many copies of one batch are under way at once. Each large one holds several segments.
MEDIUM_COPIES_AT_ONCE, LARGE_COPIES_AT_ONCE = 8, 2
Paced = Callable[[Iterable[bytes]], Iterable[bytes]]
T = TypeVar("T")


def store_before_events(
    node_id: str,
    bodies: Collection[Body],
    paced: Paced,
    on_wait: Callable[[], object],
    placed_on_arrival: Collection[Body] = (),
) -> bool:
    """Store the files that a member needs; return False if it still lacks a copy.

    Args:
        on_wait: Called about once a second.
        placed_on_arrival: Those that the member probably has: of other regions, and of `quorum`
            and `sync` writes.

    Raises:
        PeerUnreachable: The member does not answer.
        TransferInterrupted: The lane was paused, or the process stops.
    """
    need = planners.need_without_client(is_accepted=True, copies=2)
    need, is_complete = replace(need, reachable={*need.reachable, node_id}), True
    for some in stored_bodies.batches(list(dict(bodies).items())):
        coded = [body for body in some if planners.code_for(body[1]) > 1]
        spreading = [start_spreading(body, need, paced) for body in coded if _is_here(body)]
        due = _copies_due_at(node_id, [body for body in some if body not in coded])
        sent = _send_fresh_copies(node_id, [b for b in due if b not in placed_on_arrival], paced)
        copying = _start_copies(node_id, [body for body in due if body not in sent], need, paced)
        are_sent = _results_of(copying, on_wait)
        is_complete = is_complete and all(are_sent)
        _results_of(spreading, on_wait)
    return is_complete


def _results_of(started: Sequence[Future[T]], on_wait: Callable[[], object]) -> list[T]:
    running = set(started)
    while running and not stopping.is_stopping():
        database.release_connections()
        running = wait(running, POLL_SECONDS).not_done
        if running:
            on_wait()
    if running:
        raise TransferInterrupted
    return [one.result() for one in started]


def _copies_due_at(node_id: str, bodies: Sequence[Body]) -> list[Body]:
    """A full member takes the event alone. The queue of the next one then fetches the body."""
    room_bytes = write_room.free_bytes(node_id)
    fitting = (body for body in bodies if body[1] <= room_bytes)
    return [body for body in fitting if node_id in body_holders.holder_ids(body[0])]


def _send_fresh_copies(node_id: str, bodies: Sequence[Body], paced: Paced) -> set[Body]:
    """Send medium copies that the member probably lacks, without asking; return those it has.

    Most `async` writes end here, with one request for their whole batch.
    """
    medium, plan = [b for b in bodies if b[1] <= MEDIUM_BYTES_MAX], body_holders.current_plan()
    has_further_copies = plan.pieces and plan.pieces.copies > plan.pieces.factor
    if not medium or has_further_copies or settings.RS3GW_BODY_ENDPOINT:
        return set()
    counted, sent = copy_counts.nodes_with([name for name, _ in medium]), set[Body]()
    fresh = [b for b in medium if node_id not in holdings.nodes_in(counted.get(b[0], frozenset()))]
    for some in _fitting_one_request(fresh):
        writes = {body: write for body in some if (write := _whole_copy(body, paced))}
        results = member_files.write_together(node_id, list(writes.values())) if writes else []
        sent.update(body for body, result in zip(writes, results, strict=True) if result.holding)
    return sent


def _fitting_one_request(bodies: Sequence[Body]) -> Iterator[Sequence[Body]]:
    first = total_bytes = 0
    for number, (_, size_bytes) in enumerate(bodies):
        if total_bytes + size_bytes > SEGMENT_BYTES or number - first == WRITES_MAX:
            yield bodies[first:number]
            first, total_bytes = number, 0
        total_bytes += size_bytes
    yield bodies[first:]


def _whole_copy(body: Body, paced: Paced) -> SegmentWrite | None:
    """Return None if this node cannot read a copy of its own."""
    try:
        chunks = list(paced(_read_own_copy(body)))
    except StorageError:
        return None
    segment = Cutter([WHOLE], *body).cut(chunks, body[0])
    return SegmentWrite(segment, None, Terms(name=body[0], file_bytes=body[1]))


def _start_copies(
    node_id: str, due: Sequence[Body], need: Need, paced: Paced
) -> list[Future[bool]]:
    """Ask the member which copies it lacks, and begin to send those."""
    if not due:
        return []
    found = member_files.keep_at(node_id, [name for name, _ in due])
    lacking = [b for b in due if missing_from(_share_of(node_id, b, found[b[0]]), found[b[0]])]

    def send_each(share: Sequence[Body]) -> bool:
        placers = {body: Placer(replace(need, is_patient=True), found[body[0]]) for body in share}
        are_sent = [_send_copies(node_id, *one, paced) for one in placers.items()]
        return all(are_sent)

    medium = [body for body in lacking if body[1] <= MEDIUM_BYTES_MAX]
    large = [body for body in lacking if body[1] > MEDIUM_BYTES_MAX]
    return [
        peer_threads.start((node_id, "COPY", kind), partial(send_each, some[first::at_once]))
        for kind, some, at_once in (
            ("medium", medium, MEDIUM_COPIES_AT_ONCE),
            ("large", large, LARGE_COPIES_AT_ONCE),
        )
        for first in range(min(at_once, len(some)))
    ]


def _share_of(node_id: str, body: Body, held: holdings.Holdings) -> Files:
    """Return a member's copies, and this node's if it is to keep further ones beside its first."""
    own, copies = identity.load().node_id, planners.copies_of(body, held)
    nodes = [node_id, own] if _has_whole_copy(own, held) else [node_id]
    return {node: copies[node] for node in nodes if node in copies}


def _has_whole_copy(node_id: str, held: holdings.Holdings) -> bool:
    return WHOLE in holdings.pieces_in(held.get(node_id, ()))


def _send_copies(node_id: str, body: Body, placer: Placer, paced: Paced) -> bool:
    is_on_disk = _has_whole_copy(placer.own, placer.stored) and not settings.RS3GW_BODY_ENDPOINT
    read = _read_own_copy if is_on_disk else read_checked
    try:
        placer.store_exactly(_share_of(node_id, body, placer.stored), body, paced(read(body)))
    except (OSError, StorageError) as error:
        logger.info("%s has not got the body %s: %s", node_id, body[0], error)
    finally:
        placer.record_own_files()
    return _has_whole_copy(node_id, placer.stored)


def start_spreading(body: Body, need: Need, paced: Paced = iter) -> Future[None]:
    """Store all other files of a body from this node's copy. What fails is left to the queue."""
    return peer_threads.start(("own", "SPREAD", "bodies"), partial(_spread_once, body, need, paced))


def _is_here(body: Body) -> bool:
    return body_locations.recorded_size(body[0]) == body[1]


def _spread_once(body: Body, need: Need, paced: Paced) -> None:
    sha256, lock = body[0], NamedLock(LOCK_NAME, stored_bodies.lock_name(body[0]))
    database.release_connections()
    try:
        is_ours = lock.acquire(LOCK_SECONDS + body[1] / BYTES_PER_SECOND_MIN)
        if is_ours and _is_here(body) and not checked_codes.among([sha256]):
            _spread(body, need, paced)
    except TransferInterrupted:
        raise
    except (OSError, StorageError) as error:
        logger.info("the files of %s are left to the queue: %s", sha256, error)
    except Exception:
        logger.exception("the files of %s were not stored", sha256)
    finally:
        lock.release()


def _spread(body: Body, need: Need, paced: Paced) -> None:
    before = member_files.keep([body[0]], need.reachable)[body[0]]
    placer = Placer(need, before)
    try:
        placer.complete(body, lambda: paced(_read_own_copy(body)))
    finally:
        placer.record_own_files()
    if _has_pieces(placer.stored) and not _has_pieces(before):
        checked_codes.record({body[0]: planners.code_for(body[1])})


def _has_pieces(held: holdings.Holdings) -> bool:
    return any(map(holdings.is_coded, holdings.group_of(held)))


def _read_own_copy(body: Body) -> Iterator[bytes]:
    """Its blocks have checksums from the time when it was hashed, so it is not hashed again."""
    size_bytes = 0
    for chunk in own_copies.read_file(Span(*body, 0, body[1]), Wait.FULLY):
        size_bytes += len(chunk)
        yield chunk
    if size_bytes != body[1]:
        raise BodyMissing
