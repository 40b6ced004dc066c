"""Computes and describes the progress of a rule, and estimates the remaining time."""

from collections.abc import Sequence
from dataclasses import dataclass

from replication.core.job_state import percent_done
from rs3gw.common.units import format_bytes, format_duration, format_rate


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleProgress:
    """What all nodes of the region still have to send for a rule, and how fast they send it.

    Attributes:
        is_copying: Whether changes are waiting or a copy job is unfinished.
        percent: The share of the bytes that needs no more sending; None if the figures
            of a node are missing, or if the copy is incomplete although nothing is left to send.
        has_gaps: Whether the other region may lack objects that nothing is sending, as after a
            cancelled copy job.
        changes_waiting: The number of unsent changes in the logs of the nodes.
        changes_parked: The number of changes that are not sent until an operator decides.
        bytes_left: The bytes still to send, from the logs or by the copy job.
        seconds_left: The remaining time at the current rate; None while nothing waits or nothing
            is being sent.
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
    total_bytes: int,
    rate: float,
    unknown: Sequence[str] = (),
    is_covered: bool = True,
    has_arrived: bool = True,
) -> RuleProgress:
    """Compute a rule's progress from the figures of all nodes.

    Args:
        changes: The number of changes that wait to be sent.
        parked: The number of parked changes.
        waiting_bytes: The size of the waiting changes.
        job_bytes: The bytes that the copy job has left, or None if there is no unfinished job.
        total_bytes: The size of all that the rule copies.
        rate: The bytes per second that are being sent for the rule.
        unknown: A sentence for each node whose figures are missing.
        is_covered: Whether the objects from before the rule are known to be in the other region.
        has_arrived: False if anything else is amiss, such as a refusal.
    """
    has_unfinished_job = job_bytes is not None
    # Missing old objects are not a gap while a copy job is still going to send them.
    has_gaps = not is_covered and not has_unfinished_job
    lacks_figures = bool(unknown)
    # For a new rule, the logs and the copy job both contain the recent objects. A sum would count
    # those objects twice, so the larger figure is used.
    bytes_left = max(waiting_bytes, job_bytes or 0)
    is_copying = bool(changes) or has_unfinished_job
    is_finished = has_arrived and not is_copying and not parked
    total_bytes = max(total_bytes, bytes_left)
    # This is 100 if the work is finished, and otherwise at most 99.
    percent = percent_done(total_bytes - bytes_left, total_bytes, is_over=is_finished)
    # Nothing is left to measure a wait by, as when the destination holds deletes.
    is_unmeasured = not (is_finished or is_copying or parked)
    return RuleProgress(
        is_copying=is_copying,
        percent=None if lacks_figures or has_gaps or is_unmeasured else percent,
        has_gaps=has_gaps,
        changes_waiting=changes,
        changes_parked=parked,
        bytes_left=bytes_left,
        rate_bytes_per_second=round(rate),
        seconds_left=round(bytes_left / rate, 1) if bytes_left and rate >= 1 else None,
        unknown=tuple(unknown),
    )


def describe_progress(progress: RuleProgress) -> str:
    """Return a line such as `40 % done; 12.0 MiB to send at 1.0 MiB/s, about 12 s left`."""
    rate = format_rate(progress.rate_bytes_per_second)
    if not progress.is_copying and progress.changes_parked:
        return f"Changes that need an operator: {progress.changes_parked:,}"
    if not progress.is_copying and progress.has_gaps:
        return "Nothing is being sent, and the copy is not known to be complete"
    if not progress.is_copying:
        lacks_figures = bool(progress.unknown)
        idle = "Nothing waits on the nodes that answer" if lacks_figures else "Nothing waits"
        return f"{idle}; sending {rate}" if progress.rate_bytes_per_second else idle
    # While data is being copied, `percent` is None only if the figures of a node are missing. The
    # bytes that are left are then a lower bound.
    prefix = "At least" if progress.percent is None else f"{progress.percent} % done;"
    text = f"{prefix} {format_bytes(progress.bytes_left)} to send"
    if not progress.rate_bytes_per_second:
        return f"{text}, and nothing is being sent"
    if progress.seconds_left is None:
        return f"{text} at {rate}"
    return f"{text} at {rate}, about {format_duration(max(1.0, progress.seconds_left))} left"
