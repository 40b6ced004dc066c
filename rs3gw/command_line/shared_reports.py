"""Reports that are the same for people and for scripts, or for some of the scripts."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from rs3gw.command_line.for_people import cell, details
from rs3gw.command_line.printing import format_cell, rule_choice
from rs3gw.common import terminal
from rs3gw.common.units import format_bytes, format_duration

Report = Mapping[str, Any]
NO_DISKS = "All objects are in the data directory. `rs3gw disks add PATH` adds a disk."

NOTHING_LOST = "No object lacks a copy because of a failed disk."
_FAILOVER_HEAD = (
    *("bucket", "main region", "missing here"),
    *("writes at risk", "estimated since", "missing there"),
)


def failover(plan: Report) -> Iterator[str]:
    """Yield the main region of the mirror and of each other bucket, and what a switch loses."""
    units = {row["bucket"]: row for row in plan["buckets"] if not row["is_mirrored"]}
    if plan["mirror"]:
        count = len(plan["buckets"]) - len(units)
        units = {f"mirror ({count:,} bucket{'' if count == 1 else 's'})": plan["mirror"], **units}
    rows = (
        (
            name,
            row["main_site"] or "none",
            f"{row['missing_changes']:,} ({format_bytes(row['missing_bytes'])})",
            format_duration(row["seconds_at_risk"]) if row["seconds_at_risk"] else "none",
            "-" if plan["is_reachable"] else f"{row['estimated_changes']:,}",
            f"{row['unsent_changes']:,}",
        )
        for name, row in units.items()
    )
    yield from terminal.table_for_reader(_FAILOVER_HEAD, rows)
    for name, row in units.items():
        yield from (f"{name}: {note}" for note in _failover_notes(row) if note)
    ending = [*plan["conflicts"], *plan["notes"], plan["problem"], plan["loss"]]
    yield from list(filter(None, ending)) or [""]


def _failover_notes(row: Report) -> Iterator[str]:
    if row["decision"] or row["is_mirrored"]:
        yield row["status"]
    yield from (row["unfit"], row["blocker"], *row["notes"])
    if row["conflicts"]:
        yield f"Conflicts since the fail-over: {row['conflicts']}. See rs3gw conflicts."
    for one in row["differences"]:
        summary = (
            f"Comparison of the writes of {one['written_in']}, {cell('at', one['started_at'])} "
            f"({one['state']}): {one['left']:,} different, {one['found'] - one['left']:,} repaired."
        )
        yield " ".join([summary, *map(repr, one["sample"])])


def drill(report: Report) -> Iterator[str]:
    fields = (
        *("drill_with=other_region", "state", "problem", "RPO=rpo_seconds"),
        *("missing_at_the_fail-over=missing_objects", "RTO=rto_seconds"),
        *("no_writes_on_the_way_back=return_seconds", "written_objects"),
        *("lost_in_the_end=lost_objects", "keys_different"),
    )
    yield from details(report, fields)
    if report["state"] == "running":
        yield f"Follow it with: rs3gw drill show {report['name']}"


def sync(response: Report) -> Iterator[str]:
    for link in response["links"]:
        yield f"{link['destination']}: {'' if link['is_in_sync'] else 'not '}in sync"
        yield from (f"  {text}" for text in (*link["reasons"], *link["notes"]))
    if not response["links"]:
        yield "This node sends to no other node or region."


def trace(result: Report) -> Iterator[str]:
    yield result["verdict"]
    for place in [*result["members"], *result["regions"]]:
        yield f"  {place['name']}: {place['problem'] or _served_version(place['served'])}"
    for event in result["events"][-1:]:
        request = event.get("request_id") or "not known"
        kind = event["kind"].replace("_", " ")
        at = cell("at", event["written_at"]) if terminal.is_terminal() else event["written_at"]
        yield f"  newest change: {kind}, {at}, request {request}"
    yield from map(rule_choice, result["rules"])


def _served_version(served: Report | None) -> str:
    if served is None:
        return "nothing"
    kind = served["kind"].replace("_", " ")
    return f"{kind}, version {served['version_id']}, {served['etag'] or 'no entity tag'}"


def region_checks(checks: Iterable[Mapping[str, str]]) -> Iterator[str]:
    for check in checks:
        yield f"{check['verdict']:8} {check['title']}: {check['found']}"
        yield from (f"{'':8} {text}" for text in (check["meaning"], check["advice"]) if text)


def may_fail(response: Report) -> Iterator[str]:
    """Yield the node's sentences on how many disks or nodes may fail without a loss of data."""
    if answer := response.get("may_fail"):
        yield _sentences(answer)
        yield from filter(None, [answer["writes"]])


def room_left(response: Report) -> Iterator[str]:
    """Yield the node's sentences on the free space, if the response has them."""
    if answer := response.get("room_left"):
        yield _sentences(answer)


def answers(response: Report) -> Iterator[str]:
    """Return the lines of `may_fail` and `room_left`."""
    lines = [*may_fail(response), *room_left(response)]
    return map(format_cell, lines)


def _sentences(answer: Report) -> str:
    """Join the headline, the detail and the note on unknown nodes of an answer into one line."""
    return " ".join(filter(None, [f"{answer['headline']}.", answer["detail"], answer["unknown"]]))


def protection(found: Report) -> Iterator[str]:
    yield f"{found['headline']}. {found['detail']}".strip()
    if found["degraded_objects"]:
        yield "`rs3gw protection list` names them."


def outage(result: Report) -> Iterator[str]:
    outages = [result["region"]] if result["region"]["nodes"] else result["weakest"]
    yield from map(_node_outage, outages)
    yield from map(_region_outage, result["regions"])
    yield from result.get("notes", ())
    if result.get("protection", {}).get("degraded_objects"):
        yield "Now: " + " ".join(protection(result["protection"]))
    if terminal.is_terminal():
        yield from answers(result)


def _node_outage(effects: Report) -> str:
    parts = []
    if not effects["has_majority"]:
        parts.append("there is no majority.")
    if effects["refusing"]:
        parts.append(f"{', '.join(effects['refusing'])} refuse writes.")
    if effects["degrading"]:
        parts.append(f"{', '.join(effects['degrading'])} refuse writes for a while.")
    about = "" if effects.get("is_exact", True) else "about "
    if unreadable := effects.get("unreadable_objects", effects["unreadable"]["bodies"]):
        parts.append(f"{about}{unreadable} objects cannot be read.")
    if single := effects.get("single_objects", effects["single"]["bodies"]):
        size = format_bytes(effects["single"]["size_bytes"])
        parts.append(f"{about}{single} objects ({size}) have one copy left.")
    parts += [f"{n} changes are on {node} only." for node, n in effects["only_there"].items()]
    text = " ".join(parts) or ("nothing stops." if about else "nothing stops, nothing is missing.")
    text = f"{text} {effects.get('room', {}).get('sentence', '')}".strip()
    return f"Without {', '.join(effects['nodes'])}: {text}"


def _region_outage(region: Report) -> str:
    span, size = format_duration(region["missing_seconds"]), format_bytes(region["missing_bytes"])
    catch_up = region["catch_up_seconds"]
    after = (
        "how long it takes to catch up is not known"
        if catch_up is None
        else f"it catches up in {format_duration(catch_up)}"
    )
    return f"{region['destination']} would miss {span}, {size} of writes; {after}."


def placement(preview: Report) -> Iterator[str]:
    for node_id, load in preview["before"].items():
        after = preview["after"].get(node_id)
        yield f"{node_id}: {_load(load)}; afterwards {_load(after) if after else 'gone'}"
    for move in preview["moves"]:
        yield f"{move['giver']} to {move['taker']}: {_load(move['load'])}"
    total_bytes = sum(move["load"]["size_bytes"] for move in preview["moves"])
    yield f"{format_bytes(total_bytes)} to move in total."
    yield from preview["violations"]
    if room := preview.get("room"):
        sentence = room["sentence"] or "The other nodes need no room for new copies."
        yield sentence if room["fits"] else f"{sentence} The node cannot leave."
    if offer := preview.get("offer"):
        yield f"{offer['sentence']} To do that, run `rs3gw rebalance --by-size`."


def placement_map(status: Report) -> Iterator[str]:
    for node in status["nodes"]:
        then = f"; afterwards {node['offered_percent']:.0f} %" if status["offer"] else ""
        yield f"{node['node_id']}: {node['share_percent']:.0f} % of the objects{then}"
    if status["is_by_size"]:
        yield "Objects are placed by the size of the nodes."
    if status["offer"]:
        yield status["offer"]["sentence"]
    if status["obstacle"]:
        yield status["obstacle"]


def _load(load: Report) -> str:
    return f"{load['bodies']} bodies, {format_bytes(load['size_bytes'])}"


def rule_preview(result: Report, *, is_for_people: bool = False) -> Iterator[str]:
    # Programs look for the plural.
    is_one = is_for_people and result["objects"] == 1
    objects, match = ("object", "matches") if is_one else ("objects", "match")
    do = "does" if is_for_people and result["left_out"] == 1 else "do"
    part = "" if result["is_complete"] else " among those checked before the time limit"
    yield (
        f"{result['objects']} {objects} ({format_bytes(result['size_bytes'])}) {match}{part}, "
        f"{result['left_out']} {do} not; "
        f"{format_bytes(result['wire_bytes'])} would cross the link."
    )
    if result["seconds_left"] is not None:
        yield f"That takes about {format_duration(result['seconds_left'])}."
    if copies := result.get("outdated_copies"):
        yield (
            f"Copies in another form, which are sent again: {copies}. "
            "To leave them, add --existing-copies keep."
        )
    if deletes := result.get("earlier_deletes"):
        yield (
            f"Earlier deletes, which are not copied: {deletes}. "
            f"To delete their copies too, add --earlier-deletes {deletes}."
        )
    for sample in [*result["matched"], *result["unmatched"]]:
        yield f"  {sample['key']}: {sample['reason']}"
    yield from result["warnings"]
    if is_for_people and result.get("effect") == "partial":
        yield from result["effect_warnings"]


def scrub(job: Report) -> Iterator[str]:
    yield (
        f"scrub {job['id']} is {job['state']}: {job['done_bodies']} of {job['total_bodies']} files "
        f"read ({format_bytes(job['done_bytes'])}), {job['damaged_bodies']} damaged"
    )
    if budget := job.get("budget"):
        yield budget


def audit_entries(entries: Sequence[Report], *, has_nodes: bool = False) -> Iterator[str]:
    """Return the table of audit log entries, with a column for the node if `has_nodes` is set."""
    rows = (
        (
            str(e["number"]),
            e["at"][:19].replace("T", " "),
            e["who"] or "-",
            e["outcome"],
            e["action"],
        )
        for e in entries
    )
    head = ("NUMBER", "WHEN", "WHO", "OUTCOME", "ACTION")
    if not has_nodes:
        return terminal.table_for_reader(head, rows)
    named = ((*row, entry["node"]) for row, entry in zip(rows, entries, strict=True))
    return terminal.table_for_reader((*head, "NODE"), named)


def broken_audit_log(number: int) -> str:
    return (
        f"Entry {number} was changed, removed or added outside of this node. Compare the log with "
        "an export or a backup."
    )


def region_comparison(job: Report) -> Iterator[str]:
    causes = f" ({_causes(job)})" if job["causes"] else ""
    yield (
        f"{job['state']}: {job['done_objects']} versions compared, {job['differing']} keys "
        f"differ{causes}, {job['repaired']} repaired"
    )
    yield from (f"{one['bucket']}/{one['key']}: {one['cause']}" for one in job["sample"])
    if job["last_error"]:
        yield job["last_error"]


def peer_comparisons(runs: Sequence[Report]) -> Iterator[str]:
    head = ("PEER", "OUTCOME", "BUCKETS", "DIFFER", "IN FLIGHT", "REPAIRED", "CAUSES")
    yield from terminal.table_for_reader(head, map(_comparison_cells, runs))
    for run in runs:
        for one in run["sample"]:
            yield f"{run['peer']}: {one['bucket']}/{one['key']}: {one['cause']}"


def _comparison_cells(run: Report) -> list[str]:
    fields = ("peer", "outcome", "buckets", "keys_differing", "keys_in_flight", "keys_repaired")
    causes = filter(None, ["" if run["is_control_equal"] else "registers", _causes(run)])
    return [*(str(run[field]) for field in fields), ", ".join(causes) or "-"]


def _causes(job: Report) -> str:
    return ", ".join(f"{cause} {count}" for cause, count in sorted(job["causes"].items()))


def confirmation(status: Report, *, effect: str) -> Iterator[str]:
    if status["is_confirmed"]:
        yield f"{status['node_id']} is confirmed."
        return
    if status.get("cause") == "rehearsal":
        yield f"{status['node_id']} is a rehearsal. {status['obstacle']}"
        return
    yield f"{status['node_id']} is unconfirmed. {status['reason']} {effect}".rstrip()
    if status["obstacle"]:
        yield status["obstacle"]
    if status["original_runs_at"]:
        yield f"The original still runs at {status['original_runs_at']}."
    yield "After the confirmation:"
    yield from (f"- {sentence}" for sentence in status["summary"])
