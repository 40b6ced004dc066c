"""Writes the instructions that tell an operator what to do about a failed disk.

Each node reports its disks' problems as `DiskProblem`s to the other nodes of its region (cluster).
`step_for` turns such a report into a `DiskStep`, which the admin, the command line and the REST API
all show. This module does no I/O.

A *disk* is a folder in which a node stores the files of objects, and a *drive* is the hardware
beneath that folder. The usual repair has three stages:

1. The operator *pulls* the broken drive (takes it out of the machine), and mounts a new drive.
2. The operator runs `rs3gw disks replace`. The old disk then counts as *replaced*, or *given up*.
3. A job *rebuilds* the old disk's files from the copies on other disks.
"""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import NotRequired, TypedDict

from rs3gw.storage.core.disk_states import DiskState, DiskUse

# The reason that is shown while a node scans a disk to learn which files the disk has. Until the
# scan ends, those files do not count as copies of their objects.
BEING_READ = "The node reads which files the disk has. They count again when that is done."
# The states of a failed disk from which the node still tries to copy files, although those files no
# longer count as copies.
PARTLY_READABLE = (DiskState.READ_ONLY, DiskState.FAILING)


class DiskProblem(TypedDict):
    """A node's report on a problem of one of its disks.

    Attributes:
        kind: A value of `DiskState`, or `DiskUse.REPLACED` for a disk that was given up, or the
            name of another problem, such as two disks on one drive.
        has_failed: False if the report is only a warning.
        problem: The problem, as a sentence.
        objects_at_risk: How many objects have one copy fewer because of this disk.
        seconds_left: The estimated time until the job that rebuilds the disk's files ends; None
            without an estimate.
        job_problem: What holds that job up; "" if nothing does.
        id: The disk's ID.
        drive: A description of the drive, by which the operator can find it.
        job_percent: The progress of the rebuild, if that is known.
        is_being_read: Whether the node is still scanning the disk to learn which files it has.
        may_fail: Whether SMART expects the drive to fail.
        also_on_drive: What else is stored on the same drive.
        was_never_used: Whether the node has never set the folder up as a disk.
    """

    path: str
    kind: str
    has_failed: bool
    problem: str
    objects_at_risk: int
    seconds_left: int | None
    job_problem: str
    # Each of the following fields is sent only with the kinds of problem that it describes.
    id: NotRequired[str]
    drive: NotRequired[str]
    job_percent: NotRequired[int | None]
    is_being_read: NotRequired[bool]
    may_fail: NotRequired[bool]
    also_on_drive: NotRequired[list[str]]
    was_never_used: NotRequired[bool]


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskStep:
    """The next step for one disk of the region.

    Attributes:
        drive: A description of the drive; "" if the node has not reported one.
        reason: Why the step is needed.
        command: The command that the operator runs after following the `instructions`; "" if the
            step has none.
        percent: The progress of the job that rebuilds the disk's files, if that is known.
        seconds_left: The estimated time until that job ends.
        obstacle: What holds that job up; "" if nothing does.
    """

    node_id: str
    disk_id: str
    path: str
    drive: str
    title: str
    reason: str
    instructions: Sequence[str] = ()
    command: str = ""
    percent: int | None
    seconds_left: int | None
    obstacle: str


def step_for(node_id: str, disk: DiskProblem, *, has_unreadable: bool) -> DiskStep:
    """Return the advice for one disk that has failed or is being scanned.

    Do not pass a report that is only a warning, because its disk would be taken for a failed one.

    Args:
        has_unreadable: Whether some objects of the region cannot be read. The failed disk may then
            have their only copies, so the advice is to try to save the disk before replacing it.
    """
    disk_label = f"{disk['path']} of {node_id}"
    # Each case below returns a copy of this step, in which some fields are changed.
    step = DiskStep(
        node_id=node_id,
        disk_id=disk.get("id", ""),
        path=disk["path"],
        drive=disk.get("drive", ""),
        title=f"Replace the disk {disk_label}",
        reason=disk["problem"],
        percent=disk.get("job_percent"),
        seconds_left=disk["seconds_left"],
        obstacle=disk["job_problem"],
    )
    # This is only a suspicion: neither value says that the unreadable objects were on this disk.
    may_have_only_copies = has_unreadable and disk["objects_at_risk"] > 0
    if disk.get("is_being_read"):
        return replace(
            step, title=f"Wait until the disk {disk_label} has been read", reason=BEING_READ
        )
    if disk["kind"] == DiskUse.REPLACED:
        return _after_replacing(step, disk_label, may_have_only_copies=may_have_only_copies)
    # `REFUSED` means that the folder holds a different disk from the one that the node expects.
    if disk["kind"] == DiskState.REFUSED or disk.get("was_never_used"):
        return replace(step, title=f"Check what is mounted at {disk_label}")
    # In all other cases, the disk has failed and is still to be saved or replaced.
    return replace(
        step,
        title=f"Try to save the disk {disk_label}" if may_have_only_copies else step.title,
        instructions=[
            _before_pulling(disk, may_have_only_copies=may_have_only_copies),
            _which_drive(step, disk.get("also_on_drive", ())),
            f"Mount a new disk at {step.path}, and let the node's user write there.",
            "Tell the node to use the new disk. It then rebuilds what it can.",
        ],
        command=f"rs3gw disks replace {shlex.quote(step.path)} --node {shlex.quote(node_id)}",
    )


def _after_replacing(step: DiskStep, disk_label: str, *, may_have_only_copies: bool) -> DiskStep:
    """Return the advice for a disk that was already replaced, while its files are being rebuilt."""
    title = f"{'Check' if step.obstacle else 'Wait for'} the rebuild of {disk_label}"
    reason = "The old drive was given up. Pull no other drive until its files are rebuilt."
    if may_have_only_copies:
        # "It" is the old drive. Objects that cannot be rebuilt must be uploaded anew, or deleted.
        reason += (
            " Keep it: if it works again, mount it at another folder and add it. Otherwise write "
            "the objects that cannot be rebuilt again, or delete them."
        )
    return replace(step, title=title, reason=reason)


def _before_pulling(disk: DiskProblem, *, may_have_only_copies: bool) -> str:
    """Return the first instruction: what to try before the drive is taken out."""
    if not may_have_only_copies:
        return "If the disk is only unplugged or not mounted, mount it again. That is all it needs."
    if disk["kind"] in PARTLY_READABLE:
        return "Some objects need this disk. Leave it in until the node has copied what it can."
    return "Some objects need this disk. Check its cables and mount it again. Do not erase it."


def _which_drive(step: DiskStep, also_on_drive: Sequence[str]) -> str:
    """Return the instruction that says which drive to take out, or warns against doing so."""
    if also_on_drive:
        return f"Do not pull {step.drive} while it also holds {', '.join(also_on_drive)}."
    if step.drive:
        return f"If it is broken, pull {step.drive}."
    return (
        "If it is broken, pull its drive. The node has not reported which one that is: look up "
        f"{step.path} in the mounts of its machine."
    )
