"""The health of this node's bodies."""

from collections import Counter
from dataclasses import dataclass
from typing import NamedTuple

from django.db.models import QuerySet

from replication.models import (
    DamagedBody,
    HealingCount,
    HealingJob,
    JobKind,
    JobState,
)
from replication.repair.core import plan_texts
from replication.repair.healing import disk_reports
from rs3gw.bodies import body_holders, body_queue
from rs3gw.bodies.body_holders import current_plan, current_violations
from rs3gw.bodies.core.body_placement import Load
from rs3gw.bodies.core.copy_tally import wanted_copies
from rs3gw.common import database
from rs3gw.common.cache import Expiring
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.prepared_query import prepared

COUNTS = ("fetched", "sent", "dropped", "scrubbed", "damaged")
# A longer queue is counted once a minute.
FRESH_ITEMS_MAX = 5000
LONG_QUEUE_SECONDS = 60.0
# A fetch that is no job's yet, and that no error has asked for, is of a body that is just arriving.
_IS_REPAIR = "job <> 0 OR attempts > 0"
# With a protection goal, fetches also code bodies; an audit does so after the goal has changed.
_IS_PIECE_REPAIR = (
    "live_copies < {copies} AND (attempts > 0 OR live_copies = 0 AND job <> 0 "
    "OR job IN (SELECT id FROM replication_healingjob WHERE kind <> 'audit'))"
)
_QUEUED = (
    "SELECT COUNT(*), COUNT(*) FILTER (WHERE is_missing), "
    "SUM(size_bytes) FILTER (WHERE is_missing), "
    "COUNT(*) FILTER (WHERE is_missing AND attempts = 0 AND live_copies >= %s), "
    "COUNT(*) FILTER (WHERE is_missing AND attempts >= %s OR damaged_files IS NOT NULL), "
    "COUNT(*) FILTER (WHERE kind = 'check') "
    "FROM (SELECT kind, size_bytes, attempts, live_copies, damaged_files, "
    "kind = 'fetch' AND (is_requested OR {is_repair}) AS is_missing "
    "FROM replication_healingitem WHERE kind IN ('check', 'fetch') LIMIT %s) queued"
)
_DAMAGED = (
    "SELECT COUNT(*) - COUNT(entry_row), COUNT(entry_row) FROM replication_damagedbody "
    "WHERE repaired_at IS NULL AND is_needed"
)
_last_scrub_end = prepared(
    HealingJob.objects.filter(kind=JobKind.SCRUB, state=JobState.DONE)
    .order_by("-id")
    .values_list("finished_at", flat=True)[:1]
)


class _Queued(NamedTuple):
    items: int
    missing: int
    missing_bytes: int
    moving: int
    lost: int
    suspects: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Summary:
    """The health of this node's bodies.

    Attributes:
        violations: The placement requirements that are not met, as sentences.
        withheld: Why the copies of failed members are not rebuilt; "" if nothing prevents it.
        given_up: Members whose copies are rebuilt on others.
        missing: Bodies that this node should have and lacks, as far as it knows.
        moving: Missing bodies that have all their copies on other nodes.
        lost: Missing or damaged bodies that no reachable node has.
        suspects: Bodies that wait for a checksum test because their size was wrong.
        damaged: Damaged bodies without a good copy here yet.
        damaged_entries: Damaged entries of the index without a good copy here yet.
    """

    violations: tuple[str, ...]
    withheld: str
    given_up: tuple[str, ...]
    missing: Load
    moving: int
    lost: int
    suspects: int
    damaged: int
    damaged_entries: int


def summary() -> Summary:
    plan = current_plan()
    queued = _count_queue(FRESH_ITEMS_MAX)
    if queued.items == FRESH_ITEMS_MAX:
        queued = _long_queue.get()
    damaged, damaged_entries = database.fetch_all(_DAMAGED, ())[0]
    return Summary(
        violations=plan_texts.unmet(plan) if plan.protection else current_violations(),
        withheld=plan.withheld,
        given_up=plan.given_up,
        missing=Load(queued.missing, queued.missing_bytes),
        moving=queued.moving,
        lost=queued.lost,
        suspects=queued.suspects,
        damaged=damaged,
        damaged_entries=damaged_entries,
    )


def _count_queue(items_max: int = 2**62) -> _Queued:
    wanted = wanted_copies(current_plan(), body_holders.replication_factor())
    with_goal = _IS_PIECE_REPAIR.format(copies=min(wanted, body_queue.COPIES_MAX))
    query = _QUEUED.format(is_repair=with_goal if current_plan().protection else _IS_REPAIR)
    row = database.fetch_all(query, (wanted, body_queue.ATTEMPTS_MAX, items_max))[0]
    return _Queued(*(int(value or 0) for value in row))


_long_queue = Expiring(_count_queue, LONG_QUEUE_SECONDS)


def _unrepaired() -> QuerySet[DamagedBody]:
    return DamagedBody.objects.filter(repaired_at__isnull=True, is_needed=True)


def has_objects_at_risk() -> bool:
    """Return whether a failed disk of any member had objects, or this node has unreadable ones."""
    return disk_reports.has_objects_on_failed_disks() or _has_unreadable()


@cached_while_quiet
def _has_unreadable() -> bool:
    return _unrepaired().exists() or body_queue.lost_items().exists()


def healing_counts() -> dict[str, Load]:
    """Return the healing counters, by each name of `COUNTS`."""
    stored = {row.name: Load(row.bodies, row.size_bytes) for row in HealingCount.objects.all()}
    return {name: stored.get(name, Load()) for name in COUNTS}


def open_job_counts() -> dict[tuple[str, str], int]:
    """Return how many jobs are running and paused, by kind and state."""
    states = (JobState.RUNNING, JobState.PAUSED)
    jobs = Counter(HealingJob.objects.filter(state__in=states).values_list("kind", "state"))
    return {(str(kind), str(state)): jobs[kind, state] for kind in JobKind for state in states}


def last_scrub_at() -> float:
    """Return when the last complete scrub ended, in seconds since 1970; 0 when none did."""
    ended = next(iter(_last_scrub_end()), None)
    return ended.timestamp() if ended is not None else 0.0
