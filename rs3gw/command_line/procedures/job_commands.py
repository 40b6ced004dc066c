"""Implements the command `rs3gw jobs`, and its subcommands `show`, `pause`, `resume` and `cancel`.

The commands are clients of the REST API, which has two kinds of background jobs:

- A *region job* belongs to the whole region (cluster), and any node can act on it. It copies to or
  compares with other regions. Its path is under `JOBS`, and its name is like `backfill:photos`.
- A *node job* belongs to one node. It is a repair (under `HEALING_JOBS`) or a comparison between
  nodes (under `COMPARISONS`). These commands name it `KIND:NUMBER`, such as `scrub:3`.

`list_jobs` shows both kinds in one list. `_build_subcommand` makes the four subcommands, which all
work in the same way. For example, `rs3gw jobs pause scrub:3` does this:

1. It chooses a node with `node_choice`. All later requests for node jobs go to that node.
2. It looks for `scrub:3` among that node's unfinished jobs.
3. It posts to `HEALING_JOBS` + `3/pause/`. A name that was not found is tried as a region job.

The module `invocation` sends the requests and prints the result. A person at a terminal gets a
format from `VIEWS`. Scripts get one of two formats, because both were released and must stay: one
for a script that runs on a node, and one for a script that calls the node with `--url`.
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
    # So far, `jobs` has only region jobs. A script that uses `--url` expects the fields of a region
    # job in every row, so the script gets node jobs only if it asks for them with `--node`.
    is_script_with_url = invocation.reader() is Reader.SCRIPT_WITH_URL
    if node_choice.given_node() or not is_script_with_url:
        # `show_all_nodes_or_choose_one` returns True if all nodes are to be shown, as with
        # `--node all`. Otherwise it chooses the one node to show, and returns False.
        if node_choice.show_all_nodes_or_choose_one():
            answers = _unfinished_jobs_of_each_node()
            jobs += node_answers.rows_of(answers)
        else:
            jobs += [job for _, job in _unfinished_jobs_of_chosen_node()]
    invocation.show(jobs, lambda rows: printing.table(rows, COLUMNS.split()), VIEWS["jobs"])
    # Say which nodes did not answer, and so are missing from the list.
    node_answers.tell_unknown(answers)


def _unfinished_jobs_of_each_node() -> list[Answer]:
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
    jobs = [_with_table_fields(job) for job in node_answers.rows_of(answers) if _is_unfinished(job)]
    failure_by_node = {answer.node: answer.unknown for answer in answers if answer.unknown}
    nodes = [answer.node for answer in repair_answers]
    return [
        Answer(node, [job for job in jobs if job["node"] == node], failure_by_node.get(node, ""))
        for node in nodes
    ]


def _is_unfinished(job: dict[str, Any]) -> bool:
    """Return whether a job is unfinished."""
    return job["state"] in ("waiting", "running", "paused")


def _nodes_that_may_have(name: str) -> list[str]:
    """Return the names of the nodes that may have the job `name`; never an empty list.

    These are the nodes that list the job, and the nodes that did not answer.
    """
    answers = _unfinished_jobs_of_each_node()
    nodes = owners.possible_owners(answers, lambda jobs: any(job["name"] == name for job in jobs))
    # If no node has the job, the name will be tried as a region job, and any node will do for that.
    # `answering` is the node that has answered this command's request for the list of nodes.
    return nodes or [node_choice.region().answering]


def _unfinished_jobs_of_chosen_node() -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the REST path and the fields of each unfinished job of the chosen node."""
    try:
        for path in (HEALING_JOBS, COMPARISONS):
            for job in invocation.all_pages(path, {}):
                if _is_unfinished(job):
                    yield f"{path}{job['id']}/", _with_table_fields(job)
    except RemoteError as error:
        # A user who may see only the jobs of a team's buckets is refused here. That is no error.
        if error.status != HTTPStatus.FORBIDDEN:
            raise


def _with_table_fields(job: dict[str, Any]) -> dict[str, Any]:
    """Return a node job with the fields `name`, `kind` and `last_error` that the table needs.

    A comparison has no `kind` of its own, and calls its last error `error`.
    """
    defaults = {"kind": "compare", "last_error": job.get("error")}
    completed = defaults | job
    return {"name": f"{completed['kind']}:{completed['id']}", **completed}


def _choose_node_and_find_job(name: str) -> str:
    """Choose the node for the job `name`, and return the job's REST path on that node.

    The result is "" if that node has no such unfinished job. It is also "", and no node is
    chosen, if the name does not have the form `KIND:NUMBER`.
    """
    _, _, job_id = name.partition(":")
    if not job_id.isdigit():
        return ""
    # `choose` takes the node of `--node`, or else the node at the command's address. If that
    # address is a load balancer, `choose` calls the lambda to find the node. If the lambda returns
    # several nodes, the command fails and asks the user for `--node`.
    node_choice.choose(lambda: _nodes_that_may_have(name))
    return next(
        (path for path, job in _unfinished_jobs_of_chosen_node() if job["name"] == name), ""
    )


def _build_subcommand(action: str, help_text: str) -> Procedure:
    """Return the subcommand `rs3gw jobs ACTION NAME`, where the action is `pause`, for example."""

    def run(name: str) -> None:
        node_job_path = _choose_node_and_find_job(name)
        # Any name that is not an unfinished node job's is tried as a region job.
        path = node_job_path or f"{JOBS}{quote(name, safe='')}/"
        # `looking_for` turns "not found" into an error that points to `rs3gw jobs`.
        with invocation.looking_for(name, listed_by="jobs"):
            if action == "show":
                job = invocation.api().send("GET", path)
            else:
                job = invocation.api().send("POST", f"{path}{action}/", body={})
        # `STEP_AS_OPTION` is true for the spelling `rs3gw jobs --pause NAME`. A script on a node
        # that uses this spelling gets the list of all jobs, and every other caller only this job.
        is_action_an_option = click.get_current_context().meta[STEP_AS_OPTION]
        if is_action_an_option and invocation.reader() is Reader.SCRIPT_ON_NODE:
            # `list_jobs` is a `Procedure`; this calls the function that was decorated.
            list_jobs.function()
        else:
            shown = _with_table_fields(job) if node_job_path else job
            invocation.show(shown, printing.field_lines, VIEWS["jobs show"])

    # `procedure` takes the command's help text from the docstring.
    run.__doc__ = help_text
    return procedure(f"jobs {action}", click.Argument(["name"]), NODE)(run)


COMMANDS = (
    list_jobs,
    _build_subcommand("show", "Show a job."),
    _build_subcommand("pause", "Pause a job."),
    _build_subcommand("resume", "Resume a job."),
    _build_subcommand("cancel", "Cancel a job."),
)
