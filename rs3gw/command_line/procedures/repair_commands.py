"""Implements the commands that compare, scrub and rebalance a node's data, and give up its disks.

Most of them start a background job through the REST API, on the node that `node_choice` chooses. A
command that runs on that node's machine can also do the job in its own process, so that no worker
is needed. The docstring of a function with `@procedure` is the command's help text.
"""

from collections.abc import Mapping
from datetime import datetime
from typing import Any
from urllib.parse import quote

import click

from rs3gw.command_line import invocation, printing, shared_reports
from rs3gw.command_line.client import RemoteError
from rs3gw.command_line.declaring import flag, option, procedure
from rs3gw.command_line.node_owned import node_answers, node_choice, owners
from rs3gw.command_line.node_owned.node_choice import NODE
from rs3gw.command_line.terminal_views import VIEWS
from rs3gw.common import clock

HEALING_JOBS = "/api/cluster/healing/jobs/"
COMPARISONS = "/api/comparisons/"
LOST_OBJECTS = "/api/disks/lost-objects/"


@procedure(
    "compare",
    option("--peer", "Compare only with this node."),
    option("--region", "Compare with the copy in this region."),
    flag("--all", "Compare with every node (default)."),
    option("--bucket", "Only this bucket."),
    flag("--repair", "Copy what is missing to each side."),
    flag("--dry-run", "Repair nothing (default)."),
    NODE,
)
def compare(peer: str, region: str, bucket: str, *, repair: bool, **_: bool) -> None:
    """Compare a node's index with other nodes', or its buckets with their copies in a region.

    The exit status is 1 if something differs and was not repaired.
    """
    invocation.refuse_both("repair", "dry_run", invocation.wrong_line)
    invocation.refuse_both("peer", "region", invocation.wrong_line)
    if not region:
        node_choice.choose()
    api, wanted = invocation.api(), {"bucket": bucket, "is_dry_run": not repair}
    if region:
        job = api.send("POST", "/api/jobs/", body={**wanted, "kind": "verify", "region": region})
        job = invocation.wait(f"/api/jobs/{quote(job['name'], safe='')}/", _has_stopped)
        invocation.show(job, shared_reports.region_comparison)
        is_clean = job["state"] == "done" and not job["left"]
    else:
        started = api.send("POST", COMPARISONS, body={**wanted, "peer": peer})
        runs = [_with_outcome(_finish_comparison(run["id"])) for run in started]
        invocation.show(runs, shared_reports.peer_comparisons)
        is_clean = all(run["outcome"] in ("equal", "repaired") for run in runs)
    click.get_current_context().exit(0 if is_clean else 1)


def _finish_comparison(job_id: int) -> Any:
    """Wait until a comparison with another node has stopped, and return its final state."""
    if node_choice.is_this_machine():
        # The command runs the comparison itself, so that no worker is needed. If a worker has
        # claimed the job first, that worker keeps it.
        invocation.local_node().work("compare", job_id)
    return invocation.wait(f"{COMPARISONS}{job_id}/", _has_stopped)


def _has_stopped(job: Mapping[str, Any]) -> bool:
    return job["state"] not in ("waiting", "running")


def _with_outcome(run: Mapping[str, Any]) -> dict[str, Any]:
    """Return a comparison with the added fields `outcome`, `buckets` and `seconds`.

    The outcome is "equal", "repaired" or "different", or the state and error of an unfinished run.
    """
    is_repaired = run["is_control_equal"] and run["keys_repaired"] == run["keys_differing"]
    outcome = "equal" if run["is_equal"] else "repaired" if is_repaired else "different"
    started = datetime.fromisoformat(run["started_at"] or run["created_at"])
    ended = datetime.fromisoformat(run["ended_at"]) if run["ended_at"] else clock.utcnow()
    return {
        **run,
        "outcome": outcome if run["state"] == "done" else f"{run['state']}: {run['error']}",
        "buckets": run["total"],
        "seconds": (ended - started).total_seconds(),
    }


@procedure(
    "scrub",
    flag(
        "--now", "On the machine: check in this process, at full speed. Takes over a running scrub."
    ),
    flag(
        "--give-up-entries",
        "Remove damaged index entries that have no good copy on any node, so that "
        "their objects can be written again. Each entry is kept in quarantine.",
    ),
    NODE,
)
def scrub(*, now: bool, give_up_entries: bool) -> None:
    """Have the worker check all objects of a node for damage."""
    if now and not invocation.is_local():
        invocation.refuse_elsewhere("scrub --now")
    node_choice.choose()
    if now and not node_choice.is_this_machine():
        raise click.UsageError("--now checks only this machine's node. Leave it out for another.")
    api = invocation.api(seconds=invocation.STALL_SECONDS if give_up_entries else 60)
    if give_up_entries:
        result = api.send("POST", "/api/cluster/healing/damaged/give-up-entries/", body={})
        line = f"{result['removed_entries']} damaged index entries were removed"
        invocation.show(result, lambda _: [line])
        return
    newest = invocation.all_pages(HEALING_JOBS, {"kind": "scrub", "limit": 1})
    if newest and newest[0]["state"] == "paused":
        job = api.send("POST", f"{HEALING_JOBS}{newest[0]['id']}/resume/", body={})
    elif newest and not _has_stopped(newest[0]):
        job = newest[0]
    else:
        job = api.send("POST", HEALING_JOBS, body={"kind": "scrub"})
    if now:
        invocation.local_node().work("scrub", job["id"])
        job = api.send("GET", f"{HEALING_JOBS}{job['id']}/")
    invocation.show(job, shared_reports.scrub)


@procedure(
    "rebalance",
    flag("--dry-run", "Only show what each node holds and what would move."),
    option("--leaving", "Preview as if this node had left.", metavar="NODE"),
    option("--weight", "Preview as if a node had this weight.", metavar="NODE=WEIGHT"),
    flag("--by-size", "Place objects by the present sizes of the nodes, as new regions do."),
    NODE,
)
def rebalance(leaving: str, weight: str, *, dry_run: bool, by_size: bool) -> None:
    """Start a job that moves large objects to the nodes where they belong."""
    invocation.refuse_both("leaving", "weight")
    if by_size:
        invocation.refuse_both("by_size", "leaving" if leaving else "weight")
        api, path = invocation.api(), "/api/cluster/placement/map"
        status = api.send("GET", path) if dry_run else api.send("POST", path, body={})
        invocation.show(status, shared_reports.placement_map)
        return
    if (leaving or weight) and not dry_run:
        raise RemoteError("--leaving and --weight are for --dry-run: nothing is changed here.")
    if not dry_run:
        node_choice.choose()
    node, _, number = (f"{leaving}=0" if leaving else weight).partition("=")
    api, change = invocation.api(), {"node": node, "weight": number} if leaving or weight else {}
    preview = api.send("GET", "/api/cluster/placement", query=change)
    lines = list(shared_reports.placement(preview))
    if not dry_run:
        api.send("POST", HEALING_JOBS, body={"kind": "audit"})
        lines += ["", "The worker will now check the placement of all objects."]
    invocation.show(preview, lambda _: lines)


@procedure("disks remove", click.Argument(["name"], metavar="ID"), NODE)
def remove_disk(name: str) -> None:
    """Give up a drained or failed disk."""
    owners.choose_for_disk(name)
    disk = owners.find_disk(name)
    invocation.api().send("DELETE", f"/api/disks/{quote(disk['id'], safe='')}/", body={})
    invocation.show({"removed": disk["id"]}, lambda _: [f"Removed {disk['path'] or disk['id']}."])


@procedure(
    "disks lost", option("--after", "Skip to this position.", default="0", metavar="NUMBER"), NODE
)
def list_lost_objects(after: str) -> None:
    """List the objects of failed disks."""
    columns = ["bucket", "key", "version_id", "size_bytes", "has_other_copy"]
    answers = []
    if node_choice.show_all_nodes_or_choose_one():
        answers = node_answers.ask(LOST_OBJECTS, {"after": after})
        for one in answers:
            if not one.unknown:
                _read_further_losses(one.answer, {"node": one.node})
        lost = node_answers.merged(answers)
        columns.append("node")
    else:
        lost = {"results": [], "next_after": after}
        _read_further_losses(lost, {})
    invocation.show(lost, lambda _: printing.table(lost["results"], columns), VIEWS["disks lost"])
    node_answers.tell_unknown(answers)


def _read_further_losses(lost: dict[str, Any], query: Mapping[str, str]) -> None:
    """Request the remaining pages of a node's lost objects, and append their rows to `lost`."""
    while lost["next_after"] is not None:
        page = invocation.api().send(
            "GET", LOST_OBJECTS, query={**query, "after": lost["next_after"]}
        )
        lost["results"] += page["results"]
        lost["next_after"] = page["next_after"]


COMMANDS = (compare, scrub, rebalance, remove_disk, list_lost_objects)
