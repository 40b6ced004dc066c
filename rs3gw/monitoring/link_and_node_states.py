"""States of links and nodes, as pages and metrics show them."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from itertools import groupby

from cluster import selectors as cluster_selectors
from cluster.core.diagnoses import PROBLEMS
from cluster.core.node import Liveness, NodeInfo, NodeState
from cluster.services import disk_space, member_failures
from replication.core.failure_causes import Cause, explain
from replication.core.pause import Pause
from replication.log.core.link_report_format import LinkStatus, ReportedLink
from replication.log.status import failures
from replication.log.status import selectors as replication
from replication.log.status.link_reports import LinkReport
from replication.regions.pauses import region_pauses
from rs3gw.common.build_info import format_release
from rs3gw.conditions.core import declared
from rs3gw.monitoring.core.state_facts import LinkFacts, NodeFacts

NODE_TONES = {
    NodeState.STARTING: "info",
    NodeState.JOINING: "info",
    NodeState.ACTIVE: "ok",
    NodeState.LEAVING: "warn",
    NodeState.FAILED: "bad",
}


# A failing link is still tried until its circuit breaker opens.
NOT_BLOCKED = failures.BlockedLink(why="it does not answer", blocked="")


def link_facts(
    statuses: Sequence[replication.LaneStatus], reported: Sequence[LinkFacts] = ()
) -> list[LinkFacts]:
    """Return the links of this node, then `reported`. A link is all lanes to one destination."""

    def link_of(status: replication.LaneStatus) -> tuple[str, str]:
        return status.lane.destination_kind, status.lane.destination

    ordered = sorted(statuses, key=link_of)
    blocked, paused = failures.blocked_links(), region_pauses.current_pauses()
    links = [
        _link_from_lanes(*key, list(group), blocked.get(key, NOT_BLOCKED))
        for key, group in groupby(ordered, key=link_of)
    ]
    return [
        replace(link, pause=pause, is_region_paused=True)
        if link.kind == "region" and (pause := paused.get(link.destination))
        else link
        for link in (*links, *reported)
    ]


def _link_from_lanes(
    kind: str, destination: str, group: list[replication.LaneStatus], cause: failures.BlockedLink
) -> LinkFacts:
    sums = replication.summarise_lanes(group)
    lanes = [status.lane for status in group]
    failing = [lane for lane in lanes if lane.attempts and lane.last_error]
    held = [lane for lane in lanes if lane.state in ("held", "resync")]
    paused = [lane for lane in lanes if lane.state == "paused"]
    successes = [lane.last_success_at for lane in lanes if lane.last_success_at is not None]
    slowest = max(group, key=lambda status: status.lag_seconds)
    if failing and cause is NOT_BLOCKED:
        cause = failures.BlockedLink(
            why=explain(Cause.UNREACHABLE, failing[0].last_error), blocked=""
        )
    return LinkFacts(
        destination=destination,
        kind=str(kind),
        waiting=sums.events_pending,
        waiting_bytes=sums.bytes_pending,
        lag_seconds=slowest.lag_seconds,
        slow_bucket=slowest.oldest_stream_bucket,
        rate_bytes_per_second=sums.bandwidth_bytes_per_second,
        parked=sums.events_parked,
        lanes=len(lanes),
        lanes_paused=len(paused),
        pause=Pause.from_json(paused[0].pause) if paused else None,
        lanes_held=len(held),
        error=held[0].last_error if held else cause.why if failing else "",
        last_success_at=max(successes, default=None),
        blocked=cause.blocked,
    )


def reported_links(reports: Sequence[LinkReport], nodes: Sequence[NodeFacts]) -> list[LinkFacts]:
    """Return the links of this region's other nodes, as those nodes reported them."""
    others = {node.node_id for node in nodes if not node.is_self and node.is_up}
    return [
        replace(link_from_report(reported), node=report.name)
        for report in reports
        if report.kind == "member" and report.name in others
        for reported in report.links
    ]


def link_from_report(reported: ReportedLink) -> LinkFacts:
    """Return a link that another node or region reported."""
    is_stuck = reported.way in (LinkStatus.HELD, LinkStatus.FAILS)
    return LinkFacts(
        destination=reported.destination,
        kind=reported.kind,
        waiting=reported.waiting,
        waiting_bytes=reported.waiting_bytes,
        lag_seconds=reported.lag_seconds,
        rate_bytes_per_second=reported.rate_bytes_per_second,
        parked=reported.parked,
        lanes_paused=int(reported.way is LinkStatus.PAUSED),
        lanes_held=int(reported.way is LinkStatus.HELD),
        error=(reported.problem or "The link is failing. The admin of its region shows why.")
        if is_stuck
        else "",
    )


def node_facts(members: Sequence[NodeInfo], *, evicted: Collection[str] = ()) -> list[NodeFacts]:
    """Return the state of each node of this region, this one first."""
    nodes = [_facts_from_node(node, is_evicted=node.node_id in evicted) for node in members]
    return sorted(nodes, key=lambda node: (not node.is_self, node.node_id))


def _facts_from_node(node: NodeInfo, *, is_evicted: bool) -> NodeFacts:
    state, tone = node.state_label.capitalize(), NODE_TONES[node.shown_state]
    if node.liveness == Liveness.SUSPECT:
        state, tone = f"{state}, not seen recently", "warn"
    if is_evicted:
        state, tone = f"{state}, evicted", "bad"
    cause, error = member_failures.read_all().get(node.node_id, ("", ""))
    return NodeFacts(
        node_id=node.node_id,
        state=state,
        tone=tone,
        is_self=node.is_self,
        is_up=node.state != NodeState.FAILED,
        is_suspect=node.liveness == Liveness.SUSPECT,
        is_evicted=is_evicted,
        problem=PROBLEMS.get(cause, ""),
        error=error,
        counts=node.is_member,
        last_seen_at=cluster_selectors.last_seen(node),
        address=node.address,
        version=format_release(node.version, node.commit),
    )


@dataclass(frozen=True, slots=True)
class Disk:
    """The free and the total space of the disk that holds a node's data."""

    free_bytes: int
    total_bytes: int

    @property
    def used_percent(self) -> int:
        return int(100 * disk_space.used_fraction(self.free_bytes, self.total_bytes))

    @property
    def is_nearly_full(self) -> bool:
        return self.used_percent > declared.DISK_FULL_PERCENT


def node_disk_space(node: NodeInfo) -> Disk | None:
    """Return the space on a node's disk, or None if the node has not reported it yet."""
    if node.is_self:
        return Disk(*disk_space.measure())
    if node.disk_free_bytes is None or node.disk_total_bytes is None:
        return None
    return Disk(node.disk_free_bytes, node.disk_total_bytes)
