"""Fetches the bodies that this node lacks, and moves misplaced ones to other nodes.

Bodies with the fewest copies are fetched first. Many results are recorded in one transaction: a
commit syncs the disk, and one for each body would take longer than fetching it.
"""

import math
from bisect import bisect
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from itertools import accumulate

from django.conf import settings
from django.db.models import F, QuerySet

from cluster import transport
from cluster.core.node import NodeInfo
from cluster.transport import PeerError
from replication.bodies import body_reads, body_requests, region_bodies, tiered_bodies
from replication.bodies.body_holders import holder_ids
from replication.bodies.body_requests import EMPTY_INVENTORY, BodyInventory
from replication.bodies.core.body_placement import may_drop_replica
from replication.bodies.errors import TransferInterrupted
from replication.bodies.transfers import span_streams, transfer_runs
from replication.bodies.transfers.body_transfers import Pull, Transfer
from replication.bodies.transfers.region_pulls import RegionPull
from replication.jobs.turns import Turn
from replication.models import (
    DamagedBody,
    DropMark,
    HealingCount,
    HealingItem,
    HealingJob,
    ItemKind,
    JobKind,
    StorageClass,
)
from replication.repair.core.healing_schedule import retry_seconds
from replication.repair.healing import backup_fetches
from rs3gw.common import clock, identity
from rs3gw.storage import commit, rows
from rs3gw.storage.disks import blobs, body_upkeep, unused_bodies
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.errors import BodyMismatch, StorageError, StorageFull

# A batch has fewer items if they are large, or if the limit allows little.
BATCH_ITEMS_MIN, BATCH_ITEMS_MAX = 8, 2000
BATCH_BYTES = 2**30
BATCH_SECONDS = 10
ATTEMPTS_MAX = 10
POLL_SECONDS = 0.5
NO_SOURCE = "no reachable node has it"
Targets = Callable[[str], Sequence[str]]


@dataclass(frozen=True, slots=True)
class FetchOutcome:
    item: HealingItem
    problem: str | None = None


def pending_fetches() -> QuerySet[HealingItem]:
    """Return the missing bodies that have attempts left."""
    return HealingItem.objects.filter(kind=ItemKind.FETCH, attempts__lt=ATTEMPTS_MAX)


def lost_items() -> QuerySet[HealingItem]:
    """Return the bodies that no reachable node had in `ATTEMPTS_MAX` attempts."""
    return HealingItem.objects.filter(kind=ItemKind.FETCH, attempts__gte=ATTEMPTS_MAX)


def lost_body_count() -> int:
    return lost_items().count()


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
    body_reads.queue_for_healing(ItemKind.FETCH, counted)


def fetch_missing(turn: Turn[HealingJob]) -> None:
    """Fetch the bodies whose next attempt is due, until the turn is over."""
    while turn.should_continue():
        due = pending_fetches().filter(next_attempt_at__lte=clock.utcnow())
        batch = list(due.order_by("live_copies", "id")[:BATCH_ITEMS_MAX])
        if not batch:
            return
        limit = body_requests.pace_of(turn.job).bytes_per_second()
        totals = list(accumulate(item.size_bytes for item in batch))
        count = bisect(totals, min(BATCH_BYTES, limit * BATCH_SECONDS))
        _fetch_batch(turn, batch[: max(BATCH_ITEMS_MIN, count)])


def _fetch_batch(turn: Turn[HealingJob], batch: Sequence[HealingItem]) -> None:
    needed = [item for item in batch if not turn.is_halted() and _is_needed(item)]
    nodes = body_requests.reachable_peers()
    answers = body_requests.fetch_inventories(nodes, _bodies_of(needed))
    holders = {i: [n for n in nodes if i.sha256 in answers[n.node_id].present] for i in needed}
    problems = dict.fromkeys(needed, NO_SOURCE)
    if StorageClass.objects.exists():
        _fetch_from_storage_classes(turn, [item for item in needed if not holders[item]], problems)
    while not turn.is_halted():
        by_source: dict[str, list[HealingItem]] = {node.node_id: [] for node in nodes}
        for item in (item for item in problems if holders[item]):
            source = min(holders[item], key=lambda node: len(by_source[node.node_id]))
            holders[item].remove(source)
            by_source[source.node_id].append(item)
        if not any(by_source.values()):
            _fetch_from_backups(turn, problems)
            _fetch_from_regions(turn, problems)
            break
        sources = [(transport.client(n), by_source[n.node_id]) for n in nodes]
        pulls = {Pull(client, _bodies_of(items)): items for client, items in sources if items}
        _fetch(turn, pulls, problems)
    if not turn.is_halted():
        _record_outcomes(turn, [FetchOutcome(*failure) for failure in problems.items()])


def _bodies_of(items: Iterable[HealingItem]) -> list[Body]:
    return [(item.sha256, item.size_bytes) for item in items]


def _fetch_from_storage_classes(
    turn: Turn[HealingJob], items: Sequence[HealingItem], problems: dict[HealingItem, str]
) -> None:
    for item in items:
        # Those for which the turn has no time left stay due.
        del problems[item]
        if turn.should_continue():
            outcome = _fetch_from_storage_class(turn, item)
            if outcome.problem is None:
                _record_outcomes(turn, [outcome])
            else:
                problems[item] = outcome.problem


def _fetch_from_backups(turn: Turn[HealingJob], problems: dict[HealingItem, str]) -> None:
    tried = backup_fetches.fetch(turn, _bodies_of(problems)) if problems else {}
    own, stored, for_others = identity.load().node_id, [], []
    for item in [item for item in problems if item.sha256 in tried]:
        del problems[item]
        if (error := tried[item.sha256]) is None:
            stored.append(FetchOutcome(item))
        elif isinstance(error, StorageFull) and own not in holder_ids(item.sha256):
            # Queued before more nodes joined. It must not hold up the walk that makes room here.
            for_others.append(item)
        else:
            problems[item] = error.message
    _record_outcomes(turn, stored)
    if for_others:
        _delete_queue_items(for_others, is_repaired=False)


def _fetch_from_regions(turn: Turn[HealingJob], problems: dict[HealingItem, str]) -> None:
    for source in region_bodies.find(_bodies_of(problems)):
        items = [item for item in problems if item.sha256 in source.present]
        if items and not turn.is_halted():
            pull = RegionPull(source, _bodies_of(items))
            _fetch(turn, {pull: items}, problems, source.bytes_per_second)


def _is_needed(item: HealingItem) -> bool:
    """Return whether an item is still to be fetched; else delete it."""
    is_here = blobs.stored_bytes(item.sha256) is not None
    if not is_here and body_reads.is_inline(item.size_bytes):
        is_here = rows.read_inline(item.sha256) is not None
    if is_here or not unused_bodies.is_referenced(item.sha256):
        _delete_queue_items([item], is_repaired=is_here)
        return False
    return True


def _fetch(
    turn: Turn[HealingJob],
    pulls: Mapping[Pull, Sequence[HealingItem]],
    problems: dict[HealingItem, str],
    peer_bytes_per_second: float = math.inf,
) -> None:
    """Fetch items from several nodes at once; remove those that arrive from `problems`."""
    by_hash = {item.sha256: item for item in problems}

    def record(stored: Sequence[Body]) -> None:
        _record_outcomes(turn, [FetchOutcome(by_hash[sha256]) for sha256, _ in stored])
        for sha256, _ in stored:
            del problems[by_hash[sha256]]

    _run_transfers(turn, list(pulls), record, peer_bytes_per_second)
    for pull, items in pulls.items():
        for item in (item for item in items if item in problems):
            failure = pull.failed.get(item.sha256)
            problems[item] = f"{pull.client.name} {failure}" if failure else _error_text(pull)


def _run_transfers(
    turn: Turn[HealingJob],
    transfers: Sequence[Transfer],
    record: Callable[[Sequence[Body]], None],
    peer_bytes_per_second: float = math.inf,
) -> None:
    """Run transfers within the job's limit, and `record` now and then what has arrived."""
    recorded_at = clock.monotonic()

    def record_stored() -> None:
        if stored := [body for transfer in transfers for body in transfer.take_stored()]:
            record(stored)

    def must_end() -> bool:
        nonlocal recorded_at
        if clock.monotonic() - recorded_at >= POLL_SECONDS:
            record_stored()
            recorded_at = clock.monotonic()
        return turn.is_halted()

    pace = body_requests.pace_of(turn.job)

    def lowest_limit() -> float:
        return min(pace.bytes_per_second(), peer_bytes_per_second)

    transfer_runs.run(transfers, replace(pace.pacing(must_end), bytes_per_second=lowest_limit))
    record_stored()


def _error_text(transfer: Transfer) -> str:
    """Return what has ended a transfer; raise an error that nobody expects."""
    if isinstance(transfer.error, PeerError | StorageError):
        return transfer.error.message
    if transfer.error is None or isinstance(transfer.error, TransferInterrupted):
        return ""
    raise transfer.error


def _fetch_from_storage_class(turn: Turn[HealingJob], item: HealingItem) -> FetchOutcome:
    """Fetch a body that no node has from a storage class."""
    chunks = tiered_bodies.read(item.sha256, item.size_bytes, 0, item.size_bytes)
    try:
        span_streams.store_whole(item.sha256, body_requests.pace.paced(chunks, turn.is_halted))
    except BodyMismatch:
        return FetchOutcome(item, NO_SOURCE)
    except StorageError as error:
        return FetchOutcome(item, error.message)
    return FetchOutcome(item)


def _record_outcomes(turn: Turn[HealingJob], outcomes: Sequence[FetchOutcome]) -> None:
    if not outcomes:
        return
    fetched = [outcome.item for outcome in outcomes if outcome.problem is None]
    size_bytes = sum(item.size_bytes for item in fetched)

    def write() -> None:
        for outcome in outcomes:
            if outcome.problem is not None:
                _schedule_retry(outcome)
        if fetched:
            _delete_queue_items(fetched, is_repaired=True)
            add_to_counter("fetched", len(fetched), size_bytes)

    commit.run(write)
    turn.job.moved_bodies += len(fetched)
    turn.job.moved_bytes += size_bytes
    if fetched and turn.job.kind == JobKind.REFILL:
        _show_refill_progress(turn, len(fetched), size_bytes)
    for outcome in outcomes:
        if outcome.problem:
            turn.set_error(f"{outcome.item.sha256[:16]}…: {outcome.problem}")


def _show_refill_progress(turn: Turn[HealingJob], count: int, size_bytes: int) -> None:
    """A batch from another region may take hours, and may follow passes that found no source."""
    turn.job.done_bodies += count
    turn.job.done_bytes += size_bytes
    turn.job.phase = min(turn.job.phase, 1)
    turn.set_error("")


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
    if send_to_targets(turn, misplaced, nodes, holder_ids, sent.update):
        _drop_surplus_replicas(turn, misplaced, sent)


def send_to_targets(
    turn: Turn[HealingJob],
    to_send: Sequence[Body],
    nodes: Mapping[str, NodeInfo],
    targets: Targets,
    on_sent: Callable[[Sequence[Body]], None] = lambda _: None,
) -> bool:
    """Send each body to those of its targets that lack it; return whether all of it was done.

    `targets` returns the nodes that should have a body, by its hash. Only those in `nodes` are
    asked.
    """
    answers = fetch_target_inventories(to_send, nodes, targets)
    if silent := sorted(name for name, answer in answers.items() if answer is EMPTY_INVENTORY):
        # It would not check a copy that it has, and sending one counts as a check.
        turn.set_error(f"{silent[0]} does not answer which bodies it has.")
        return False
    lacking: dict[str, list[Body]] = {}
    for body in to_send:
        for node_id in nodes.keys() & targets(body[0]):
            if body[0] not in answers[node_id].present:
                lacking.setdefault(node_id, []).append(body)
    pushes = [body_requests.push_to(nodes[node_id], some) for node_id, some in lacking.items()]

    def record(stored: Sequence[Body]) -> None:
        size_bytes = sum(size for _, size in stored)
        on_sent(stored)
        add_to_counter("sent", len(stored), size_bytes)
        turn.job.moved_bodies += len(stored)
        turn.job.moved_bytes += size_bytes

    _run_transfers(turn, pushes, record)
    for push in pushes:
        if problem := _error_text(push):
            turn.set_error(f"{push.client.name} did not accept bodies: {problem}")
    return all(push.error is None for push in pushes)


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
