"""Formats the REST responses of commands for a person at a terminal.

A "view" is a function that takes a decoded response and yields the lines to print. `VIEWS` has a
view for each command whose default output, all fields or the columns for scripts, would be hard to
read. The output for scripts is in `printing.py`.

Lists of fields are written as words in a string. `title=field` shows a field under another title,
and `a.b` is a nested field. `format_cell` escapes control characters in text from the node.
"""

import json
import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from rs3gw.command_line import (
    disk_guides,
    printing,
    protection_reports,
    rule_flags,
    shared_reports,
    takeover_key_view,
    takeover_views,
)
from rs3gw.command_line.for_people import cell, details, table
from rs3gw.command_line.node_routes import naming_node
from rs3gw.command_line.operations import Operation
from rs3gw.command_line.printing import format_cell, rows_in
from rs3gw.common.build_info import format_release
from rs3gw.common.units import format_bytes, format_duration, format_exact_rate, format_rate

View = Callable[[Any], Iterable[str]]
Response = Mapping[str, Any]


def of(operation: Operation) -> View:
    """Return the view of an operation's command, or a table of its columns or all its fields."""
    if view := VIEWS.get(operation.command) or printing.BY_COMMAND.get(operation.command):
        return view
    return _list(operation.columns, rows=operation.rows) if operation.columns else details


def _list(fields: str, none: str = "There are none.", *, rows: str = "results") -> View:
    """Return a view that shows the rows of a list as a table, or the text `none` if it is empty."""

    def view(response: Any) -> Iterable[str]:
        found = rows_in(response, rows)
        return table(found, fields.split()) if found else [none]

    return view


def _one(fields: str) -> View:
    """Return a view that shows these fields of a single object, one on each line."""
    return lambda response: details(response, fields.split())


def _disks(response: Response) -> Iterator[str]:
    """Yield the table of disks, and the advice about failed disks.

    Only a response that was merged from all nodes has the field `unknown_nodes`.
    """
    fields = (
        "id node path drive use state free_bytes size=total_bytes at_risk=objects_at_risk "
        "job_percent problem job_problem"
    )
    rows = list(map(disk_guides.row_for_people, response["results"]))
    is_of_region = "unknown_nodes" in response
    none = naming_node(shared_reports.NO_DISKS, "NAME") if is_of_region else shared_reports.NO_DISKS
    yield from _list(fields, none)({"results": rows})
    yield from disk_guides.summary(response)


def _status(status: Response) -> Iterator[str]:
    """Yield the state of the node and its region, what may fail, and how much space is left."""
    health = status["health"]
    release = format_release(status["version"], status["commit"])
    can = "can" if status["quorum_available"] else "cannot"
    lines = [
        f"{status['node_id']} in the region {status['region']} is {status['state']}. "
        f"It runs rs3gw {release}.",
        f"{health['healthy_nodes']} of {health['total_nodes']} nodes are healthy, "
        f"{health['failed_nodes']} failed; quorum writes {can} be confirmed.",
    ]
    yield from map(format_cell, lines)
    yield from shared_reports.answers(status)
    yield from map(format_cell, filter(None, [status["durability"]["advice"]]))
    if "protection" in status:
        yield from shared_reports.protection(status["protection"])


def _overview(overview: Response) -> Iterator[str]:
    """Yield the region's problems ("findings"), what may fail, and how much space is left."""
    findings = list(map(_with_named_advice, overview["findings"]))
    yield from printing.overview({**_with_named_advice(overview), "findings": findings})
    yield from shared_reports.answers(overview)


def _with_named_advice(finding: Response) -> Response:
    """Return a finding whose advised commands have `--node` for the node that reported it."""
    node = finding.get("node")
    return {**finding, "detail": naming_node(finding["detail"], node)} if node else finding


def _nodes(response: Response) -> Iterator[str]:
    """Yield the table of nodes, and a note on each node that is down or not yet a member."""
    fields = ("node_id", "state", "liveness", "address", "version", "unused=disk_free_bytes")
    yield from table(response["nodes"], fields)
    yield "Nodes may share their disks. `rs3gw status` says what may fail, and the room left."
    for node in response["nodes"]:
        name = format_cell(node["node_id"])
        if node["liveness"] != "alive":
            yield f"{name} was last seen at {cell('at', node['last_seen'])}."
        if reason := node["waits_because"]:
            yield f"{name} is not a member yet. {format_cell(reason)}"


def _rules(response: Response) -> Iterator[str]:
    """Yield the table of replication rules, and the warnings about them."""
    rows = [
        {**rule, "state": _rule_state(rule), "to": _destination(rule), "limit": _limit(rule)}
        for rule in rows_in(response, "results")
    ]
    fields = ("name", "bucket", "to", "state", "limit", "waiting")
    yield from table(rows, fields) if rows else ["There are no rules."]
    for rule in rows:
        if reason := rule.get("status", {}).get("reason"):
            yield format_cell(f"{rule['name']}: {reason}")
    yield from rule_warnings(response)


def _rule_state(rule: Response) -> str:
    """Return the word for a rule's state: "off", "no effect", or else that of its status."""
    if not rule["is_enabled"]:
        return "off"
    if rule.get("effect") == "none":
        return "no effect"
    if "status" in rule:
        return str(rule["status"]["label"]).lower()
    return "paused" if rule["is_paused"] else "on"


def _destination(rule: Response) -> str:
    """Return a rule's destination as `region/bucket`, or as `region` if it names no bucket."""
    return f"{rule['region']}/{rule['destination_bucket']}".rstrip("/")


def _limit(rule: Response) -> str:
    """Return a rule's bandwidth limit as text, or "" if the rule has no limit."""
    rate = rule["bandwidth_bytes_per_second"]
    if not rate:
        return ""
    return format_exact_rate(rate) + (" for each node" if rule["limit_per_node"] else "")


def _rule_progress(progress: Response) -> str:
    """Describe what all nodes still have to send for a rule; "" if that is known to be nothing."""
    parts = []
    if progress.get("is_copying"):
        if progress["percent"] is not None:
            parts.append(f"{progress['percent']} % done")
        rate = format_rate(progress["rate_bytes_per_second"])
        parts.append(f"{format_bytes(progress['bytes_left'])} to send at {rate}")
        if progress["seconds_left"] is not None:
            parts.append(f"about {format_duration(progress['seconds_left'])} left")
    return "; ".join([*parts, *progress.get("unknown", ())])


def rule_warnings(response: Response) -> Iterator[str]:
    """Yield the warnings of each enabled rule in a list that does not have its full effect."""
    for rule in rows_in(response, "results"):
        if rule.get("effect", "full") != "full" and rule["is_enabled"]:
            yield from (format_cell(f"Warning: {rule['name']}: {one}") for one in rule["warnings"])


def _rule(rule: Response) -> Iterator[str]:
    """Yield the fields, the progress and the warnings of one replication rule."""
    first = (
        "name bucket region destination_bucket is_enabled is_paused effect state cause waiting "
        "refusal priority delete_markers version_deletes expiries read_through storage_class limit "
        "progress filter schedule transforms"
    )
    fields = first.split()
    fields += [name for name in rule_flags.SHOWN if name not in fields]
    shown = {**rule, "limit": _limit(rule), "progress": _rule_progress(rule.get("progress", {}))}
    shown |= {"state": _rule_state(rule), "cause": rule.get("status", {}).get("reason", "")}
    yield from details(shown, fields)
    yield from (f"Warning: {format_cell(text)}" for text in rule.get("warnings", ()))


def _undelivered(page: Response) -> Iterator[str]:
    """Yield a rule's status, one page of what it has not delivered, and what is not listed."""
    status = page["status"]
    amount = f"Not delivered: {status['objects']:,}, {format_bytes(status['size_bytes'])}."
    yield format_cell(f"{status['label']}. {amount} {status['reason']}".strip())
    fields = ("key", "version_id", "change", "size_bytes", "age_seconds", "cause")
    yield from table(page["results"], fields) if page["results"] else ()
    yield from unlisted_changes(page)


def unlisted_changes(page: Response) -> Iterator[str]:
    """Yield what a page of undelivered changes leaves out."""
    yield from map(format_cell, page["notes"])
    if page["next_start"]:
        yield f"There are more. Continue with --start {format_cell(page['next_start'])}"


def _alerts(response: Response) -> Iterator[str]:
    """Yield the alerts that fire, and the table of all alert rules with their current values."""
    for one in response["firing"]:
        yield format_cell(f"{one['severity']}: {one['text']}, since {cell('at', one['since'])}")
    yield from ([""] if response["firing"] else ["No alert fires.", ""])
    rows = [{**rule, "now": _measured(rule["unit"], rule["value"])} for rule in response["rules"]]
    yield from table(rows, ("rule=name", "severity", "state", "now", "muted_until"))


def _measured(unit: str, value: float) -> str:
    """Format the current value of an alert rule. The unit `state` is shown as a boolean."""
    return cell(unit, bool(value) if unit == "state" else value)


def _policy(policy: Response) -> Iterator[str]:
    """Yield a policy as indented JSON, and the node's warnings about it."""
    document = policy["policy"]
    parsed = json.loads(document) if isinstance(document, str) else document
    yield from json.dumps(parsed, indent=2).splitlines()
    yield from (f"Warning: {format_cell(text)}" for text in policy.get("warnings", ()))


def _conflict(conflict: Response) -> Iterator[str]:
    """Yield the details of a conflict, and the table of the concurrent writes to its key."""
    yield from details(
        conflict, ("bucket", "key", "state", "reason", "error", "settled_by", "kept_write")
    )
    fields = ("write", "is_shown", "is_delete", "written_at", "region", "size_bytes", "etag")
    yield from table(conflict["writes"], fields)


def _sessions(response: Response) -> Iterator[str]:
    """Yield the table of temporary credentials, and say if the list is incomplete."""
    yield from table(
        response["sessions"], ("access_key_id", "user", "name", "expires_at", "is_ended")
    )
    if response["has_more"]:
        yield "There are more. Narrow the list with --find."
    if silent := response["unreachable_nodes"]:
        yield f"Sessions of these nodes are missing, as they do not answer: {cell('', silent)}"


def _unreturned(page: Response) -> Iterator[str]:
    """Yield one page of `rs3gw buckets unreturned-writes`, and the option for the next page."""
    fields = ("key", "version_count", "deletes=delete_marker_count", "size_bytes", "written_at")
    yield from table(page["keys"], fields)
    if page["next_start"]:
        start = format_cell(shlex.quote(page["next_start"]))
        yield f"There are more. Continue with --start {start}"


def _instances(found: Response) -> Iterator[str]:
    """Yield the known instances (restored copies) of each region, and how to choose among them."""
    yield from table(found["instances"], ("region", "instance", "state", "address", "restored_at"))
    for problem in found["problems"]:
        yield format_cell(f"{problem['headline']}. {problem['advice']}")
    for one in found["instances"]:
        if one["effect"]:
            yield format_cell(f"rs3gw instances choose {one['region']} {one['instance']}")
            yield f"  {format_cell(one['effect'])}"


def _unknown_files(found: Response) -> Iterator[str]:
    """Yield a summary of the files on a node's disks that its index does not refer to."""
    if found["files"]:
        yield from table(found["stores"], ("store", "files", "size_bytes", "oldest", "newest"))
        yield "The index does not know these files. They may be the only copies of lost objects."
        yield format_cell(f"To delete them for good: rs3gw unknown-files delete {found['files']}")
    else:
        yield "The node keeps no files that its index does not know."
    if found["unsearched"]:
        yield f"Not searched yet: {cell('', found['unsearched'])}."


def _with_outcome(job: Response) -> Response:
    """Return a job whose state and error say how it has ended, if it has missed its aim.

    Such a job has the state `done`, which would mislead. A cancelled job says why it was stopped.
    """
    if job.get("state") == "cancelled" and job.get("explanation"):
        return {**job, "last_error": job["explanation"]}
    if job.get("outcome", "") in ("", "complete"):
        return job
    return {**job, "state": job["outcome"].replace("_", " "), "last_error": job.get("explanation")}


def _job(job: Response) -> Iterable[str]:
    return _one(
        "name state region bucket phase percent seconds_left sent_objects sent_bytes differing "
        "repaired unsettled=left started_at finished_at last_error advice sample"
    )(_with_outcome(job))


def _jobs(response: Any) -> Iterable[str]:
    fields = "job=name node state percent seconds_left sent_bytes differing last_error"
    rows = [_with_outcome(job) for job in rows_in(response, "results")]
    return _list(fields, "There are no jobs.")(rows)


def _work(response: Any) -> Iterable[str]:
    """Return the table of running work. A job of the region appears once, without a node."""
    jobs: dict[object, Response] = {}
    for position, job in enumerate(rows_in(response, "results")):
        # Each node lists the copies, which belong to the region.
        if job["work_id"].startswith("copy-"):
            jobs.setdefault(job["work_id"], {**job, "node": ""})
        else:
            jobs[position] = job
    rows = [{**_with_outcome(job), "done": _progress(job)} for job in jobs.values()]
    return _list("title node state done seconds_left problem", "Nothing is under way.")(rows)


def _progress(job: Response) -> str:
    """Return a job's progress as text, such as "3 of 10 objects"."""
    unit = job["unit"]
    amounts = f"{cell(unit, job['done'])} of {cell(unit, job['total'])}"
    return amounts if unit == "bytes" else f"{amounts} {unit}"


def _failures(response: Response) -> Iterable[str]:
    """Return the table of the failures to reach other nodes and regions."""
    is_whole = not response.get("unknown_nodes")
    none = "Nothing has failed." if is_whole else "Nothing has failed on the nodes that answer."
    return _list("destination from=node count since title fix", none, rows="failures")(response)


def _minio(report: Response) -> Iterator[str]:
    """Yield the result of a dry run of an import from MinIO."""
    yield from table(report["items"], ("name", "kind", "result", "notes"))
    yield "Nothing was changed."


# fmt: off
VIEWS: Mapping[str, View] = {
    "overview": _overview,
    "status": _status,
    "protection": protection_reports.status,
    "protection list": _list(
        "bucket key version_id size_bytes copies on=nodes unavailable_on=unavailable_nodes",
        "No object has fewer copies than wanted.",
    ),
    "nodes": _nodes,
    "sync": shared_reports.sync,
    "trace": shared_reports.trace,
    "alerts": _alerts,
    "alerts channels": _list("name place format is_enabled same_as sent_at error"),
    "disks": _disks,
    "disks lost": _list(
        "bucket key node version_id size_bytes other_copy=has_other_copy other_region",
        shared_reports.NOTHING_LOST,
    ),
    "instances": _instances,
    "unknown-files": _unknown_files,
    "buckets": _list(
        "name owner versioning usage.object_count usage.size_bytes copy=copy.description",
        "There are no buckets. `rs3gw buckets create NAME` makes one.",
    ),
    "buckets show": _one(
        "name owner region versioning created_at usage.object_count usage.version_count "
        "usage.size_bytes quota_bytes quota_objects copy=copy.description"
    ),
    "buckets unreturned-writes": _unreturned,
    "rules": _rules,
    "rules show": _rule,
    "rules undelivered": _undelivered,
    "held-changes": _list("id region state description", "No change waits for approval."),
    "held-deletes": _list(
        "name state held kept_bytes kept_until undone problem", "No deletes are held."
    ),
    "regions show": _one(
        "name label kind endpoints is_enabled last_test=last_test.verdict last_test.tested_at "
        "pause addresses"
    ),
    "regions test": lambda test: map(format_cell, shared_reports.region_checks(test["checks"])),
    "failover": shared_reports.failover,
    "drill show": lambda one: [*one["steps"], *shared_reports.drill(one)],
    "drill list": _list(
        "name with=other_region started_at state rpo_seconds rto_seconds problem",
        "There was no drill yet. `rs3gw drill` starts one.",
        rows="drills",
    ),
    "jobs": _jobs,
    "jobs show": _job,
    "imports show": _job,
    "imports plan-minio": _minio,
    "takeover": takeover_views.report,
    "takeover keys": takeover_key_view.lines,
    "work": _work,
    "tasks": _list("name node state every=interval_seconds took=last_duration_seconds last_error"),
    "failures": _failures,
    "conflicts": _list("conflict=identity state detected_at bucket key", "There are no conflicts."),
    "conflicts show": _conflict,
    "policies show": _policy,
    "sessions": _sessions,
}
# fmt: on
