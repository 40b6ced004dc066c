"""Commands that move the main region, for good or as a drill, and wait until that is done."""

import sys
from collections.abc import Mapping, Sequence
from itertools import chain
from typing import Any
from urllib.parse import quote

import click

from rs3gw.command_line import invocation, option_help, printing, shared_reports
from rs3gw.command_line.client import RemoteError
from rs3gw.command_line.command_aliases import NO_VALUE, Switch
from rs3gw.command_line.declaring import YES, flag, procedure
from rs3gw.command_line.invocation import Reader

Plan = Mapping[str, Any]
PLAN = "/api/failover"
UNDER_WAY = ("comparing", "holding", "drained")
# A node cancels a planned fail-over after a day of comparing and an hour of holding writes.
FAILOVER_SECONDS_MAX = 25 * 3600
DRILL_START_SECONDS_MAX = 120
DRILL_STEP_SECONDS_MAX = 1200
_NO_WAIT = flag("--no-wait", "Return once it has started.")


def _option(field: str) -> click.Option:
    name = f"--{field.replace('_', '-')}"
    return click.Option([name], help=option_help.of("failover", field), metavar="VALUE")


@procedure(
    "failover promote",
    click.Argument(["region"]),
    *map(_option, ("other_region", "buckets", "hold_seconds")),
    Switch(["--force"], help=option_help.of("failover", "force"), metavar="[yes|no]"),
    YES,
    _NO_WAIT,
)
def promote(region: str, force: str | None, *, yes: bool, no_wait: bool, **given: Any) -> None:
    """Make this region the main region, and wait until it is."""
    api, order = invocation.api(), {name: text for name, text in given.items() if text is not None}
    chosen = {name: text for name, text in order.items() if name != "hold_seconds"}
    if region != (here := api.send("GET", "/api/cluster/status")["region"]):
        raise RemoteError(
            f"This node is in {here}. A region can only make itself the main region: ask a node of "
            f"{region}, or run `rs3gw failover hand-over` here."
        )
    preview = api.send("GET", PLAN, query=chosen)
    invocation.progress(shared_reports.failover(preview))
    if not yes and _must_ask(force):
        loss = "Writes may be lost. " if force == NO_VALUE else ""
        invocation.ask(f"{loss}Make {region} the main region?")
        # What was not shown does not move.
        shown = [row["bucket"] for row in preview["buckets"] if not row["is_left_out"]]
        if shown and not preview["mirror"]:
            order.setdefault("buckets", shown)
    if force is not None:
        order["force"] = True if force == NO_VALUE else force
    plan = api.send("POST", f"{PLAN}/promote", body={**order, "region": region})
    query = {"other_region": plan["other_region"], "uses_last_report": True}
    if not no_wait:
        plan = _wait_for_switch(region, plan, query)
    if "buckets" in chosen and invocation.reader() is Reader.SCRIPT_ON_NODE:
        plan = api.send("GET", PLAN, query=chosen | query)
    invocation.show(plan, printing.failover_fields)


def _must_ask(force: str | None) -> bool:
    """Scripts on a node say `--yes`. Those with `--url` need not, and say `--force true`."""
    if invocation.reader() is Reader.SCRIPT_ON_NODE:
        return True
    is_asked = force == NO_VALUE or (force is None and invocation.reader() is Reader.PERSON)
    return is_asked and sys.stdin.isatty()


def _wait_for_switch(region: str, started: Plan, query: Mapping[str, Any]) -> Plan:
    # The buckets of one fail-over have the same time, and move together.
    ordered = max(_decided(started), key=lambda row: row["decision"]["at_ms"])
    plan, status = started, ""
    for plan in chain([started], invocation.follow(PLAN, query, seconds=FAILOVER_SECONDS_MAX)):
        row = next((row for row in _decided(plan) if row["bucket"] == ordered["bucket"]), None)
        # Behind a load balancer, another node may answer that has not heard of it yet.
        if row is None or row["decision"]["at_ms"] < ordered["decision"]["at_ms"]:
            continue
        is_under_way = row["decision"]["phase"] in UNDER_WAY
        if not is_under_way and row["main_site"] != region:
            raise RemoteError(row["status"])
        if row["status"] != status:
            invocation.progress([status := row["status"]])
        if not is_under_way:
            break
    return plan


def _decided(plan: Plan) -> Sequence[Any]:
    return [row for row in (plan["mirror"], *plan["buckets"]) if row and row["decision"]]


@procedure("drill", _option("other_region"), _NO_WAIT)
def drill(other_region: str | None, *, no_wait: bool) -> None:
    """Practise a fail-over. The exit status is 1 unless the drill passes."""
    chosen = {} if other_region is None else {"other_region": other_region}
    report, shown = invocation.api().send("POST", "/api/drills", body=chosen), 0
    reports = invocation.follow(
        f"/api/drills/{quote(report['name'], safe='')}",
        seconds=DRILL_STEP_SECONDS_MAX,
        start_seconds=DRILL_START_SECONDS_MAX,
    )
    while report["state"] == "running" and not no_wait:
        report = next(reports)
        invocation.progress(report["steps"][shown:])
        shown = max(shown, len(report["steps"]))
    invocation.show(report, printing.field_lines, shared_reports.drill)
    if report["state"] not in ("running", "passed"):
        raise RemoteError("The drill did not pass.")


COMMANDS = (promote, drill)
