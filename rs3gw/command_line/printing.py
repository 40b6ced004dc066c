"""Prints responses as text. Programs read it from pipes, so released formats stay."""

import json
import textwrap
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

NAMES_SHOWN = 10
MARKS = {"create": "+", "change": "~", "delete": "-"}
NOTHING_TO_CHANGE = "Nothing to change: everything is as the configuration says."


def table(rows: Iterable[Mapping[str, Any]], columns: Sequence[str]) -> Iterator[str]:
    """Return a head and a line for each row; a dot in a column selects a nested field."""
    head = [column.replace(".", " ").replace("_", " ").upper() for column in columns]
    lines = [[format_cell(field_at(row, column)) for column in columns] for row in rows]
    widths = [max(map(len, column)) for column in zip(head, *lines, strict=True)]
    for line in (head, *lines):
        yield "  ".join(map(str.ljust, line, widths, strict=False)).rstrip()


def field_lines(response: Any) -> Iterator[str]:
    """Return a line for each field of a response; nested ones and tables are indented."""
    if not isinstance(response, Mapping):
        yield format_cell(response)
        return
    width = max(map(len, response), default=0)
    for name, value in response.items():
        if isinstance(value, Mapping) and value:
            yield f"{name}:"
            yield from (f"  {line}" for line in field_lines(value))
        elif isinstance(value, list) and value and isinstance(value[0], Mapping):
            yield f"{name}:"
            yield from (f"  {line}" for line in table(value, list(value[0])))
        else:
            yield f"{name.ljust(width)}  {format_cell(value)}"


def overview(response: Mapping[str, Any]) -> Iterator[str]:
    """Return the headline, then the other findings, each with its level and what to do."""
    others = [one for one in response["findings"] if one["headline"] != response["headline"]]
    for one in [response, *others]:
        yield format_cell(f"{one['level']}: {one['headline']}")
        if one["detail"]:
            yield f"  {format_cell(one['detail'])}"


def checklist(response: Mapping[str, Any]) -> Iterator[str]:
    """Return a line for each item, and below it what is left to do."""
    yield format_cell(f"Ready for production? {response['summary']}.")
    for item in response["items"]:
        state = "done" if item["is_done"] else "dismissed" if item["is_dismissed"] else "to do"
        yield format_cell(f"{state:<11}{item['id']}: {item['title']}")
        if state == "to do":
            advice = textwrap.wrap(format_cell(item["advice"]), 85, break_on_hyphens=False)
            yield from (" " * 13 + line for line in advice)
            yield from (" " * 15 + format_cell(line) for line in item["command"].splitlines())


def trace(response: Mapping[str, Any]) -> Iterator[str]:
    """Return the state of an object, then each node, region and rule that has to do with it."""
    yield format_cell(response["verdict"])
    for place in [*response["members"], *response["regions"]]:
        served = place["served"] or {"kind": "nothing"}
        kind = served["kind"].replace("_", " ")
        version = f", version {served['version_id']}" if served.get("version_id") else ""
        yield format_cell(f"  {place['name']}: {place['problem'] or kind + version}")
    yield from (format_cell(rule_choice(rule)) for rule in response["rules"])


def rule_choice(rule: Mapping[str, Any]) -> str:
    verb = "sends it" if rule["is_chosen"] else "does not send it"
    reason = f": {rule['reason']}" if rule["reason"] else ""
    return f"  rule {rule['rule']} to {rule['region']} {verb}{reason}"


def explanation(response: Mapping[str, Any]) -> Iterator[str]:
    """Return the decision about a request, then the statements that make it or come near."""
    verdict = "Allowed" if response["is_allowed"] else "Denied"
    yield format_cell(f"{verdict}: {response['action']} on {response['resource']}")
    yield format_cell(response["summary"])
    for one in [*response["statements"], *response["near_misses"]]:
        sid = f" ({one['sid']})" if one["sid"] else ""
        verb = "nearly allows it" if one["mismatches"] else "decides"
        yield format_cell(f"Statement {one['number']}{sid} of {one['policy']} {verb}:")
        yield from (f"  {format_cell(line)}" for line in [*one["mismatches"], one["text"]])


def mirrors(response: Mapping[str, Any]) -> Iterator[str]:
    for one in response["results"]:
        yield from mirror(one)
    if not response["results"]:
        yield "This region has no mirror. To set one up with a new region: rs3gw mirror invite"
        yield "With a paired region: rs3gw mirror offer REGION"


def mirror(response: Mapping[str, Any]) -> Iterator[str]:
    """Return the state and terms of a mirror, its progress, and the next step."""
    buckets, offer = response["buckets"], response["offer"]
    lines = [
        f"Mirror with {response['region']}: {response['state']}. "
        f"The main region is {response['main_region']}.",
        f"  Terms: {_mirror_terms(response)}",
    ]
    if offer and response["state"] == "active":
        lines.append(f"  Offered: {_mirror_terms(offer)}")
    lines.append(f"  Buckets: {buckets['copied']['count']} of {buckets['covered']['count']} copied")
    for name in ("waiting", "left_out", "adopted"):
        if count := buckets[name]["count"]:
            names = ", ".join(buckets[name]["names"][:NAMES_SHOWN])
            more = ", ..." if names and count > NAMES_SHOWN else ""
            lines.append(f"  {name.replace('_', ' ').capitalize()} ({count}): {names or '-'}{more}")
    if importing := buckets.get("importing", {}).get("names"):
        names = ", ".join(importing[:NAMES_SHOWN])
        lines.append(f"  The standby lacks objects that an import has not copied yet: {names}")
    lines += [f"  Not copied, {name}: {reason}" for name, reason in buckets["reasons"].items()]
    yield from map(format_cell, filter(None, [*lines, response["problem"], response["next_step"]]))


def mirror_differences(response: Mapping[str, Any]) -> Iterator[str]:
    for kind in response["kinds"]:
        lines = [
            f"{kind['label']}: {kind['count_here']} here, {kind['count_there']} in "
            f"{response['region']}, {kind['different']} different",
            kind["names"] and f"  Different: {', '.join(kind['names'][:NAMES_SHOWN])}",
            kind["taken"] and f"  Name taken: {', '.join(kind['taken'][:NAMES_SHOWN])}",
            kind["advice"] and f"  {kind['advice']}",
        ]
        yield from map(format_cell, filter(None, lines))


def _mirror_terms(terms: Mapping[str, Any]) -> str:
    covered = ", ".join(terms["include"]) or "all buckets"
    but = f" except {', '.join(terms['exclude'])}" if terms["exclude"] else ""
    writes = "both regions take" if terms["writes"] == "both" else "only the main region takes"
    return f"{covered}{but}; {writes} writes; accounts and people are shared"


def mirror_invitation(response: Mapping[str, Any]) -> Iterator[str]:
    yield "Run this on a node of the region that is to keep the copy. It works once."
    yield format_cell(response["command"])


def failover_fields(plan: Mapping[str, Any]) -> Iterator[str]:
    """Return a fail-over's plan with the columns that were released."""

    def released(value: Any) -> Any:
        if isinstance(value, Mapping):
            return {k: released(v) for k, v in value.items() if not k.startswith("is_partial_")}
        return list(map(released, value)) if isinstance(value, list) else value

    return field_lines(released(plan))


def join_token(token: Mapping[str, Any]) -> Iterator[str]:
    of_node = f" of {token['node_id']}" if token["node_id"] else ""
    yield format_cell(f"The token {token['token_id']}{of_node} is {token['state']}.")


def secret_rotation(progress: Mapping[str, Any]) -> Iterator[str]:
    if not progress["newest"]:
        yield "All nodes sign with the region's first secret."
        return
    yield from table(progress["members"], ("node_id", "has_newest", "signs_with"))
    state = "finished" if progress["is_over"] else "under way"
    yield format_cell(f"The switch to the secret {progress['newest']} is {state}.")


def plan(response: Mapping[str, Any]) -> Iterator[str]:
    """Return what a configuration changes, object by object."""
    for change in response["changes"]:
        action = change["action"]
        subject = format_cell(change["name"])
        yield f"{MARKS.get(action, '*')} {action} {subject} in {change['section']}"
        for name, value in change["values"].items():
            old = f"{format_cell(value['before'])} -> " if action == "change" else ""
            yield f"    {name}: {old}{format_cell(value['after'])}"
    if not response["changes"]:
        yield NOTHING_TO_CHANGE
    if response["unnamed"]:
        yield f"Not in the file, and kept without --prune: {format_cell(response['unnamed'])}"
    yield from (f"Warning: {format_cell(warning)}" for warning in response.get("warnings", ()))


def format_cell(value: Any) -> str:
    """Return a value as one line, without control characters for the terminal."""
    if value in (None, "", [], {}):
        return "-"
    match value:
        case bool():
            return "yes" if value else "no"
        case str():
            text = value
        case list() if all(isinstance(entry, str) for entry in value):
            text = ", ".join(value)
        case _:
            text = json.dumps(value, ensure_ascii=False)
    return text if text.isprintable() else json.dumps(text)


def rows_in(response: Any, name: str) -> Any:
    return response if isinstance(response, list) else response[name]


def field_at(row: Any, path: str) -> Any:
    for name in path.split("."):
        row = row.get(name) if isinstance(row, Mapping) else None
    return row


def new_channel(channel: Mapping[str, Any]) -> Iterator[str]:
    yield f"Added the channel {channel['name']}. {channel['place']} accepted a test."
    if channel["secret"] and channel.get("format", "json") == "json":
        yield f"Its messages are signed with this secret, shown once: {channel['secret']}"
    for region in channel["regions_without_recipient"]:
        test = f"rs3gw alerts test {channel['name']}"
        yield f"Alerts of {region} may reach nobody yet. Run `{test}` there."
    if channel.get("answer"):
        yield format_cell(f"Its format is {channel['format']}. {channel['answer']}")


# The commands whose responses are not printed field by field.
BY_COMMAND: Mapping[str, Callable[[Any], Iterable[str]]] = {
    "overview": overview,
    "alerts add": new_channel,
    "alerts test": lambda test: [
        format_cell(f"The channel accepted a test. {test.get('answer', '')}".strip())
    ],
    **dict.fromkeys(("checklist", "checklist dismiss", "checklist restore"), checklist),
    "trace": trace,
    "failover": failover_fields,
    **{
        f"failover {step}": failover_fields
        for step in ("cancel", "compare", "hand-over", "release")
    },
    "regions invite": lambda made: [format_cell(made["token"])],
    "regions pair": lambda region: [
        f"Paired with {format_cell(region['name'])} at {format_cell(region['endpoints'])}."
    ],
    **{f"join-token {step}": join_token for step in ("approve", "refuse", "revoke")},
    **{f"cluster-secret {step}": secret_rotation for step in ("status", "rotate")},
    "explain": explanation,
    "mirror": mirrors,
    "mirror compare": mirror_differences,
    "mirror invite": mirror_invitation,
    **dict.fromkeys(
        ("mirror decline", "mirror end"), lambda result: [f"Done. {result['problem']}".strip()]
    ),
    **{
        f"mirror {step}": mirror
        for step in ("show", "join", "offer", "accept", "change", "leave-out")
    },
}
