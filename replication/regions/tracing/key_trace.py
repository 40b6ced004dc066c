"""Finds where a key is and why it is missing elsewhere, for `/api/trace/` and `rs3gw trace`.

It asks all members and remote regions at once, with a short timeout.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from datetime import datetime
from typing import Any
from uuid import UUID

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster.errors import BrokenAnswer, PeerError
from cluster.rpc import call_many, start_calls
from replication.core.events import ReplicationEvent
from replication.core.failure_causes import Cause
from replication.core.owed import Form
from replication.core.rules import Rule, sort_by_priority
from replication.log import entry_conversion, event_log
from replication.log.bucket_owners import rules_for_event
from replication.log.core.circuit_breaker import BreakerState, Outcome
from replication.log.sending import event_transport, link_breakers
from replication.log.status.owed_changes import hidden_by, owed_for
from replication.log.status.selectors import bucket_rules
from replication.log.writes import quorum_reads
from replication.models import (
    BucketReplicationConfig,
    Delivery,
    DeliveryState,
    DestinationKind,
    Lane,
    LaneState,
    RegionKind,
    ReplicationEventRecord,
    ReplicationRegion,
)
from replication.regions.copying.copy_answers import is_shared_with
from replication.regions.copying.local_versions import region_writer_ids
from replication.regions.core.arrival import State
from replication.regions.gate import destination_buckets
from replication.regions.pauses import region_pauses
from replication.regions.region_endpoints import TRACE
from replication.regions.sending import region_routes
from replication.regions.sync_status import statement_answers, version_status
from replication.regions.tracing.core.key_locations import (
    DeliveryPhase,
    DeliveryStatus,
    KeyReport,
    ServedKind,
    ServedVersion,
    describe_locations,
    newest_version,
)
from replication.regions.tracing.core.timeline import is_readable
from replication.regions.tracing.core.trace_summary import (
    NO_RESPONSE,
    Explained,
    deliveries_by_region,
    explain_rules,
    summarise,
)
from replication.regions.transforms.core.event_rewriting import bucket_mapping, destination_key
from rs3gw.bodies import body_reads, body_search, coded_counts
from rs3gw.common import clock, hlc, identity, json_codec
from rs3gw.common.logs.request_ids import request_id_of_event
from rs3gw.storage import selectors, version_attributes
from rs3gw.storage.core import pieces
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES
from rs3gw.storage.version_attributes import VersionDot

EVENTS_MAX = 20
BODIES_MAX = 200
_LANE_STATES = {
    LaneState.PAUSED: "the lane is paused",
    LaneState.HELD: "the lane is held for a decision",
    LaneState.RESYNC: "the region needs a new copy",
}
REGION_SECONDS_MAX = 3.0
ADDRESS_SECONDS_MAX = 1.5
NOT_RS3GW = "it is not an rs3gw region, and cannot be asked"
Json = Mapping[str, Any]
UNREADABLE = "its answer cannot be read: it may run another version"


@dataclass(frozen=True, slots=True, kw_only=True)
class TraceQuery:
    """The key to trace; `version_id` is None for the current version."""

    bucket: str
    key: str
    version_id: str | None = None


def served_version_of(entry: Entry) -> ServedVersion:
    """Return the version that readers get from an index entry."""
    entry = entry.as_written()
    kind = ServedKind.DELETED if entry.is_tombstone else ServedKind.OBJECT
    return ServedVersion(
        actor=entry.actor,
        seq=entry.seq,
        hlc=entry.hlc,
        version_id=entry.version_id,
        kind=ServedKind.DELETE_MARKER if entry.is_delete_marker else kind,
        etag=entry.etag,
        size_bytes=entry.size_bytes,
    )


def find_traced_entry(bucket: Bucket | None, question: TraceQuery) -> Entry | None:
    """Return the version that readers get here, or that has the id; deletes count too."""
    if bucket is None:
        return None
    for entry in quorum_reads.local_versions(bucket, question.key):
        # The newest come first, and for each version id the newest value counts.
        if question.version_id == entry.version_id:
            return entry
        if question.version_id is None and entry.is_latest:
            return entry
    return None


def local_report(question: TraceQuery) -> dict[str, Any]:
    """Return this node's report of a key, as JSON values."""
    entry = find_traced_entry(selectors.find_bucket(question.bucket), question)
    local = () if entry is None or entry.headers.tier else entry.bodies()[:BODIES_MAX]
    with_piece = set(map(pieces.hash_of, body_search.recorded_pieces(dict(local))))
    return {
        "served": None if entry is None else json_codec.encode(served_version_of(entry)),
        "bodies": {
            "total": len(local),
            "here": sum(name in with_piece or body_reads.has_body(name) for name, _ in local),
        },
        "events": _events(question),
    }


def _events(question: TraceQuery) -> list[dict[str, Any]]:
    """Return the newest changes of the key in this node's log, with their destinations."""
    log = ReplicationEventRecord.objects.filter(bucket=question.bucket, key=question.key)
    ids = list(log.order_by("-id").values_list("pk", flat=True)[:EVENTS_MAX])
    if not ids:
        return []
    lanes: dict[int, list[Lane]] = {}
    for lane in Lane.objects.all():
        lanes.setdefault(lane.shard, []).append(lane)
    deliveries = {
        (row.event_id, row.lane_id): row for row in Delivery.objects.filter(event__in=ids)
    }
    rules = [rule for rule in bucket_rules(question.bucket) if rule.is_enabled]
    described = []
    for entry in reversed(event_log.read_rows(ids)):
        event = entry.event
        legs = []
        for lane in lanes.get(entry.shard, []):
            leg = _delivery_status(
                lane, entry.position, event, deliveries.get((entry.row_id, lane.pk)), rules
            )
            target = {"destination": lane.destination, "kind": str(lane.destination_kind)}
            legs.append(target | leg.to_json())
        described.append(
            {
                "node": identity.load().node_id,
                "kind": event.kind.value,
                "actor": event.actor,
                "seq": event.seq,
                "request_id": request_id_of_event(event.event_id),
                "version_id": event.version_id,
                "written_at": clock.from_ms(hlc.physical_ms(event.hlc)).isoformat(),
                "written_in": event.written_in,
                "destinations": legs,
            }
        )
    return described


def _delivery_status(
    lane: Lane, position: int, event: ReplicationEvent, row: Delivery | None, rules: list[Rule]
) -> DeliveryStatus:
    """Return the state of a change's delivery over a lane."""
    if row is not None and row.state != DeliveryState.DONE:
        will_retry = row.state == DeliveryState.RETRY
        return DeliveryStatus(
            state=DeliveryPhase(row.state),
            attempts=row.attempts,
            reason=row.reason,
            # The operator's reason for skipping replaces the earlier failure.
            cause="" if row.state == DeliveryState.SKIPPED else row.cause,
            next_attempt_ms=_next_attempt_ms(lane, row.next_attempt_at) if will_retry else 0,
            since_ms=_to_epoch_ms(row.created_at),
            delivery=row.pk,
        )
    if lane.destination_kind == DestinationKind.REGION:
        there = [rule for rule in rules_for_event(event, rules) if rule.region == lane.destination]
        owed = owed_for(there, event)
        if owed is None or owed.form is Form.NOTICE:
            return DeliveryStatus(state=DeliveryPhase.NOT_MEANT)
        rule = owed.rule
        if lane.pauses.filter(rule__name=rule.name, position__lt=position).exists():
            return DeliveryStatus(
                state=DeliveryPhase.WAITING, reason=f"the rule {rule.name} is paused"
            )
        if position > lane.cursor and (
            pause := region_pauses.current_pauses().get(lane.destination)
        ):
            return DeliveryStatus(
                state=DeliveryPhase.WAITING, reason=f"replication is paused{pause.details}"
            )
    if position <= lane.cursor:
        return DeliveryStatus(state=DeliveryPhase.DELIVERED)
    return DeliveryStatus(
        state=DeliveryPhase.WAITING,
        attempts=lane.attempts,
        reason=_LANE_STATES.get(LaneState(lane.state), lane.last_error),
        cause=_lane_stall_cause(lane),
        next_attempt_ms=_next_attempt_ms(lane, lane.next_attempt_at),
    )


def _lane_stall_cause(lane: Lane) -> str:
    """Return why a running lane makes no progress; "" if it does."""
    if lane.state != LaneState.RUNNING or not lane.last_error:
        return ""
    cause = link_breakers.get(link_breakers.lane_key(lane)).cause
    return Cause.UNREACHABLE.value if cause is Outcome.OK else cause.reported


def _next_attempt_ms(lane: Lane, planned_at: datetime | None) -> int:
    """Return when a lane sends again, in ms since 1970: not before its link is tried; 0 for now."""
    breaker = link_breakers.get(link_breakers.lane_key(lane))
    is_open = breaker.effective_state(clock.now()) is not BreakerState.CLOSED
    tried_ms = int(breaker.next_try_at(clock.now()) * 1000) if is_open else 0
    next_ms = max(_to_epoch_ms(planned_at), tried_ms)
    return next_ms if next_ms > clock.now_ms() else 0


def _to_epoch_ms(moment: datetime | None) -> int:
    return 0 if moment is None else int(moment.timestamp() * 1000)


def _reports_of_members(question: TraceQuery) -> Mapping[str, Json]:
    """Return the report of each other member that responds in time, by node id."""
    peers = link_breakers.usable_members(cluster_selectors.registered_peers())
    return call_many(peers, TRACE, asdict(question)).answers


class RegionPoll:
    """Queries several regions in the background, each for its own bucket and key."""

    def __init__(self, questions: Mapping[str, Json]) -> None:
        requests = []
        self._s3_regions: dict[str, Json | str] = {}
        for region in ReplicationRegion.objects.filter(name__in=questions):
            if region.kind != RegionKind.RS3GW:
                self._s3_regions[region.name] = NOT_RS3GW
                continue
            destination = region_routes.region_destination(region)
            group = event_transport.peer_group(
                destination, node_timeout_seconds=ADDRESS_SECONDS_MAX
            )
            requests.append((group, dict(questions[region.name])))
        self._calls = start_calls(TRACE, requests, timeout_seconds=REGION_SECONDS_MAX)

    def answers(self) -> dict[str, Json | str]:
        """Return each region's response, or the reason why there is none."""
        replies = self._calls.wait()
        problems = {name: _describe_error(error) for name, error in replies.errors.items()}
        return {**self._s3_regions, **problems, **replies.answers}


def _describe_error(error: PeerError) -> str:
    return "it sent an unexpected answer" if isinstance(error, BrokenAnswer) else error.message


def handle_region_query(region: str, query: Mapping[str, object]) -> dict[str, object]:
    """Return the report of a key that a remote region is allowed to see.

    It learns what is served in a bucket that came from it or goes there. Of another bucket that
    accepts its changes, it learns whether it keeps versions, and about its own writes.

    Raises:
        ValueError: The question has another form.
    """
    name, incarnation, account = (query.get(one) for one in ("bucket", "incarnation", "account"))
    if not isinstance(name, str) or not isinstance(account, str):
        raise ValueError("Name a bucket and its account.")
    if incarnation is None:
        bucket = destination_buckets.find_destination(region, name, str(UUID(int=0)), account)
        return {"versioning": None if bucket is None else bucket.versioning}
    key, version_id = query.get("key"), query.get("version_id")
    if not isinstance(key, str) or not isinstance(version_id, str | None):
        raise ValueError("Name an incarnation, a key, and a version or null.")
    incarnation = str(UUID(str(incarnation)))
    bucket = destination_buckets.find_destination(region, name, incarnation, account)
    if bucket is None or bucket.state not in SERVED_STATES:
        return {"served": None}
    if is_shared_with(region, bucket, incarnation):
        entry = find_traced_entry(
            bucket, TraceQuery(bucket=bucket.name, key=key, version_id=version_id)
        )
    else:
        entry = _newest_written_by_region(region, bucket, key, version_id)
    served = None if entry is None else json_codec.encode(served_version_of(entry))
    is_holding = statement_answers.held_deletes_from(region)[bucket.name] > 0
    return {"served": served, **({"holds_deletes": True} if is_holding else {})}


def _newest_written_by_region(
    region: str, bucket: Bucket, key: str, version_id: str | None
) -> Entry | None:
    """Return the newest value of a key, or of one version, that a region wrote."""
    writers = region_writer_ids(region)
    theirs = (
        e for e in quorum_reads.local_versions(bucket, key) if e.as_written().actor in writers
    )
    return next((entry for entry in theirs if version_id in (None, entry.version_id)), None)


def unversioned_regions(rules: Sequence[Rule]) -> tuple[list[str], list[str]]:
    """Return the regions whose destination bucket has no versioning, and the unreachable ones.

    A bucket that is not there yet is made by the first change, with the versioning of its source.
    """
    questions = {
        rule.region: {"bucket": rule.target_bucket, "account": source.owner}
        for rule in rules
        if (source := selectors.find_bucket(rule.bucket))
    }
    answers = RegionPoll(questions).answers()
    unversioned = [
        region
        for region, answer in answers.items()
        if not isinstance(answer, str) and answer.get("versioning") not in (None, "Enabled")
    ]
    return unversioned, [region for region, answer in answers.items() if isinstance(answer, str)]


def trace(question: TraceQuery) -> dict[str, Any]:
    """Return where a key is, why it is not somewhere, and what is being done about it, as JSON.

    Members and regions are asked now; the slowest has about three seconds.

    Raises:
        NoSuchBucket: There is no such bucket.
    """
    bucket = selectors.get_bucket(question.bucket)
    entry = find_traced_entry(bucket, question)
    rows = BucketReplicationConfig.in_effect.select_related("region")
    rules = sort_by_priority(row.to_rule() for row in rows)
    explained = [] if entry is None else _explain_rule_matches(rules, entry, bucket)
    poll = RegionPoll(_region_queries(bucket, question, rules, explained))
    reports: dict[str, Json] = {identity.load().node_id: local_report(question)}
    reports |= _reports_of_members(question)
    node_ids = [node.node_id for node in cluster_selectors.registered_members()]
    members = [_parse_report(node_id, reports.get(node_id, NO_RESPONSE)) for node_id in node_ids]
    regions = [_parse_report(name, report) for name, report in sorted(poll.answers().items())]
    regions = regions if entry is None else _with_pending_causes(regions, bucket, entry)
    events = [event for report in reports.values() for event in _readable_events(report)]
    wanted = {rule.region for rule in explained if rule.is_chosen}
    versions = quorum_reads.local_versions(bucket, question.key)
    arrived = None if entry is None else version_status.replication_status(bucket, entry)
    report = {
        **asdict(question),
        "verdict": describe_locations(
            members,
            [answer for answer in regions if answer.name in wanted or answer.served],
            known=[served_version_of(version) for version in versions],
            legs=deliveries_by_region(newest_version(members), events),
            now_ms=clock.now_ms(),
        ),
        "status": "" if arrived is None else arrived.status.value,
        "versions": [_version_json(version) for version in versions],
        "rules": [asdict(rule) for rule in explained],
        "members": [
            _location_json(answer) | _body_counts(answer, reports, entry) for answer in members
        ],
        "regions": [
            _location_json(answer)
            | {"holds_deletes": answer.holds_deletes, "pending": answer.pending}
            for answer in regions
        ],
        "events": sorted(events, key=lambda event: str(event.get("written_at"))),
    }
    return report | {"headline": summarise(report).headline}


def _with_pending_causes(
    regions: Sequence[KeyReport], bucket: Bucket, entry: Entry
) -> list[KeyReport]:
    """Add to the answers of regions why a version does not count as arrived there.

    That a region serves it is proof, unless its tags, its locks or the rule have changed since.
    """
    arrivals, dot = version_status.arrivals(bucket, entry), served_version_of(entry).dot
    has_changed = bool(version_attributes.read(VersionDot(entry.actor, entry.seq)))

    def cause_of(answer: KeyReport) -> str:
        if answer.name not in arrivals:
            return ""
        rule, arrival = arrivals[answer.name]
        may_differ = has_changed or hlc.physical_ms(entry.hlc) < rule.places_since_ms
        is_proven = answer.served is not None and answer.served.dot == dot and not may_differ
        return "" if is_proven or arrival.state is State.UNKNOWN else arrival.cause

    return [replace(answer, pending=cause_of(answer)) for answer in regions]


def _explain_rule_matches(rules: Sequence[Rule], entry: Entry, bucket: Bucket) -> list[Explained]:
    own = settings.RS3GW_REGION
    region = "another region" if version_status.is_replica(entry) else own
    event = entry_conversion.event_from_entry(entry, bucket, origin_region=region)
    return explain_rules(rules, event, own_region=own, hidden_by=hidden_by)


def _region_queries(
    bucket: Bucket, question: TraceQuery, rules: Iterable[Rule], explained: Iterable[Explained]
) -> dict[str, Json]:
    """Return the query for each region that a rule of the bucket names; no other gets one."""
    chosen = {rule.rule for rule in explained if rule.is_chosen}
    ours = [rule for rule in rules if rule.bucket == bucket.name]
    # Sort the rule that sends the key last, so that its name for the key wins.
    ours.sort(key=lambda rule: rule.name in chosen)
    incarnation = str(bucket.incarnation)
    return {
        rule.region: {
            "bucket": rule.target_bucket,
            "account": bucket.owner,
            "incarnation": bucket_mapping(rule, settings.RS3GW_REGION).incarnation(incarnation),
            "key": destination_key(question.key, rule),
            "version_id": question.version_id,
        }
        for rule in ours
    }


def _parse_report(name: str, report: Json | str) -> KeyReport:
    """Parse the response of a node or region, which may be malformed."""
    if isinstance(report, str):
        return KeyReport(name=name, problem=report, can_answer=report != NOT_RS3GW)
    try:
        served = report["served"]
        return KeyReport(
            name=name,
            served=None if served is None else json_codec.decode(ServedVersion, served),
            holds_deletes=report.get("holds_deletes") is True,
        )
    except ValueError, TypeError, KeyError, AttributeError:
        return KeyReport(name=name, problem=UNREADABLE)


def _readable_events(report: Json) -> list[Json]:
    events = report.get("events")
    if not isinstance(events, list):
        return []
    return [event for event in events if isinstance(event, dict) and is_readable(event)]


def _version_json(entry: Entry) -> dict[str, Any]:
    return {
        **json_codec.encode(served_version_of(entry)),
        "is_latest": entry.is_latest,
        "written_at": entry.last_modified.isoformat(),
        "written_by": entry.as_written().origin_node,
    }


def _location_json(answer: KeyReport) -> dict[str, Any]:
    served = None if answer.served is None else json_codec.encode(answer.served)
    return {"name": answer.name, "problem": answer.problem, "served": served}


def _body_counts(
    answer: KeyReport, reports: Mapping[str, Json], entry: Entry | None
) -> dict[str, Any]:
    """Return whether a member should hold the bytes, and how many of the bodies it has."""
    counts = reports.get(answer.name, {}).get("bodies")
    parts = () if entry is None else entry.bodies()
    return {
        "should_hold": answer.name in coded_counts.keeper_ids(parts),
        "bodies": counts if isinstance(counts, dict) else {"total": 0, "here": 0},
    }
