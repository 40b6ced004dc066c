"""The commands that set the protection, and list the objects that have less."""

from collections.abc import Iterator
from itertools import islice
from typing import Any

import click

from rs3gw.command_line import invocation, printing, protection_reports
from rs3gw.command_line.client import RemoteError
from rs3gw.command_line.declaring import YES, flag, procedure
from rs3gw.command_line.terminal_views import VIEWS
from rs3gw.common import clock

POLL_SECONDS = 1.0
REPORT_SECONDS = 5.0
# Work may go on beside a failed disk. It has stopped if nothing was finished for so long,
BLOCKED_SECONDS = 60.0
# and for as long as a body of the usual size takes at this rate.
SLOW_BYTES_PER_SECOND = 5 * 2**20
_COLUMNS = ("bucket", "key", "version_id", "size_bytes", "copies", "nodes", "unavailable_nodes")


@procedure(
    "protection list",
    click.Option(["--limit"], type=click.IntRange(1, 10**9), help="Stop after so many objects."),
)
def list_degraded_objects(limit: int | None) -> None:
    """List the objects that have fewer copies than wanted."""
    found = list(islice(_degraded_objects(), limit))
    invocation.show(found, lambda _: printing.table(found, _COLUMNS), VIEWS["protection list"])


def _degraded_objects() -> Iterator[Any]:
    api, after = invocation.api(), ""
    while after is not None:
        query = {"after": after, "limit": invocation.ROWS}
        page = api.send("GET", "/api/protection/objects", query=query)
        if not page["is_counted"]:
            raise RemoteError("The copies are not counted yet. `rs3gw protection` says why.")
        yield from page["results"]
        after = page["next_after"]


@procedure(
    "protection set",
    click.Option(["--disks"], type=int, metavar="N", help="So many disks may fail."),
    click.Option(["--nodes"], type=int, metavar="N", help="Or so many nodes."),
    flag("--copies-only", "Do without erasure coding."),
    flag("--dry-run", "Only show the space and the time that it takes."),
    flag("--wait", "Follow the work until all that is stored is in its final form."),
    YES,
)
def set_protection(*, dry_run: bool, wait: bool, yes: bool, **given: int | None) -> None:
    """Set how many disks or nodes may fail.

    A number that is left out stays as it is. Without --copies-only, large objects are coded.
    """
    invocation.refuse_both("dry_run", "wait")
    asked = {name: value for name, value in given.items() if value is not None}
    if asked == {"copies_only": False}:
        raise click.UsageError("Say how many may fail: --disks N, --nodes N, or both.")
    api = invocation.api()
    change = api.send("GET", "/api/protection/preview", query=asked)
    if change["obstacle"]:
        raise RemoteError(change["obstacle"])
    invocation.tell(protection_reports.change(change))
    turns_coding_on = change["before"]["copies_only"] and not change["after"]["copies_only"]
    if turns_coding_on:
        invocation.tell(["This turns erasure coding on. To keep whole copies, add --copies-only."])
    outcome = "Nothing was changed."
    if change["is_change"] and not dry_run:
        is_lowering = change["is_lowering"]
        if not yes:
            what = "the protection and turn coding on" if turns_coding_on else "the protection"
            invocation.ask(f"{'Lower' if is_lowering else 'Change'} {what} at {api.url}?")
        change = api.send("POST", "/api/protection", body={**asked, "allow_lowering": is_lowering})
        outcome = "It is set. Objects change in the background; `rs3gw protection` counts them."
    if wait:
        _wait_for_final_form()
        outcome = "All that was stored is in its final form."
    invocation.show(change, lambda _: [outcome])


def _wait_for_final_form() -> None:
    mark, left, told = "", None, ""
    changed_at = report_at = clock.monotonic()
    while not (found := invocation.poll("/api/protection/progress", {"mark": mark}))["is_done"]:
        mark, now, line = found["mark"], clock.monotonic(), protection_reports.progress(found)
        if left != (left := (mark, found["left_bodies"])):
            changed_at = now
        if line != told and now >= report_at:
            invocation.tell([line], is_warning=True)
            told, report_at = line, now + REPORT_SECONDS
        body_seconds = found["left_bytes"] / max(1, found["left_bodies"]) / SLOW_BYTES_PER_SECOND
        limit_seconds = BLOCKED_SECONDS if found["obstacles"] else invocation.STALL_SECONDS
        if now - changed_at > limit_seconds + body_seconds:
            reasons = found["obstacles"] or ["Is `rs3gw worker` running on every node?"]
            head = f"The protection is set, but the work cannot finish now. {line}"
            raise RemoteError("\n".join([head, *reasons]))
        clock.sleep(POLL_SECONDS)


COMMANDS = (list_degraded_objects, set_protection)
