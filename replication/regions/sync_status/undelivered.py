"""Lists what a rule has not delivered, for the whole region, in the order of writing.

Each node lists its own unsent changes after a cursor, and the lists are merged. A node reads a
bounded number of events for one page, so a page can be short, or empty, and still have a next one.
The deleted versions that are kept for the rule come last.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import TypedDict
from urllib.parse import quote, unquote

from django.db.models import Q, QuerySet

from cluster import selectors as cluster_selectors
from cluster.peer.serving import Caller, serve
from cluster.rpc import Endpoint, Format, call_many, json_of
from replication.core.events import EventKind, ReplicationEvent
from replication.core.failure_causes import explain
from replication.core.rules import Rule
from replication.log import event_log
from replication.log.errors import ControlError
from replication.log.sending import link_breakers
from replication.log.status import node_backlog, rule_backlog, rule_index
from replication.models import (
    Delivery,
    DeliveryState,
    DestinationKind,
    Lane,
    ReplicationEventRecord,
    RulePause,
)
from replication.regions.agreed import receipts
from replication.regions.sync_status import rule_statuses
from replication.regions.sync_status.core.rule_status import Cause, RuleStatus, describe_held
from replication.regions.unsent import deleted_versions
from rs3gw.common import clock, hlc, identity, json_codec

PAGE_ROWS = 100
ROWS_MAX = 1000
EVENTS_READ_MAX = 2000
REASON_CHARS_MAX = 400
IN_QUEUE = "It waits for its turn."
_OF_ALL_CHANGES = (
    Cause.OFF,
    Cause.REGION_PAUSED,
    Cause.PAUSED,
    Cause.REFUSED,
    Cause.FAILING,
    Cause.STOPPED,
)
DELETED_VERSION = "deleted_version"
_DELETED = "deleted-"
_DESCRIPTIONS = {
    DELETED_VERSION: "Write, deleted here since",
    EventKind.PUT_OBJECT.value: "Write",
    EventKind.PUT_DELETE_MARKER.value: "Delete marker",
    EventKind.DELETE_OBJECT.value: "Delete",
    EventKind.DELETE_OBJECT_VERSION.value: "Delete of a version",
    EventKind.PUT_OBJECT_TAGGING.value: "Tags",
}
# The time, the writer and the sequence number of a change, which order the list.
Place = tuple[int, int, int]
_PLACE = re.compile(r"([0-9]{1,19})-([0-9]{1,19})-([0-9]{1,19})")


@dataclass(frozen=True, slots=True, kw_only=True)
class Undelivered:
    """A change that has not arrived at a rule's destination."""

    key: str
    version_id: str = ""
    change: str = ""
    size_bytes: int = 0
    age_seconds: float | None = None
    cause: str = ""
    reason: str = ""
    node: str = ""

    @property
    def description(self) -> str:
        return _DESCRIPTIONS.get(self.change) or self.change.replace("_", " ").capitalize() or "–"

    @property
    def cause_text(self) -> str:
        return self.cause.replace("_", " ").capitalize()


@dataclass(frozen=True, slots=True, kw_only=True)
class UndeliveredPage:
    """One page of what a rule has not delivered. The first `notes` are about `silent_nodes`."""

    status: RuleStatus
    results: Sequence[Undelivered]
    next_start: str
    notes: Sequence[str]
    silent_nodes: Sequence[str]


class NodeQuery(TypedDict):
    region: str
    rule: str
    after: Place
    limit: int


class NodePage(TypedDict):
    rows: list[tuple[Place, Undelivered]]
    # The last event that was read, unless the node has no later ones.
    until: Place | None


_PAGE = json_of(NodePage)
#: Answers up to `limit` changes that this node has not delivered for a `rule` to a `region`, from
#: `after` on, and `until` where it has read.
UNDELIVERED = Endpoint(
    "POST",
    "/_cluster/undelivered",
    request=json_of(NodeQuery),
    answer=Format(lambda page: _PAGE.encode(json_codec.encode(page)), _PAGE.decode),
    timeout_seconds=5.0,
)


def read_page(rule: Rule, start: str = "", limit: int = PAGE_ROWS) -> UndeliveredPage:
    """Return the page that begins at `start`, which is "" or the `next_start` of another page.

    Raises:
        ControlError: `start` is malformed.
    """
    if start.startswith(_DELETED) and "\0" not in unquote(start):
        status = rule_statuses.of_rule(rule)
        kept, next_start = _deleted_page(rule, start.removeprefix(_DELETED), limit)
        rows = [_with_cause(row, status) for row in kept]
        return UndeliveredPage(
            status=status, results=rows, next_start=next_start, notes=[], silent_nodes=[]
        )
    query = NodeQuery(region=rule.region, rule=rule.name, after=_parse_start(start), limit=limit)
    status, peers = rule_statuses.of_rule(rule), cluster_selectors.registered_peers()
    reachable = link_breakers.usable_members(node for node in peers if node.is_routable)
    answers = call_many(reachable, UNDELIVERED, query).answers
    rows, until = _merge([_node_page(query), *answers.values()], limit)
    silent = [node.node_id for node in peers if rule.is_enabled and node.node_id not in answers]
    notes = [
        f"The changes of {name} are not listed: it does not answer, or has to be upgraded."
        for name in silent
    ]
    if not start and status.cause is Cause.OBJECTS_MISSING:
        rows = [*_differing(rule), *rows]
    next_start = "" if until is None else "-".join(map(str, until))
    if until is None and status.deleted_versions:
        kept, next_start = _deleted_page(rule, "", limit - len(rows))
        rows += kept
    return UndeliveredPage(
        status=status,
        results=[_with_cause(row, status) for row in rows],
        next_start=next_start,
        notes=[*notes, *_unlisted(rule, status)] if rule.is_enabled else [],
        silent_nodes=silent,
    )


def _parse_start(start: str) -> Place:
    found = _PLACE.fullmatch(start or "0-0-0")
    if found is None:
        raise ControlError("The start must be the next_start of an earlier page.")
    at, actor, seq = (min(int(one), 2**63 - 1) for one in found.groups())
    return at, actor, seq


def _merge(pages: Sequence[NodePage], limit: int) -> tuple[list[Undelivered], Place | None]:
    """Return the first rows that no node can precede, and the last place that they cover."""
    until = min((page["until"] for page in pages if page["until"]), default=None)
    by_place = {place: row for page in pages for place, row in page["rows"]}
    places = sorted(place for place in by_place if until is None or place <= until)
    if len(places) > limit:
        places, until = places[:limit], places[limit - 1]
    return [by_place[place] for place in places], until


def _with_cause(row: Undelivered, status: RuleStatus) -> Undelivered:
    """A change that has not failed itself waits for what the whole rule waits for."""
    if row.cause:
        return row
    if status.cause in _OF_ALL_CHANGES:
        return replace(row, cause=status.cause.value, reason=status.reason)
    return replace(row, cause=Cause.COPYING.value, reason=IN_QUEUE)


def _deleted_page(rule: Rule, after: str, limit: int) -> tuple[list[Undelivered], str]:
    """Return the next deleted versions that are kept for a rule, and where to go on."""
    if limit <= 0:
        return [], _DELETED + after
    ranked = rule_index.rules_to_region(rule.region).by_bucket.get(rule.bucket, ())
    rules = ranked if rule.is_enabled else [*ranked, replace(rule, is_enabled=True)]
    # The cursor is relative, so that it cannot lead to the versions of another bucket.
    folder = deleted_versions.folder_of(rule.region, rule.bucket)
    found = deleted_versions.page(rule.region, rule.bucket, f"{folder}/{unquote(after)}", limit + 1)
    senders = [(one, rule_backlog.sending_rule(one.event(), rules)) for one in found[:limit]]
    rows = [
        Undelivered(
            key=one.version.key,
            version_id=one.version.version_id,
            change=DELETED_VERSION,
            size_bytes=one.version.size_bytes,
            age_seconds=_age_seconds(one.version.hlc),
        )
        for one, sender in senders
        if len(rules) == 1 or (sender and sender.name == rule.name)
    ]
    if len(found) <= limit:
        return rows, ""
    return rows, _DELETED + quote(found[limit - 1].kept_key.removeprefix(f"{folder}/"), safe="")


def _age_seconds(written_hlc: int) -> float:
    return max(0, clock.now_ms() - hlc.physical_ms(written_hlc)) / 1000


def _differing(rule: Rule) -> list[Undelivered]:
    reason = "The last comparison found it missing or different."
    keys = receipts.read(rule.name).keys
    return [Undelivered(key=key, cause=Cause.OBJECTS_MISSING.value, reason=reason) for key in keys]


def _unlisted(rule: Rule, status: RuleStatus) -> Iterator[str]:
    """Yield a sentence for each kind of undelivered object that no log can name."""
    if status.has_job:
        yield "Existing objects that the job has not reached yet are not listed."
    elif status.progress.has_gaps:
        yield f"{rule.region} may lack older objects, which are not listed. Compare to find them."
    if status.held_deletes:
        yield f"{describe_held(status.held_deletes, rule.region)}. They are listed there."
    if status.refusal or (rule.is_paused and _has_outgrown_log(rule)):
        yield "Changes that have left the log are not listed. A job will send them."


def _has_outgrown_log(rule: Rule) -> bool:
    return RulePause.objects.filter(rule__name=rule.name, is_outgrown=True).exists()


@serve(UNDELIVERED)
def handle_member_request(_: Caller, query: NodeQuery) -> NodePage:
    """Answer another node's request for this node's undelivered changes."""
    return _node_page(query)


def _node_page(query: NodeQuery) -> NodePage:
    enabled = rule_index.rules_to_region(query["region"])
    rule = enabled.by_name.get(query["rule"])
    if rule is None:
        return {"rows": [], "until": None}
    set_aside = node_backlog.open_deliveries(rule.bucket).filter(lane__destination=rule.region)
    found = _unsent_events(rule, set_aside, query["after"])
    failures = {
        event: failure
        for event, *failure in set_aside.filter(event__in=found).values_list(
            "event", "state", "cause", "reason"
        )
    }
    rows: list[tuple[Place, Undelivered]] = []
    entries = sorted(event_log.read_rows(list(found)), key=lambda entry: found[entry.row_id])
    for entry in entries:
        ranked = enabled.by_bucket[rule.bucket]
        sender = rule_backlog.sending_rule(entry.event, ranked)
        # A row that no rule selects any more still waits for its lane, or for an operator.
        if (sender or (ranked[0] if entry.row_id in failures else None)) != rule:
            continue
        if len(rows) >= min(query["limit"], ROWS_MAX):
            return {"rows": rows, "until": rows[-1][0]}
        rows.append((found[entry.row_id], _row(entry.event, rule, failures.get(entry.row_id))))
    return {"rows": rows, "until": max(found.values()) if len(found) == EVENTS_READ_MAX else None}


def _unsent_events(rule: Rule, set_aside: QuerySet[Delivery], after: Place) -> dict[int, Place]:
    """Return the first events that a rule may have to send after a place, by their id."""
    lanes = Lane.objects.filter(destination_kind=DestinationKind.REGION, destination=rule.region)
    paused = dict(RulePause.objects.filter(rule__name=rule.name).values_list("lane", "position"))
    at, actor, seq = after
    is_later = Q(hlc__gt=at) | Q(hlc=at, actor__gt=actor) | Q(hlc=at, actor=actor, seq__gt=seq)
    log = ReplicationEventRecord.objects.filter(is_later).order_by("hlc", "actor", "seq")
    parts = [log.filter(pk__in=set_aside.values("event"))]
    for lane in lanes:
        position = min(lane.cursor, paused.get(lane.pk, lane.cursor))
        ahead = log.filter(shard=lane.shard, position__gt=position)
        parts.append(ahead.filter(rule_backlog.candidate_events_filter(rule)))
    found = {
        pk: (at, actor, seq)
        for part in parts
        for pk, at, actor, seq in part.values_list("pk", "hlc", "actor", "seq")[:EVENTS_READ_MAX]
    }
    return dict(sorted(found.items(), key=lambda one: one[1])[:EVENTS_READ_MAX])


def _row(event: ReplicationEvent, rule: Rule, failure: Sequence[str] | None) -> Undelivered:
    state, cause, message = failure or ("", "", "")
    clause = explain(cause, message, it="the destination")[:REASON_CHARS_MAX] if cause else ""
    own_cause = Cause.PARKED if state == DeliveryState.PARKED else Cause.FAILING
    return Undelivered(
        key=event.key,
        version_id=event.version_id,
        change=event.kind.value,
        size_bytes=event.body_size_bytes,
        age_seconds=_age_seconds(event.hlc),
        cause=own_cause.value if clause or own_cause is Cause.PARKED else "",
        reason=clause and f"{clause[:1].upper()}{clause[1:]}.",
        node=identity.load().node_id,
    )
