"""Leads an operator through the failure of a disk. Pages, commands and REST all show this."""

from dataclasses import dataclass

from replication.bodies import copy_counts
from replication.repair.core import disk_advice
from replication.repair.core.disk_advice import DiskStep
from replication.repair.healing import disk_reports
from replication.repair.protection import goal_status, shared_disks
from replication.repair.protection.protection_status import Protection


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskGuide:
    """What is still safe in the region, and the next step for each disk that has failed."""

    headline: str
    detail: str
    unreadable_objects: int | None
    disks_may_fail: int | None
    steps: list[DiskStep]

    @property
    def tone(self) -> str:
        if self.unreadable_objects or (self.steps and self.disks_may_fail == 0):
            return "bad"
        return "warn" if self.steps else "ok" if self.disks_may_fail else "info"


def current(protection: Protection) -> DiskGuide:
    found, margin = steps(protection), _disks_that_may_fail()
    # Each step has its own time left.
    is_in_steps = found and protection.repaired_at
    sentences = (
        "" if is_in_steps else protection.detail,
        "The latest writes are not counted yet." if protection.new_bodies else "",
        shared_disks.warning(),
    )
    has_failures = bool(found or protection.degraded_objects)
    return DiskGuide(
        headline=_headline(protection, margin, has_failures=has_failures),
        detail=" ".join(filter(None, sentences)),
        unreadable_objects=protection.unreadable_objects,
        disks_may_fail=margin,
        steps=found,
    )


def steps(protection: Protection) -> list[DiskStep]:
    """Return the steps for the disks of all nodes; those that need a person come first."""
    found = (
        disk_advice.step_for(node_id, disk, has_unreadable=bool(protection.unreadable_objects))
        for node_id, problems in disk_reports.problems_by_node().items()
        for disk in problems
        if disk["has_failed"] or disk.get("is_being_read")
    )
    return sorted(found, key=lambda step: (not step.command, step.node_id, step.path))


def _disks_that_may_fail() -> int | None:
    tally, sharing = copy_counts.tally(), shared_disks.groups()
    counted = disk_advice.disks_that_may_fail(tally, sharing)
    if not counted or tally.groups:
        return counted
    # There is no file to count yet. The first ones can use only the disks that work.
    doubles = {node for nodes in sharing for node in sorted(nodes & tally.live)[1:]}
    working = goal_status.current_plan().working_disks
    disks = sum(working.get(node, 0) for node in tally.live - doubles)
    return max(0, min(counted, disks - 1))


def _headline(protection: Protection, margin: int | None, *, has_failures: bool) -> str:
    if not protection.is_counted:
        return protection.headline
    if count := protection.unreadable_objects:
        objects = "1 object" if count == 1 else f"{count:,} objects"
        about = "" if protection.is_exact else "About "
        return f"{about}{objects} cannot be read from the working disks of this region"
    return f"Every object is readable; {disk_advice.margin_text(margin, has_failures=has_failures)}"
