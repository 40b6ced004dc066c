"""Formats a node's disks, and its advice about failed disks, for the terminal.

The node writes the advice itself, and sends it as the field `guide` of the response to
`GET /api/disks/`. A guide says which data is still safe (`headline` and `detail`), counts the
unreadable objects, and lists `steps` for the operator, such as replacing a disk. The commands
`rs3gw disks` and `rs3gw protection` print the guide with the functions here.

A `Report` is any decoded JSON object from the node: a whole response, a guide, or one disk.
"""

from collections.abc import Iterator

from rs3gw.command_line import shared_reports
from rs3gw.command_line.shared_reports import Report
from rs3gw.common.units import format_duration


def row_for_people(disk: Report) -> Report:
    """Return one disk of the REST response as a row for the table of `rs3gw disks`.

    A disk is a folder in which the node stores files, and its drive is the hardware under it. The
    table has no column for some fields, so this function merges them into related columns. For
    example, `drive_warning` (why SMART expects the drive to fail) appears under `problem`.
    """
    # A disk is "assumed separate" if the node cannot see whether it shares hardware with another
    # disk. The remark is left out for a disk that is known to share its file system.
    is_assumed = disk.get("is_assumed_separate") and not disk["same_file_system_as"]
    drive_texts = [disk.get("drive"), "assumed separate" if is_assumed else ""]
    return {
        **disk,
        # A disk that was replaced or removed may have only a former path.
        "path": disk["path"] or disk.get("former_path"),
        "drive": ", ".join(text for text in drive_texts if text),
        # A disk is being read while the node is still finding out which files it has.
        "state": "being read" if disk.get("is_being_read") else disk["state"],
        "problem": disk["problem"] or disk.get("drive_warning"),
        # `job_problem` says what blocks the job on a disk, such as its rebuild. For a failed disk,
        # `steps` prints that text below the table as the `obstacle`, so it is not repeated here.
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
