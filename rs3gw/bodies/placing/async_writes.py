"""Sends the bytes of new objects to another node, before that node learns of the objects.

A client writes an object to node A in the mode `async`, so only A has the object's bytes, its
*body*. A then tells node B of the object by a replication *event*. If B is to store the body, the
body must arrive first, or B would replace the object with a version that only A can read. The same
holds for a write that B missed while it was down.

This node has one sender of events, a *lane*, for each other node (*member*) of the cluster. Before
it sends a batch of events, the lane passes their bodies to `place_at_member`, except the tiny
bodies that are kept in the database. Each `Body`, a pair of SHA-256 and size, takes one of three
paths in `store_before_events`, or none if there is nothing to send:

1. A *medium* body (up to 1 MiB) that the member probably lacks is sent without asking, many bodies
   in one request (`_send_without_asking`).
2. For any other whole copy, the member is asked first, and gets only the copies that it lacks
   (`_ask_and_start_copying`).
3. A body that is to be erasure-coded is encoded, and the pieces go to all their nodes
   (`start_spreading`). Only the first lane to reach the body does this.

Paths 1 and 2 send only the copies that the placement map assigns to the lane's own member, so a
slow member delays no other. Copies and pieces are both called *files*. A file that cannot be stored
now is left to the repair queue.
"""

import logging
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from concurrent.futures import Future, wait
from dataclasses import replace
from functools import partial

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
# How many medium bodies, and how many larger bodies, are copied to a member at once. The second
# number is low because each large copy holds several segments (about 2 MiB each) in memory.
MEDIUM_COPIES_AT_ONCE, LARGE_COPIES_AT_ONCE = 8, 2
# A function that passes chunks on, and delays them to keep within a bandwidth limit.
Paced = Callable[[Iterable[bytes]], Iterable[bytes]]


def place_at_member(
    node_id: str, bodies: Collection[Body], pacing: Pacing, *, placed_on_arrival: Collection[Body]
) -> tuple[int, bool]:
    """Store the copies and pieces of bodies that a member needs before it gets their events.

    This is `store_before_events` with a bandwidth limit and a count of the sent bytes. See there
    for `placed_on_arrival` and the errors.

    Args:
        pacing: The lane's bandwidth limit.

    Returns:
        The number of bytes that were sent, and whether the member has all its copies now. The lane
        sends the events in either case, together with this flag. If the flag is False, the member
        checks for each event whether it needs the body first, and if so refuses the event for now.
    """
    sent_chunk_sizes: list[int] = []

    def paced(chunks: Iterable[bytes]) -> Iterator[bytes]:
        for chunk in pacing.paced(chunks, stopping.is_stopping):
            sent_chunk_sizes.append(len(chunk))
            yield chunk

    has_all_copies = store_before_events(
        node_id,
        bodies,
        paced,
        # `must_end` is called only for its side effect: it renews the lane's lease, its exclusive
        # right to send. The result, whether the lane's time is up, is ignored, because a transfer
        # that stopped halfway would have to begin again.
        on_wait=pacing.must_end,
        placed_on_arrival=placed_on_arrival,
    )
    return sum(sent_chunk_sizes), has_all_copies


def store_before_events(
    node_id: str,
    bodies: Collection[Body],
    paced: Paced,
    on_wait: Callable[[], object],
    placed_on_arrival: Collection[Body] = (),
) -> bool:
    """Send a member its whole copies of some bodies, and erasure-code the bodies that need it.

    Args:
        on_wait: Called about once a second while transfers run.
        placed_on_arrival: The bodies that went to their nodes as soon as they reached this region:
            those from another region, and those of writes in the modes `quorum` and `sync`. The
            member probably has them already, so it is asked before any of them is sent.

    Returns:
        Whether the member has a whole copy of each body that it should keep and has room for.
        Erasure-coded bodies do not affect the result.

    Raises:
        PeerUnreachable: The member does not answer.
        TransferInterrupted: The lane was paused, or the process stops.
    """
    # `need` has the options for `Placer`, the class that writes one body's files to their nodes.
    # - `is_accepted`: objects already refer to these bodies, so lack of room must not refuse them.
    # - `copies=2` is a minimum: path 3 logs a failure if its files are less safe than copies on two
    #   nodes. The placer still tries to store all files that the placement map asks for.
    need = planners.need_without_client(is_accepted=True, copies=2)
    # `reachable` leaves out the nodes that have failed lately, but this member is tried anyway.
    need = replace(need, reachable={*need.reachable, node_id})
    has_all_copies = True
    # Passing the (hash, size) pairs through a dict removes duplicates and keeps the order.
    distinct_bodies = list(dict(bodies).items())
    for batch in stored_bodies.batches(distinct_bodies):
        # Start path 3 in other threads, which encode this node's copies while paths 1 and 2 run.
        to_encode = [body for body in batch if _is_to_be_coded(body)]
        encoding_futures = [
            start_spreading(body, need, paced) for body in to_encode if _has_own_copy(body)
        ]
        # Path 1: medium bodies, without asking.
        to_copy = _bodies_for_member(node_id, [body for body in batch if body not in to_encode])
        probably_lacking = [body for body in to_copy if body not in placed_on_arrival]
        already_sent = _send_without_asking(node_id, probably_lacking, paced)
        # Path 2: all other whole copies, in other threads.
        copy_futures = _ask_and_start_copying(
            node_id, [body for body in to_copy if body not in already_sent], need, paced
        )
        copy_successes = _wait_for_results(copy_futures, on_wait)
        has_all_copies = has_all_copies and all(copy_successes)
        _wait_for_results(encoding_futures, on_wait)
    return has_all_copies


def _is_to_be_coded(body: Body) -> bool:
    """Return whether a body of this size is stored as erasure-coded pieces, and not as copies."""
    _, size_bytes = body
    pieces_needed_to_read = planners.data_piece_count_for(size_bytes)
    return pieces_needed_to_read > 1


def _wait_for_results[T](started: Sequence[Future[T]], on_wait: Callable[[], object]) -> list[T]:
    """Wait for futures and return their results, calling `on_wait` about once a second meanwhile.

    Raises:
        TransferInterrupted: The process stops before all futures are done.
    """
    running = set(started)
    while running and not stopping.is_stopping():
        # Do not hold a connection of the database's pool while waiting.
        database.release_connections()
        running = wait(running, POLL_SECONDS).not_done
        if running:
            on_wait()
    if running:
        raise TransferInterrupted
    return [future.result() for future in started]


def _bodies_for_member(node_id: str, bodies: Sequence[Body]) -> list[Body]:
    """Return the bodies that the placement map assigns to a member, and for which it has room.

    A full member gets the event without the body. The repair queue of the next node in the map then
    fetches the body.
    """
    room_bytes = write_room.free_bytes(node_id)
    return [
        (sha256, size_bytes)
        for sha256, size_bytes in bodies
        if size_bytes <= room_bytes and node_id in body_holders.holder_ids(sha256)
    ]


# Path 1: whole copies that are sent without asking


def _send_without_asking(node_id: str, bodies: Sequence[Body], paced: Paced) -> set[Body]:
    """Send a member the medium bodies that it probably lacks, without asking it first.

    Return the bodies that the member has stored. Most `async` writes end here, with one request for
    their whole batch. This shortcut writes just one copy, from a disk of this node. So it sends
    nothing if nodes keep several copies each, or if bodies are stored at an S3 endpoint.
    """
    medium = [(sha256, size) for sha256, size in bodies if size <= MEDIUM_BYTES_MAX]
    plan = body_holders.current_plan()
    # `plan.protection` is the operator's redundancy setting, or None. It asks for `copies` whole
    # copies on `factor` nodes; for example, 3 copies on 2 nodes.
    has_several_copies_per_node = (
        plan.protection is not None and plan.protection.copies > plan.protection.factor
    )
    if not medium or has_several_copies_per_node or settings.RS3GW_BODY_ENDPOINT:
        return set()
    # Leave out the bodies that the member has already, according to this node's database.
    known_files_by_hash = copy_counts.nodes_with([sha256 for sha256, _ in medium])
    not_on_member = [
        (sha256, size)
        for sha256, size in medium
        if node_id not in holdings.nodes_in(known_files_by_hash.get(sha256, frozenset()))
    ]
    sent = set[Body]()
    for group in _split_into_requests(not_on_member):
        writes: dict[Body, SegmentWrite] = {}
        for body in group:
            if write := _build_write_request(body, paced):
                writes[body] = write
        results = member_files.write_together(node_id, list(writes.values())) if writes else []
        # A result's `holding` lists the files of the body that the member has after the write.
        sent.update(body for body, result in zip(writes, results, strict=True) if result.holding)
    return sent


def _split_into_requests(bodies: Sequence[Body]) -> Iterator[Sequence[Body]]:
    """Split bodies into groups that each fit into one request, by their number and total size."""
    first = total_bytes = 0
    for number, (_, size_bytes) in enumerate(bodies):
        if total_bytes + size_bytes > SEGMENT_BYTES or number - first == WRITES_MAX:
            yield bodies[first:number]
            first, total_bytes = number, 0
        total_bytes += size_bytes
    yield bodies[first:]


def _build_write_request(body: Body, paced: Paced) -> SegmentWrite | None:
    """Build the request that stores a medium body on a member as a single segment.

    The bytes come from this node's copy. The result is None if that copy cannot be read.
    """
    try:
        chunks = list(paced(_read_own_copy(body)))
    except StorageError:
        return None
    sha256, size_bytes = body
    # Files travel in segments, and a medium body fits into one. `WHOLE` is the file to write, the
    # member's first whole copy. Passing the hash to `cut` marks the segment as the last.
    segment = Cutter([WHOLE], sha256, size_bytes).cut(chunks, sha256)
    # `files=None` marks the segment as the first. `Terms` tells the member how to choose a disk.
    return SegmentWrite(segment, files=None, terms=Terms(name=sha256, file_bytes=size_bytes))


# Path 2: whole copies that are sent after asking


def _ask_and_start_copying(
    node_id: str, to_copy: Sequence[Body], need: Need, paced: Paced
) -> list[Future[bool]]:
    """Ask a member which copies it lacks, and start threads that send those copies.

    The result of each future says whether the member has got all bodies of that thread.
    """
    if not to_copy:
        return []
    # Ask which files of each body this node and the member have. The call also protects those files
    # from garbage collection.
    stored_by_hash = member_files.keep_here_and_at(node_id, [sha256 for sha256, _ in to_copy])
    lacking = []
    for body in to_copy:
        sha256, _ = body
        stored = stored_by_hash[sha256]
        if missing_from(_wanted_copies(node_id, body, stored), stored):
            lacking.append(body)

    def send_one_by_one(bodies: Sequence[Body]) -> bool:
        """Send bodies one after another; return whether the member has a copy of each now."""
        # No client waits for these copies, so a placer may wait for a slow connection.
        patient_need = replace(need, is_patient=True)
        placers = {
            (sha256, size): Placer(patient_need, stored_by_hash[sha256]) for sha256, size in bodies
        }
        are_sent = [
            _copy_body_to_member(node_id, body, placer, paced) for body, placer in placers.items()
        ]
        return all(are_sent)

    medium = [(sha256, size) for sha256, size in lacking if size <= MEDIUM_BYTES_MAX]
    large = [(sha256, size) for sha256, size in lacking if size > MEDIUM_BYTES_MAX]
    started = []
    for kind, bodies_of_kind, threads_max in (
        ("medium", medium, MEDIUM_COPIES_AT_ONCE),
        ("large", large, LARGE_COPIES_AT_ONCE),
    ):
        # Deal the bodies out in turn: with two threads, the first gets the bodies 0, 2, 4, ...
        for thread_number in range(min(threads_max, len(bodies_of_kind))):
            work = partial(send_one_by_one, bodies_of_kind[thread_number::threads_max])
            # The tuple names the pool of threads that does the work.
            started.append(peer_threads.start((node_id, "COPY", kind), work))
    return started


def _wanted_copies(node_id: str, body: Body, stored: holdings.Holdings) -> Files:
    """Return the whole copies of a body that a member's lane is to store, by node ID.

    For example, the placement map wants one copy on the member, and two on different disks of this
    node, which has only its first copy so far. The result lists all three, so that one read of the
    body makes both missing copies. If this node has no copy, only the member's copies are listed.

    Args:
        stored: The files of the body that each node has already.
    """
    own_id = identity.load().node_id
    wanted_by_node = planners.copies_of(body, stored)
    nodes = [node_id, own_id] if _has_whole_copy(own_id, stored) else [node_id]
    return {node: wanted_by_node[node] for node in nodes if node in wanted_by_node}


def _has_whole_copy(node_id: str, stored: holdings.Holdings) -> bool:
    """Return whether a node's stored files include `WHOLE`, its first whole copy of the body."""
    return WHOLE in holdings.pieces_in(stored.get(node_id, ()))


def _copy_body_to_member(node_id: str, body: Body, placer: Placer, paced: Paced) -> bool:
    """Send the missing whole copies of one body; return whether the member has a copy now."""
    sha256, _ = body
    # `placer.own` is this node's ID. `placer.stored` has each node's files of the body, and grows
    # as the placer stores more. With RS3GW_BODY_ENDPOINT, bodies are kept at an S3 endpoint.
    is_on_disk = _has_whole_copy(placer.own, placer.stored) and not settings.RS3GW_BODY_ENDPOINT
    # `read_checked` takes the body from wherever it is, and verifies its hash.
    read = _read_own_copy if is_on_disk else read_checked
    try:
        placer.store_exactly(_wanted_copies(node_id, body, placer.stored), body, paced(read(body)))
    except (OSError, StorageError) as error:
        logger.info("%s has not got the body %s: %s", node_id, sha256, error)
    finally:
        # Enter any new files on this node's own disks in the database.
        placer.record_own_files()
    return _has_whole_copy(node_id, placer.stored)


# Path 3: storing the files of a body on all its nodes ("spreading")


def start_spreading(body: Body, need: Need, paced: Paced = iter) -> Future[None]:
    """Start a thread that stores a body's missing files on all its nodes, from this node's copy.

    A lane calls this to make erasure-coded pieces. `new_bodies` calls it for an uploaded part that
    only this node has, so the files may also be whole copies. Whatever fails is left to the repair
    queue. By default, `paced` does not limit the bandwidth.
    """
    return peer_threads.start(
        ("own", "SPREAD", "bodies"), partial(_store_missing_files_under_lock, body, need, paced)
    )


def _has_own_copy(body: Body) -> bool:
    """Return whether this node's database lists a whole copy of the body."""
    sha256, size_bytes = body
    return body_locations.recorded_size(sha256) == size_bytes


def _store_missing_files_under_lock(body: Body, need: Need, paced: Paced) -> None:
    """Take a body's lock and store its missing files, unless another lane has made its pieces.

    Nothing is done either if the lock stays busy, or if this node's whole copy is gone by then.
    Failures are only logged, except for `TransferInterrupted`, which is raised. So the caller does
    not learn whether the files were stored.
    """
    sha256, size_bytes = body
    lock = NamedLock(LOCK_NAME, stored_bodies.lock_name(sha256))
    # Do not hold a connection of the database's pool while waiting for the lock.
    database.release_connections()
    try:
        has_lock = lock.acquire(LOCK_SECONDS + size_bytes / BYTES_PER_SECOND_MIN)
        # `checked_codes` lists the bodies whose pieces were verified lately, and so exist already.
        if has_lock and _has_own_copy(body) and not checked_codes.among([sha256]):
            _store_missing_files(body, need, paced)
    except TransferInterrupted:
        raise
    except (OSError, StorageError) as error:
        logger.info("the files of %s are left to the queue: %s", sha256, error)
    except Exception:
        logger.exception("the files of %s were not stored", sha256)
    finally:
        # This does nothing if the lock was not acquired.
        lock.release()


def _store_missing_files(body: Body, need: Need, paced: Paced) -> None:
    """Ask the nodes which files of a body they have, and store the missing files.

    New pieces are verified while they are made. That is recorded, so that this node can drop its
    whole copy without reading the pieces back.
    """
    sha256, size_bytes = body
    # `keep` returns the nodes' files, and protects them from garbage collection.
    stored_before = member_files.keep([sha256], need.reachable)[sha256]
    placer = Placer(need, stored_before)
    try:
        placer.complete(body, lambda: paced(_read_own_copy(body)))
    finally:
        placer.record_own_files()
    # Only if no piece existed before were all pieces made, and so verified, by this call.
    if _has_pieces(placer.stored) and not _has_pieces(stored_before):
        pieces_needed_to_read = planners.data_piece_count_for(size_bytes)
        checked_codes.record({sha256: pieces_needed_to_read})


def _has_pieces(stored: holdings.Holdings) -> bool:
    """Return whether the stored files of a body include an erasure-coded piece on any node."""
    files_of_all_nodes = holdings.group_of(stored)
    return any(map(holdings.is_coded, files_of_all_nodes))


def _read_own_copy(body: Body) -> Iterator[bytes]:
    """Yield this node's whole copy of a body; raise `BodyMissing` if the copy is too short.

    The bytes are not hashed again, because each block is compared with a checksum from the time
    when the body was hashed.
    """
    sha256, size_bytes = body
    whole_body = Span(sha256, size_bytes, start=0, length=size_bytes)
    read_bytes = 0
    # `Wait.FULLY` waits for a slow disk, instead of giving up early.
    for chunk in own_copies.read_file(whole_body, Wait.FULLY):
        read_bytes += len(chunk)
        yield chunk
    if read_bytes != size_bytes:
        raise BodyMissing
