"""Reports and schedules of drills. They are registers, so every node of the region has them."""

import secrets
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from datetime import datetime

from django.db import transaction

from replication.log import registers
from replication.log.errors import ControlError
from replication.log.writes.register_writes import write_register
from replication.regions.core.drill_names import DRILL_PREFIX
from replication.regions.failover import report_exchange
from rs3gw.common import clock, identity
from rs3gw.common.commit_detection import cached_while_quiet

SCOPE = "drill"
SCHEDULE_SCOPE = "drill-schedule"
RUNNING, PASSED, FAILED, STOPPED = "running", "passed", "failed", "stopped"
REPORTS_KEPT = 50
SECONDS_MAX = 600
INTERVAL_SECONDS_MIN = 3600
INTERVAL_SECONDS_MAX = 366 * 86_400


@dataclass(frozen=True, slots=True, kw_only=True)
class Drill:
    """The report of a drill. Unmeasured values are null."""

    name: str
    other_region: str
    node: str
    author: str
    started_at: datetime
    state: str = RUNNING
    problem: str = ""
    rpo_seconds: float | None = None
    missing_objects: int | None = None
    rto_seconds: float | None = None
    return_seconds: float | None = None
    written_objects: int | None = None
    lost_objects: int | None = None
    keys_different: int | None = None
    steps: Sequence[str] = ()

    @property
    def age_seconds(self) -> float:
        return clock.now() - self.started_at.timestamp()


@dataclass(frozen=True, slots=True, kw_only=True)
class DrillSchedule:
    """How often a drill runs, and the RPO and RTO above which it fails; 0 for none."""

    interval_seconds: int = 0
    rpo_seconds: int = 0
    rto_seconds: int = 0


def _to_json(drill: Drill) -> dict[str, object]:
    return asdict(drill) | {"started_at": drill.started_at.isoformat()}


def _has_ended(current: Drill | None, new: Drill | None) -> bool:
    return bool(current and new and current.state != RUNNING and new.state == RUNNING)


def find(name: str) -> Drill | None:
    return DRILLS.read(name)


@cached_while_quiet
def history(region: str = "") -> list[Drill]:
    """Return the drills with one region or all, the newest first."""
    drills = DRILLS.read_all().values()
    matching = (drill for drill in drills if region in ("", drill.other_region))
    return sorted(matching, key=lambda drill: drill.started_at, reverse=True)


def latest() -> dict[str, Drill]:
    """Return the last drill that passed or failed, for each region that still has an agreement."""
    return {
        region: drill
        for region in report_exchange.partners()
        for drill in reversed(history(region))
        if drill.state in (PASSED, FAILED)
    }


def save(drill: Drill) -> None:
    write_register(DRILLS, drill.name, drill, author=drill.author)


def start(region: str, *, author: str) -> Drill:
    """Schedule a drill; this node's worker runs it."""
    drill = Drill(
        name=DRILL_PREFIX + secrets.token_hex(6),
        other_region=region,
        node=identity.load().node_id,
        author=author,
        started_at=clock.utcnow(),
    )
    with transaction.atomic():
        earlier = history(region)
        if any(other.state == RUNNING for other in earlier):
            raise ControlError(f"A drill with {region} is running. Wait for it, or stop it.")
        save(drill)
        for old in earlier[REPORTS_KEPT - 1 :]:
            write_register(DRILLS, old.name, None, author=author)
    return drill


def stop(region: str, *, author: str) -> Drill:
    for drill in history(region):
        if drill.state == RUNNING:
            save(stopped := replace(drill, state=STOPPED, problem=f"Stopped by {author}."))
            return stopped
    raise ControlError(f"No drill with {region} is running.")


@cached_while_quiet
def schedules() -> dict[str, DrillSchedule]:
    return SCHEDULES.read_all()


def check_schedule(schedule: DrillSchedule) -> None:
    interval = schedule.interval_seconds
    if interval and not INTERVAL_SECONDS_MIN <= interval <= INTERVAL_SECONDS_MAX:
        raise ControlError("The interval between drills must be between one hour and one year.")
    if not (0 <= schedule.rpo_seconds <= SECONDS_MAX and 0 <= schedule.rto_seconds <= SECONDS_MAX):
        raise ControlError(f"A target is 0 to {SECONDS_MAX} seconds: no drill takes longer.")


def save_schedule(region: str, schedule: DrillSchedule, *, author: str) -> None:
    check_schedule(schedule)
    value = None if schedule == DrillSchedule() else schedule
    if value:
        report_exchange.require_partner(region)
    write_register(SCHEDULES, region, value, author=author)


DRILLS = registers.Kind(SCOPE, Drill, keeps=_has_ended, encode=_to_json)
SCHEDULES = registers.Kind(SCHEDULE_SCOPE, DrillSchedule)
