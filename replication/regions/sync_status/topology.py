"""Collects which bucket is copied where, and the state of the links, across all paired regions.

A rule copies one bucket to another region, and is an `Edge` in the graph of all copies. A link is
the replication from one node or region to another, with its backlog. This module combines this
region's rules and links with those that the paired regions report, for the admin's overview and for
warnings about loops. It also produces this region's own answer about its links. A region learns
only about those regions with which it has a bucket in common.
"""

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

# The timeout, in seconds, for one node of a region, after which the next node is tried.
NODE_SECONDS = 2.0
# The most rules, or bucket names, that are taken from another region's answer.
EDGES_MAX = 10_000
# How old, in seconds, a region's report on healthy links may get before it is asked again.
LINKS_FRESH_SECONDS = 60.0
# For how many seconds `received_buckets` caches a region's rules, and how long it waits for them.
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
    """The graph of copies, warnings about loops, and the paired regions that did not answer."""

    edges: tuple[Edge, ...]
    warnings: tuple[str, ...]
    silent: tuple[str, ...]


def edge_from_rule(rule: Rule) -> Edge:
    """Return the edge for one of this region's rules, with only what other regions may know."""
    return Edge(
        source=Place(settings.RS3GW_REGION, rule.bucket),
        target=Place(rule.region, rule.target_bucket),
        forwards=rule.forwards,
        changes_bodies=bool(body_steps(rule)),
    )


def local_edges() -> list[Edge]:
    """Return the edges of this region's enabled rules, sorted by bucket and priority."""
    rules = [
        rule for name in rule_index.enabled_rules() for rule in rule_index.effective_rules(name)
    ]
    return [
        edge_from_rule(rule)
        for rule in sorted(rules, key=lambda r: (r.bucket, -r.priority, r.name))
    ]


@cached_while_quiet
def _regions_visible_to(asking: str) -> frozenset[str]:
    """Return the regions whose links the region `asking` may see.

    These are this region, `asking`, and every region that gets a bucket which `asking` gets too.
    The result is empty if no rule leads to `asking`.
    """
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
    """Return the enabled regions that run rs3gw and are paired with this region."""
    paired = ReplicationRegion.objects.filter(is_enabled=True, kind=RegionKind.RS3GW)
    return list(paired.exclude(sealed_pairing_key=""))


def _paired_regions() -> list[event_transport.Destination]:
    return [region_routes.region_destination(row) for row in _paired_rows()]


def _peer_group(region: event_transport.Destination) -> PeerGroup:
    """Return a peer that tries the nodes of a region in turn."""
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
    """Ask all paired regions for their rules, and return the graph of all copies."""
    reported = _fetch_rules_by_region(_paired_regions())
    edges = local_edges() + [edge for rules in reported.values() for edge in rules or []]
    return Topology(
        edges=tuple(edges),
        warnings=tuple(rule_loops.warnings(edges)),
        silent=tuple(name for name, rules in reported.items() if rules is None),
    )


def links_response(asking: str) -> LinkList:
    """Return the report on this region's links for the region `asking`, summed over all nodes.

    It also has the numbers of nodes that are up and of all nodes, and the buckets from which
    `asking` may read objects that it lacks (`read_through`).
    """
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
    """Decode a region's report on its links, and raise a parse error if a link is malformed."""
    answer = json_codec.decode(LinkList, sent)
    links_from_json(answer["links"])
    return answer


def _links_age_seconds_max(region: str) -> float:
    """Return how old a region's report on its links may get before the region is asked again.

    The result is 0 while the region reports trouble on its link to this region, so that the warning
    ends soon after the trouble does.
    """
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
    """Remember the buckets of this region that a region's rules write to."""
    buckets = tuple(
        edge.target.bucket
        for edge in edges
        if (edge.source.region, edge.target.region) == (region, settings.RS3GW_REGION)
    )
    _received.update({region: (clock.monotonic() + RECEIVED_FRESH_SECONDS, buckets)})
