"""Finds the next step towards surviving a dead disk. It never names a command that is refused."""

from typing import NamedTuple

from replication.repair.core import drive_sharing, drive_words
from replication.repair.protection import goal_changes, goal_status, member_drives, region_answers
from rs3gw.storage.disks import disk_list

ADD_DISK = "rs3gw disks add PATH"
DISKS_FOR_TWO_FAILURES = 4


class Advice(NamedTuple):
    """Advice on setting a protection: the obstacle and the command to run, each "" if none."""

    obstacle: str
    command: str


def for_unprotected_disks() -> Advice:
    """Return the highest usual protection that would be accepted, or else what to do first."""
    count = sum(len(one.disks) or 1 for one in goal_status.current_plan().machines)
    lowest = goal_status.plan_for(goal_changes.goal_for(disks=1))
    if count < 2 or not region_answers.expected_margin(lowest).disks:
        reasons = [
            *drive_words.shared(disk_list.all_disks()),
            *drive_sharing.remarks(member_drives.current()),
        ]
        return Advice(" ".join([*reasons, "Add a working disk on another drive first."]), ADD_DISK)
    obstacle = ""
    for disks in (2, 1) if count >= DISKS_FOR_TWO_FAILURES else (1,):
        obstacle = goal_changes.preview(goal_changes.goal_for(disks=disks)).obstacle
        if not obstacle:
            return Advice("", f"rs3gw protection set --disks {disks}")
    return Advice(obstacle, "")
