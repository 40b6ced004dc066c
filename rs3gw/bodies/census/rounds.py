"""Runs the census, in one process of the node at a time."""

import logging
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager

from cluster.errors import PeerError
from replication.models import JobKind
from rs3gw.bodies.body_queue import NO_JOB
from rs3gw.bodies.census import recording, table_reports
from rs3gw.bodies.census.body_states import View
from rs3gw.bodies.core.body_facts import Step
from rs3gw.bodies.core.holdings import Report
from rs3gw.common import database
from rs3gw.common.named_locks import NamedLock
from rs3gw.storage import commit
from rs3gw.storage.disks.body_locations import LOCK_NAME

logger = logging.getLogger(__name__)

PAGE_ROWS = 4000
_CHANGES = "SELECT id, sha256, job FROM replication_bodychange ORDER BY id LIMIT %s"
# Not by range: on PostgreSQL, a row with a lower ID may be committed later.
_DELETE = "DELETE FROM replication_bodychange WHERE id = %s"


@contextmanager
def try_lock(name: str = "census") -> Iterator[bool]:
    """Yield whether no other thread or process of this node is doing the work of that name."""
    lock = NamedLock(LOCK_NAME, name)
    try:
        yield lock.acquire()
    finally:
        lock.release()


def has_changes() -> bool:
    return bool(database.fetch_all(_CHANGES, (1,)) or table_reports.unread_tables())


def take_changes(view: View, finished: set[str]) -> bool:
    """Look at the next changes of this node and of the members; return whether more are waiting.

    Args:
        finished: The members that are not to be asked again in this round; it is added to.
    """
    readings = _read_tables(finished)
    reported: dict[str, dict[str, Report]] = defaultdict(dict)
    for reading in readings:
        for name, report in reading.sizes.items():
            reported[name][reading.table.node_id] = report
    changes, jobs = database.fetch_all(_CHANGES, (PAGE_ROWS,)), dict.fromkeys(reported, NO_JOB)
    for _, name, job in changes:
        jobs[name] = job or jobs.get(name, NO_JOB)
    drain = view.jobs.get((JobKind.DRAIN, ""))
    if drain and view.region.members[view.region.own].is_leaving:
        # The sweep of the leave may have passed these already.
        unsent = {name: jobs.pop(name) for _, name, _ in changes if jobs.get(name, drain) != drain}
        recording.count_and_queue(unsent, view, reported=reported, requested=Step.SEND)
    recording.count_and_queue(jobs, view, reported=reported)

    def save_positions() -> None:
        database.execute_many(_DELETE, [(change_id,) for change_id, _, _ in changes])
        for reading in readings:
            reading.save()

    if changes or readings:
        commit.run(save_positions)
    return len(changes) == PAGE_ROWS or any(one.table.node_id not in finished for one in readings)


def _read_tables(finished: set[str]) -> list[table_reports.Reading]:
    readings = []
    for table, node in table_reports.unread_tables(finished):
        try:
            readings.append(table_reports.read_next(table, node))
        except PeerError as error:
            logger.debug("the table of %s was not read: %s", table.node_id, error.message)
            finished.add(table.node_id)
            continue
        status = readings[-1].status
        if table.read_to is None and (status is None or table.position >= status["position"]):
            finished.add(table.node_id)
    return readings
