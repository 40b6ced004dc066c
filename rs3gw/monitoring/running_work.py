"""Lists all long-running jobs that this node knows, and controls them.

Copy jobs, healing jobs, leaves and comparisons have tables and services of their own.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from enum import StrEnum
from typing import Any

from django.contrib.auth.models import AbstractBaseUser, AnonymousUser
from django.db.models import Case, Model, Q, QuerySet, When

from cluster.models import LeaveRun
from cluster.services import leaving
from replication.jobs import controls
from replication.models import OPEN_STATES, Comparison, CopyJob, CopyKind, HealingJob, JobKind
from replication.models.jobs import STATE_TONES, JobOutcome
from replication.repair.healing import disk_reports, scrub_budget
from rs3gw.common import identity
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.prepared_query import prepared_for_arguments
from rs3gw.common.slots import Slot
from rs3gw.common.units import format_bytes, format_duration, format_rate
from rs3gw.common.web import row_ids
from rs3gw.common.web.buttons import Button
from rs3gw.storage.disks import disk_list

ENDED_MAX = 10
OPEN_MAX = 200
# A mirror starts a job for each of its buckets.
RULE_JOBS_MAX = 5
# Returns the operator's next step for an import; "" for any other job, and while there is none.
import_advice: Slot[[CopyJob], str] = Slot()
# Ends an import in the name of this author, after it has copied the last changes of its source.
finish_import: Slot[[CopyJob, str], None] = Slot()


class WorkState(StrEnum):
    WAITING = "waiting"
    RUNNING = "running"
    PAUSED = "paused"
    DONE = "done"
    FAILED = "failed"
    CANCELLED = "cancelled"


ACTIONS = {
    WorkState.WAITING: ("pause", "cancel"),
    WorkState.RUNNING: ("pause", "cancel"),
    WorkState.PAUSED: ("resume", "cancel"),
}


@dataclass(frozen=True, slots=True, kw_only=True)
class JobSummary:
    """A long-running job.

    Attributes:
        work_id: Its id in the list, such as `healing-3` or `copy-backfill:photos`.
        total: 0 while it is not known.
        unit: `bytes`, or what is counted; "" if that differs from step to step.
        started_by: "" when the node started it by itself.
        actions: What can be done now: `pause`, `resume`, `finish`, `cancel`.
        page: Name of its admin page, and `row_id` its row there.
        node: The node that the job belongs to; "" for a job of the region.
    """

    work_id: str
    row_id: str
    page: str
    permission: str
    title: str
    state: WorkState
    outcome: str
    label: str
    tone: str
    done: int = 0
    total: int = 0
    unit: str = "bytes"
    rate_per_second: float = 0.0
    seconds_left: float | None = None
    is_of_failed_disk: bool = False
    started_by: str = ""
    started_at: datetime | None = None
    ended_at: datetime | None = None
    failures: int = 0
    problem: str = ""
    actions: tuple[str, ...] = ()
    node: str = ""

    @property
    def buttons(self) -> list[Button]:
        return [
            Button(
                action.capitalize(),
                "admin:work-action",
                args=(action,),
                field="work",
                value=self.work_id,
                permission=self.permission,
                node=self.node,
            )
            for action in self.actions
        ]

    @property
    def percent(self) -> float:
        """Return the progress, below 100 until the job is done."""
        if self.state is WorkState.DONE:
            return 100.0
        return min(99.0, 100 * self.done / self.total) if self.total else 0.0

    @property
    def amount_text(self) -> str:
        if not self.total:
            if self.outcome == JobOutcome.COMPLETE:
                return "nothing to do"
            return "–" if self.ended_at else "counting the objects"
        # Objects may be written after the job has counted them.
        total = max(self.done, self.total)
        if self.unit == "bytes":
            return f"{format_bytes(self.done)} of {format_bytes(total)}"
        return f"{self.done:,} of {total:,} {self.unit}".rstrip()

    @property
    def rate_text(self) -> str:
        if self.state is not WorkState.RUNNING or not self.rate_per_second:
            return ""
        if self.unit == "bytes":
            return format_rate(self.rate_per_second)
        return f"{self.rate_per_second:,.0f} {self.unit}/s" if self.unit else ""

    @property
    def left_text(self) -> str:
        if self.state is not WorkState.RUNNING or self.seconds_left is None:
            return ""
        return f"{format_duration(self.seconds_left)} left"


class NoSuchWork(Rs3gwError):
    """The job is gone, or does not support the action."""

    code = "NoSuchWork"
    default_message = "This job no longer exists, or does not support this action."


class NotPermitted(Rs3gwError):
    """The user lacks the permission for the action."""

    code = "AccessDenied"
    default_message = "You have no permission to change this job."


@dataclass(frozen=True, slots=True)
class JobType:
    """A type of job: its table, the `JobSummary` fields of a row, and a function per action."""

    model: type[Model]
    permission: str
    describe: Callable[[Any], Mapping[str, Any]]
    actions: Mapping[str, Callable[..., object]]
    open_states: Iterable[str] = OPEN_STATES


def _common_job_fields(job: CopyJob | HealingJob | Comparison) -> dict[str, Any]:
    state = WorkState(job.state)
    return {
        "title": str(job),
        "state": state,
        "outcome": job.outcome,
        "label": job.status_label,
        "tone": job.status_tone,
        "seconds_left": job.seconds_left,
        "started_by": job.changed_by,
        "started_at": job.started_at,
        "ended_at": job.finished_at,
        "problem": job.explanation,
        "actions": ACTIONS.get(state, ()),
    }


def _copy_job_fields(job: CopyJob) -> dict[str, Any]:
    done, total, unit = job.done_bytes, job.total_bytes, "bytes"
    if job.total_objects and not total:
        done, total, unit = job.done_objects, job.total_objects, "objects"
    fields = _common_job_fields(job)
    fields |= {"done": done, "total": total, "unit": unit, "failures": job.left}
    # An import that has copied everything waits until somebody finishes it.
    if advice := import_advice(job):
        actions = ("finish", *fields["actions"])
        return fields | {"title": f"{job}. {advice}", "seconds_left": None, "actions": actions}
    return fields | {"rate_per_second": done / job.worked_seconds if job.worked_seconds else 0.0}


def _healing_job_fields(job: HealingJob) -> dict[str, Any]:
    """Return the fields of a `JobSummary` for a job that checks or repairs stored files."""
    title = job.get_kind_display()
    disk = disk_list.find(job.disk) if job.disk else None
    if disk and (path := disk.path or disk.former_path):
        title += f": {path}"
    fields = _common_job_fields(job)
    if job.disk:
        fields["seconds_left"] = disk_reports.seconds_left(job)
    if budget := scrub_budget.describe(job):
        title, fields["seconds_left"] = f"{title}. {budget}", None
    return fields | {
        "title": title,
        "done": job.done_bytes,
        "total": job.total_bytes,
        "rate_per_second": job.rate_bytes_per_second,
        "failures": job.damaged_bodies,
        "is_of_failed_disk": job.kind == JobKind.REFILL,
    }


def _comparison_fields(job: Comparison) -> dict[str, Any]:
    return _common_job_fields(job) | {
        "done": job.done,
        "total": job.total,
        "unit": "buckets",
        "started_at": job.started_at or job.created_at,
        "failures": job.keys_left,
    }


def _node_leave_job_fields(run: LeaveRun) -> dict[str, Any]:
    rate = run.rate_per_second
    return {
        "title": f"This node leaves the cluster: {run.step}" if run.step else "This node leaves",
        "state": WorkState(run.state),
        "outcome": JobOutcome.COMPLETE.value if run.state == WorkState.DONE else "",
        "label": run.state.capitalize(),
        "tone": STATE_TONES[run.state],
        "done": run.done,
        "total": run.total,
        "unit": "",
        "rate_per_second": rate,
        "seconds_left": max(0, run.total - run.done) / rate if rate > 0 and run.total else None,
        "started_by": run.requested_by,
        "started_at": run.created_at,
        "ended_at": run.finished_at,
        "problem": run.error,
        "actions": () if run.finished_at else ("cancel",),
    }


def _finish_import(job: CopyJob, *, author: str) -> None:
    finish_import(job, author)


COMMON_ACTIONS = {"pause": controls.pause, "resume": controls.resume, "cancel": controls.cancel}
JOB_TYPES = {
    "leave": JobType(
        LeaveRun,
        "cluster.change_node",
        _node_leave_job_fields,
        {"cancel": lambda run, author: leaving.cancel_leave()},
        open_states=("waiting", "running"),
    ),
    "copy": JobType(
        CopyJob,
        "replication.change_copyjob",
        _copy_job_fields,
        {**COMMON_ACTIONS, "finish": _finish_import},
    ),
    "healing": JobType(
        HealingJob, "replication.change_healingjob", _healing_job_fields, COMMON_ACTIONS
    ),
    "comparison": JobType(
        Comparison, "replication.change_comparison", _comparison_fields, COMMON_ACTIONS
    ),
}


def _summarize_job(kind_name: str, row: Model) -> JobSummary:
    """Return the summary of a job's row. A copy job belongs to the region, and names no node."""
    kind = JOB_TYPES[kind_name]
    return JobSummary(
        work_id=f"{kind_name}-{row_ids.id_of(row)}",
        row_id=row_ids.id_of(row),
        page=f"admin:{row._meta.app_label}_{row._meta.model_name}_change",
        permission=kind.permission,
        node="" if kind.model is CopyJob else identity.load().node_id,
        **kind.describe(row),
    )


def unfinished_jobs() -> list[JobSummary]:
    """Return open jobs, running ones first, with one query for each kind."""
    jobs = []
    for name, kind in JOB_TYPES.items():
        if kind.model is CopyJob:
            jobs += _open_copy_jobs()
        else:
            jobs += [_summarize_job(name, row) for row in _first_open_rows(name)]
    return sorted(jobs, key=lambda job: job.state is not WorkState.RUNNING)


def _open_rows(name: str) -> QuerySet[Any]:
    kind = JOB_TYPES[name]
    return kind.model._base_manager.filter(state__in=kind.open_states)


@prepared_for_arguments
def _first_open_rows(name: str) -> QuerySet[Any]:
    rows = _open_rows(name)
    if rows.model is not CopyJob:
        return rows[:OPEN_MAX]
    is_of_rule = Q(kind=CopyKind.BACKFILL)
    order = Case(When(is_of_rule & Q(last_error=""), then=2), When(is_of_rule, then=1), default=0)
    return rows.order_by(order, "-started_at", "name")[:OPEN_MAX]


def _open_copy_jobs() -> list[JobSummary]:
    """Summarize open copy jobs. If many rules have one, the last line stands for most of them."""
    first = _first_open_rows("copy")
    others = sum(row.kind != CopyKind.BACKFILL for row in first)
    jobs = [_summarize_job("copy", row) for row in first[: others + RULE_JOBS_MAX + 1]]
    if len(first) > len(jobs):
        more = _open_rows("copy").filter(kind=CopyKind.BACKFILL).count() - RULE_JOBS_MAX
        title = f"Copy the objects of {more:,} more rules"
        jobs[-1] = replace(jobs[-1], title=title, actions=(), done=0, total=0, seconds_left=None)
    return jobs


def ended_jobs() -> list[JobSummary]:
    """Return the jobs that ended last, the newest first."""
    jobs = []
    for name, kind in JOB_TYPES.items():
        ended = kind.model._base_manager.exclude(state__in=kind.open_states)
        # A job that is started again keeps its row.
        rows = ended.exclude(finished_at=None).order_by("-finished_at")
        jobs += [_summarize_job(name, row) for row in rows[:ENDED_MAX]]
    return sorted(jobs, key=lambda job: str(job.ended_at), reverse=True)[:ENDED_MAX]


def is_of_region(work_id: str) -> bool:
    """Return whether an id means the same job on every node."""
    return work_id.startswith("copy-")


def apply_job_action(
    work_id: str, action: str, *, user: AbstractBaseUser | AnonymousUser
) -> JobSummary:
    """Run an action on a job, and return the job's new state."""
    name, _, row_id = work_id.partition("-")
    kind = JOB_TYPES.get(name)
    # Programs may still send a copy job's primary key, as in copy-12, and mean this node's row.
    row = row_ids.find(kind.model._base_manager.all(), row_id, is_change=False) if kind else None
    if kind is None or row is None or action not in kind.actions:
        raise NoSuchWork
    if not user.has_perm(kind.permission):  # type: ignore[union-attr]
        raise NotPermitted
    kind.actions[action](row, author=user.get_username())
    row.refresh_from_db()
    return _summarize_job(name, row)
