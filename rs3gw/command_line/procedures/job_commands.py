"""Implements the command `rs3gw jobs`, and its subcommands `show`, `pause`, `resume` and `cancel`.

There are two kinds of background jobs, with different REST paths:

- A *job of the region* (the cluster) copies to or compares with other regions. It is under `JOBS`,
  and any node can act on it.
- A *job of a node* is a repair (under `HEALING_JOBS`) or a comparison between nodes (under
  `COMPARISONS`). Only that node has it. These commands name it `KIND:ID`, such as `scrub:3`.

The commands show both kinds in one list, and send each action to the right path and node.

`invocation` stands for the running command. It sends the REST requests, and prints the result in
the format for its `Reader`: a person, a script on a node, or a script that uses `--url`. `VIEWS`
has the formats for a person. `node_choice` chooses the node to which the further requests go, and
`node_answers` sends a request to all nodes.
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
# The columns of the table that `rs3gw jobs` prints for a script that uses `--url`.
COLUMNS = "name state percent seconds_left sent_objects sent_bytes differing last_error"


# `@procedure` declares a command, whose help text is the docstring. `NODE` is the option `--node`.
@procedure("jobs", NODE)
def list_jobs() -> None:
    """List copying and comparing jobs."""
    jobs = invocation.all_pages(JOBS, {})
    answers = []
    # A script that uses `--url` expects every row to have the fields of a region's job. So it gets
    # the jobs of single nodes only if it asks for them with `--node`.
    is_script_with_url = invocation.reader() is Reader.SCRIPT_WITH_URL
    if node_choice.given_node() or not is_script_with_url:
        # `lists_region` returns True if all nodes are to be shown. Otherwise it chooses the single
        # node that `_jobs_of_node` then asks.
        if node_choice.lists_region():
            answers = _jobs_of_each_node()
            jobs += node_answers.rows_of(answers)
        else:
            jobs += [job for _, job in _jobs_of_node()]
    invocation.show(jobs, lambda rows: printing.table(rows, COLUMNS.split()), VIEWS["jobs"])
    # Say which nodes did not answer, and so are missing from the list.
    node_answers.tell_unknown(answers)


def _jobs_of_each_node() -> list[Answer]:
    """Return one `Answer` for each node, with the node's unfinished repairs and comparisons.

    An `Answer` has three fields: the node's name, its jobs, and `unknown`, a sentence that says why
    the node did not answer ("" if it did). The list is empty if the user may not see these jobs.
    """
    try:
        repair_answers = node_answers.all_pages(HEALING_JOBS, {})
        comparison_answers = node_answers.all_pages(COMPARISONS, {})
    except RemoteError as error:
        # A user who may see only the jobs of a team's buckets is refused here. That is no error.
        if error.status != HTTPStatus.FORBIDDEN:
            raise
        return []
    # Each of the two lists has one `Answer` for each node. Merge them node by node.
    answers = [*repair_answers, *comparison_answers]
    # `rows_of` adds the field "node" to each job.
    jobs = [_named(job) for job in node_answers.rows_of(answers) if _is_open(job)]
    failure_by_node = {answer.node: answer.unknown for answer in answers if answer.unknown}
    nodes = [answer.node for answer in repair_answers]
    return [
        Answer(node, [job for job in jobs if job["node"] == node], failure_by_node.get(node, ""))
        for node in nodes
    ]


def _is_open(job: dict[str, Any]) -> bool:
    """Return whether a job is unfinished."""
    return job["state"] in ("waiting", "running", "paused")


def _nodes_with_job(name: str) -> list[str]:
    """Return the nodes that list the job `name`, and those that did not answer and so may have it.

    If there are none, the result is the node that received this command's first request.
    """
    answers = _jobs_of_each_node()
    nodes = owners.possible_owners(answers, lambda jobs: any(job["name"] == name for job in jobs))
    # If no node has the job, `name` may be that of a job of the region, on which any node can act.
    return nodes or [node_choice.region().answering]


def _jobs_of_node() -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the REST path and the fields of each unfinished repair and comparison of one node.

    The requests go to the node that `node_choice` has chosen.
    """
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
    defaults = {"kind": "compare", "last_error": job.get("error")}
    completed = defaults | job
    return {"name": f"{completed['kind']}:{completed['id']}", **completed}


def _find_node_job(name: str) -> str:
    """Return the REST path of a node's unfinished job with this name; "" if there is no such job.

    If the name has the form `KIND:ID`, this also chooses the node to which later requests go.
    """
    _, _, job_id = name.partition(":")
    if not job_id.isdigit():
        return ""
    # `choose` takes the node of `--node`, or else the node at the command's address. If that
    # address is a load balancer, it takes the node that the lambda returns. If the lambda returns
    # several nodes, the command fails and asks the user for `--node`.
    node_choice.choose(lambda: _nodes_with_job(name))
    return next((path for path, job in _jobs_of_node() if job["name"] == name), "")


def _step(step: str, text: str) -> Procedure:
    """Return the subcommand `rs3gw jobs STEP NAME`, such as `pause`, with `text` as its help."""

    def run(name: str) -> None:
        node_job_path = _find_node_job(name)
        # Any other name is taken for a job of the region, even that of a node's finished job.
        path = node_job_path or f"{JOBS}{quote(name, safe='')}/"
        # `looking_for` turns "not found" into an error that points to `rs3gw jobs`.
        with invocation.looking_for(name, listed_by="jobs"):
            if step == "show":
                job = invocation.api().send("GET", path)
            else:
                job = invocation.api().send("POST", f"{path}{step}/", body={})
        # The step can also be written as an option, as in `rs3gw jobs --pause NAME`. A script on a
        # node that uses this form gets the list of all jobs as output, and not only this job.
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
