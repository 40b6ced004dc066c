"""Fetches the bodies that this node lacks, and moves misplaced ones to other nodes.

Bodies with the fewest copies are fetched first. A few threads read from other nodes into files, and
the thread that runs the job records many results in one transaction: a
commit syncs the disk, and one for each body would take longer than fetching it.
"""

import threading
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from dataclasses import dataclass
from datetime import timedelta
from functools import partial

from django.conf import settings
from django.db.models import F, QuerySet

from cluster.core.node import NodeInfo
from cluster.transport import PeerError
from replication.jobs.turns import Turn
from replication.log import bodies, tiered_bodies
from replication.log.body_holders import holder_ids
from replication.log.core.body_placement import may_drop_replica
from replication.log.sending.throttling import TransferInterrupted
from replication.models import (
    DamagedBody,
    DropMark,
    HealingCount,
    HealingItem,
    HealingJob,
    ItemKind,
    StorageClass,
)
from replication.repair.core.healing_schedule import retry_seconds
from replication.repair.healing import body_requests
from replication.repair.healing.body_requests import EMPTY_INVENTORY, BodyInventory
from rs3gw.common import clock, database, identity
from rs3gw.storage import blobs, body_upkeep, commit, rows, unused_bodies
from rs3gw.storage.disks import disk_list
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.errors import StorageError

BATCH_ITEMS = 32
WORKERS = 4
PER_SOURCE_MAX = 2
ATTEMPTS_MAX = 10
POLL_SECONDS = 0.5
NO_SOURCE = "no reachable node has it"
Targets = Callable[[str], Sequence[str]]
# At most `PER_SOURCE_MAX` transfers from one node at a time.
Slots = Mapping[str, threading.Semaphore]


@dataclass(frozen=True, slots=True)
class FetchOutcome:
    item: HealingItem
    staged: blobs.StagedBody | None = None
    problem: str = ""


def pending_fetches() -> QuerySet[HealingItem]:
    """Return the missing bodies that have attempts left."""
    return HealingItem.objects.filter(kind=ItemKind.FETCH, attempts__lt=ATTEMPTS_MAX)


def lost_body_count() -> int:
    """Return how many bodies no reachable node had in `ATTEMPTS_MAX` attempts."""
    return HealingItem.objects.filter(kind=ItemKind.FETCH, attempts__gte=ATTEMPTS_MAX).count()


def add_to_counter(name: str, bodies: int, size_bytes: int) -> None:
    """Add to a counter of this node, which outlives its jobs."""
    HealingCount.objects.get_or_create(name=name)
    HealingCount.objects.filter(name=name).update(
        bodies=F("bodies") + bodies, size_bytes=F("size_bytes") + size_bytes
    )


def queue_missing(lacking: Sequence[Body], *, is_urgent: bool) -> None:
    """Queue bodies for fetching; with `is_urgent`, only those with at most one copy elsewhere."""
    answers = body_requests.fetch_inventories(body_requests.reachable_peers(), lacking)
    counted = []
    for sha256, size_bytes in lacking:
        copies = sum(sha256 in answer.present for answer in answers.values())
        if copies <= 1 or not is_urgent:
            counted.append((sha256, size_bytes, copies))
    bodies.queue_for_healing(ItemKind.FETCH, counted)


def fetch_missing(turn: Turn[HealingJob]) -> None:
    """Fetch the bodies whose next attempt is due, until the turn is over."""
    while turn.should_continue():
        due = pending_fetches().filter(next_attempt_at__lte=clock.utcnow())
        batch = list(due.order_by("live_copies", "id")[:BATCH_ITEMS])
        if not batch:
            return
        _fetch_batch(turn, batch)


def _fetch_batch(turn: Turn[HealingJob], batch: Sequence[HealingItem]) -> None:
    needed = [item for item in batch if _is_needed(item)]
    nodes = body_requests.reachable_peers()
    answers = body_requests.fetch_inventories(
        nodes, [(item.sha256, item.size_bytes) for item in needed]
    )
    if StorageClass.objects.exists():
        at_nodes = {sha256 for answer in answers.values() for sha256 in answer.present}
        for item in needed:
            if item.sha256 not in at_nodes and turn.should_continue():
                _record_outcomes(turn, [_fetch_from_storage_class(turn, item)])
        needed = [item for item in needed if item.sha256 in at_nodes]
    # The other nodes probably have as many disks as this one.
    disks = sum(disk.takes_writes for disk in disk_list.all_disks())
    slots = {node.node_id: threading.Semaphore(max(PER_SOURCE_MAX, disks // 2)) for node in nodes}
    halted = threading.Event()
    paced = partial(body_requests.pace_of(turn.job).paced, is_halted=halted.is_set)
    outcomes: list[FetchOutcome] = []
    with ThreadPoolExecutor(max(WORKERS, disks), thread_name_prefix="heal") as pool:
        running: set[Future[FetchOutcome]] = set()
        for item in needed:
            holders = [n for n in nodes if item.sha256 in answers[n.node_id].present]
            running.add(pool.submit(_fetch, item, holders, slots, paced))
        recorded_at = clock.monotonic()
        while running:
            done, running = wait(running, timeout=POLL_SECONDS, return_when="FIRST_COMPLETED")
            outcomes += [future.result() for future in done]
            if outcomes and (not running or clock.monotonic() - recorded_at >= POLL_SECONDS):
                _record_outcomes(turn, outcomes)
                outcomes, recorded_at = [], clock.monotonic()
            if turn.is_halted():
                halted.set()


def _is_needed(item: HealingItem) -> bool:
    """Return whether an item is still to be fetched; else delete it."""
    is_here = blobs.stored_bytes(item.sha256) is not None
    if not is_here and bodies.is_inline(item.size_bytes):
        is_here = rows.read_inline(item.sha256) is not None
    if is_here or not unused_bodies.is_referenced(item.sha256):
        _delete_queue_items([item], is_repaired=is_here)
        return False
    return True


def _fetch(
    item: HealingItem, holders: Sequence[NodeInfo], slots: Slots, paced: body_requests.Paced
) -> FetchOutcome:
    """Try the nodes that have a body, one after the other; runs in a thread of its own."""
    problem = NO_SOURCE
    for node in holders:
        with slots[node.node_id]:
            try:
                staged = body_requests.fetch(node, item.sha256, item.size_bytes, paced)
                if staged is not None:
                    staged.install()
                    return FetchOutcome(item, staged)
            except TransferInterrupted:
                return FetchOutcome(item, problem="halted")
            except PeerError as error:
                problem = error.message
                continue
            except StorageError as error:
                return FetchOutcome(item, problem=error.message)
            finally:
                database.release_connections()
        problem = f"{node.node_id} sent bytes that do not match the hash"
    return FetchOutcome(item, problem=problem)


def _fetch_from_storage_class(turn: Turn[HealingJob], item: HealingItem) -> FetchOutcome:
    """Fetch a body that no node has from a storage class."""
    chunks = tiered_bodies.read(item.sha256, item.size_bytes, 0, item.size_bytes)
    try:
        staged = blobs.stage_raw(body_requests.pace.paced(chunks, turn.is_halted))
        if staged.sha256_hex != item.sha256:
            staged.discard()
            return FetchOutcome(item, problem=NO_SOURCE)
        staged.install()
    except StorageError as error:
        return FetchOutcome(item, problem=error.message)
    return FetchOutcome(item, staged)


def _record_outcomes(turn: Turn[HealingJob], outcomes: Sequence[FetchOutcome]) -> None:
    fetched = [outcome.item for outcome in outcomes if outcome.staged is not None]
    size_bytes = sum(item.size_bytes for item in fetched)

    def write() -> None:
        for outcome in outcomes:
            if outcome.staged is None:
                _schedule_retry(outcome)
            elif outcome.staged.inline is not None:
                rows.upsert_inline(outcome.item.sha256, outcome.staged.inline)
        if fetched:
            _delete_queue_items(fetched, is_repaired=True)
            add_to_counter("fetched", len(fetched), size_bytes)

    commit.run(write)
    turn.job.moved_bodies += len(fetched)
    turn.job.moved_bytes += size_bytes
    for outcome in outcomes:
        if outcome.problem:
            turn.set_error(f"{outcome.item.sha256[:16]}…: {outcome.problem}")


def _schedule_retry(outcome: FetchOutcome) -> None:
    """Schedule the retry of an item, with backoff."""
    attempts = outcome.item.attempts + 1
    HealingItem.objects.filter(pk=outcome.item.pk).update(
        attempts=attempts,
        next_attempt_at=clock.utcnow() + timedelta(seconds=retry_seconds(attempts)),
        last_error=outcome.problem,
    )


def _delete_queue_items(items: Sequence[HealingItem], *, is_repaired: bool) -> None:
    HealingItem.objects.filter(pk__in=[item.pk for item in items]).delete()
    if is_repaired:
        names = [item.sha256 for item in items]
        open_rows = DamagedBody.objects.filter(sha256__in=names, repaired_at__isnull=True)
        open_rows.update(repaired_at=clock.utcnow())


def move_misplaced(turn: Turn[HealingJob], misplaced: Sequence[Body]) -> None:
    """Send bodies to the nodes where they belong, and delete them here.

    A body stays here while fewer than `RS3GW_REPLICATION_FACTOR` of those nodes say that they have
    it, while none of their copies matches its hash, if it arrived within `RS3GW_BLOB_GRACE`, and if
    it is a part of an open upload.
    """
    nodes = {node.node_id: node for node in body_requests.reachable_peers()}
    sent: set[Body] = set()
    if send_to_targets(turn, misplaced, nodes, holder_ids, sent.add):
        _drop_surplus_replicas(turn, misplaced, sent)


def send_to_targets(
    turn: Turn[HealingJob],
    to_send: Sequence[Body],
    nodes: Mapping[str, NodeInfo],
    targets: Targets,
    on_sent: Callable[[Body], None] = lambda _: None,
) -> bool:
    """Send each body to those of its targets that lack it; return whether all of it was done.

    `targets` returns the nodes that should have a body, by its hash. Only those in `nodes` are
    asked.
    """
    answers = fetch_target_inventories(to_send, nodes, targets)
    own = identity.load().node_id
    return all(
        _send(turn, nodes[node_id], body, on_sent)
        for body in to_send
        for node_id in targets(body[0])
        if node_id != own
        and node_id in nodes
        and body[0] not in answers.get(node_id, EMPTY_INVENTORY).present
    )


def fetch_target_inventories(
    to_ask: Sequence[Body], nodes: Mapping[str, NodeInfo], targets: Targets
) -> dict[str, BodyInventory]:
    """Ask the targets of each body whether they have it; only those in `nodes` are asked."""
    wanted: dict[str, list[Body]] = {}
    for body in to_ask:
        for node_id in targets(body[0]):
            if node_id in nodes:
                wanted.setdefault(node_id, []).append(body)
    return {
        node_id: body_requests.fetch_inventory(nodes[node_id], bodies)
        for node_id, bodies in wanted.items()
    }


def _send(
    turn: Turn[HealingJob], node: NodeInfo, body: Body, on_sent: Callable[[Body], None]
) -> bool:
    if turn.is_halted():
        return False
    try:
        is_sent = body_requests.send(node, *body, turn.is_halted)
    except TransferInterrupted:
        return False
    except PeerError as error:
        turn.set_error(f"{node.node_id} did not accept {body[0][:16]}…: {error.message}")
        return False
    if is_sent:
        on_sent(body)
        add_to_counter("sent", 1, body[1])
        turn.job.moved_bodies += 1
        turn.job.moved_bytes += body[1]
    return True


def _drop_surplus_replicas(
    turn: Turn[HealingJob], misplaced: Sequence[Body], sent: set[Body]
) -> None:
    """Delete the bodies that enough other nodes have; they have checked those just `sent`.

    Two nodes must not delete the last two copies because each has counted on the other. So this
    node marks its copies, and from then on does not say that it holds them, before it asks.
    """
    names = [sha256 for sha256, _ in misplaced]
    DropMark.objects.all().delete()
    marks = [DropMark(sha256=sha256, marked_at=clock.utcnow()) for sha256 in names]
    commit.run(lambda: DropMark.objects.bulk_create(marks))
    try:
        nodes = {node.node_id: node for node in body_requests.reachable_peers()}
        answers = fetch_target_inventories(misplaced, nodes, holder_ids)
        for body in misplaced:
            if turn.is_halted():
                return
            sha256, size_bytes = body
            holders = [nodes[n] for n, answer in answers.items() if sha256 in answer.held]
            if _drop_replica(turn, body, holders, is_checked=body in sent):
                add_to_counter("dropped", 1, size_bytes)
                turn.job.dropped_bodies += 1
                turn.job.dropped_bytes += size_bytes
    finally:
        DropMark.objects.filter(sha256__in=names).delete()


def _drop_replica(
    turn: Turn[HealingJob], body: Body, holders: Sequence[NodeInfo], *, is_checked: bool
) -> bool:
    sha256, cutoff = body[0], clock.now() - settings.RS3GW_BLOB_GRACE_SECONDS
    status = blobs.file_status(sha256)
    if not _is_surplus(sha256, holders) or (status and status.st_mtime >= cutoff):
        return False
    # The holders have compared only its size.
    if is_checked or any(body_requests.has_intact_copy(n, body, turn.is_halted) for n in holders):
        # The members may have changed during a long read.
        return _is_surplus(sha256, holders) and body_upkeep.drop(sha256, older_than=cutoff)
    if not turn.is_halted():
        turn.set_error(f"{sha256[:16]}… stays here: no holder has sent an intact copy. Scrub them.")
    return False


def _is_surplus(sha256: str, holders: Sequence[NodeInfo]) -> bool:
    return may_drop_replica(
        own=identity.load().node_id,
        holder_ids=holder_ids(sha256),
        confirmed=[node.node_id for node in holders],
        replication_factor=settings.RS3GW_REPLICATION_FACTOR,
    )
