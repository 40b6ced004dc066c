"""What the commands say about failed disks: what is still safe, and the next steps."""

from collections.abc import Iterator

from rs3gw.command_line import shared_reports
from rs3gw.command_line.shared_reports import Report
from rs3gw.common.units import format_duration


def row_for_people(disk: Report) -> Report:
    """Return a disk with its further facts worked into the columns of a table."""
    is_assumed = disk.get("is_assumed_separate") and not disk["same_file_system_as"]
    return {
        **disk,
        "path": disk["path"] or disk.get("former_path"),
        "drive": ", ".join(
            filter(None, [disk.get("drive"), "assumed separate" if is_assumed else ""])
        ),
        "state": "being read" if disk.get("is_being_read") else disk["state"],
        "problem": disk["problem"] or disk.get("drive_warning"),
        # For a failed disk, the step below the table already says what blocks the rebuild.
        "job_problem": "" if disk["has_failed"] else disk["job_problem"],
    }


def summary(response: Report) -> Iterator[str]:
    """Yield the lines of the guide on the disks: which data is still safe, and the next steps."""
    guide = response["guide"]
    yield f"{guide['headline']}. {guide['detail']}".strip()
    yield from shared_reports.room_left(response)
    yield from steps(guide)


def warnings(response: Report) -> Iterator[str]:
    """Yield the guide only if a disk or an object needs attention."""
    guide = response["guide"]
    if guide["steps"] or guide["unreadable_objects"]:
        yield from summary(response)


def steps(guide: Report) -> Iterator[str]:
    if guide["unreadable_objects"]:
        yield "`rs3gw disks lost` names the objects that cannot be read."
    for step in guide["steps"]:
        yield from ("", f"Next step: {step['title']}. {step['reason']}")
        yield from (f"{n}. {text}" for n, text in enumerate(step["instructions"], start=1))
        if step["command"]:
            yield f"   On {step['node_id']}: `{step['command']}`"
        if step["percent"] is not None:
            seconds = step["seconds_left"]
            left = "" if seconds is None else f", about {format_duration(seconds)} left"
            yield f"Rebuilt: {step['percent']} %{left}."
        if step["obstacle"]:
            yield step["obstacle"]
