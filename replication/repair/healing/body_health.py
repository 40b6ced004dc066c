"""The health of this node's bodies."""

from collections import Counter
from dataclasses import dataclass

from django.db.models import Count, QuerySet, Sum

from replication.bodies import body_queue
from replication.bodies.body_holders import current_plan, current_violations
from replication.bodies.core.body_placement import Load
from replication.models import (
    DamagedBody,
    HealingCount,
    HealingItem,
    HealingJob,
    ItemKind,
    JobKind,
    JobState,
)
from replication.repair.healing import disk_reports
from rs3gw.common.commit_detection import cached_while_quiet

COUNTS = ("fetched", "sent", "dropped", "scrubbed", "damaged")


@dataclass(frozen=True, slots=True, kw_only=True)
class Summary:
    """The health of this node's bodies.

    Attributes:
        violations: The placement requirements that are not met, as sentences.
        withheld: Why the copies of failed members are not rebuilt; "" if nothing prevents it.
        given_up: Members whose copies are rebuilt on others.
        missing: Bodies that this node should have and lacks, as far as it knows.
        lost: Missing bodies that no reachable node has.
        suspects: Bodies that wait for a checksum test because their size was wrong.
        damaged: Damaged bodies without a good copy here yet.
        damaged_entries: Damaged entries of the index without a good copy here yet.
    """

    violations: tuple[str, ...]
    withheld: str
    given_up: tuple[str, ...]
    missing: Load
    lost: int
    suspects: int
    damaged: int
    damaged_entries: int


def summary() -> Summary:
    plan = current_plan()
    fetch = HealingItem.objects.filter(kind=ItemKind.FETCH)
    missing = fetch.aggregate(count=Count("pk"), size=Sum("size_bytes"))
    damaged = _unrepaired()
    return Summary(
        violations=current_violations(),
        withheld=plan.withheld,
        given_up=plan.given_up,
        missing=Load(missing["count"], int(missing["size"] or 0)),
        lost=body_queue.lost_items().count(),
        suspects=HealingItem.objects.filter(kind=ItemKind.CHECK).count(),
        damaged=damaged.filter(entry_row__isnull=True).count(),
        damaged_entries=damaged.filter(entry_row__isnull=False).count(),
    )


def _unrepaired() -> QuerySet[DamagedBody]:
    return DamagedBody.objects.filter(repaired_at__isnull=True, is_needed=True)


def has_objects_at_risk() -> bool:
    """Return whether a failed disk of any member had objects, or this node has unreadable ones."""
    return disk_reports.has_objects_on_failed_disks() or _has_unreadable()


@cached_while_quiet
def _has_unreadable() -> bool:
    return _unrepaired().exists() or body_queue.lost_items().count() > 0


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
    done = HealingJob.objects.filter(kind=JobKind.SCRUB, state=JobState.DONE)
    ended = done.order_by("-id").values_list("finished_at", flat=True).first()
    return ended.timestamp() if ended is not None else 0.0
