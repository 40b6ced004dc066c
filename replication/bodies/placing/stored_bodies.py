"""Completes the files of bodies that the region has already, from those that exist."""

import logging
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from concurrent.futures import Future, wait
from contextlib import suppress
from functools import partial

from cluster import selectors as cluster_selectors
from cluster.rpc import peer_threads
from replication.bodies import checked_codes
from replication.bodies.core import holdings
from replication.bodies.core.body_spans import Span
from replication.bodies.core.write_plans import Obstacles, WritePlanner
from replication.bodies.errors import TransferInterrupted
from replication.bodies.placing import member_files, planners
from replication.bodies.placing.file_endpoints import KEPT_BODIES_MAX
from replication.bodies.placing.file_stream import BYTES_PER_SECOND_MIN, overdue_seconds
from replication.bodies.placing.member_files import Found
from replication.bodies.placing.placer import Placer
from replication.bodies.placing.planners import Need
from replication.bodies.sources import own_copies
from replication.models import RegionBody
from rs3gw.common import database, stopping
from rs3gw.common.named_locks import NamedLock
from rs3gw.storage.core import pieces
from rs3gw.storage.disks import body_locations
from rs3gw.storage.disks.body_folders import Wait
from rs3gw.storage.disks.body_locations import LOCK_NAME, Body
from rs3gw.storage.disks.body_references import is_referenced
from rs3gw.storage.errors import BodyMissing, StorageError

logger = logging.getLogger(__name__)
LOCK_SECONDS = 30.0
POLL_SECONDS = 1.0
_THREADS = ("own", "SPREAD", "asynchronous writes")
Paced = Callable[[Iterable[bytes]], Iterable[bytes]]


def lock_name(sha256: str) -> str:
    """Return the name of the lock that is held to make, move or drop a body's files here."""
    return f"step {sha256}"


def make_safe(bodies: Sequence[Body], need: Need) -> None:
    """Let bodies that a new object shares have the files that a write of them would wait for.

    Raises:
        StorageError: As `Placer.complete` does.
    """
    for some in _batches(bodies):
        plans = {name: planners.for_body(name, size, need, Obstacles()) for name, size in some}

        def are_safe(found: Found, plans: dict[str, WritePlanner] = plans) -> bool:
            return all(planner.is_safe(found[name]) for name, planner in plans.items())

        # By then, others could have stood in for a holder that hangs.
        seconds_max = overdue_seconds(sum(size_bytes for _, size_bytes in some))
        found = member_files.keep(list(plans), need.reachable, are_safe, seconds_max)
        for body in (body for body in some if not plans[body[0]].is_safe(found[body[0]])):
            placer = Placer(need, found[body[0]])
            try:
                placer.complete(body, partial(placer.read_stored, body))
            finally:
                placer.record_own_files()


def coded_and_kept(bodies: Collection[Body]) -> set[str]:
    """Return those bodies of another region that are to be coded, and need not be sent again.

    The pieces of a deleted object do not count: to know its hash gives no right to its bytes.
    """
    coded = [body for body in bodies if planners.code_for(body[1]) > 1]
    kept, members = set[str](), [node.node_id for node in cluster_selectors.routable()]
    for some in _batches(coded):
        names = [name for name, _ in some]
        used = RegionBody.objects.filter(pk__in=names, had_object=True).values_list("pk", flat=True)
        asked = sorted({*names} - {name for name in used if not is_referenced(name)})
        found = member_files.keep(asked, members, lambda f: all(map(_is_readable, f.values())))
        kept.update(name for name, held in found.items() if _is_readable(held))
    return kept


def _is_readable(held: holdings.Holdings) -> bool:
    return pieces.are_enough(piece for own in held.values() for piece in holdings.pieces_in(own))


def _batches(bodies: Sequence[Body]) -> Iterator[Sequence[Body]]:
    for first in range(0, len(bodies), KEPT_BODIES_MAX):
        yield bodies[first : first + KEPT_BODIES_MAX]


def spread_own_copies(
    bodies: Iterable[Body], need: Need, paced: Paced = iter, on_wait: Callable[[], object] = bool
) -> None:
    """Store the other files of asynchronous writes, of which this node has the only copy.

    What fails is left to the queue.

    Args:
        on_wait: Called about once a second.
    """
    running = {
        start_spreading(body, need, paced) for body in dict(bodies).items() if _is_here(body)
    }
    while running and not stopping.is_stopping():
        database.release_connections()
        running = wait(running, POLL_SECONDS).not_done
        if running:
            on_wait()
    if running:
        raise TransferInterrupted


def start_spreading(body: Body, need: Need, paced: Paced = iter) -> Future[None]:
    """Like `spread_own_copies`, for one body and without waiting."""
    return peer_threads.start(_THREADS, partial(_spread_own_copy, body, need, paced))


def _is_here(body: Body) -> bool:
    return body_locations.recorded_size(body[0]) == body[1]


def _spread_own_copy(body: Body, need: Need, paced: Paced) -> None:
    sha256, lock = body[0], NamedLock(LOCK_NAME, lock_name(body[0]))
    database.release_connections()
    try:
        # The lane to each member comes here, and the first does the work.
        is_ours = lock.acquire(LOCK_SECONDS + body[1] / BYTES_PER_SECOND_MIN)
        if is_ours and _is_here(body) and not checked_codes.among([sha256]):
            with suppress(TransferInterrupted):
                _spread(body, need, paced)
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
