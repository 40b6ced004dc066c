"""Commands that admit, confirm and remove nodes, and read their audit log."""

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any
from urllib.parse import quote

import click

from rs3gw.common import clock, typed_fields
from rs3gw.remote import invocation, node_formats, shared_reports
from rs3gw.remote.client import RemoteError
from rs3gw.remote.declaring import YES, flag, option, procedure
from rs3gw.remote.for_people import cell
from rs3gw.remote.invocation import Reader
from rs3gw.remote.printing import format_cell

# A leave that no worker has begun by then is carried out by a command on the node.
WORKER_SECONDS = 10.0
UNCONFIRMED = (
    "It serves reads, but does not replicate, expire or move objects, or send notifications."
)


@procedure(
    "join-token create",
    option("--expires", "1m to 30d; default 24h.", default="24h"),
    flag("--approved", "Let the node join without approval."),
)
def create_join_token(expires: str, *, approved: bool) -> None:
    """Create a token for one new node."""
    wanted = {"expires_seconds": expires, "is_preapproved": approved}
    made = invocation.api().send("POST", "/api/cluster/join-tokens", body=wanted)
    lines = [
        f"The token works once, until {cell('at', made['expires_at'])}. On an empty machine, run:",
        f"rs3gw setup {made['token']} --systemd",
        "Or, on a node that has its settings:",
        made["command"],
    ]
    if not approved:
        lines.append(f"Then approve the node here: rs3gw join-token approve {made['token_id']}")
    if notice := made.get("notice"):
        lines.append(notice)
    invocation.show(made, lambda _: lines)


@procedure(
    "leave",
    flag("--no-wait", "Do not wait until the node has left."),
    flag("--cancel", "Cancel a leave."),
)
def leave(*, no_wait: bool, cancel: bool) -> None:
    """Remove the node from its region. A node that you only stop stays a member."""
    invocation.refuse_both("no_wait", "cancel")
    api = invocation.api()
    node_id = api.send("GET", "/api/cluster/status")["node_id"]
    invocation.options()["node"] = node_id
    path = f"/api/cluster/nodes/{quote(node_id, safe='')}/leave"
    if not cancel and invocation.reader() is Reader.PERSON:
        # If the step is not possible, its own request says why.
        with suppress(RemoteError):
            invocation.tell(_effect_lines(node_id, "leave"), is_warning=True)
    run = api.send("DELETE" if cancel else "POST", path, body={})
    if cancel:
        outcome = "stays in its region"
        on_node = "The leave was cancelled. The node stays in the cluster."
    elif no_wait:
        outcome = "is leaving. `rs3gw nodes` shows when it has left"
        on_node = node_formats.LEAVING
    else:
        run, outcome = _wait_for_leave(path), "has left"
        if run["state"] != "done":
            raise RemoteError(f"{node_id} has not left: {run['error']}")
        told = ", ".join(sorted(run["told"])) or "none, there is no other node"
        on_node = f"{node_id} has left. Informed nodes: {told}."
    is_on_node = invocation.reader() is Reader.SCRIPT_ON_NODE
    invocation.show(run, lambda _: [on_node if is_on_node else f"{node_id} {outcome}."])


def _effect_lines(node_id: str, step: str) -> Iterator[str]:
    path = f"/api/cluster/nodes/{quote(node_id, safe='')}/effects"
    found = invocation.api().send("GET", path, query={"step": step})
    if step == "remove":
        harmful = (one["text"] for one in found["effects"] if one["tone"] in ("bad", "warn"))
        yield from map(format_cell, harmful)
    if (room := found.get("room")) and room["sentence"] and room["fits"]:
        yield room["sentence"]


def _wait_for_leave(path: str) -> Any:
    runs, shown, deadline = invocation.follow(path), "", clock.monotonic() + WORKER_SECONDS
    while not (run := next(runs))["finished_at"]:
        is_waiting = run["state"] == "waiting"
        amounts = f"{run['done']} of {run['total']}, {run['rate_per_second']:.0f}/s"
        text = f"{'Waiting for the worker' if is_waiting else 'Running'}: {run['step']}, {amounts}"
        if run["step"] and text != shown:
            invocation.progress([shown := text])
        if is_waiting and invocation.is_local() and clock.monotonic() >= deadline:
            invocation.progress(["No worker is running, so this command removes the node itself."])
            invocation.local_node().work("leave")
    return run


@procedure(
    "nodes remove",
    click.Argument(["name"]),
    flag("--force", "Remove it although a majority of the region is lost."),
    YES,
)
def remove_node(name: str, *, force: bool, yes: bool) -> None:
    """Remove a failed node that will not come back."""
    api = invocation.api()
    # The same request would make the answering node leave.
    if name == api.send("GET", "/api/cluster/status")["node_id"]:
        raise RemoteError(f"{name} is the node that answers. Take it out with `rs3gw leave`.")
    path = f"/api/cluster/nodes/{quote(name, safe='')}"
    if not yes:
        invocation.tell(_effect_lines(name, "remove"), is_warning=True)
        invocation.ask(f"Writes that only {name} has will be lost. Remove it?")
    removed = api.send("POST", f"{path}/leave", body={"is_forced": force})
    if yes and "loss" in removed:
        invocation.tell([format_cell(removed["loss"])], is_warning=True)
    invocation.show(removed, lambda _: filter(None, [f"{name} is removed.", removed.get("room")]))


@procedure(
    "confirm",
    flag("--dry-run", "Only show what would start."),
    flag("--force", "Confirm although the original still answers."),
    YES,
)
def confirm(*, dry_run: bool, force: bool, yes: bool) -> None:
    """Confirm that a restored or copied node replaces the original.

    It then deletes, replicates and notifies again.
    """
    api = invocation.api()
    status = api.send("GET", "/api/confirmation")
    if undone := status.get("undone"):
        heading = "Going back in time undoes what was changed since:"
        invocation.tell([heading, *(f"- {sentence}" for sentence in undone)], is_warning=True)
    if not status["is_confirmed"] and not dry_run:
        if status.get("cause") == "rehearsal":
            raise RemoteError(status["obstacle"])
        invocation.tell(_confirmation_lines(status))
        if not yes:
            invocation.ask("Does this node replace the original for good?")
        confirmed = api.send("POST", "/api/confirmation", body={"force": force})
        # Scripts on a node are told what the confirmation has started.
        is_on_node = invocation.reader() is Reader.SCRIPT_ON_NODE
        status = {**status, "is_confirmed": True} if is_on_node else confirmed
    invocation.show(status, _confirmation_lines)


def _confirmation_lines(status: Mapping[str, Any]) -> Iterator[str]:
    is_short = invocation.reader() is Reader.SCRIPT_WITH_URL
    return shared_reports.confirmation(status, effect="" if is_short else UNCONFIRMED)


@procedure(
    "outage",
    click.Option(["--node"], multiple=True, help="Assume that this node is down."),
    click.Option(["--region"], multiple=True, help="Assume that this region is unreachable."),
    option(
        "--minutes",
        "How long the regions are unreachable.",
        default="60",
        metavar="NUMBER",
        type=typed_fields.MINUTES.number,
    ),
)
def outage(node: tuple[str, ...], region: tuple[str, ...], minutes: float) -> None:
    """Show what would fail without some nodes or remote regions. Nothing is changed."""
    question = {"nodes": node, "regions": region, "lasts_seconds": minutes * 60}
    invocation.show(
        invocation.api().send("POST", "/api/outage", body=question), shared_reports.outage
    )


@procedure(
    "audit list",
    option(
        "--limit",
        "Maximum number to list.",
        default="50",
        metavar="NUMBER",
        type=typed_fields.COUNT.whole_number,
    ),
)
def list_audit_entries(limit: int) -> None:
    """List the newest entries of the audit log."""
    entries = invocation.all_pages("/api/audit/", {"limit": limit})
    invocation.show(entries, shared_reports.audit_entries)


@procedure("audit check")
def check_audit_log() -> None:
    """Check the log; the exit status is 1 if entries were changed or are missing."""
    finding = invocation.api().send("GET", "/api/audit/check/")
    if finding["broken_at"] is None or invocation.is_json():
        invocation.show(finding, lambda _: [f"All {finding['entries']} entries are unchanged."])
    if finding["broken_at"] is not None:
        raise RemoteError(shared_reports.broken_audit_log(finding["broken_at"]))


@procedure("audit export")
def export_audit_log() -> None:
    """Print all entries, oldest first, one JSON object per line."""
    # An entry that is written meanwhile shifts the pages, and repeats another.
    entries = {entry["number"]: entry for entry in invocation.all_pages("/api/audit/", {})}
    for number in sorted(entries):
        click.echo(json.dumps(entries[number]))


COMMANDS = (
    create_join_token,
    leave,
    remove_node,
    confirm,
    outage,
    list_audit_entries,
    check_audit_log,
    export_audit_log,
)
