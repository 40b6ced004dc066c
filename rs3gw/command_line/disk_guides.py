"""Formats the advice about failed disks for the terminal: which data is safe, and what to do.

The node writes the advice itself, and sends it as the field `guide` of the response to `GET
/api/disks/`. A guide has a headline, a detail, the number of unreadable objects, and a list of
steps for the operator, such as replacing a disk. The commands `rs3gw disks` and `rs3gw protection`
print it with the functions here. A `Report` is a decoded JSON object from the node.
"""

from collections.abc import Iterator

from rs3gw.command_line import shared_reports
from rs3gw.command_line.shared_reports import Report
from rs3gw.common.units import format_duration


def row_for_people(disk: Report) -> Report:
    """Return a disk of the REST response as a row of the table that a person sees.

    A disk is a folder in which the node stores files, and its drive is the hardware under it. The
    row has all fields of the disk, but five are replaced, mostly to show a related field that has
    no column of its own.
    """
    # A disk is "assumed separate" if the node cannot see whether it shares hardware with another
    # disk. That is not worth saying if it is known to share a file system with one.
    is_assumed = disk.get("is_assumed_separate") and not disk["same_file_system_as"]
    drive_texts = [disk.get("drive"), "assumed separate" if is_assumed else ""]
    return {
        **disk,
        "path": disk["path"] or disk.get("former_path"),
        "drive": ", ".join(text for text in drive_texts if text),
        # A disk is being read while the node is still finding out which files it has.
        "state": "being read" if disk.get("is_being_read") else disk["state"],
        "problem": disk["problem"] or disk.get("drive_warning"),
        # `job_problem` says what blocks the job on a disk, such as its rebuild. For a failed disk,
        # the guide's step below the table already says so, as its `obstacle`.
        "job_problem": "" if disk["has_failed"] else disk["job_problem"],
    }


def summary(response: Report) -> Iterator[str]:
    """Yield the whole guide: which data is still safe, the free space, and the next steps."""
    guide = response["guide"]
    yield f"{guide['headline']}. {guide['detail']}".strip()
    yield from shared_reports.room_left(response)
    yield from steps(guide)


def warnings(response: Report) -> Iterator[str]:
    """Yield the lines of `summary` if a disk or an object needs attention, or else nothing."""
    guide = response["guide"]
    if guide["steps"] or guide["unreadable_objects"]:
        yield from summary(response)


def steps(guide: Report) -> Iterator[str]:
    """Yield the lines of each step: its instructions, command, rebuild progress and obstacle.

    If objects are unreadable, a line that says how to list them comes first.
    """
    if guide["unreadable_objects"]:
        yield "`rs3gw disks lost` names the objects that cannot be read."
    for step in guide["steps"]:
        yield ""
        yield f"Next step: {step['title']}. {step['reason']}"
        for number, instruction in enumerate(step["instructions"], start=1):
            yield f"{number}. {instruction}"
        if step["command"]:
            yield f"   On {step['node_id']}: `{step['command']}`"
        if step["percent"] is not None:
            seconds = step["seconds_left"]
            time_left = "" if seconds is None else f", about {format_duration(seconds)} left"
            yield f"Rebuilt: {step['percent']} %{time_left}."
        if step["obstacle"]:
            yield step["obstacle"]
