"""Implements `rs3gw jobs`, and its steps `show`, `pause`, `resume` and `cancel`.

There are two kinds of background jobs. Jobs that copy to or compare with other regions belong to
the whole region (the cluster), and any node can act on them. Repairs and comparisons between nodes
belong to a single node, and have names of the form `KIND:ID`, such as `scrub:3`. These commands
show both kinds in one list, and send each action to the right path and node. The docstring of a
function with `@procedure` is the command's help text.
"""

from collections.abc import Iterator
from http import HTTPStatus
from typing import Any
from urllib.parse import quote

import click

from rs3gw.command_line import invocation, printing
from rs3gw.command_line.client import RemoteError
from rs3gw.command_line.command_aliases import STEP_AS_OPTION
from rs3gw.command_line.declaring import Procedure, procedure
from rs3gw.command_line.invocation import Reader
from rs3gw.command_line.node_owned import node_answers, node_choice, owners
from rs3gw.command_line.node_owned.node_answers import Answer
from rs3gw.command_line.node_owned.node_choice import NODE
from rs3gw.command_line.procedures.repair_commands import COMPARISONS, HEALING_JOBS
from rs3gw.command_line.terminal_views import VIEWS

JOBS = "/api/jobs/"
COLUMNS = "name state percent seconds_left sent_objects sent_bytes differing last_error"


@procedure("jobs", NODE)
def list_jobs() -> None:
    """List copying and comparing jobs."""
    jobs = invocation.all_pages(JOBS, {})
    answers = []
    # A script that uses `--url` expects every row to have the fields of a region's job. So it gets
    # the jobs of single nodes only if it asks for them with `--node`.
    if invocation.reader() is not Reader.SCRIPT_WITH_URL or node_choice.given_node():
        if node_choice.lists_region():
            answers = _jobs_of_each_node()
            jobs += node_answers.rows_of(answers)
        else:
            jobs += [job for _, job in _jobs_of_node()]
    invocation.show(jobs, lambda rows: printing.table(rows, COLUMNS.split()), VIEWS["jobs"])
    node_answers.tell_unknown(answers)


def _jobs_of_each_node() -> list[Answer]:
    """Return one `Answer` for each node, with the node's unfinished repairs and comparisons.

    The list is empty if the user may not see these jobs.
    """
    try:
        lists = [node_answers.all_pages(path, {}) for path in (HEALING_JOBS, COMPARISONS)]
    except RemoteError as error:
        # A user who may see only the jobs of a team's buckets is refused here. That is no error.
        if error.status != HTTPStatus.FORBIDDEN:
            raise
        return []
    # Each of the two lists has one `Answer` for each node. Merge them node by node.
    jobs = [
        _named(job) for answers in lists for job in node_answers.rows_of(answers) if _is_open(job)
    ]
    # An answer's `unknown` says why its node did not answer, and is "" if the node did.
    unknown = {one.node: one.unknown for answers in lists for one in answers if one.unknown}
    nodes = [answer.node for answer in lists[0]]
    return [
        Answer(node, [job for job in jobs if job["node"] == node], unknown.get(node, ""))
        for node in nodes
    ]


def _is_open(job: dict[str, Any]) -> bool:
    return job["state"] in ("waiting", "running", "paused")


def _nodes_with_job(name: str) -> list[str]:
    """Return the nodes that may have the job `name`, or else the node that has answered."""
    answers = _jobs_of_each_node()
    nodes = owners.possible_owners(answers, lambda jobs: any(j["name"] == name for j in jobs))
    # A job of the region may have such a name too, and any node can act on that.
    return nodes or [node_choice.region().answering]


def _jobs_of_node() -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the REST path and the fields of each unfinished repair and comparison of one node."""
    try:
        for path in (HEALING_JOBS, COMPARISONS):
            for job in invocation.all_pages(path, {}):
                if _is_open(job):
                    yield f"{path}{job['id']}/", _named(job)
    except RemoteError as error:
        # A user who may see only the jobs of a team's buckets is refused here. That is no error.
        if error.status != HTTPStatus.FORBIDDEN:
            raise


def _named(job: dict[str, Any]) -> dict[str, Any]:
    """Return a node's job with the fields `name`, `kind` and `last_error` that the table needs.

    A comparison has no `kind` of its own, and calls its last error `error`.
    """
    job = {"kind": "compare", "last_error": job.get("error"), **job}
    return {"name": f"{job['kind']}:{job['id']}", **job}


def _find_node_job(name: str) -> str:
    """Return the REST path of a node's unfinished job with this name; "" if there is no such job.

    If the name has the form `KIND:ID`, this also chooses the node to which later requests go.
    """
    _, _, job_id = name.partition(":")
    if not job_id.isdigit():
        return ""
    node_choice.choose(lambda: _nodes_with_job(name))
    return next((path for path, job in _jobs_of_node() if job["name"] == name), "")


def _step(step: str, text: str) -> Procedure:
    """Return the command `rs3gw jobs STEP NAME`, with `text` as its help."""

    def run(name: str) -> None:
        node_job_path = _find_node_job(name)
        path = node_job_path or f"{JOBS}{quote(name, safe='')}/"
        with invocation.looking_for(name, listed_by="jobs"):
            if step == "show":
                job = invocation.api().send("GET", path)
            else:
                job = invocation.api().send("POST", f"{path}{step}/", body={})
        # The step can also be written as an option, as in `rs3gw jobs --pause NAME`. A script on a
        # node that uses this form gets the list of all jobs.
        is_option = click.get_current_context().meta[STEP_AS_OPTION]
        if is_option and invocation.reader() is Reader.SCRIPT_ON_NODE:
            list_jobs.function()
        else:
            shown = _named(job) if node_job_path else job
            invocation.show(shown, printing.field_lines, VIEWS["jobs show"])

    run.__doc__ = text
    return procedure(f"jobs {step}", click.Argument(["name"]), NODE)(run)


COMMANDS = (
    list_jobs,
    _step("show", "Show a job."),
    _step("pause", "Pause a job."),
    _step("resume", "Resume a job."),
    _step("cancel", "Cancel a job."),
)
