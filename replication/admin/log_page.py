"""Renders the tab "All changes" of the admin page "Events", with the newest change first.

Every node records each write, delete and change of a setting as an event in its own log, from which
the event is replicated. "Event" and "change" mean the same here.

The view `log_page` merges one page of each node's log. Its decorator `with_node_values` passes the
request on to every node, and each node answers with the result of `_own_log`.
"""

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

# The most bucket names that the drop-down filter offers.
BUCKETS_MAX = 500
# The label and the colour of the badge for each replication state of an event. An event has the
# worst state among its destinations, and the worst is listed first. A parked event was refused by
# its destination, and waits for an operator.
STATES = {
    "parked": ("Needs you", "bad"),
    "retry": ("Retrying", "warn"),
    "waiting": ("Waiting", "info"),
    "done": ("Copied", "ok"),
}


class LogForm(forms.Form):
    """The query parameters of the page: its filters, and the position `before` for paging.

    Attributes:
        key: A whole object key, or the ID of a request that made changes.
        node: The node on which a change was first made.
        before: Only events with a smaller primary key are shown.
    """

    bucket = forms.CharField(max_length=63, required=False)
    key = forms.CharField(max_length=1024, strip=False, required=False)
    kind = forms.CharField(max_length=32, required=False)
    node = forms.CharField(max_length=63, required=False)
    before = forms.IntegerField(min_value=1, max_value=2**62, required=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class LogLine:
    """One event of a node's log, as the page shows it.

    Attributes:
        pk: The event's primary key on that node.
        what: The kind of the change in words, such as "Written". `KINDS` has these words.
        state: The label and the colour from `STATES`.
        why_not_sent: Why the change is not sent to other regions, or "".
        origin_node: The node on which the change was first made.
    """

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
    """One page of one node's log.

    Attributes:
        has_older: Whether the log goes on after this page.
        origin_nodes: The nodes on which recent events were made, for the filter "Written on".
    """

    lines: list[LogLine]
    has_older: bool
    origin_nodes: list[str]


def _valid_parameters(request: HttpRequest) -> dict[str, Any]:
    """Return the non-empty query parameters of a request, or {} if any of them is invalid."""
    form = LogForm(request.GET)
    values = form.cleaned_data if form.is_valid() else {}
    return {name: value for name, value in values.items() if value}


def _own_log(request: HttpRequest) -> NodeLog:
    """Read the page of this node's log that a request asks for."""
    log_rows = recent_events.read_page(LogFilter(**_valid_parameters(request)))
    return NodeLog(
        lines=list(map(_line, log_rows.changes)),
        # `log_rows.before` is where the next page begins, or 0 if this is the last page.
        has_older=bool(log_rows.before),
        origin_nodes=recent_events.recent_origin_nodes(),
    )


def _line(change: Change) -> LogLine:
    """Convert an event and its replication state into a line of the page."""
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
    """Render the merged logs of the nodes, with the filters and the links to older events.

    The decorator supplies `nodes`. Its field `known` maps the ID of each node that has answered to
    that node's `NodeLog`. The other nodes are in its field `unknown`: the page says why each has
    not answered, and lacks its lines. Under a URL `/admin/node/<id>/...`, only that node is asked.
    """
    parameters = _valid_parameters(request)
    log_filter = LogFilter(**parameters)
    # Links keep the filters but not `before`, so that a changed filter shows its newest events.
    filters = {name: value for name, value in parameters.items() if name != "before"}
    lines = [(node_id, line) for node_id, log in nodes.known.items() for line in log.lines]
    if len(nodes.known) > 1:
        # Interleave the nodes' lines by time. A single log is in the right order already.
        lines.sort(key=lambda node_and_line: node_and_line[1].created_at, reverse=True)
    origins = sorted({origin for log in nodes.known.values() for origin in log.origin_nodes})
    context = {
        "title": "Events",
        "view": "log",
        # The template fills the search form from these filter values.
        "wanted": log_filter,
        "filters": [
            _dropdown_filter("Bucket", "bucket", bucket_names(limit=BUCKETS_MAX), filters),
            _dropdown_filter("Kind", "kind", [kind.value for kind in EventKind], filters),
            _dropdown_filter("Written on", "node", origins, filters),
        ],
        "nodes": nodes,
        "lines": lines,
        # The links to older events. A primary key is valid only in one node's log, so each node
        # has a link of its own, which the template directs to that node alone.
        "older": {
            node_id: _query_string(filters | {"before": log.lines[-1].pk})
            for node_id, log in nodes.known.items()
            if log.has_older
        },
        # How many of the newest rows of each log were searched, or 0 if there was no limit. The
        # limit applies to a search for a request ID, and to filters without an object key.
        "looked_through": recent_events.SCAN_ROWS_MAX if log_filter.is_bounded else 0,
    }
    return respond(request, "replication/log.html", context)


def _dropdown_filter(
    title: str, name: str, choices: list[str], filters: Mapping[str, Any]
) -> dict[str, object]:
    """Return the template context of the drop-down filter for the query parameter `name`.

    Each choice is a tuple of its label, its link, and whether it is selected. The links keep the
    other `filters` that are set.
    """
    other_filters = {key: value for key, value in filters.items() if key != name}
    chosen = filters.get(name, "")
    options = [("All", _query_string(other_filters), not chosen)]
    for choice in choices:
        label = KINDS[choice] if name == "kind" else choice
        link = _query_string(other_filters | {name: choice})
        options.append((label, link, choice == chosen))
    chosen_label = KINDS.get(chosen, chosen) if name == "kind" else chosen
    return {"title": title, "choices": options, "chosen": chosen_label}


def _query_string(values: Mapping[str, Any]) -> str:
    """Return a link to the tab "All changes" (`log=1`) with the given query parameters."""
    return f"?{urlencode({'log': 1, **values})}"
