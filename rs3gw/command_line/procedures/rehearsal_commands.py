"""Commands that show the rehearsal of a restore, and check its objects."""

from collections.abc import Iterator
from typing import Any

import click

from rs3gw.command_line import invocation
from rs3gw.command_line.client import RemoteError
from rs3gw.command_line.declaring import flag, procedure
from rs3gw.common import clock
from rs3gw.common.connection_errors import printable

PATH = "/api/rehearsal"
PROGRESS_SECONDS = 5.0
Report = dict[str, Any]


@procedure("rehearsal status")
def status() -> None:
    """Show how long the restore took, and what the check of the objects has found."""
    _show(invocation.api().send("GET", PATH))


@procedure("rehearsal check", flag("--no-wait", "Do not wait for the result."))
def check(*, no_wait: bool) -> None:
    """Read and decrypt every object. Ends with status 1 unless all are readable."""
    report = invocation.api().send("POST", f"{PATH}/check", body={})
    if no_wait:
        _show(report)
        return
    _show(report := _wait())
    if count := report["unreadable_objects"]:
        raise RemoteError(f"Objects that cannot be read: {count:,}.")
    if report["check_state"] != "done":
        raise RemoteError("The check was stopped before it had read all objects.")
    if report.get("backup_problem"):
        raise RemoteError("The backup is incomplete, because it began during an import.")
    if not report["total_objects"]:
        raise RemoteError("Nothing was checked. Rehearse with a backup that has the objects.")


@procedure("rehearsal stop")
def stop() -> None:
    """Stop the check of the objects."""
    _show(invocation.api().send("POST", f"{PATH}/stop", body={}))


def _wait() -> Any:
    invocation.progress(["Reading all objects. `rs3gw rehearsal stop` ends that."])
    reports, shown_at = invocation.follow(PATH), clock.monotonic()
    while (report := next(reports))["check_state"] == "running":
        if clock.monotonic() - shown_at >= PROGRESS_SECONDS:
            click.echo(report["check_summary"], err=True)
            shown_at = clock.monotonic()
        if invocation.is_local():
            invocation.local_node().work("rehearsal")
    return report


def _show(report: Report) -> None:
    while cursor := report["next_cursor"]:
        page = invocation.api().send("GET", PATH, query={"cursor": cursor})
        report["unreadable"] += page["unreadable"]
        report["next_cursor"] = page["next_cursor"]
    invocation.show(report, _lines)


def _lines(report: Report) -> Iterator[str]:
    if not report["is_rehearsal"]:
        yield "This node is no rehearsal. `rs3gw setup --restore ... --rehearsal` makes one."
        return
    yield f"This node is a rehearsal of {report['backup'] or 'a restore'}."
    yield report["time_summary"]
    yield report["check_summary"]
    if problem := report.get("backup_problem"):
        yield problem
    for one in report["unreadable"]:
        version = "" if one["version_id"] == "null" else f" (version {one['version_id']})"
        yield f"  {one['bucket']}/{printable(one['key'])}{version}: {one['reason']}"


COMMANDS = (status, check, stop)
