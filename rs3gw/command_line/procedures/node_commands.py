"""Implements the commands that admit, confirm and remove nodes, and that read their audit logs.

Each command sends requests to the REST API through `invocation`. Most of them concern a single node
of the region (the cluster), which `node_choice` chooses. Their text differs by `Reader`, because
scripts on a node and scripts with `--url` rely on the formats of release 0.5.0. The docstring of
a function with `@procedure` is the command's help text.
"""

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import partial
from typing import Any
from urllib.parse import quote

import click

from rs3gw.command_line import invocation, node_formats, shared_reports
from rs3gw.command_line.client import NO_SUCH_NODE, RemoteError
from rs3gw.command_line.declaring import YES, flag, option, procedure
from rs3gw.command_line.for_people import cell
from rs3gw.command_line.invocation import Reader
from rs3gw.command_line.node_owned import node_answers, node_choice
from rs3gw.command_line.node_owned.node_choice import NODE
from rs3gw.command_line.printing import format_cell
from rs3gw.common import clock, typed_fields

# How long `rs3gw leave` waits for the node's background worker to begin. After that, a command that
# runs on the node's machine carries out the leave itself.
WORKER_SECONDS = 10.0
AUDIT = "/api/audit/"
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
    NODE,
)
def leave(*, no_wait: bool, cancel: bool) -> None:
    """Remove a node from its region. A node that you only stop stays a member."""
    invocation.refuse_both("no_wait", "cancel")
    node_choice.choose()
    api, node_id = invocation.api(), node_choice.chosen_name()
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
        run, outcome = _wait_for_leave(path, run), "has left"
        if run["state"] != "done":
            raise RemoteError(f"{node_id} has not left: {run['error']}")
        told = ", ".join(sorted(run["told"])) or "none, there is no other node"
        on_node = f"{node_id} has left. Informed nodes: {told}."
    is_on_node = invocation.reader() is Reader.SCRIPT_ON_NODE
    invocation.show(run, lambda _: [on_node if is_on_node else f"{node_id} {outcome}."])


def _effect_lines(node_id: str, step: str) -> Iterator[str]:
    """Yield the warnings shown before a node leaves or is removed (`step` is "leave" or "remove").

    A removal gets its harmful effects. Both steps get the node's sentence about the remaining
    space, if the data fits on the other nodes.
    """
    path = f"/api/cluster/nodes/{quote(node_id, safe='')}/effects"
    found = invocation.api().send("GET", path, query={"step": step})
    if step == "remove":
        harmful = (one["text"] for one in found["effects"] if one["tone"] in ("bad", "warn"))
        yield from map(format_cell, harmful)
    if (room := found.get("room")) and room["sentence"] and room["fits"]:
        yield room["sentence"]


def _wait_for_leave(path: str, started: Mapping[str, Any]) -> Any:
    """Wait until the node's leave has ended, and return its final state.

    If the region no longer knows the node, the leave has succeeded. The final state is then built
    from `started`, the response that began the leave.
    """
    try:
        return _follow_leave(path)
    except RemoteError as error:
        if error.code != NO_SUCH_NODE:
            raise
    # The other nodes pass no request on to a node that has left.
    others = [name for name in node_choice.region().names if name != node_choice.chosen_name()]
    return {**started, "state": "done", "told": others}


def _follow_leave(path: str) -> Any:
    """Poll a leave and print its progress until it has finished, and return its final state."""
    runs, shown, deadline = invocation.follow(path), "", clock.monotonic() + WORKER_SECONDS
    while not (run := next(runs))["finished_at"]:
        is_waiting = run["state"] == "waiting"
        amounts = f"{run['done']} of {run['total']}, {run['rate_per_second']:.0f}/s"
        text = f"{'Waiting for the worker' if is_waiting else 'Running'}: {run['step']}, {amounts}"
        if run["step"] and text != shown:
            invocation.progress([text])
            shown = text
        if is_waiting and node_choice.is_this_machine() and clock.monotonic() >= deadline:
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
    # The same request would make the node itself leave, so it must stay with another one.
    node_choice.choose_answering()
    if name == node_choice.chosen_name():
        raise RemoteError(
            f"{name} is the node that answers. Take it out with `rs3gw leave --node {name}`."
        )
    api = invocation.api()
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
    NODE,
)
def confirm(*, dry_run: bool, force: bool, yes: bool) -> None:
    """Confirm that a restored or copied node replaces the original.

    It then deletes, replicates and notifies again.
    """
    if not dry_run:
        node_choice.choose()
    elif _lists_confirmations():
        node_answers.show_each(node_answers.ask("/api/confirmation"), _confirmation_lines)
        return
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


def _lists_confirmations() -> bool:
    """Return whether `confirm --dry-run` shows all nodes. If not, choose its single node.

    At a node's own address and without `--node`, the command shows only that node.
    """
    if node_choice.given_node() or node_choice.region().is_balanced:
        return node_answers.shows_each()
    node_choice.choose_answering()
    return False


def _confirmation_lines(status: Mapping[str, Any]) -> Iterator[str]:
    """Return the lines that say whether a restored node is confirmed, and what that means."""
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
    NODE,
)
def list_audit_entries(limit: int) -> None:
    """List the newest entries of the audit log."""
    if node_choice.show_all_nodes_or_choose_one():
        answers = node_answers.all_pages(AUDIT, {"limit": limit})
        newest = sorted(node_answers.rows_of(answers), key=lambda one: one["at"], reverse=True)
        invocation.show(newest[:limit], partial(shared_reports.audit_entries, has_nodes=True))
        node_answers.tell_unknown(answers)
        return
    entries = invocation.all_pages(AUDIT, {"limit": limit})
    invocation.show(entries, shared_reports.audit_entries)


@procedure("audit check", NODE)
def check_audit_log() -> None:
    """Check the log; the exit status is 1 if entries were changed or are missing."""
    # A script that reads JSON expects the result of a single node, unless it says `--node all`.
    checks_all = (
        node_answers.shows_each()
        if invocation.is_json()
        else node_choice.show_all_nodes_or_choose_one()
    )
    if checks_all:
        _check_audit_logs()
        return
    finding = invocation.api().send("GET", f"{AUDIT}check/")
    if finding["broken_at"] is None or invocation.is_json():
        invocation.show(finding, _audit_finding)
    if finding["broken_at"] is not None:
        raise RemoteError(shared_reports.broken_audit_log(finding["broken_at"]))


def _check_audit_logs() -> None:
    """Check the audit log of each node. Raise `RemoteError` if a log is broken or unreachable."""
    answers = node_answers.ask(f"{AUDIT}check/")
    node_answers.show_each(answers, _audit_finding)
    if bad := [one.node for one in answers if one.unknown or one.answer["broken_at"] is not None]:
        raise RemoteError(f"The log of {', '.join(bad)} is not known to be unchanged.")


def _audit_finding(finding: Mapping[str, Any]) -> Iterator[str]:
    """Yield the result of the check of one audit log: intact, or broken at which entry."""
    if finding["broken_at"] is None:
        yield f"All {finding['entries']} entries are unchanged."
    else:
        yield shared_reports.broken_audit_log(finding["broken_at"])


@procedure("audit export", NODE)
def export_audit_log() -> None:
    """Print all entries, oldest first, one JSON object per line; node by node for a region."""
    answers = (
        node_answers.all_pages(AUDIT, {}) if node_choice.show_all_nodes_or_choose_one() else []
    )
    rows = node_answers.rows_of(answers) if answers else invocation.all_pages(AUDIT, {})
    # An entry that is written meanwhile shifts the pages, and repeats another.
    entries = {(entry.get("node", ""), entry["number"]): entry for entry in rows}
    for key in sorted(entries):
        click.echo(json.dumps(entries[key]))
    if unknown := [one.unknown for one in answers if one.unknown]:
        raise RemoteError(" ".join(["The export is incomplete.", *unknown]))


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
