"""Collects the places (regions or nodes) and routes of the replication map."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from urllib.parse import quote

from django.conf import settings

from replication.log.status.link_reports import LinkReport
from replication.models import RegionKind, ReplicationRegion
from replication.regions.agreed import mirror_terms
from replication.regions.sync_status.core.region_contact import ContactState
from replication.regions.sync_status.region_watch import WatchReport
from rs3gw.common import clock
from rs3gw.common.units import format_bytes, format_duration, format_rate
from rs3gw.conditions.core.condition import TONES_WORST_FIRST
from rs3gw.conditions.findings.core.headline_and_findings import format_change_count
from rs3gw.conditions.findings.region_findings import last_check_text, remote_link_facts
from rs3gw.console.core.map_drawing import (
    RING_MAX,
    Matrix,
    Place,
    Ring,
    Route,
    draw_matrix,
    draw_ring,
)
from rs3gw.monitoring.core.state_facts import LinkFacts, LinkState, NodeFacts

NODE_PAGE = "admin:nodes"
REGION_PAGE = "admin:replication_replicationregion_changelist"


@dataclass(frozen=True, slots=True, kw_only=True)
class Drawing:
    """The map: a ring in two shapes, or a matrix if there are too many places.

    With fewer than two places there is neither.
    """

    title: str
    rings: tuple[Ring, ...] = ()
    matrix: Matrix | None = None

    @property
    def is_one_row(self) -> bool:
        """Whether the map has at most two places, which are drawn side by side."""
        return self.matrix is None and all(len(ring.boxes) <= 2 for ring in self.rings)


def draw_map(
    nodes: Sequence[NodeFacts],
    links: Sequence[LinkFacts],
    regions: Sequence[ReplicationRegion],
    reports: Sequence[LinkReport],
    watch: WatchReport,
) -> Drawing:
    """Return a map of the regions; of the nodes if there is no other region."""
    if regions:
        by_region = {report.name: report for report in reports if report.kind == "region"}
        places = [
            _local_region_place(nodes),
            *(_remote_region_place(region, by_region, watch) for region in regions),
        ]
        roles = _mirror_roles()
        places = [_with_role(place, roles.get(place.name, "")) for place in places]
        routes = _region_routes(links, by_region, watch)
        title = "Regions"
    else:
        places, routes = _node_places_and_routes(nodes, links)
        title = f"Nodes of {settings.RS3GW_REGION}"
    if len(places) < 2:
        return Drawing(title=title)
    if len(places) > RING_MAX:
        return Drawing(title=title, matrix=draw_matrix(places, routes))
    rings = (draw_ring(places, routes, is_tall=False), draw_ring(places, routes, is_tall=True))
    return Drawing(title=title, rings=rings)


def _mirror_roles() -> dict[str, str]:
    roles = {}
    for mirror in mirror_terms.active_mirrors():
        main = mirror_terms.main_region(mirror)
        for name in (settings.RS3GW_REGION, mirror.region):
            roles[name] = "main" if name == main else "standby"
    return roles


def _with_role(place: Place, role: str) -> Place:
    """Put the role before the other details, unless they describe a problem and need the room."""
    return (
        replace(place, detail=f"{role}, {place.detail}") if role and place.tone == "ok" else place
    )


def _local_region_place(nodes: Sequence[NodeFacts]) -> Place:
    up = sum(node.is_up for node in nodes)
    return Place(
        name=settings.RS3GW_REGION,
        detail=_nodes_up_text(up, len(nodes)),
        tone=min((node.tone for node in nodes), key=TONES_WORST_FIRST.index, default="ok"),
        dots=tuple(node.tone for node in nodes),
        is_here=True,
        page=NODE_PAGE,
    )


def _nodes_up_text(up: int, nodes: int) -> str:
    return f"{up} of {nodes} nodes up" if nodes > 1 else "1 node" if up else "1 node, down"


def _remote_region_place(
    region: ReplicationRegion, by_region: Mapping[str, LinkReport], watch: WatchReport
) -> Place:
    contact, report = watch.contacts.get(region.name), by_region.get(region.name)
    up, nodes = report.nodes if report else (0, 0)
    if contact is not None and contact.nodes:
        up, nodes = contact.nodes_up, contact.nodes
    label, kind = region.label, "S3 endpoint" if region.kind == RegionKind.S3 else "region"
    counted = _nodes_up_text(up, nodes) if nodes else ""
    tone, dots = "ok" if up == nodes else "bad", ("ok",) * up + ("bad",) * (nodes - up)
    if not region.is_enabled:
        tone, counted, dots = "off", "paused", ()
    elif contact is not None and contact.is_lost:
        age = format_duration(max(0, clock.now_ms() - contact.since_ms) / 1000)
        tone, label, counted, dots = "bad", "", f"no contact for {age}", ("bad",) * nodes
    elif contact is not None and (watch.is_stale or contact.state is ContactState.UNKNOWN):
        tone, dots = "off", ("off",) * nodes
        counted = last_check_text(watch) if watch.is_stale else counted
    return Place(
        name=region.name,
        detail=", ".join(filter(None, [label or ("" if counted else kind), counted])),
        tone=tone,
        dots=dots,
        page=REGION_PAGE,
        query=f"?q={quote(region.name)}",
    )


def _region_routes(
    links: Sequence[LinkFacts], by_region: Mapping[str, LinkReport], watch: WatchReport
) -> list[Route]:
    """Return a route for each pair of regions: the worst link of their nodes."""
    here = settings.RS3GW_REGION
    worst: dict[str, LinkFacts] = {}
    for link in (link for link in links if link.kind == "region"):
        so_far = worst.get(link.destination)
        worse = link if so_far is None else min(so_far, link, key=_worst_first)
        rate = link.rate_bytes_per_second + (so_far.rate_bytes_per_second if so_far else 0)
        worst[link.destination] = replace(worse, rate_bytes_per_second=rate)
    of_other_regions = [
        _route_from_link(name, remote_link_facts(report, link, watch))
        for name, report in by_region.items()
        for link in report.links
        if name != here
    ]
    return [*(_route_from_link(here, link) for link in worst.values()), *of_other_regions]


def _worst_first(link: LinkFacts) -> tuple[int, float]:
    return TONES_WORST_FIRST.index(link.tone), -link.lag_seconds


def _node_places_and_routes(
    nodes: Sequence[NodeFacts], links: Sequence[LinkFacts]
) -> tuple[list[Place], list[Route]]:
    places = [
        Place(
            name=node.node_id,
            detail="you are here" if node.is_self else node.state,
            tone=node.tone,
            dots=(node.tone,),
            is_here=node.is_self,
            page=NODE_PAGE,
            query=f"#{quote(node.node_id)}",
        )
        for node in nodes
    ]
    this_node = next((node.node_id for node in nodes if node.is_self), "")
    return places, [
        _route_from_link(link.node or this_node, link) for link in links if link.kind == "member"
    ]


def _route_from_link(source: str, link: LinkFacts) -> Route:
    facts = [str(link.state).lower()]
    if link.stale:
        facts.append(link.stale)
    if link.waiting:
        size = f" ({format_bytes(link.waiting_bytes)})" if link.waiting_bytes else ""
        facts.append(
            f"{format_change_count(link.waiting)}{size} waiting, the oldest {link.lag_text} old"
        )
    if link.rate_bytes_per_second:
        facts.append(format_rate(link.rate_bytes_per_second))
    return Route(
        source=source,
        target=link.destination,
        tone=link.tone,
        text=_route_label(link),
        title=f"{source} to {link.destination}: {', '.join(facts)}",
        rate_bytes_per_second=link.rate_bytes_per_second,
    )


def _route_label(link: LinkFacts) -> str:
    if link.state in (LinkState.PAUSED, LinkState.HELD, LinkState.NO_CONTACT, LinkState.UNKNOWN):
        return str(link.state).lower()
    return link.lag_text if link.waiting else str(link.state).lower()
