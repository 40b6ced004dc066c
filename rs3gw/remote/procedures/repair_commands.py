"""Commands that compare, check and move the data of a node."""

from collections.abc import Mapping
from datetime import datetime
from typing import Any
from urllib.parse import quote

import click

from rs3gw.common import clock
from rs3gw.remote import invocation, shared_reports
from rs3gw.remote.client import RemoteError
from rs3gw.remote.declaring import flag, option, procedure

HEALING_JOBS = "/api/cluster/healing/jobs/"


@procedure(
    "compare",
    option("--peer", "Compare only with this node."),
    option("--region", "Compare with the copy in this region."),
    flag("--all", "Compare with every node (default)."),
    option("--bucket", "Only this bucket."),
    flag("--repair", "Copy what is missing to each side."),
    flag("--dry-run", "Repair nothing (default)."),
)
def compare(peer: str, region: str, bucket: str, *, repair: bool, **_: bool) -> None:
    """Compare the node's index with other nodes', or its buckets with their copies in a region.

    The exit status is 1 if something differs and was not repaired.
    """
    invocation.refuse_both("repair", "dry_run")
    invocation.refuse_both("peer", "region")
    api, wanted = invocation.api(), {"bucket": bucket, "is_dry_run": not repair}
    if region:
        job = api.send("POST", "/api/jobs/", body={**wanted, "kind": "verify", "region": region})
        job = invocation.wait(f"/api/jobs/{quote(job['name'], safe='')}/", _has_stopped)
        invocation.show(job, shared_reports.region_comparison)
        is_clean = job["state"] == "done" and not job["left"]
    else:
        started = api.send("POST", "/api/comparisons/", body={**wanted, "peer": peer})
        paths = [f"/api/comparisons/{run['id']}/" for run in started]
        runs = [_with_outcome(invocation.wait(path, _has_stopped)) for path in paths]
        invocation.show(runs, shared_reports.peer_comparisons)
        is_clean = all(run["outcome"] in ("equal", "repaired") for run in runs)
    click.get_current_context().exit(0 if is_clean else 1)


def _has_stopped(job: Mapping[str, Any]) -> bool:
    return job["state"] not in ("waiting", "running")


def _with_outcome(run: Mapping[str, Any]) -> dict[str, Any]:
    """Add the fields that `compare --json` has on a node."""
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
    flag("--now", "On the machine: check in this process, at full speed."),
    flag(
        "--give-up-entries",
        "On the machine: remove damaged index entries that have no good copy on any node, so that "
        "their objects can be written again. Each entry is kept in quarantine.",
    ),
)
def scrub(*, now: bool, give_up_entries: bool) -> None:
    """Have the worker check all objects of the node for damage."""
    if now or give_up_entries:
        invocation.refuse_elsewhere("scrub --now" if now else "scrub --give-up-entries")
    api = invocation.api()
    newest = invocation.all_pages(HEALING_JOBS, {"kind": "scrub", "limit": 1})
    if newest and newest[0]["state"] == "paused":
        job = api.send("POST", f"{HEALING_JOBS}{newest[0]['id']}/resume/", body={})
    elif newest and not _has_stopped(newest[0]):
        job = newest[0]
    else:
        job = api.send("POST", HEALING_JOBS, body={"kind": "scrub"})
    invocation.show(job, shared_reports.scrub)


@procedure(
    "rebalance",
    flag("--dry-run", "Only show what each node holds and what would move."),
    option("--leaving", "Preview as if this node had left.", metavar="NODE"),
    option("--weight", "Preview as if a node had this weight.", metavar="NODE=WEIGHT"),
)
def rebalance(leaving: str, weight: str, *, dry_run: bool) -> None:
    """Start a job that moves large objects to the nodes where they belong."""
    invocation.refuse_both("leaving", "weight")
    if (leaving or weight) and not dry_run:
        raise RemoteError("--leaving and --weight are for --dry-run: nothing is changed here.")
    node, _, number = (f"{leaving}=0" if leaving else weight).partition("=")
    api, change = invocation.api(), {"node": node, "weight": number} if leaving or weight else {}
    preview = api.send("GET", "/api/cluster/placement", query=change)
    lines = list(shared_reports.placement(preview))
    if not dry_run:
        api.send("POST", HEALING_JOBS, body={"kind": "audit"})
        lines += ["", "The worker will now check the placement of all objects."]
    invocation.show(preview, lambda _: lines)


COMMANDS = (compare, scrub, rebalance)
