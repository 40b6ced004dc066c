"""The workers that carry out the items of the queue.

A disk gets a thread for each kind of work that is due, and so does each disk of a member from which
this node fetches. So a slow disk delays only its own files, and neither a long read nor a speed
limit delays another kind.
"""

import itertools
import logging
from collections.abc import Callable
from concurrent.futures import Future
from datetime import datetime, timedelta
from functools import partial

from cluster import selectors as cluster_selectors
from cluster.core.node import Lifecycle
from cluster.rpc import peer_threads
from replication.models import ItemKind
from replication.repair.healing import queue_jobs
from rs3gw.bodies import body_queue
from rs3gw.bodies.census.rounds import try_lock
from rs3gw.bodies.sources import member_disks
from rs3gw.bodies.steps import (
    checks,
    coding,
    deletes,
    drops,
    failed_disk_files,
    fetches,
    moves,
    sends,
)
from rs3gw.common import clock, process_state, stopping
from rs3gw.common.background_tasks import run_records
from rs3gw.common.background_tasks.declarations import background_thread
from rs3gw.common.background_tasks.error_summary import summarize
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.logs import request_ids
from rs3gw.storage.disks import body_locations, disk_priority
from rs3gw.storage.disks.body_folders import working_folders

logger = logging.getLogger(__name__)
WORKERS = background_thread(
    "replication.disk_workers",
    "Fetch, send, check, move and delete the files of each disk.",
    hangs_after_seconds=6 * 3600,
)
STEPS = {
    ItemKind.CHECK: checks.read,
    ItemKind.DELETE: deletes.run,
    ItemKind.DROP: drops.run,
    ItemKind.MOVE: moves.run,
    ItemKind.STAT: checks.stat,
    ItemKind.FETCH: fetches.run,
    ItemKind.SEND: sends.run,
    ItemKind.FORGET: failed_disk_files.forget,
}
# These belong to no disk of this node.
TRANSFER_KINDS = (ItemKind.FETCH, ItemKind.SEND, ItemKind.FORGET)
RUN_SECONDS_MAX = 600.0
RETRY_SECONDS = 30.0
# Drops and deletes that are this late no longer step back: they must keep up with the writers.
LATE_SECONDS = 10.0

_started: dict[str, Future[None]] = process_state.resettable({})


def _disk_ids() -> tuple[str, ...]:
    return (*(folder.id for folder in working_folders()), body_locations.ENDPOINT_ID)


def _due_times(own_disks: tuple[str, ...]) -> dict[tuple[str, str], datetime]:
    return body_queue.due_times(list(STEPS), [*own_disks, *body_queue.fetch_sources()])


_cached_due_times = cached_while_quiet(_due_times)


def start_due() -> datetime | None:
    """Start the workers that have work, without waiting; return when the first item is due."""
    times, now = _cached_due_times(_disk_ids()), clock.utcnow()
    for (kind, disk), moment in times.items():
        if moment <= now:
            start(f"{kind} {disk}", partial(work_on, disk, ItemKind(kind)))
    return min(times.values(), default=None)


def start(name: str, work: Callable[[], object]) -> Future[None]:
    """Begin work in a thread of its own, unless that of the same name still runs."""

    def run() -> None:
        request_ids.begin(task=WORKERS.name)
        try:
            run_records.run(WORKERS, work, name)
        except Exception:
            logger.exception("the worker '%s' failed", name)

    if name not in _started or _started[name].done():
        _started[name] = peer_threads.start((name, "", ""), run)
    return _started[name]


def work_on_all() -> None:
    """Carry out what is due on each disk, in this thread."""
    for kind, disk in sorted(_due_times(_disk_ids())):
        work_on(disk, ItemKind(kind))
    # Fetches have got their sources only now.
    for source in body_queue.fetch_sources():
        work_on(source, ItemKind.FETCH)


def work_on(disk: str, kind: ItemKind, seconds_max: float = RUN_SECONDS_MAX) -> None:
    ends_at, turns = clock.monotonic() + seconds_max, itertools.count()
    # Backups and regions may be far away.
    limit = member_disks.BODIES_MAX if disk == fetches.OTHER_SOURCES else body_queue.BATCH_ROWS
    with try_lock(f"{kind} {disk}") as is_ours:
        while is_ours and clock.monotonic() < ends_at and _may_work(disk, kind):
            is_coding = disk == coding.WORKER
            items = (
                coding.next_items(next(turns)) if is_coding else body_queue.due(kind, disk, limit)
            )
            if not items:
                return
            if queue_jobs.needs_repair_job(items):
                queue_jobs.start_repair(disk)
                continue
            try:
                with disk_priority.behind_clients(applies=not _is_urgent(disk, kind, items[0].job)):
                    STEPS[kind](items)
            except Exception as error:
                # The items behind these get their turn.
                body_queue.postpone(items, RETRY_SECONDS, summarize(error))
                raise


def is_member() -> bool:
    return cluster_selectors.self_info().lifecycle in {Lifecycle.ACTIVE, Lifecycle.LEAVING}


def _may_work(disk: str, kind: ItemKind) -> bool:
    if stopping.is_stopping():
        return False
    if kind in TRANSFER_KINDS:
        return is_member()
    return disk in _disk_ids() and (kind != ItemKind.MOVE or moves.may_move_from(disk))


def _is_urgent(disk: str, kind: ItemKind, job: int) -> bool:
    if disk == coding.WORKER:
        return not job and coding.has_overdue_writes()
    if kind not in (ItemKind.DELETE, ItemKind.DROP):
        return kind == ItemKind.CHECK
    late = clock.utcnow() - timedelta(seconds=LATE_SECONDS)
    return any(moment < late for moment in body_queue.due_times([kind], [disk]).values())
