"""How much the regular scrub may read in a day: bytes of each disk, and rows of the database.

Its days count from its start. Any other day than the recorded one has a fresh budget, so a clock
that was wrong holds up nothing.
"""

from django.conf import settings

from replication.models import HealingJob
from replication.models.jobs import RUNNABLE_STATES
from rs3gw.common import clock
from rs3gw.common.check_hours import DAY_SECONDS
from rs3gw.common.units import format_bytes

REGULAR_SCRUB = "regular scrub"
# The part that is no disk.
DATABASE = "the database"
# Finding a file takes a hard disk as long as reading so much.
FILE_BYTES_MIN = 2**20


def is_used_up(job: HealingJob, part: str, unsaved: int = 0) -> bool:
    return job.reason == REGULAR_SCRUB and 0 < _limit(part) <= _used(job, part) + unsaved


def use(job: HealingJob, part: str, amount: int) -> None:
    """Change the job's `budget_used`; the caller saves it."""
    job.budget_used = {**job.budget_used, part: [_day(job), _used(job, part) + amount]}


def seconds_until_renewed(job: HealingJob) -> float:
    return DAY_SECONDS - _age_seconds(job) % DAY_SECONDS


def describe(job: HealingJob) -> str:
    """Return "" for a job without a budget."""
    if job.reason != REGULAR_SCRUB or job.state not in RUNNABLE_STATES:
        return ""
    if DATABASE in job.budget_used:
        part, budget = DATABASE, f"{_limit(DATABASE):,} rows"
    else:
        part = max(job.budget_used, key=lambda disk: _used(job, disk), default="")
        budget = f"{format_bytes(_limit(part))} for each disk"
    if not (limit := _limit(part)):
        return ""
    percent = min(100, 100 * _used(job, part) // limit)
    return f"It has used {percent} % of its daily budget of {budget}."


def _limit(part: str) -> int:
    rows, size_bytes = settings.RS3GW_SCRUB_ROWS_PER_DAY, settings.RS3GW_SCRUB_BYTES_PER_DAY
    return int(rows if part == DATABASE else size_bytes)


def _used(job: HealingJob, part: str) -> int:
    day, amount = job.budget_used.get(part, (0, 0))
    return int(amount) if day == _day(job) else 0


def _day(job: HealingJob) -> int:
    return int(_age_seconds(job) // DAY_SECONDS)


def _age_seconds(job: HealingJob) -> float:
    return (clock.utcnow() - job.started_at).total_seconds()
