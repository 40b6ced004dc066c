"""The rules and links of this region, and those that paired regions report."""

import json
import logging
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import TypeVar

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster import transport as cluster_transport
from cluster.core.node import NodeState
from replication.core.rules import Rule
from replication.log import link_reports, transport
from replication.log.core.link_reports import ReportedLink, links_from_json, of_region
from replication.models import (
    BucketReplicationConfig,
    DestinationKind,
    RegionKind,
    ReplicationRegion,
)
from replication.regions import routing
from replication.regions.core import topology as core
from replication.regions.core.rewriting import body_steps
from replication.regions.core.topology import Edge, Place, shared_with
from replication.regions.serving import allowed_buckets
from rs3gw.common.database import release_connections

logger = logging.getLogger(__name__)
T = TypeVar("T")
LINKS_PATH = "/_cluster/links"
RULES_PATH = "/_cluster/rules"
ASK_SECONDS = 2.0
ASKED_MAX = 8
EDGES_MAX = 10_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Topology:
    """Which bucket is copied where; `silent` are paired regions that did not report."""

    edges: tuple[Edge, ...]
    warnings: tuple[str, ...]
    silent: tuple[str, ...]


def edge_of(rule: Rule) -> Edge:
    """Return a rule of this region as other regions may know it."""
    return Edge(
        source=Place(settings.RS3GW_REGION, rule.bucket),
        target=Place(rule.region, rule.target_bucket),
        forwards=rule.forwards,
        changes_bodies=bool(body_steps(rule)),
    )


def own_edges() -> list[Edge]:
    rules = BucketReplicationConfig.in_effect.filter(is_enabled=True).select_related("region")
    return [edge_of(row.to_rule()) for row in rules]


def _ask_paired(ask: Callable[[transport.Destination], T]) -> dict[str, T]:
    """Ask all paired regions at once; return the answers by region."""
    paired = ReplicationRegion.objects.filter(is_enabled=True, kind=RegionKind.RS3GW)
    regions = [routing.destination_of(row) for row in paired.exclude(sealed_pairing_key="")]
    with ThreadPoolExecutor(max_workers=ASKED_MAX) as pool:
        return dict(zip((r.name for r in regions), pool.map(ask, regions), strict=True))


def ask_rules(region: transport.Destination) -> list[Edge] | None:
    """Return the rules of a paired region, None when it does not answer."""
    try:
        client = transport.reachable_client(region)
        answer = client.request("GET", RULES_PATH, timeout_seconds=ASK_SECONDS)
        reported = json.loads(answer.body)["rules"][:EDGES_MAX]
        # A region may name only its own rules.
        return [e for e in map(Edge.from_json, reported) if e.source.region == region.name]
    except (cluster_transport.PeerError, ValueError, KeyError, TypeError):
        return None


def overview() -> Topology:
    reported = _ask_paired(ask_rules)
    edges = own_edges() + [edge for rules in reported.values() for edge in rules or []]
    return Topology(
        edges=tuple(edges),
        warnings=tuple(core.warnings(edges)),
        silent=tuple(name for name, rules in reported.items() if rules is None),
    )


def links_answer(asking: str) -> dict[str, object]:
    """Return what a paired region may know: links to regions that it has buckets in common with."""
    edges = shared_with(asking, own_edges())
    visible = frozenset(place.region for edge in edges for place in (edge.source, edge.target))
    members = [
        report.links for report in link_reports.recent() if report.kind == DestinationKind.MEMBER
    ]
    nodes = cluster_selectors.members()
    up = sum(node.state != NodeState.FAILED for node in nodes)
    links = of_region([link_reports.own_links(), *members], visible)
    return {
        "links": [report.to_json() for report in links],
        "nodes": [up, len(nodes)],
        "read_through": allowed_buckets.made_to(asking),
    }


def ask_links() -> None:
    """Ask every paired region for its links, and store the answers."""
    for name, answer in _ask_paired(_fetch_links).items():
        if answer is not None:
            links, nodes, offered = answer
            link_reports.save(DestinationKind.REGION, name, links, nodes)
            allowed_buckets.save(name, offered)


def _fetch_links(
    region: transport.Destination,
) -> tuple[list[ReportedLink], tuple[int, int], list[str]] | None:
    try:
        client = transport.reachable_client(region)
        answer = json.loads(client.request("GET", LINKS_PATH, timeout_seconds=ASK_SECONDS).body)
        up, nodes = (min(10_000, max(0, int(count))) for count in answer["nodes"])
        offered = [str(name) for name in answer.get("read_through", [])[:EDGES_MAX]]
        return links_from_json(answer["links"]), (up, nodes), offered
    except (cluster_transport.PeerError, ValueError, KeyError, TypeError) as error:
        logger.info("%s does not report its links: %s", region.name, error)
        return None
    finally:
        release_connections()
