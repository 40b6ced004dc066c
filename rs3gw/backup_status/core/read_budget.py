"""How a schedule spends what it may read back in a month."""

from dataclasses import dataclass

from rs3gw.backup_status.core.backup_plans import DAY_SECONDS, Plan

MONTH_SECONDS = 30 * DAY_SECONDS
LISTED_FILES_MIN = 10_000
BYTES_PER_LISTED_FILE = 4096
BYTES_PER_TRIAL_ROW = 32 * 1024


@dataclass(frozen=True, slots=True)
class ReadBack:
    """What the checks download, and how long they need for all; 0 if they are off."""

    month_bytes: int
    pass_seconds: int


def bytes_per_backup(plan: Plan) -> float:
    return plan.monthly_read_back_bytes * plan.interval_seconds / MONTH_SECONDS


def files_per_check(plan: Plan) -> int:
    """Return how many packs a check looks for, without reading them."""
    return max(LISTED_FILES_MIN, int(bytes_per_backup(plan) / BYTES_PER_LISTED_FILE))


def trial_rows(plan: Plan) -> int:
    return max(1, plan.monthly_read_back_bytes // BYTES_PER_TRIAL_ROW)


def estimate(plan: Plan, stored_bytes: int) -> ReadBack:
    """A backup reads each file at most once."""
    if not (each_bytes := min(bytes_per_backup(plan), stored_bytes)):
        return ReadBack(0, 0)
    return ReadBack(
        month_bytes=round(each_bytes * MONTH_SECONDS / plan.interval_seconds),
        pass_seconds=round(plan.interval_seconds * stored_bytes / each_bytes),
    )
