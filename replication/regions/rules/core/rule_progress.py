"""How far a rule has got with its bucket, and how long the rest will take."""

from collections.abc import Sequence
from dataclasses import dataclass

from replication.core.job_state import percent_done
from rs3gw.common.units import format_bytes, format_duration, format_rate


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleProgress:
    """What all nodes of the region still have to send for a rule, and how fast they send it.

    Attributes:
        percent: How much of the bucket's bytes needs no more sending; None if that is unknown.
        has_gaps: The other region lacks objects that nothing is sending, as after a cancelled job.
        changes_waiting: Changes in the logs of the nodes; `bytes_left` also counts a copy job.
        changes_parked: Changes that are not sent until an operator decides.
        seconds_left: At the current rate; None while nothing waits or nothing is sent.
        unknown: A sentence for each node whose figures are missing.
    """

    is_copying: bool = False
    percent: int | None = 100
    has_gaps: bool = False
    changes_waiting: int = 0
    changes_parked: int = 0
    bytes_left: int = 0
    rate_bytes_per_second: float = 0.0
    seconds_left: float | None = None
    unknown: Sequence[str] = ()


def progress_of(  # noqa: PLR0913  (its figures come from as many places)
    *,
    changes: int,
    parked: int,
    waiting_bytes: int,
    job_bytes: int | None,
    bucket_bytes: int,
    rate: float,
    unknown: Sequence[str] = (),
    is_covered: bool = True,
) -> RuleProgress:
    """Return a rule's progress; `job_bytes` is None unless a job copies its existing objects.

    Args:
        is_covered: Whether the objects from before the rule are known to be in the other region.
    """
    has_gaps = not is_covered and job_bytes is None
    # A new rule's lanes and its job begin with the same recent objects, so these do not add up.
    size_bytes = max(waiting_bytes, job_bytes or 0)
    is_copying = bool(changes) or job_bytes is not None
    total_bytes = max(bucket_bytes, size_bytes)
    percent = percent_done(
        total_bytes - size_bytes, total_bytes, is_over=not (is_copying or parked)
    )
    return RuleProgress(
        is_copying=is_copying,
        percent=None if unknown or has_gaps else percent,
        has_gaps=has_gaps,
        changes_waiting=changes,
        changes_parked=parked,
        bytes_left=size_bytes,
        rate_bytes_per_second=round(rate),
        seconds_left=round(size_bytes / rate, 1) if size_bytes and rate >= 1 else None,
        unknown=tuple(unknown),
    )


def describe_progress(progress: RuleProgress) -> str:
    """Describe a progress, such as `40 % done; 12.0 MiB to send at 1.0 MiB/s, about 12 s left`."""
    rate = format_rate(progress.rate_bytes_per_second)
    if not progress.is_copying and progress.changes_parked:
        return f"Changes that need an operator: {progress.changes_parked:,}"
    if not progress.is_copying and progress.has_gaps:
        return "Nothing is being sent, and the copy is not known to be complete"
    if not progress.is_copying:
        idle = "Nothing waits on the nodes that answer" if progress.unknown else "Nothing waits"
        return f"{idle}; sending {rate}" if progress.rate_bytes_per_second else idle
    start = "At least" if progress.percent is None else f"{progress.percent} % done;"
    text = f"{start} {format_bytes(progress.bytes_left)} to send"
    if not progress.rate_bytes_per_second:
        return f"{text}, and nothing is being sent"
    if progress.seconds_left is None:
        return f"{text} at {rate}"
    return f"{text} at {rate}, about {format_duration(max(1.0, progress.seconds_left))} left"
