"""Formats the terminal output of `rs3gw takeover` and `rs3gw takeover remove-files`.

In a "takeover", a node starts on the drives of a stopped MinIO server, copies each object version
into its own format, and verifies the copy. MinIO's files can be removed afterwards. Each function
here takes a decoded REST response about the takeover, and returns or yields the text to print.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from rs3gw.command_line.for_people import table
from rs3gw.command_line.printing import format_cell
from rs3gw.common.units import format_bytes


def report(takeover: Mapping[str, Any]) -> Iterator[str]:
    """Yield the takeover's state, the number of versions in each state, and the leftover files.

    A table lists the versions that are "unsettled" (such as missing or unverified) or were
    "repaired": their copies were wrong or missing, and were fetched again from MinIO's drives.
    """
    # The advice may be "".
    yield f"{takeover['headline']}. {takeover['advice']}".strip()
    for state_count in takeover["counts"]:
        # `meaning` describes the state in words that complete "Versions that ...".
        yield f"  Versions that {state_count['meaning']}: {state_count['count']:,}"
    versions = takeover["unsettled"] + takeover["repaired"]
    if versions:
        yield from table(versions, ("state", "bucket", "key", "version_id"))
    yield from files_left(takeover)


def files_left(takeover: Mapping[str, Any]) -> Iterator[str]:
    """Yield the lines that name the files which the last removal has left on MinIO's drives.

    `left_count` counts all those files, but `left_files` has the paths of only the first ones.
    """
    if takeover["left_files"]:
        yield f"Files and folders that are left on the drives: {takeover['left_count']:,}"
        # `format_cell` makes a value safe to print on one line of a terminal.
        yield from (f"  {format_cell(path)}" for path in takeover["left_files"])


def removal_plan(plan: Mapping[str, Any]) -> Iterator[str]:
    """Yield the lines that say what a removal of MinIO's files would delete, and what stays.

    "Verified here" means that the copy in rs3gw is checked. `plan["stays"]` is a list of sentences,
    each about something that the removal leaves on the drives.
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

    The removal uses the counters of the node's repair jobs: `done_bodies` and `total_bodies` count
    versions here, and `dropped_bytes` is the freed space.
    """
    freed = format_bytes(job["dropped_bytes"])
    counts = f"{job['done_bodies']:,} of {job['total_bodies']:,} versions"
    return f"Removed the files of {counts}, and freed {freed}. {job['last_error']}".strip()
