"""The view "All changes" of the page "Events": the logs of all nodes, the newest change first."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse
from django.utils.http import urlencode

from cluster.region_pages import NodeValues, with_node_values
from replication.core.events import EventKind
from replication.core.local_only_changes import local_only_reason
from replication.log.status import recent_events
from replication.log.status.recent_events import Change, LogFilter
from replication.regions.tracing.core.timeline import KINDS
from rs3gw.common.web.pages import respond
from rs3gw.storage.selectors import bucket_names

BUCKETS_MAX = 500
STATES = {
    "parked": ("Needs you", "bad"),
    "retry": ("Retrying", "warn"),
    "waiting": ("Waiting", "info"),
    "done": ("Copied", "ok"),
}


class LogForm(forms.Form):
    """Filters and page position of the log view."""

    bucket = forms.CharField(max_length=63, required=False)
    key = forms.CharField(max_length=1024, strip=False, required=False)
    kind = forms.CharField(max_length=32, required=False)
    node = forms.CharField(max_length=63, required=False)
    before = forms.IntegerField(min_value=1, max_value=2**62, required=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class LogLine:
    """A change in the log of a node; `pk` is its row there."""

    pk: int
    bucket: str
    key: str
    what: str
    state: tuple[str, str]
    why_not_sent: str
    size_bytes: int
    origin_node: str
    created_at: datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeLog:
    """A page of one node's log.

    Attributes:
        origin_nodes: The nodes that wrote the newest part of the log.
    """

    lines: list[LogLine]
    has_older: bool
    origin_nodes: list[str]


def _asked(request: HttpRequest) -> dict[str, Any]:
    """Return the filters that a request sets; none if one of them is invalid."""
    form = LogForm(request.GET)
    values = form.cleaned_data if form.is_valid() else {}
    return {name: value for name, value in values.items() if value}


def _own_log(request: HttpRequest) -> NodeLog:
    found = recent_events.read_page(LogFilter(**_asked(request)))
    return NodeLog(
        lines=list(map(_line, found.changes)),
        has_older=bool(found.before),
        origin_nodes=recent_events.recent_origin_nodes(),
    )


def _line(change: Change) -> LogLine:
    event = change.event
    return LogLine(
        pk=event.pk,
        bucket=event.bucket,
        key=event.key,
        what=KINDS[event.kind],
        state=STATES[change.state],
        why_not_sent=local_only_reason(event.kind, event.payload) or "",
        size_bytes=event.body_size_bytes or 0,
        origin_node=event.origin_node,
        created_at=event.created_at,
    )


@with_node_values(NodeLog, _own_log)
def log_page(request: HttpRequest, nodes: NodeValues[NodeLog]) -> HttpResponse:
    asked = _asked(request)
    wanted = LogFilter(**asked)
    given = {name: value for name, value in asked.items() if name != "before"}
    lines = [(node_id, line) for node_id, log in nodes.known.items() for line in log.lines]
    if len(nodes.known) > 1:
        lines.sort(key=lambda one: one[1].created_at, reverse=True)
    origins = sorted({origin for log in nodes.known.values() for origin in log.origin_nodes})
    context = {
        "title": "Events",
        "view": "log",
        "wanted": wanted,
        "filters": [
            _dropdown_filter("Bucket", "bucket", bucket_names(limit=BUCKETS_MAX), given),
            _dropdown_filter("Kind", "kind", [kind.value for kind in EventKind], given),
            _dropdown_filter("Written on", "node", origins, given),
        ],
        "nodes": nodes,
        "lines": lines,
        # A position is a row of one node's log, so each node has a link of its own.
        "older": {
            node_id: _query_string(given | {"before": log.lines[-1].pk})
            for node_id, log in nodes.known.items()
            if log.has_older
        },
        "looked_through": recent_events.SCAN_ROWS_MAX if wanted.is_bounded else 0,
    }
    return respond(request, "replication/log.html", context)


def _dropdown_filter(
    title: str, name: str, choices: list[str], given: Mapping[str, Any]
) -> dict[str, object]:
    """Return a drop-down filter whose choices keep the other filters."""
    others = {key: value for key, value in given.items() if key != name}
    chosen = given.get(name, "")
    shown = [("All", _query_string(others), not chosen)]
    for choice in choices:
        label = KINDS[choice] if name == "kind" else choice
        shown.append((label, _query_string(others | {name: choice}), choice == chosen))
    label = KINDS.get(chosen, chosen) if name == "kind" else chosen
    return {"title": title, "choices": shown, "chosen": label}


def _query_string(values: Mapping[str, Any]) -> str:
    return f"?{urlencode({'log': 1, **values})}"
