"""Sends another node its files of some bodies, before that node gets their objects' events.

A body is the stored bytes of an object, given here as a pair of its SHA-256 and its size. Its files
are whole copies, or pieces of an erasure code. A write in the mode `async` is acknowledged when
only this node has the body. A member (another node of the region) also lacks the bodies that were
written while it was down.

Each member has a *lane*: the sender that delivers this node's events to the member. A lane calls
`store_before_events` for each batch of events. Each lane sends only its own member's whole copies,
so a slow member delays no other member. Pieces are made in one pass for all nodes, by the lane that
comes first; this module calls that *spreading* a body.

An *event* is the record of a change, such as a new version of an object. The *placement map* says
which nodes should have each body. A `Placer` stores the files of one body, as a `Need` requires.
The *repair queue* makes up later for any file that is not stored here.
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
from rs3gw.bodies.transfers.transfer_runs import Pacing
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
# For how many seconds a lane waits for another thread that works on the same body, in addition to
# the time that the body's bytes take on a slow line.
LOCK_SECONDS = 30.0
# How often, in seconds, a waiting lane calls `on_wait` and looks whether the process stops.
POLL_SECONDS = 1.0
# How many copies of one batch are sent at once: of bodies up to `MEDIUM_BYTES_MAX`, and of larger
# bodies. Each large copy holds several segments of about 2 MiB in memory.
MEDIUM_COPIES_AT_ONCE, LARGE_COPIES_AT_ONCE = 8, 2
# A function that passes chunks on, and delays them to keep within a bandwidth limit.
Paced = Callable[[Iterable[bytes]], Iterable[bytes]]
T = TypeVar("T")


def place_at_member(
    node_id: str, bodies: Collection[Body], pacing: Pacing, *, placed_on_arrival: Collection[Body]
) -> tuple[int, bool]:
    """Store the copies and pieces of bodies that a member needs before it gets their events.

    If the events came first, the member would replace an object with a version that only this node
    can read. `store_before_events` explains `placed_on_arrival` and the errors.

    Returns:
        The number of bytes that were sent, and whether the member has all its copies now.
    """
    sizes: list[int] = []

    def paced(chunks: Iterable[bytes]) -> Iterator[bytes]:
        for chunk in pacing.paced(chunks, stopping.is_stopping):
            sizes.append(len(chunk))
            yield chunk

    are_placed = store_before_events(
        node_id,
        bodies,
        paced,
        # A lane works in turns of limited length, under a lease. Calling `must_end` renews that
        # lease. Its result, whether the turn is over, is ignored, because a body that stopped at
        # the end of the turn would have to begin again.
        on_wait=pacing.must_end,
        placed_on_arrival=placed_on_arrival,
    )
    return sum(sizes), are_placed


def store_before_events(
    node_id: str,
    bodies: Collection[Body],
    paced: Paced,
    on_wait: Callable[[], object],
    placed_on_arrival: Collection[Body] = (),
) -> bool:
    """Store the files that a member needs of these bodies; return False if it still lacks a copy.

    A failure to store pieces does not affect the result, because the repair queue makes them later.

    Args:
        on_wait: Called about once a second while transfers run.
        placed_on_arrival: The bodies that the member probably has already, because they came from
            another region or from a `quorum` or `sync` write. The member is asked before any of
            them is sent.

    Raises:
        PeerUnreachable: The member does not answer.
        TransferInterrupted: The lane was paused, or the process stops.
    """
    need = planners.need_without_client(is_accepted=True, copies=2)
    need = replace(need, reachable={*need.reachable, node_id})
    is_complete = True
    for some in stored_bodies.batches(list(dict(bodies).items())):
        # Bodies that are to be erasure-coded are spread in the background.
        coded = [body for body in some if planners.code_for(body[1]) > 1]
        spreading = [start_spreading(body, need, paced) for body in coded if _is_here(body)]
        # The others go to the member as whole copies: first those that can be sent without asking
        # the member, and then the rest.
        due = _copies_due_at(node_id, [body for body in some if body not in coded])
        sent = _send_fresh_copies(node_id, [b for b in due if b not in placed_on_arrival], paced)
        copying = _start_copies(node_id, [body for body in due if body not in sent], need, paced)
        are_sent = _results_of(copying, on_wait)
        is_complete = is_complete and all(are_sent)
        _results_of(spreading, on_wait)
    return is_complete


def _results_of(started: Sequence[Future[T]], on_wait: Callable[[], object]) -> list[T]:
    """Wait for the results of futures; raise `TransferInterrupted` if the process stops."""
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
    """Return the bodies of which the placement map wants a copy on a member, and that fit there.

    A full member gets the event without the body. The repair queue of the next node in the map then
    fetches the body.
    """
    room_bytes = write_room.free_bytes(node_id)
    fitting = (body for body in bodies if body[1] <= room_bytes)
    return [body for body in fitting if node_id in body_holders.holder_ids(body[0])]


def _send_fresh_copies(node_id: str, bodies: Sequence[Body], paced: Paced) -> set[Body]:
    """Send a member the medium-sized bodies that it probably lacks, without asking it first.

    Return the bodies that the member has stored. Most `async` writes end here, with one request for
    their whole batch. This shortcut is not taken if nodes keep several copies each, or if bodies
    are stored at an S3 endpoint.
    """
    medium = [body for body in bodies if body[1] <= MEDIUM_BYTES_MAX]
    plan = body_holders.current_plan()
    has_further_copies = plan.pieces is not None and plan.pieces.copies > plan.pieces.factor
    if not medium or has_further_copies or settings.RS3GW_BODY_ENDPOINT:
        return set()
    # A body is fresh if the last count of its files has found none on the member.
    counted = copy_counts.nodes_with([name for name, _ in medium])
    fresh = [b for b in medium if node_id not in holdings.nodes_in(counted.get(b[0], frozenset()))]
    sent = set[Body]()
    for some in _fitting_one_request(fresh):
        writes = {body: write for body in some if (write := _whole_copy(body, paced))}
        results = member_files.write_together(node_id, list(writes.values())) if writes else []
        sent.update(body for body, result in zip(writes, results, strict=True) if result.holding)
    return sent


def _fitting_one_request(bodies: Sequence[Body]) -> Iterator[Sequence[Body]]:
    """Split bodies into groups that each fit into one request, by their number and total size."""
    first = total_bytes = 0
    for number, (_, size_bytes) in enumerate(bodies):
        if total_bytes + size_bytes > SEGMENT_BYTES or number - first == WRITES_MAX:
            yield bodies[first:number]
            first, total_bytes = number, 0
        total_bytes += size_bytes
    yield bodies[first:]


def _whole_copy(body: Body, paced: Paced) -> SegmentWrite | None:
    """Read this node's copy of a body into a write of one segment; None if it cannot be read."""
    try:
        chunks = list(paced(_read_own_copy(body)))
    except StorageError:
        return None
    segment = Cutter([WHOLE], *body).cut(chunks, body[0])
    return SegmentWrite(segment, None, Terms(name=body[0], file_bytes=body[1]))


def _start_copies(
    node_id: str, due: Sequence[Body], need: Need, paced: Paced
) -> list[Future[bool]]:
    """Ask a member which copies it lacks, and start threads that send those copies.

    The result of each future says whether the member has got all bodies of that thread.
    """
    if not due:
        return []
    # This returns the files that this node and the member have, and protects those files from
    # garbage collection.
    found = member_files.keep_at(node_id, [name for name, _ in due])
    lacking = [b for b in due if missing_from(_share_of(node_id, b, found[b[0]]), found[b[0]])]

    def send_each(share: Sequence[Body]) -> bool:
        placers = {body: Placer(replace(need, is_patient=True), found[body[0]]) for body in share}
        are_sent = [_send_copies(node_id, body, placer, paced) for body, placer in placers.items()]
        return all(are_sent)

    medium = [body for body in lacking if body[1] <= MEDIUM_BYTES_MAX]
    large = [body for body in lacking if body[1] > MEDIUM_BYTES_MAX]
    started = []
    for kind, some, at_once in (
        ("medium", medium, MEDIUM_COPIES_AT_ONCE),
        ("large", large, LARGE_COPIES_AT_ONCE),
    ):
        # Deal the bodies out in turn to at most `at_once` threads.
        for first in range(min(at_once, len(some))):
            work = partial(send_each, some[first::at_once])
            started.append(peer_threads.start((node_id, "COPY", kind), work))
    return started


def _share_of(node_id: str, body: Body, held: holdings.Holdings) -> Files:
    """Return the whole copies of a body that a member's lane is responsible for.

    Those are the member's copies. If this node has a copy, they include this node's copies too,
    because the map may want further copies on its other disks.
    """
    own, copies = identity.load().node_id, planners.copies_of(body, held)
    nodes = [node_id, own] if _has_whole_copy(own, held) else [node_id]
    return {node: copies[node] for node in nodes if node in copies}


def _has_whole_copy(node_id: str, held: holdings.Holdings) -> bool:
    """Return whether a node has its first whole copy, according to `held`."""
    return WHOLE in holdings.pieces_in(held.get(node_id, ()))


def _send_copies(node_id: str, body: Body, placer: Placer, paced: Paced) -> bool:
    """Send the missing whole copies of one body; return whether the member has a copy now."""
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
    """Start a thread that stores all other files of a body, made from this node's whole copy.

    Whatever fails is left to the repair queue. By default, `paced` does not limit the bandwidth.
    """
    return peer_threads.start(("own", "SPREAD", "bodies"), partial(_spread_once, body, need, paced))


def _is_here(body: Body) -> bool:
    """Return whether this node's table of files lists a whole copy of the body."""
    return body_locations.recorded_size(body[0]) == body[1]


def _spread_once(body: Body, need: Need, paced: Paced) -> None:
    """Spread a body under its lock, unless another lane has done so. Failures are only logged."""
    sha256, lock = body[0], NamedLock(LOCK_NAME, stored_bodies.lock_name(body[0]))
    database.release_connections()
    try:
        is_ours = lock.acquire(LOCK_SECONDS + body[1] / BYTES_PER_SECOND_MIN)
        # If the body's pieces were verified lately, they exist already.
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
    """Ask the nodes which files of a body they have, and store the missing files.

    New pieces are verified while they are made. That is recorded, so that this node can drop its
    whole copy without reading the pieces back.
    """
    before = member_files.keep([body[0]], need.reachable)[body[0]]
    placer = Placer(need, before)
    try:
        placer.complete(body, lambda: paced(_read_own_copy(body)))
    finally:
        placer.record_own_files()
    if _has_pieces(placer.stored) and not _has_pieces(before):
        checked_codes.record({body[0]: planners.code_for(body[1])})


def _has_pieces(held: holdings.Holdings) -> bool:
    """Return whether any node has an erasure-coded piece, according to `held`."""
    return any(map(holdings.is_coded, holdings.group_of(held)))


def _read_own_copy(body: Body) -> Iterator[bytes]:
    """Yield this node's whole copy of a body; raise `BodyMissing` if the copy is too short.

    The bytes are not hashed again, because each block is compared with a checksum from the time
    when the body was hashed.
    """
    size_bytes = 0
    for chunk in own_copies.read_file(Span(*body, 0, body[1]), Wait.FULLY):
        size_bytes += len(chunk)
        yield chunk
    if size_bytes != body[1]:
        raise BodyMissing
