"""What a node reports of its backups, and when the next is due. Times are Unix seconds."""

from collections.abc import Collection
from dataclasses import dataclass, field, replace
from enum import StrEnum

from rs3gw.backup_status.core.backup_lines import line_of, time_of
from rs3gw.backup_status.core.backup_plans import Plan, Schedule
from rs3gw.backup_status.core.retention import DOUBT_SECONDS, Losses, Promise

FIRST_RETRY_SECONDS = 60
DOUBLINGS_MAX = 8
INTERRUPTIONS_MAX = 3
GRACE_SECONDS_MIN, GRACE_SECONDS_MAX = 300, 86_400
# The names of two backups differ by their second.
GAP_SECONDS = 1.0
# A note in the stored report of a backup. It must not change; `node_backups` rewords it for people.
SAME_DISK = "It is on the same disk as the data directory. Copy it to another machine."


class BackupState(StrEnum):
    WAITING = "waiting"
    WRITING = "writing"
    CHECKING = "checking"
    DONE = "done"
    FAILED = "failed"
    STOPPED = "stopped"


@dataclass(frozen=True, slots=True, kw_only=True)
class Order:
    """A person's latest wish that a node backs up, or stops. Its `id` needs no common clock.

    Attributes:
        by_login_at: When a login last ordered a backup, which must push no other one out.
    """

    id: str
    at: float
    is_stop: bool
    by_login_at: float = 0.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Checked:
    """A backup that was written and checked.

    Attributes:
        importing_buckets: The buckets that lack objects which an import had not copied yet, up to
            `IMPORTING_NAMED_MAX`.
    """

    destination: str
    file: str
    started_at: float
    ended_at: float
    size_bytes: int
    sent_bytes: int = 0
    notes: list[str] = field(default_factory=list)
    importing_buckets: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Report:
    """The latest attempt of a node, or of the region, for one schedule.

    Attributes:
        since: When it made its first attempt.
        attempts: How many have begun since the last success.
        problem: Why the last one failed or is incomplete. It stays until one succeeds.
        whole_file: The last backup of everything that left nothing out.
        steady_time: The time by which promises end; see `begun_at`.
        jumped_at: When an attempt last came long after the one before it, or earlier.
        last_of_lines: The newest backup of each instance at the destination.
        mended: What the last backup has found damaged at the destination, and has mended.
        holds_bodies: While the region's backup runs, no member may delete a body.
        unknown_file: The newest backup that this instance made, but its database did not know.
        unknown_found_at: When that was noticed.
    """

    since: float
    state: BackupState = BackupState.WAITING
    order_id: str = ""
    file: str = ""
    started_at: float = 0.0
    ended_at: float = 0.0
    attempts: int = 0
    done_bytes: int = 0
    total_bytes: int = 0
    problem: str = ""
    last: Checked | None = None
    whole_file: str = ""
    losses: Losses = field(default_factory=Losses)
    node_id: str = ""
    trial_passed_at: float = 0.0
    needed_keys: tuple[str, ...] = ()
    steady_time: float = 0.0
    jumped_at: float = 0.0
    last_of_lines: tuple[str, ...] = ()
    mended: str = ""
    holds_bodies: bool = True
    # The name of a backup at the destination that was newer than the node's database, and below,
    # when that backup was found.
    unknown_file: str = ""
    unknown_found_at: float = 0.0

    @property
    def is_running(self) -> bool:
        return self.state in (BackupState.WRITING, BackupState.CHECKING)


def node_in_charge(schedule: Schedule, report: Report | None, up: Collection[str]) -> str:
    """Return the node that makes the region's backup. It changes seldom: it may have the folder."""
    last, is_running = (report.node_id, report.is_running) if report else ("", False)
    by_preference = last if is_running else "", schedule.node_id, last, *sorted(up)
    return next((node_id for node_id in by_preference if node_id in up), schedule.node_id)


def is_ordered(report: Report, order: Order | None) -> bool:
    return order is not None and not order.is_stop and order.id != report.order_id


def promises(schedule: Schedule, order: Order | None) -> tuple[Promise, ...]:
    """Return all promises that cover the backups of the node with this order."""
    if order is None or order.by_login_at <= schedule.released_at:
        return schedule.promises
    return *schedule.promises, schedule.promise(order.by_login_at)


def newest_unknown(
    plan: Plan, before: Report, names: Collection[str], line: str, now: float
) -> str:
    """Return the name of this installation's newest backup, if `before` does not know it; else "".

    Such a backup shows that the node's database, which stores the report, is an old copy.

    Args:
        before: The node's report from before this run.
        names: The names of the backups at the destination.
        line: The ID of this installation, as it appears in the names of its backups.
    """
    known = [*before.last_of_lines, *([before.last.file] if before.last else [])]
    times = [time_of(name) for name in known if line_of(name) == line]
    if before.is_running:
        # An interrupted attempt may have finished its backup without a report.
        times.append(before.started_at + plan.interval_seconds / 2)
    own = (name for name in names if line_of(name) == line and name != before.file)
    later = [name for name in own if max(times, default=now) < time_of(name) <= now]
    return max(later, key=time_of, default="")


def kept_through(schedule: Schedule, report: Report | None) -> float:
    """Return the time up to which no backup may expire, because the database was older; else 0.

    Those backups may have the only copies of objects, and a change of the schedule that the old
    database lacks may have ordered them kept. They stay until an operator releases them.
    """
    if report is None or report.unknown_found_at <= schedule.released_at:
        return 0.0
    return time_of(report.unknown_file)


def begun_at(plan: Plan, before: Report, now: float) -> Report:
    """Return a report with the times of a new attempt.

    Its steady time follows the clock by at most two intervals, so a jump ahead ends no promise.
    A clock that has not jumped for a month is believed.
    """
    last, passed_seconds = before.steady_time or before.started_at or now, now - before.started_at
    is_regular = 0 <= passed_seconds <= 2 * plan.interval_seconds
    jumped_at = before.jumped_at if is_regular else now
    steady = max(last, min(now, last + 2 * min(passed_seconds, plan.interval_seconds)))
    is_believed = now - jumped_at > DOUBT_SECONDS
    return replace(
        before, started_at=now, jumped_at=jumped_at, steady_time=now if is_believed else steady
    )


def due_at(plan: Plan, report: Report | None, order: Order | None, now: float) -> float:
    """Return when a node that makes no backup now should begin one."""
    # After a clock that was ahead, the report's times say nothing.
    if report is None or max(report.started_at, report.ended_at) > now + GRACE_SECONDS_MIN:
        return now
    if report.is_running or is_ordered(report, order):
        return min(report.started_at, now) + GAP_SECONDS
    regular = max(plan.next_start(report.ended_at), report.started_at + GAP_SECONDS)
    if report.state is BackupState.FAILED:
        doublings = min(max(0, report.attempts - 1), DOUBLINGS_MAX)
        return min(regular, report.ended_at + (FIRST_RETRY_SECONDS << doublings))
    return regular


def is_overdue(plan: Plan, report: Report | None, order: Order | None, now: float) -> bool:
    """Return whether no backup was finished for an interval and a half."""
    if report is not None:
        since = report.last.ended_at if report.last else report.since
    else:
        since = order.at if order else now
    grace_seconds = min(max(plan.interval_seconds / 2, GRACE_SECONDS_MIN), GRACE_SECONDS_MAX)
    return now - since > plan.interval_seconds + grace_seconds
