"""Starting, pausing, resuming and cancelling jobs."""

from collections.abc import Mapping
from typing import Any

from django.db.models import QuerySet

from replication.core.jobs import Order, Wish
from replication.jobs.registers import JOB_SCOPE, publish_job
from replication.jobs.turns import kinds
from replication.log import registers
from replication.log.errors import ControlError
from replication.models import (
    OPEN_STATES,
    CopyJob,
    HealingJob,
    Job,
    JobKind,
    JobState,
    ReplicationRegion,
)
from rs3gw.common import clock

FORMER_MAX = 20
JOBS_KEPT = 200
_STATES = {Wish.PAUSE: JobState.PAUSED, Wish.RUN: JobState.RUNNING, Wish.CANCEL: JobState.CANCELLED}


def start(order: Order, reason: str, *, author: str = "", is_anew: bool = False) -> CopyJob:
    """Start a job of the region; one of the nodes begins with it within seconds.

    With `is_anew`, a job that is under way begins again from the first key.

    Raises:
        ControlError: The same job is under way already, or cannot be done.
    """
    if order.region and not ReplicationRegion.objects.filter(name=order.region).exists():
        raise ControlError(f"There is no remote region {order.region!r}. Add it first.")
    kinds[order.kind].check(order)
    known = CopyJob.objects.filter(name=order.name).first()
    if known is not None and known.is_open and not is_anew:
        raise ControlError(f"{known} is under way already. Cancel it, or wait for its end.")
    value = {
        "kind": str(order.kind),
        "region": order.region,
        "bucket": order.bucket,
        "key": order.key,
        "rule": order.rule,
        "former": former_of(order),
        "options": dict(order.options),
        "is_dry_run": order.is_dry_run,
        "reason": reason[:255],
        "wish": str(Wish.RUN),
        "run": 1 if known is None else known.run + 1,
        "started_ms": clock.now_ms(),
    }
    return publish_job(order.name, value, author)


def former_of(order: Order) -> list[Mapping[str, Any]]:
    """Return the rules whose copies a job removes, with those of the same job if it is under way.

    Raises:
        ControlError: The rule was edited very often while the job was under way.
    """
    if order.former is None:
        return []
    known = CopyJob.objects.filter(name=order.name, state__in=OPEN_STATES).first()
    former = [] if known is None else [one for one in known.former if one != order.former]
    if len(former) >= FORMER_MAX:
        raise ControlError(f"Wait until {known} is done, or cancel it; then edit the rule.")
    return [*former, order.former]


def start_here(
    kind: JobKind, reason: str, *, author: str = "", fields: Mapping[str, Any] | None = None
) -> HealingJob:
    """Start a healing job on this node; the worker picks it up in its next round.

    Raises:
        ControlError: A job of that kind is open already.
    """
    if HealingJob.objects.filter(kind=kind, state__in=OPEN_STATES).exists():
        raise ControlError(f"A job '{kind.label}' is open already. Cancel it, or wait for its end.")
    job = HealingJob.objects.create(
        kind=kind, reason=reason, changed_by=author, started_at=clock.utcnow(), **fields or {}
    )
    forget_ended(HealingJob.objects.all(), JOBS_KEPT)
    return job


def pause(job: Job, *, author: str) -> None:
    """Pause a job. It finishes what it is working on and keeps its position.

    Raises:
        ControlError: It is not running.
    """
    _steer(job, Wish.PAUSE, author, [JobState.WAITING, JobState.RUNNING])


def resume(job: Job, *, author: str) -> None:
    """Resume a paused job from its position.

    Raises:
        ControlError: It is not paused.
    """
    _steer(job, Wish.RUN, author, [JobState.PAUSED])


def cancel(job: Job, *, author: str) -> None:
    """Cancel a job. What it has done stays done.

    Raises:
        ControlError: It is over already.
    """
    _steer(job, Wish.CANCEL, author, OPEN_STATES)


def change_options(job: CopyJob, author: str, **options: object) -> None:
    """Change options of a job that is under way, and resume it if it is paused.

    Raises:
        ControlError: It is over.
    """
    _steer(job, Wish.RUN, author, OPEN_STATES, {**job.options, **options})


def _steer(
    job: Job,
    wish: Wish,
    author: str,
    allowed: Any,
    options: Mapping[str, object] | None = None,
) -> None:
    """Run, pause or cancel a job, if it is in one of the allowed states."""
    if isinstance(job, CopyJob):
        job.refresh_from_db()
        asked: Mapping[str, object] | None = registers.read(JOB_SCOPE, job.name)
        is_changed = job.state in allowed and asked is not None
        if is_changed and asked is not None:
            changed = {} if options is None else {"options": options}
            publish_job(job.name, {**asked, **changed, "wish": str(wish)}, author)
    else:
        fields: dict[str, Any] = {"state": _STATES[wish], "changed_by": author}
        if wish is Wish.CANCEL:
            fields["finished_at"] = clock.utcnow()
        rows = type(job)._default_manager.filter(pk=job.pk, state__in=allowed)
        is_changed = bool(rows.update(**fields))
    job.refresh_from_db()
    if not is_changed:
        raise ControlError(f"{job} is {job.get_state_display().lower()}.")


def forget_ended(jobs: QuerySet[Any], kept: int) -> None:
    """Delete the oldest jobs of one node that are over, so that they do not pile up."""
    ended = jobs.exclude(state__in=OPEN_STATES).order_by("-pk")
    oldest_kept = ended.values_list("pk", flat=True)[kept - 1 : kept].first()
    if oldest_kept is not None:
        ended.filter(pk__lt=oldest_kept).delete()
