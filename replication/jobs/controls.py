"""Starting, pausing, resuming and cancelling jobs."""

from collections.abc import Collection, Mapping
from typing import Any

from django.db.models import QuerySet

from replication.core.job_state import DesiredState, JobSpec
from replication.jobs.job_registers import publish_job
from replication.jobs.turns import kinds
from replication.log import bucket_owners, write_holds
from replication.log.errors import ControlError
from replication.log.job_owners import ORDERS, JobValue, has_bucket_owner_changed
from replication.models import (
    OPEN_STATES,
    CopyJob,
    CopyKind,
    HealingJob,
    Job,
    JobKind,
    JobState,
    ReplicationRegion,
)
from replication.models.jobs import OBJECT_KINDS, RUNNABLE_STATES, STOPPED
from rs3gw.common import clock
from rs3gw.storage.selectors import find_bucket

FORMER_MAX = 20
JOBS_KEPT = 200
_STATES = {
    DesiredState.PAUSE: JobState.PAUSED,
    DesiredState.RUN: JobState.RUNNING,
    DesiredState.CANCEL: JobState.CANCELLED,
}


def start(order: JobSpec, reason: str, *, author: str = "", restart: bool = False) -> CopyJob:
    """Start a region-wide job; one of the nodes picks it up within seconds.

    With `restart`, an open job restarts from the first key.

    Raises:
        ControlError: The same job is open already, or the spec is invalid.
    """
    if order.region and not ReplicationRegion.objects.filter(name=order.region).exists():
        raise ControlError(f"There is no remote region {order.region!r}. Add it first.")
    kinds[order.kind].check(order)
    previous = CopyJob.objects.filter(name=order.name).first()
    if previous and previous.is_open and not restart and not has_bucket_owner_changed(previous):
        raise ControlError(f"{previous} is already running. Cancel it, or wait until it ends.")
    value: JobValue = {
        "kind": str(order.kind),
        "region": order.region,
        "bucket": order.bucket,
        "owner": bucket_owners.current_owner(order.bucket) or "",
        "key": order.key,
        "rule": order.rule,
        "former": rules_to_clean_up(order),
        "options": dict(order.options),
        "is_dry_run": order.is_dry_run,
        "reason": reason[:255],
        "author": author,
        "wish": str(DesiredState.RUN),
        "run": 1 if previous is None else previous.run + 1,
        "started_ms": clock.now_ms(),
    }
    return publish_job(order.name, value, author)


def rules_to_clean_up(order: JobSpec) -> list[Mapping[str, Any]]:
    """Return the rules whose copies a job removes, with those of the same job if it is under way.

    Raises:
        ControlError: The rule was edited very often while the job was under way.
    """
    if order.former is None:
        return []
    open_job = CopyJob.objects.filter(name=order.name, state__in=OPEN_STATES).first()
    if open_job is None or has_bucket_owner_changed(open_job):
        return [order.former]
    former = [one for one in open_job.former if one != order.former]
    if len(former) >= FORMER_MAX:
        raise ControlError(f"Wait until {open_job} is done, or cancel it; then edit the rule.")
    return [*former, order.former]


def start_local(
    kind: JobKind, reason: str, *, author: str = "", fields: Mapping[str, Any] | None = None
) -> HealingJob:
    """Start a healing job on this node; the worker picks it up in its next round.

    Raises:
        ControlError: A job of that kind is open already, for the same disk if it has one.
    """
    disk = (fields or {}).get("disk", "")
    if HealingJob.objects.filter(kind=kind, disk=disk, state__in=OPEN_STATES).exists():
        raise ControlError(
            f"A job '{kind.label}' is already open. Cancel it, or wait until it ends."
        )
    job = HealingJob.objects.create(
        kind=kind, reason=reason, changed_by=author, started_at=clock.utcnow(), **fields or {}
    )
    # By kind: the last scrub says when the next one is due.
    prune_finished_jobs(HealingJob.objects.filter(kind=kind), JOBS_KEPT)
    return job


def pause(job: Job, *, author: str) -> None:
    """Pause a running job. It finishes its current step and keeps its position."""
    _set_desired_state(job, DesiredState.PAUSE, author, RUNNABLE_STATES)


def resume(job: Job, *, author: str) -> None:
    """Resume a paused job from its position."""
    _set_desired_state(job, DesiredState.RUN, author, [JobState.PAUSED])


def cancel(job: Job, *, author: str) -> None:
    """Cancel an open job. Finished work is not undone."""
    _set_desired_state(job, DesiredState.CANCEL, author, OPEN_STATES)


def stop_jobs_of_rule(rule: str, *, is_deleted: bool, author: str = "") -> None:
    """Cancel the open jobs of a rule that was deleted or switched off, and note why.

    A rule that is off goes on removing the copies that its editor chose to remove. After its
    deletion, that job would take all of its copies for unmatched ones.
    """
    ended = [CopyKind.BACKFILL, CopyKind.LEAVE] if is_deleted else [CopyKind.BACKFILL]
    why = "the rule was deleted" if is_deleted else "the rule was switched off"
    for job in CopyJob.objects.filter(rule=rule, kind__in=ended, state__in=OPEN_STATES):
        if order := ORDERS.read(job.name):
            options = {**job.options, STOPPED: why}
            stopped: JobValue = {**order, "wish": str(DesiredState.CANCEL), "options": options}
            publish_job(job.name, stopped, author)


def change_options(job: CopyJob, author: str, **options: object) -> None:
    """Change options of an open job, and resume it if it is paused."""
    _set_desired_state(
        job, DesiredState.RUN, author, OPEN_STATES, options={**job.options, **options}
    )


def note_in_options(job: CopyJob, **options: object) -> None:
    """Add entries to the options of a job on all nodes, without changing its state or author."""
    if order := ORDERS.read(job.name):
        noted: JobValue = {**order, "options": {**order.get("options", {}), **options}}
        publish_job(job.name, noted, order["author"])


def _set_desired_state(
    job: Job,
    wish: DesiredState,
    author: str,
    allowed: Collection[JobState],
    options: dict[str, Any] | None = None,
) -> None:
    """Run, pause or cancel a job; raise `ControlError` unless it is in an allowed state."""
    if isinstance(job, CopyJob):
        job.refresh_from_db()
        order = ORDERS.read(job.name)
        is_changed = False
        if order is not None and job.state in allowed:
            if wish is DesiredState.RUN:
                _refuse_at_standby(job)
            if options is not None:
                order["options"] = options
            publish_job(job.name, {**order, "wish": str(wish)}, author)
            is_changed = True
    else:
        fields: dict[str, Any] = {"state": _STATES[wish], "changed_by": author}
        if wish is DesiredState.CANCEL:
            fields["finished_at"] = clock.utcnow()
        rows = type(job)._default_manager.filter(pk=job.pk, state__in=allowed)
        is_changed = bool(rows.update(**fields))
    job.refresh_from_db()
    if not is_changed:
        raise ControlError(f"{job} is {job.get_state_display().lower()}.")


def _refuse_at_standby(job: CopyJob) -> None:
    if job.kind in (*OBJECT_KINDS, CopyKind.IMPORT) and (bucket := find_bucket(job.bucket)):
        write_holds.check_accepts_writes(bucket)


def prune_finished_jobs(jobs: QuerySet[Any], kept: int) -> None:
    """Delete all but the newest `kept` finished jobs of this node."""
    ended = jobs.exclude(state__in=OPEN_STATES).order_by("-pk")
    oldest_kept = ended.values_list("pk", flat=True)[kept - 1 : kept].first()
    if oldest_kept is not None:
        ended.filter(pk__lt=oldest_kept).delete()
