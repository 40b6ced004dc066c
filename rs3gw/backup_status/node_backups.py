"""The last and the next backup of every node, as any node of the region sees them."""

from dataclasses import dataclass
from datetime import datetime

from cluster import selectors as cluster
from rs3gw.backup_status.backup_registers import ORDERS, REPORTS, SCHEDULES, SOURCES, key_of
from rs3gw.backup_status.core import backup_states, import_notices, read_budget
from rs3gw.backup_status.core.backup_plans import Contents, Schedule, Scope, Source
from rs3gw.backup_status.core.backup_states import SAME_DISK, BackupState, Order, Report
from rs3gw.common import clock, identity, node_confirmation
from rs3gw.common.commit_detection import cached_while_quiet

_ON_DATA_DISK = "It is on the same disk as the node's data."
FILE_ON_SAME_DISK = f"{_ON_DATA_DISK} Copy it to another machine."
REGION_ON_SAME_DISK = f"{_ON_DATA_DISK} Copy the whole folder to another machine."


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeBackup:
    """The backups that one node makes by one schedule: of itself, or of the region."""

    schedule: str
    node_id: str
    is_up: bool
    state: BackupState
    done_bytes: int
    total_bytes: int
    problem: str
    is_overdue: bool
    next_backup_at: datetime | None
    last_backup_at: datetime | None
    last_file: str
    last_size_bytes: int
    last_duration_seconds: float
    notes: list[str]
    importing_buckets: list[str]
    scope: Scope
    last_sent_bytes: int
    trial_passed_at: datetime | None
    needed_keys: list[str]
    monthly_check_bytes: int
    full_check_seconds: int

    @property
    def is_running(self) -> bool:
        return self.state in (BackupState.WRITING, BackupState.CHECKING)


def node_ids() -> list[str]:
    return sorted({identity.load().node_id, *(n.node_id for n in cluster.registered_members())})


@cached_while_quiet
def _registers() -> tuple[dict[str, Schedule], dict[str, Report], dict[str, Order]]:
    schedules = SCHEDULES.read_all()
    return (schedules, REPORTS.read_all(), ORDERS.read_all()) if schedules else ({}, {}, {})


def schedules() -> dict[str, Schedule]:
    return _registers()[0]


def name_of(schedule_id: str) -> str:
    """Return "" for a schedule that was removed."""
    return next((name for name, one in schedules().items() if one.id == schedule_id), "")


def reports_of(schedule: Schedule) -> list[Report]:
    reports = _registers()[1]
    return [
        reports[key] for key in {key_of(schedule, node) for node in node_ids()} & reports.keys()
    ]


def statuses() -> list[NodeBackup]:
    schedules, reports, orders = _registers()
    return [
        _status(name, one, node, reports.get(key_of(one, node)), orders.get(key_of(one, node)))
        for name, one in sorted(schedules.items())
        for node in _makers(one, reports.get(key_of(one, "")))
    ]


def of_region() -> list[NodeBackup]:
    return [one for one in statuses() if one.scope == Scope.REGION]


def is_region_backup_running() -> bool:
    return any(one.is_running for one in of_region())


def holds_all_bodies() -> bool:
    running = (schedules().get(one.schedule) for one in of_region() if one.is_running)
    return any(report.holds_bodies for one in running if one for report in reports_of(one))


def schedule_to_switch() -> str:
    """Return a schedule of full files that should back up the region instead; else ""."""
    schedules = {} if of_region() else _registers()[0]
    return min(
        (n for n, one in schedules.items() if one.contents is Contents.EVERYTHING), default=""
    )


@cached_while_quiet
def sources() -> list[Source]:
    """Return those with the newest backups first: a former destination may be gone."""
    return sorted(SOURCES.read_all().values(), key=lambda one: one.backups[-1:], reverse=True)


def has_sources() -> bool:
    return bool(sources())


def _makers(schedule: Schedule, report: Report | None) -> list[str]:
    if not schedule.is_regional:
        return node_ids()
    up = {node.node_id for node in cluster.routable()}
    return [backup_states.node_in_charge(schedule, report, up)]


def with_objects() -> list[tuple[Schedule, NodeBackup]]:
    """Return the backups that have the contents of objects, with their schedules."""
    full = {n: one for n, one in _registers()[0].items() if one.contents is Contents.EVERYTHING}
    return [(full[one.schedule], one) for one in statuses() if one.schedule in full]


def is_region_backed_up(*, on_another_disk: bool = False) -> bool:
    """Return whether every node's objects have a whole, recent backup where its schedule says."""
    unreachable = {one.schedule_id for one in unreachable_sources()}
    recent = [
        one
        for schedule, one in with_objects()
        if one.last_file.rpartition("/")[0] == schedule.destination
        if schedule.id not in unreachable
        if not one.is_overdue and not one.problem and not _is_damaged(one.last_file)
        if not (
            on_another_disk and {FILE_ON_SAME_DISK, REGION_ON_SAME_DISK}.intersection(one.notes)
        )
    ]
    has_all = any(one.scope == Scope.REGION for one in recent)
    return has_all or {one.node_id for one in recent} == set(node_ids())


def unreachable_sources() -> list[Source]:
    """Return the present destinations at which the node in charge has failed to look."""
    return [
        source
        for source in sources()
        if source.problem
        for one in of_region()
        if (one.node_id, one.schedule) == (source.node_id, name_of(source.schedule_id))
        if source.is_at(schedules()[one.schedule])
    ]


def _is_damaged(file: str) -> bool:
    return any(
        file == f"{source.plan.destination}/{one.name}" and not one.health.is_as_written
        for source in sources()
        for one in source.verdicts
    )


def _status(
    name: str, schedule: Schedule, node_id: str, known: Report | None, order: Order | None
) -> NodeBackup:
    now = clock.now()
    report = known or Report(since=now)
    last, due_at = report.last, backup_states.due_at(schedule, known, order, now)
    is_up = node_confirmation.is_confirmed() and node_id in {n.node_id for n in cluster.routable()}
    is_waiting = not is_up if report.is_running else backup_states.is_ordered(report, order)
    reworded = {SAME_DISK: REGION_ON_SAME_DISK if schedule.is_regional else FILE_ON_SAME_DISK}
    reads = read_budget.estimate(schedule, last.size_bytes if last and schedule.is_regional else 0)
    importing, problem = _imports_and_problem(report)
    return NodeBackup(
        schedule=name,
        node_id=node_id,
        is_up=is_up,
        state=BackupState.WAITING if is_waiting else report.state,
        done_bytes=report.done_bytes,
        total_bytes=report.total_bytes and max(report.total_bytes, report.done_bytes),
        problem=problem,
        is_overdue=backup_states.is_overdue(schedule, known, order, now),
        next_backup_at=None if report.is_running or due_at <= now else _moment(due_at),
        last_backup_at=_moment(last.started_at) if last else None,
        last_file=f"{last.destination}/{last.file}" if last else "",
        last_size_bytes=last.size_bytes if last else 0,
        last_duration_seconds=round(last.ended_at - last.started_at, 1) if last else 0.0,
        notes=[reworded.get(note, note) for note in last.notes] if last else [],
        importing_buckets=list(importing),
        scope=schedule.scope,
        last_sent_bytes=last.sent_bytes if last else 0,
        needed_keys=list(report.needed_keys),
        monthly_check_bytes=reads.month_bytes,
        full_check_seconds=reads.pass_seconds,
        trial_passed_at=_moment(report.trial_passed_at) if report.trial_passed_at else None,
    )


def _imports_and_problem(report: Report) -> tuple[tuple[str, ...], str]:
    """Return the buckets with an unfinished import in the last backup, and the problem to show.

    A report from a release before 0.6.0 names no imports. In that case the buckets are taken from
    the verdict that the check of the destination has stored for the same backup.
    """
    last = report.last
    if last is None:
        return (), report.problem
    if not last.importing_buckets:
        for one in (one for source in sources() for one in source.verdicts):
            if one.importing and one.name == last.file:
                advice = import_notices.BACK_UP_AGAIN
                notice = import_notices.with_advice(one.importing, advice, one.importing_count)
                return one.importing, report.problem or notice
    return last.importing_buckets, report.problem


def _moment(seconds: float) -> datetime:
    return clock.from_ms(1000 * int(seconds))
