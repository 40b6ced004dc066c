"""Formats the terminal output of `rs3gw takeover` and `rs3gw takeover remove-files`.

In a *takeover*, a node starts on the drives of a stopped MinIO server, copies each object version
into its own format, and verifies the copy. `rs3gw takeover` reports how far that is. Afterwards,
`remove-files` shows a plan, and starts the *removal*: a job that deletes MinIO's files.

Each function takes a decoded response of `importing/minio/takeover_api.py`, and returns or yields
the text to print.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from rs3gw.command_line.for_people import table
from rs3gw.command_line.printing import format_cell
from rs3gw.common.units import format_bytes


def report(takeover: Mapping[str, Any]) -> Iterator[str]:
    """Yield the lines of `rs3gw takeover`, from the response of `GET /api/takeover/`.

    They are a headline, the number of versions in each state, a table of notable versions, and the
    files that a removal has left. The table has two kinds of versions. For an "unsettled" version,
    MinIO's files are still needed, for example because the copy is missing or unverified. The copy
    of a "repaired" version was wrong or missing, and was fetched again from MinIO's drives.
    """
    # The advice may be "".
    yield f"{takeover['headline']}. {takeover['advice']}".strip()
    for state_count in takeover["counts"]:
        # `meaning` describes the state in words, such as "could not be copied".
        yield f"  Versions that {state_count['meaning']}: {state_count['count']:,}"
    versions = takeover["unsettled"] + takeover["repaired"]
    if versions:
        yield from table(versions, ("state", "bucket", "key", "version_id"))
    yield from files_left(takeover)


def files_left(takeover: Mapping[str, Any]) -> Iterator[str]:
    """Yield the lines that name the files which the last removal has left on MinIO's drives.

    `takeover` is the same response as for `report`. Its `left_count` counts all those files, but
    `left_files` has the paths of only the first ones.
    """
    if takeover["left_files"]:
        yield f"Files and folders that are left on the drives: {takeover['left_count']:,}"
        # `format_cell` makes a value safe to print on one line of a terminal.
        yield from (f"  {format_cell(path)}" for path in takeover["left_files"])


def removal_plan(plan: Mapping[str, Any]) -> Iterator[str]:
    """Yield the lines that say what a removal of MinIO's files would delete, and what stays.

    `plan` is the response of `GET /api/takeover/remove-files/`. Its `stays` is a list of sentences,
    each about something that the removal leaves on the drives. In the text, "here" means in rs3gw:
    the job verifies rs3gw's copy of a version again before it deletes MinIO's files.
    """
    yield (
        f"Versions whose files on MinIO's drives are removed: {plan['versions']:,}, with "
        f"{format_bytes(plan['size_bytes'])}. Each is verified here once more first, unless a "
        "client has deleted or overwritten it."
    )
    if replaced := plan["replaced_versions"]:
        yield f"Versions among them that clients had deleted or overwritten already: {replaced:,}."
    # This is a sentence that says how many drives may fail once MinIO's files are gone.
    yield plan["protection"]
    yield "This stays:"
    yield from (f"  {format_cell(sentence)}" for sentence in plan["stays"])


def removal_progress(job: Mapping[str, Any]) -> str:
    """Return one line with the progress of the removal job, and its last error if it has one.

    The job has the same fields as a node's repair jobs, so their names fit badly: for a removal,
    `done_bodies` and `total_bodies` count object versions, and `dropped_bytes` is the freed space.
    """
    freed = format_bytes(job["dropped_bytes"])
    counts = f"{job['done_bodies']:,} of {job['total_bodies']:,} versions"
    return f"Removed the files of {counts}, and freed {freed}. {job['last_error']}".strip()
