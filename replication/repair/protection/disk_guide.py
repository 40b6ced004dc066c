"""Builds the guide that tells an operator what to do after disks of the region have failed.

The guide says what is still safe in the region (the cluster), how far the repair has got, and what
to do next for each failed disk. The admin, the command line and the REST API all show it.

The guide is put together from three sources. `Protection` counts the objects that lack copies or
are unreadable, and describes their repair. `MayFail` says how many further failures the region
survives. `disk_advice` writes a `DiskStep`, the advice for one disk.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from replication.repair.core import disk_advice
from replication.repair.core.disk_advice import DiskStep
from replication.repair.core.may_fail_answer import MayFail
from replication.repair.healing import disk_reports
from replication.repair.protection.protection_status import Protection


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskGuide:
    """What is still safe in the region, and the next step for each disk that has failed."""

    # How many objects are unreadable, or else what may still fail.
    headline: str
    # Sentences on the repair, on weakened protection, and on what could not be taken into account.
    detail: str
    # These two numbers are None while they are not known.
    unreadable_objects: int | None
    disks_may_fail: int | None
    steps: list[DiskStep]


def current(protection: Protection, may_fail: MayFail) -> DiskGuide:
    """Return the guide for the present state of the region."""
    disk_steps = steps(protection)
    # `unknown` is a text, which says what the count of survivable failures had to leave out.
    caveats = may_fail.unknown
    sentences = (repair_text(protection, disk_steps), may_fail.detail, caveats)
    return DiskGuide(
        headline=may_fail.headline,
        detail=" ".join(sentence for sentence in sentences if sentence),
        unreadable_objects=protection.unreadable_objects,
        disks_may_fail=may_fail.disks,
        steps=disk_steps,
    )


def repair_text(protection: Protection, found: Sequence[DiskStep]) -> str:
    """Return the text on the progress of the repair, or "" if the steps show that progress.

    If there are steps and the repair has an estimated end, each step shows its own time left.

    Args:
        found: The result of `steps`.
    """
    has_estimated_end = protection.repaired_at is not None
    return "" if found and has_estimated_end else protection.detail


def steps(protection: Protection) -> list[DiskStep]:
    """Return a step for each disk of the region that has failed or is still being scanned.

    A disk `is_being_read` while its node scans it to learn which files it has. The steps that have
    a command for the operator to run come first.
    """
    disk_steps = (
        disk_advice.step_for(node_id, disk, has_unreadable=bool(protection.unreadable_objects))
        for node_id, troubled_disks in disk_reports.problems_by_node().items()
        for disk in troubled_disks
        if disk["has_failed"] or disk.get("is_being_read")
    )
    return sorted(disk_steps, key=lambda step: (not step.command, step.node_id, step.path))
