"""Replicates the parameters and progress of region-wide jobs to all nodes, as registers."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, TypedDict, cast

from replication.core.job_state import DesiredState, effective_state
from replication.log import registers
from replication.log.job_owners import ORDERS, JobValue
from replication.log.writes.register_writes import write_register
from replication.models import CopyJob, CopyKind, JobState
from replication.models.jobs import FIRST_PASS
from rs3gw.common import cache, clock


class ProgressValue(TypedDict):
    """It also has the fields that `CopyJob.PROGRESS` names."""

    run: int
    worked_ms: int
    is_done: bool


def publish_job(name: str, value: JobValue, author: str) -> CopyJob:
    """Replicate a job's parameters to all nodes; return its local row."""
    signed: JobValue = {**value, "author": author}
    write_register(JOBS, name, signed, author=author)
    return CopyJob.objects.get(name=name)


def publish_progress(job: CopyJob, *, is_done: bool) -> None:
    """Replicate a job's progress, so that another node can continue it if this one fails."""
    value = {
        **{name: getattr(job, name) for name in CopyJob.PROGRESS},
        "run": job.run,
        "is_done": is_done,
        "worked_ms": clock.now_ms(),
    }
    write_register(PROGRESS, job.name, cast("ProgressValue", value), author=job.node)


def delete_job(name: str, author: str) -> None:
    write_register(JOBS, name, None, author=author)
    write_register(PROGRESS, name, None, author=author)


def apply_job(name: str, order: JobValue | None) -> None:
    """Update a job's row from its register."""
    if order is None:
        CopyJob.objects.filter(name=name).delete()
        return
    job = CopyJob.objects.filter(name=name).first()
    is_new = job is None or job.run != order["run"]
    is_done = job is not None and not is_new and job.state == JobState.DONE
    fields = {
        "kind": order["kind"],
        "region": order["region"],
        "bucket": order["bucket"],
        "key": order.get("key", ""),
        "rule": order["rule"],
        "former": order.get("former", []),
        "options": order.get("options", {}),
        "is_dry_run": order["is_dry_run"],
        "reason": order["reason"],
        "changed_by": order["author"],
        "run": order["run"],
        "wish": order["wish"],
        "state": effective_state(order["wish"], is_done=is_done),
        "started_at": clock.from_ms(order["started_ms"]),
    }
    if is_new:
        blank = CopyJob()
        fields |= {field: getattr(blank, field) for field in CopyJob.PROGRESS}
        # This ends the lease of a process that still works on the former run.
        fields |= {"worked_at": None, "finished_at": None, "lease_token": "", "lease_until": None}
    elif order["wish"] == DesiredState.CANCEL:
        fields["finished_at"] = clock.utcnow()
    CopyJob.objects.update_or_create(name=name, defaults=fields)
    if order["kind"] == CopyKind.IMPORT:
        # Requests cache which buckets are being imported.
        cache.invalidate()
    progress = PROGRESS.read(name)
    if is_new and progress is not None:
        apply_progress(name, progress)


def apply_progress(name: str, value: ProgressValue | None) -> None:
    """Store replicated progress in a job's row, unless it belongs to an earlier run."""
    progress: Mapping[str, Any] = value or {}
    job = CopyJob.objects.filter(name=name, run=progress.get("run", 0)).first()
    if job is None:
        return
    worked_at = clock.from_ms(progress["worked_ms"])
    fields = {field: progress[field] for field in CopyJob.PROGRESS if field in progress}
    if progress["is_done"]:
        fields |= {"finished_at": worked_at, "compared_at": worked_at}
        # A part of a bucket does not disprove what an earlier run has found in the rest.
        is_doubtful = fields.get("phase") == FIRST_PASS and job.compared_at and not job.is_equal
        fields["is_equal"] = not (fields.get("left") or is_doubtful)
    state = effective_state(job.wish, is_done=progress["is_done"])
    CopyJob.objects.filter(pk=job.pk).update(**fields, worked_at=worked_at, state=state)


JOBS = replace(ORDERS, apply=apply_job)
PROGRESS = registers.Kind("job-progress", ProgressValue, apply=apply_progress)
