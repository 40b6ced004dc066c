"""The rules and links of this region, and those that paired regions report."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from django.conf import settings
from django.db.models import Exists, OuterRef

from cluster import selectors as cluster_selectors
from cluster.core.node import NodeState
from cluster.reports import Codec, Section
from cluster.rpc import PeerGroup, call_many, start_calls
from replication.core.rules import Rule
from replication.log.core.link_report_format import (
    LinkStatus,
    aggregate_region_links,
    links_from_json,
)
from replication.log.sending import event_transport
from replication.log.status import link_reports, rule_index
from replication.log.status.link_reports import LinkReport
from replication.models import (
    BucketReplicationConfig,
    DestinationKind,
    Refusal,
    RefusalCause,
    RegionKind,
    ReplicationRegion,
)
from replication.regions.read_through import allowed_buckets
from replication.regions.region_endpoints import RULES, LinkList, RuleList
from replication.regions.sending import region_routes
from replication.regions.sync_status.core import rule_loops
from replication.regions.sync_status.core.rule_loops import Edge, Place
from replication.regions.transforms.core.event_rewriting import body_steps
from rs3gw.common import clock, json_codec, process_state, shared_state
from rs3gw.common.commit_detection import cached_while_quiet

# The timeout for one node of a region, before the next one is tried.
NODE_SECONDS = 2.0
EDGES_MAX = 10_000
LINKS_FRESH_SECONDS = 60.0
RECEIVED_FRESH_SECONDS = 15.0
RECEIVED_WAIT_SECONDS = 0.5
# By region: when to ask it again, and the buckets here that its rules write to.
_received: dict[str, tuple[float, tuple[str, ...]]] = process_state.resettable(
    shared_state.in_supervisor(__name__, {})
)
_buckets_offered_to = cached_while_quiet(allowed_buckets.buckets_offered_to)
_save_offer = cached_while_quiet(allowed_buckets.save_offer)


@dataclass(frozen=True, slots=True, kw_only=True)
class Topology:
    """Which bucket is copied where; `silent` are paired regions that did not report."""

    edges: tuple[Edge, ...]
    warnings: tuple[str, ...]
    silent: tuple[str, ...]


def edge_from_rule(rule: Rule) -> Edge:
    """Return a rule of this region as other regions may know it."""
    return Edge(
        source=Place(settings.RS3GW_REGION, rule.bucket),
        target=Place(rule.region, rule.target_bucket),
        forwards=rule.forwards,
        changes_bodies=bool(body_steps(rule)),
    )


def local_edges() -> list[Edge]:
    rules = [
        rule for name in rule_index.enabled_rules() for rule in rule_index.effective_rules(name)
    ]
    return [
        edge_from_rule(rule)
        for rule in sorted(rules, key=lambda r: (r.bucket, -r.priority, r.name))
    ]


@cached_while_quiet
def _regions_visible_to(asking: str) -> frozenset[str]:
    """Return the regions that have a bucket in common with one; these two are among them."""
    rules = BucketReplicationConfig.in_effect.filter(is_enabled=True)
    to_asking = rules.filter(region__name=asking)
    if not to_asking.exists():
        return frozenset()
    others = ReplicationRegion.objects.exclude(name=asking).values_list("pk", "name")
    common = rules.filter(Exists(to_asking.filter(bucket=OuterRef("bucket"))))
    third = [name for pk, name in others if common.filter(region=pk).exists()]
    return frozenset({settings.RS3GW_REGION, asking, *third})


@cached_while_quiet
def _paired_rows() -> list[ReplicationRegion]:
    paired = ReplicationRegion.objects.filter(is_enabled=True, kind=RegionKind.RS3GW)
    return list(paired.exclude(sealed_pairing_key=""))


def _paired_regions() -> list[event_transport.Destination]:
    return [region_routes.region_destination(row) for row in _paired_rows()]


def _peer_group(region: event_transport.Destination) -> PeerGroup:
    return event_transport.peer_group(region, node_timeout_seconds=NODE_SECONDS)


def _parse_rules(answer: RuleList) -> list[Edge]:
    return [Edge.from_json(rule) for rule in answer["rules"][:EDGES_MAX]]


def _fetch_rules_by_region(
    regions: Sequence[event_transport.Destination],
) -> dict[str, list[Edge] | None]:
    """Fetch the rules of paired regions in parallel; None for one that does not respond."""
    answers = call_many(map(_peer_group, regions), RULES.parsed_by(_parse_rules), None).answers
    silent: dict[str, list[Edge] | None] = dict.fromkeys(region.name for region in regions)
    # A region may name only its own rules.
    return silent | {
        name: [edge for edge in edges if edge.source.region == name]
        for name, edges in answers.items()
    }


def fetch_rules(region: event_transport.Destination) -> list[Edge] | None:
    """Return the rules of a paired region, None when it does not answer."""
    return _fetch_rules_by_region([region])[region.name]


def overview() -> Topology:
    reported = _fetch_rules_by_region(_paired_regions())
    edges = local_edges() + [edge for rules in reported.values() for edge in rules or []]
    return Topology(
        edges=tuple(edges),
        warnings=tuple(rule_loops.warnings(edges)),
        silent=tuple(name for name, rules in reported.items() if rules is None),
    )


def links_response(asking: str) -> LinkList:
    """Return the links that a paired region may see: to regions that it shares buckets with."""
    visible = _regions_visible_to(asking)
    members = [report.links for report in link_reports.member_reports()]
    nodes = cluster_selectors.members()
    up = sum(node.state != NodeState.FAILED for node in nodes)
    links = aggregate_region_links([link_reports.local_links(), *members], visible)
    return {
        "links": [report.to_json() for report in links],
        "nodes": (up, len(nodes)),
        "read_through": _buckets_offered_to(asking),
    }


def _checked_links(sent: object) -> LinkList:
    answer = json_codec.decode(LinkList, sent)
    links_from_json(answer["links"])
    return answer


def _links_age_seconds_max(region: str) -> float:
    """Return 0 while a region reports trouble on a link to here, so that the warning ends soon."""
    last = LINKS_SECTION.received(region, asks_others=False).value
    is_troubled = last is not None and any(
        link.way is not LinkStatus.GOES or link.lag_seconds > settings.RS3GW_LAG_TARGET_SECONDS
        for link in links_from_json(last["links"])
        if link.destination == settings.RS3GW_REGION and link.way is not LinkStatus.PAUSED
    )
    return 0.0 if is_troubled else LINKS_FRESH_SECONDS


LINKS_SECTION: Section[LinkList] = Section(
    "links",
    Codec(_checked_links, json_codec.encode),
    for_region=links_response,
    on_arrival=lambda region, sent: _save_offer(region, tuple(sent["read_through"][:EDGES_MAX])),
    is_kept=True,
    age_seconds_max=_links_age_seconds_max,
)


def all_link_reports() -> list[LinkReport]:
    """Return the reports of the other members and of the paired regions, as far as known."""
    received = {row.name: LINKS_SECTION.received(row.name) for row in _paired_rows()}
    return link_reports.member_reports() + [
        LinkReport(
            kind=DestinationKind.REGION,
            name=name,
            links=links_from_json(last.value["links"]),
            nodes=last.value["nodes"],
            age_seconds=last.age_seconds,
        )
        for name, last in received.items()
        if last.value is not None
    ]


def received_buckets(regions: Collection[str]) -> set[str]:
    """Return the buckets here that rules of these regions write to, as they last reported.

    The regions are asked only when this is called, and at most once in `RECEIVED_FRESH_SECONDS`.
    """
    now, known = clock.monotonic(), _received.copy()
    due = [name for name in regions if now >= known.get(name, (0.0,))[0]]
    if due:
        again_at = now + RECEIVED_FRESH_SECONDS
        _received.update({name: (again_at, known.get(name, (0.0, ()))[1]) for name in due})
        requests = [(_peer_group(one), None) for one in _paired_regions() if one.name in due]
        calls = start_calls(
            RULES.parsed_by(_parse_rules), requests, on_answer=_cache_received_buckets
        )
        calls.wait(seconds_max=RECEIVED_WAIT_SECONDS)
        known = _received.copy()
    refusals = Refusal.objects.filter(cause=RefusalCause.NOT_ALLOWED)
    refused = set(refusals.values_list("region", "bucket"))
    return {
        bucket
        for name in regions
        for bucket in known.get(name, (0.0, ()))[1]
        if (name, bucket) not in refused
    }


def _cache_received_buckets(region: str, edges: list[Edge]) -> None:
    buckets = tuple(
        edge.target.bucket
        for edge in edges
        if (edge.source.region, edge.target.region) == (region, settings.RS3GW_REGION)
    )
    _received.update({region: (clock.monotonic() + RECEIVED_FRESH_SECONDS, buckets)})
