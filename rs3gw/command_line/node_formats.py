"""What scripts on a node read from the commands in `catalog.MANAGEMENT_NAMES`.

These formats were released beside those of `printing`, which scripts with `--url` read. Both are
made from the same responses. A new command has one format, and nothing here.
"""

import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

import click

from rs3gw.command_line import printing, shared_reports
from rs3gw.command_line.for_people import TIME
from rs3gw.common.terminal import table_for_reader as table
from rs3gw.common.units import format_bytes, format_duration, format_rate

Row = Mapping[str, Any]
UNLISTED_MAX = 10
LEAVING = "The worker is removing this node from the cluster. See rs3gw cluster_status."
_TIMES = ("_at", "since", "until")
_CONFLICT_TEXTS = {
    "open": "Waits for a person",
    "auto": "Resolved by itself",
    "resolved": "Resolved by a person",
    "conditions": "Conditional writes both succeeded",
    "expiry": "An expiry missed a change of tags or locks",
}
_DISK_JOBS = {
    "refill": "Copy again what a failed disk had",
    "unload": "Drain a disk",
    "spread": "Move objects to a new disk",
}
_DRILL_MEASURES = {
    "rpo_seconds": "RPO, seconds",
    "missing_objects": "objects missing at the fail-over",
    "rto_seconds": "RTO, seconds",
    "return_seconds": "seconds without writes on the way back",
    "written_objects": "objects written",
    "lost_objects": "objects lost in the end",
    "keys_different": "keys different",
}


def spaced_times(value: Any, name: str = "") -> Any:
    """Return JSON with its times written as `2027-03-31 12:00:00+00:00`."""
    if isinstance(value, list):
        return [spaced_times(one) for one in value]
    if isinstance(value, Mapping) and name not in ("metadata", "tags"):
        return {key: spaced_times(inner, key) for key, inner in value.items()}
    is_time = isinstance(value, str) and name.endswith(_TIMES) and TIME.fullmatch(value)
    return str(datetime.fromisoformat(value)) if is_time else value


@dataclass(frozen=True, slots=True)
class Format:
    """How a command prints its response.

    Attributes:
        lines: Makes the text; None if it is the same as with `--url`.
        value: Makes the JSON.
        instead: The path of what is printed instead of the response.
    """

    lines: Callable[[Any], Iterable[str]] | None = None
    value: Callable[[Any], Any] = spaced_times
    instead: str = ""


def _as_it_is(response: Any) -> Any:
    return response


def _minutes(time: str) -> str:
    return f"{datetime.fromisoformat(time):%Y-%m-%d %H:%M}"


def _seconds(time: str) -> str:
    return datetime.fromisoformat(time).isoformat(sep=" ", timespec="seconds")


def _cell(value: object) -> str:
    return "-" if value is None else str(value)


def _listed(response: Any) -> Any:
    return response if isinstance(response, list) else [response]


def _alerts(response: Row) -> Iterator[str]:
    for one in response["firing"]:
        since = datetime.fromisoformat(one["since"])
        yield f"{one['severity']}: {one['text']}, since {since:%F %T}"
    rows = (
        (
            rule["name"],
            rule["state"] + (" (muted)" if rule["muted_until"] else ""),
            *(rule["value_text"], rule["about"] or "-", rule["condition"]),
            _cell(rule["fired"] or None),
        )
        for rule in response["rules"]
    )
    yield from table(("RULE", "STATE", "NOW", "ABOUT", "FIRES", "LAST 7 DAYS"), rows)


def config_plan(plan: Row) -> Iterator[str]:
    actions = [change["action"] for change in plan["changes"]]
    for change in plan["changes"]:
        yield f"{printing.MARKS[change['action']]} {change['noun']} {change['name']}"
        for name, value in change["values"].items():
            old = f"{_config_value(value['before'])} -> " if change["action"] == "change" else ""
            yield f"    {name}: {old}{_config_value(value['after'])}"
    counts = ", ".join(f"{actions.count(action)} to {action}" for action in printing.MARKS)
    yield f"\n{counts}." if actions else printing.NOTHING_TO_CHANGE
    if unnamed := plan["unnamed"]:
        rest = f" and {len(unnamed) - UNLISTED_MAX} more" if unnamed[UNLISTED_MAX:] else ""
        shown = ", ".join(unnamed[:UNLISTED_MAX])
        yield f"Not in the file, and kept without --prune: {shown}{rest}."
    yield from (f"Warning: {warning}" for warning in plan.get("warnings", ()))


def _config_value(value: object) -> str:
    if isinstance(value, str) and value and value.isprintable():
        return value
    text = json.dumps(value, ensure_ascii=False)
    return text if text.isprintable() else json.dumps(value)


def _config_done(plan: Row) -> Iterator[str]:
    return (f"done: {one['action']} {one['noun']} {one['name']}" for one in plan["changes"])


def _conflicts(conflicts: Iterable[Row]) -> Iterator[str]:
    rows = (
        (
            c["identity"],
            c["state"],
            c["strategy"],
            _seconds(c["detected_at"]),
            c["bucket"],
            c["key"],
        )
        for c in conflicts
    )
    return table(("CONFLICT", "STATE", "STRATEGY", "WRITTEN", "BUCKET", "KEY"), rows)


def _conflict(conflict: Row) -> Iterator[str]:
    yield f"{conflict['bucket']}/{conflict['key']}: {_CONFLICT_TEXTS[conflict['state']]}"
    if reason := conflict["reason"]:
        yield f"{_CONFLICT_TEXTS.get(reason, reason)}."
    if conflict["error"]:
        yield conflict["error"]
    rows = (
        (
            *(one["write"], printing.format_cell(one["is_shown"]), _seconds(one["written_at"])),
            *(one["node"], one["region"], str(one["size_bytes"])),
            "deleted" if one["is_delete"] else one["etag"] or "not on this node",
        )
        for one in conflict["writes"]
    )
    yield from table(("WRITE", "SHOWN", "WRITTEN", "NODE", "REGION", "BYTES", "ETAG"), rows)


def _resolved(result: Row) -> Iterator[str]:
    if "kept_write" in result:
        yield f"{result['bucket']}/{result['key']} is {result['kept_write']} now."
        return
    more = "; more are waiting, run the command again" if result["has_more"] else ""
    yield f"{result['done']} settled, {len(result['failed'])} failed{more}."
    yield from (f"{one['key']}: {one['reason']}" for one in result["failed"])


def _disks(response: Row) -> Iterable[str]:
    rows = [
        (
            *(disk["id"], disk["path"] or "-", disk["use"], disk["state"]),
            f"{format_bytes(disk['free_bytes'])} of {format_bytes(disk['total_bytes'])}",
            f"{disk['objects_at_risk']:,}",
            "-" if disk["job"] is None else f"{disk['job_percent']} %",
            f"{disk['problem']} {disk['job_problem']}",
        )
        for disk in response["results"]
    ]
    head = ("ID", "PATH", "USE", "STATE", "FREE", "AT RISK", "JOB", "PROBLEM")
    return table(head, rows) if rows else [shared_reports.NO_DISKS]


def _disk_job(job: Row) -> Iterator[str]:
    yield f"Started: {_DISK_JOBS[job['kind']]}. `rs3gw disks` shows the progress."


def _lost_objects(response: Row) -> Iterable[str]:
    rows = [
        (
            *(one["bucket"], one["version_id"]),
            "yes" if one["has_other_copy"] else one["other_region"] or "no",
            one["key"] if one["key"].isprintable() else repr(one["key"]),
        )
        for one in response["results"]
    ]
    head = ("BUCKET", "VERSION", "OTHER COPY", "KEY")
    return table(head, rows) if rows else [shared_reports.NOTHING_LOST]


def _drill_report(drill: Row) -> Iterator[str]:
    head = (f"Drill with {drill['other_region']}", f"{drill['state']} {drill['problem']}")
    return table(head, ((text, _cell(drill[name])) for name, text in _DRILL_MEASURES.items()))


def _drills(response: Row) -> Iterator[str]:
    names = ("name", "other_region", "state", "rpo_seconds", "rto_seconds", "problem")
    rows = ([_minutes(d["started_at"]), *(_cell(d[n]) for n in names)] for d in response["drills"])
    return table(("started", *names), rows)


def _jobs(response: Any) -> Iterator[str]:
    rows = (
        (
            *(job["name"], job["state"], f"{job['percent']} %"),
            "-" if job["seconds_left"] is None else format_duration(job["seconds_left"]),
            f"{job['sent_objects']} ({format_bytes(job['sent_bytes'])})" if "left" in job else "-",
            *(_cell(job.get("differing")), _cell(job.get("left")), job["last_error"] or "-"),
        )
        for job in _listed(response)
    )
    return table(("JOB", "STATE", "DONE", "LEFT", "SENT", "DIFFER", "UNSETTLED", "PROBLEM"), rows)


def _imports(response: Any) -> Iterator[str]:
    head = ("BUCKET", "FROM", "STATE", "PHASE", "DONE", "RATE", "LEFT", "DIFFER", "PROBLEM")
    yield from table(head, map(_import_cells, _listed(response)))
    for job in _listed(response):
        for cause, count in sorted(job["causes"].items()):
            keys = [example["key"] for example in job["sample"] if example["cause"] == cause]
            yield f"{job['bucket']}: {count} {cause}, such as {keys[:3]}"
        if job["advice"]:
            yield f"{job['bucket']}: {job['advice']}"


def _import_cells(job: Row) -> tuple[str, ...]:
    is_copying, left = job["state"] == "running" and not job["advice"], job["seconds_left"]
    rate = job["done_bytes"] / job["worked_seconds"] if job["worked_seconds"] else 0.0
    return (
        *(job["bucket"], f"{job['region']}/{job['options']['source_bucket']}"),
        *(job["state"], job["phase"] or "-"),
        f"{job['percent']} % ({job['done_objects']}, {format_bytes(job['done_bytes'])})",
        format_rate(rate) if is_copying else "-",
        format_duration(left) if is_copying and left is not None else "-",
        *(str(job["differing"]), job["last_error"] or "-"),
    )


def _imports_value(response: Any) -> Any:
    return [
        spaced_times(job)
        | {"options": {**job["options"], "source": job["options"]["source_bucket"]}}
        for job in _listed(response)
    ]


def _minio_import(report: Row) -> Iterator[str]:
    for item in report["items"]:
        head = f"{item['result']:8} {item['kind']:8} {item['name']}"
        for line in (head, *(f"{'':18}! {note}" for note in item["notes"])):
            yield line if line.isprintable() else ascii(line)
    count = [item["result"] for item in report["items"]].count
    lead = "Dry run, nothing was changed" if report["is_dry_run"] else "Imported"
    yield f"{lead}: {count('new')} new, {count('exists')} here already, {count('skipped')} skipped."
    if not report["is_dry_run"]:
        yield "Follow the progress with: rs3gw import_bucket status"


def _new_join_token(made: Row) -> Iterator[str]:
    yield f"token    {made['token']}   (shown only now)"
    yield f"expires  {_minutes(made['expires_at'])} UTC"
    yield f"Run on the new node:\n  {made['command']}"


def _join_tokens_value(response: Row) -> list[dict[str, str]]:
    return [
        {
            "token": one["token_id"],
            "state": one["state"],
            "node": one["node_id"],
            "address": one["address"],
            "fingerprint": one["fingerprint"],
            "expires": _minutes(one["expires_at"]),
            "made_by": one["created_by"],
        }
        for one in response["tokens"]
    ]


def _join_tokens(response: Row) -> Iterator[str]:
    head = ("TOKEN", "STATE", "NODE", "ADDRESS", "FINGERPRINT", "EXPIRES", "MADE BY")
    return table(head, (list(one.values()) for one in _join_tokens_value(response)))


def secret_rotation(progress: Row) -> Iterator[str]:
    newest, members = progress["newest"], progress["members"]
    if not newest:
        yield "All members sign with RS3GW_CLUSTER_SECRET."
        return
    rows = (
        (one["node_id"], printing.format_cell(one["has_newest"]), one["signs_with"] or "unknown")
        for one in members
    )
    yield from table(("NODE", "HAS NEW SECRET", "SIGNS WITH"), rows)
    yield f"\nThis node accepts {' and '.join(progress['accepted'])}."
    late = ", ".join(one["node_id"] for one in members if one["signs_with"] != newest)
    rest = f"Waiting for {late}." if late else "The previous secret expires within a minute."
    switching = f"The members are switching to the cluster secret {newest}. {rest}"
    yield "The rotation is finished." if progress["is_over"] else switching


def _sync_links(response: Row) -> Iterable[str]:
    return shared_reports.sync(response) if response["links"] else ()


def _sync_value(response: Row) -> list[Row]:
    truth = ("is_in_sync", "reasons", "notes")
    return [{**link, "truth": {name: link[name] for name in truth}} for link in response["links"]]


def _steps(command: str, steps: str, format_: Format) -> dict[str, Format]:
    return {f"{command} {step}": format_ for step in steps.split()}


FORMATS: Mapping[str, Format] = {
    "alerts": Format(_alerts),
    **_steps("alerts", "mute unmute test", Format(_alerts, instead="/api/alerts/")),
    "config plan": Format(config_plan, _as_it_is),
    "config apply": Format(_config_done, _as_it_is),
    "confirm": Format(),
    "conflicts": Format(_conflicts),
    "conflicts list": Format(_conflicts),
    "conflicts show": Format(_conflict),
    "conflicts dismiss": Format(lambda _: ["Closed. The key stays as it is."]),
    "conflicts resolve": Format(_resolved),
    "disks": Format(_disks),
    **_steps("disks", "add drain replace", Format(_disk_job)),
    "disks lost": Format(_lost_objects),
    "drill": Format(_drill_report),
    **_steps("drill", "show stop", Format(lambda one: [*one["steps"], *_drill_report(one)])),
    "drill list": Format(_drills, lambda response: spaced_times(response["drills"])),
    "drill schedule": Format(
        lambda saved: [f"Saved the schedule of drills with {saved['other_region']}."]
    ),
    "failover": Format(shared_reports.failover),
    **_steps("failover", "cancel compare hand-over release", Format(shared_reports.failover)),
    "failover promote": Format(lambda _: ()),
    "jobs": Format(_jobs),
    **_steps("jobs", "show start pause resume cancel", Format(_jobs)),
    "mirror send-again": Format(lambda result: [f"Settings sent again: {result['sent']}."]),
    "trace": Format(shared_reports.trace, _as_it_is),
    "cluster_secret status": Format(secret_rotation),
    "cluster_secret rotate": Format(
        lambda now: [f"Created the secret {now['newest']}. The members are switching to it."]
    ),
    **_steps(
        "import_bucket", "start status finish pause resume cancel", Format(_imports, _imports_value)
    ),
    "import_minio": Format(_minio_import),
    "join_token create": Format(_new_join_token),
    "join_token list": Format(_join_tokens, _join_tokens_value),
    "region_test": Format(
        lambda test: shared_reports.region_checks(test["checks"]),
        lambda test: {"region": click.get_current_context().params["name"], **test},
    ),
    "sync_status": Format(_sync_links, _sync_value),
}
