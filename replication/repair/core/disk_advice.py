"""Writes the instructions that tell an operator what to do about a failed disk.

A *disk* is a folder in which a node stores objects, and a *drive* is the hardware beneath it. Each
node reports its disks' problems to the other nodes as `DiskProblem`s. `step_for` turns such a
report into a `DiskStep`, which the admin, the command line and the REST API all show. This module
is pure.
"""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import NotRequired, TypedDict

from rs3gw.storage.core.disk_states import DiskState, DiskUse

BEING_READ = "The node reads which files the disk has. They count again when that is done."
# The states of a failed disk from which the node still tries to copy files, although those files no
# longer count as copies.
PARTLY_READABLE = (DiskState.READ_ONLY, DiskState.FAILING)


class DiskProblem(TypedDict):
    """A node's report on a problem of one of its disks.

    Attributes:
        kind: The disk's state, "replaced" for a disk that was given up, or the name of another
            kind of problem.
        problem: The problem, as a sentence.
        objects_at_risk: How many objects have one copy fewer because of this disk.
        seconds_left: The estimated time until the job that rebuilds the disk's files ends.
        job_problem: What holds that job up; "" if nothing does.
        is_being_read: Whether the node is still scanning the disk to learn which files it has.
        may_fail: Whether SMART expects the drive to fail.
        also_on_drive: What else is stored on the same drive.
        was_never_used: Whether the folder has never been set up as a disk.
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
        reason: Why the step is needed.
        command: The command that the operator runs after following the `instructions`.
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


def step_for(
    node_id: str, disk: DiskProblem, *, has_unreadable: bool, can_be_named: bool = True
) -> DiskStep:
    """Return the advice for one disk with a problem.

    Args:
        has_unreadable: Whether some objects of the region cannot be read. The failed disk may then
            have their only copies, so the advice is to save it.
        can_be_named: Whether the node's release understands the option `--node` of the command.
    """
    name = f"{disk['path']} of {node_id}"
    step = DiskStep(
        node_id=node_id,
        disk_id=disk.get("id", ""),
        path=disk["path"],
        drive=disk.get("drive", ""),
        title=f"Replace the disk {name}",
        reason=disk["problem"],
        percent=disk.get("job_percent"),
        seconds_left=disk["seconds_left"],
        obstacle=disk["job_problem"],
    )
    may_be_needed = has_unreadable and disk["objects_at_risk"] > 0
    if disk.get("is_being_read"):
        return replace(step, title=f"Wait until the disk {name} has been read", reason=BEING_READ)
    if disk["kind"] == DiskUse.REPLACED:
        return _after_replacing(step, name, may_be_needed=may_be_needed)
    if disk["kind"] == DiskState.REFUSED or disk.get("was_never_used"):
        return replace(step, title=f"Check what is mounted at {name}")
    node_flag = f" --node {shlex.quote(node_id)}" if can_be_named else ""
    return replace(
        step,
        title=f"Try to save the disk {name}" if may_be_needed else step.title,
        instructions=[
            _before_pulling(disk, may_be_needed=may_be_needed),
            _which_drive(step, disk.get("also_on_drive", ())),
            f"Mount a new disk at {step.path}, and let the node's user write there.",
            "Tell the node to use the new disk. It then rebuilds what it can.",
        ],
        command=f"rs3gw disks replace {shlex.quote(step.path)}{node_flag}",
    )


def _after_replacing(step: DiskStep, name: str, *, may_be_needed: bool) -> DiskStep:
    """Return the advice for a disk that was already replaced, while its files are being rebuilt."""
    title = f"{'Check' if step.obstacle else 'Wait for'} the rebuild of {name}"
    reason = "The old drive was given up. Pull no other drive until its files are rebuilt."
    if may_be_needed:
        reason += (
            " Keep it: if it works again, mount it at another folder and add it. Otherwise write "
            "the objects that cannot be rebuilt again, or delete them."
        )
    return replace(step, title=title, reason=reason)


def _before_pulling(disk: DiskProblem, *, may_be_needed: bool) -> str:
    """Return the first instruction: what to try before the drive is taken out."""
    if not may_be_needed:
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
