"""Problems that need an operator, the most harmful first, and the headline of the overview."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from urllib.parse import quote

from rs3gw.common.units import format_bytes, format_duration, format_rate
from rs3gw.common.web.buttons import (
    OPEN_NODES,
    Button,
    changelist_button,
    retry_parked,
)
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding
from rs3gw.conditions.core.finding_lists import worst_first
from rs3gw.monitoring.core.state_facts import LinkFacts, LinkState, NodeFacts, WorkerFacts

NAMES_SHOWN = 5
SLOW_STATES = (
    LinkState.FAILING,
    LinkState.HELD,
    LinkState.BEHIND,
    LinkState.PAUSED,
    LinkState.PARTLY_PAUSED,
)


def list_problems(
    nodes: Sequence[NodeFacts], links: Sequence[LinkFacts], now: datetime
) -> list[Finding]:
    """Return the problems of nodes and links, the most harmful first."""
    return worst_first(
        [
            *_node_findings(nodes, links, now),
            *_stuck_link_findings(links),
            *_link_findings(nodes, links),
        ]
    )


def overview_headline(
    problems: Sequence[Finding],
    nodes: Sequence[NodeFacts],
    links: Sequence[LinkFacts],
    all_clear: Finding,
) -> Finding:
    """Return the headline of the overview: the worst problem, or that there is none."""
    if any(link.parked and not link.node for link in links):
        refusing = [link for link in links if link.parked]
        problems = worst_first([_parked_changes_finding(refusing), *problems])
    return problems[0] if problems else _healthy_finding(nodes, links, all_clear)


def _node_findings(
    nodes: Sequence[NodeFacts], links: Sequence[LinkFacts], now: datetime
) -> Iterator[Finding]:
    down = [node for node in nodes if not node.is_up and node.counts]
    if evicted := sorted(node.node_id for node in nodes if node.is_evicted):
        yield declared.NODE_EVICTED.finding(
            f"{', '.join(evicted)} was down for too long and must join again",
            buttons=[changelist_button("Open evictions", "replication_eviction")],
            about=evicted,
        )
    for node in (one for one in down if one.problem):
        headline = f"{node.node_id} {node.problem}"
        yield declared.NODE_FAILED.finding(headline, node.error, [OPEN_NODES], about=node.node_id)
    if silent := [node for node in down if not node.problem]:
        yield _nodes_down_finding(silent, links, now)


def stopped_worker_findings(
    nodes: Sequence[NodeFacts], workers: WorkerFacts, now: datetime
) -> Iterator[Finding]:
    """Yield a finding for each node whose worker has stopped, beginning with this node."""
    if workers.down_since is not None:
        since = format_past_time(workers.down_since, now)
        yield declared.WORKER_DOWN.finding(
            f"Replication stopped: the worker has been down since {since}",
            advice="Start rs3gw worker on this node. Waiting changes are kept.",
            about=[node.node_id for node in nodes if node.is_self],
        )
    for name, age_seconds in workers.silent_members.items():
        yield declared.WORKER_DOWN.finding(
            f"{name} has sent no heartbeat for {format_duration(age_seconds)}",
            "It answers, so its worker is down or cannot reach this node.",
            [Button("Open node", "admin:nodes", query=f"#{quote(name)}")],
            about=name,
        )


def _nodes_down_finding(
    down: Sequence[NodeFacts], links: Sequence[LinkFacts], now: datetime
) -> Finding:
    first = down[0]
    names = {node.node_id for node in down}
    waiting = max((link.waiting for link in links if link.destination in names), default=0)
    if len(down) == 1:
        headline = (
            f"{first.node_id} has not answered since {format_past_time(first.last_seen_at, now)}"
        )
        tail = f": {format_waiting_count(waiting, 'change')} for it" if waiting else ""
        button = Button("Open node", "admin:nodes", query=f"#{quote(first.node_id)}")
    else:
        headline = f"{len(down)} nodes do not answer: {', '.join(sorted(names))}"
        tail = f"; up to {format_waiting_count(waiting, 'change')} for them" if waiting else ""
        button = OPEN_NODES
    return declared.NODE_FAILED.finding(headline + tail, buttons=[button], about=sorted(names))


def _stuck_link_findings(links: Sequence[LinkFacts]) -> Iterator[Finding]:
    yield from (_blocked_link_finding(link) for link in links if link.blocked)
    for link in links:
        if link.node and link.parked:
            headline = (
                f"{link.destination} refuses {format_change_count(link.parked)} from {link.node}"
            )
            detail = f"The admin of {link.node} shows the reasons and can send them again."
            yield declared.PARKED.finding(
                headline,
                advice=detail,
                buttons=link.buttons,
                about=link.destination,
                value=link.parked,
            ).found_by(link.node)


def _blocked_link_finding(link: LinkFacts) -> Finding:
    query = f"?q={quote(link.destination)}"
    button = changelist_button("Open link", "replication_peerlink", query)
    if link.kind == "region":
        button = changelist_button("Update region", "replication_replicationregion", query)
    headline = f"Nothing is sent to {link.destination} until you act"
    return declared.LEFT_ALONE.finding(
        headline, advice=link.blocked, buttons=[button], about=link.destination
    )


def _parked_changes_finding(links: Sequence[LinkFacts]) -> Finding:
    parked = sum(link.parked for link in links)
    destinations = list(dict.fromkeys(link.destination for link in links))
    retry = "Retry those of this node" if any(link.node for link in links) else "Retry all"
    return declared.PARKED.finding(
        f"{format_change_count(parked)} cannot be delivered and "
        f"{'needs' if parked == 1 else 'need'} you",
        advice=f"Refused by {', '.join(destinations)}.",
        buttons=[retry_parked(retry, "all"), Button("Show them", "admin:events")],
        about=destinations,
        value=parked,
    )


def _link_findings(nodes: Sequence[NodeFacts], links: Sequence[LinkFacts]) -> Iterator[Finding]:
    """Yield the worst link to each destination whose trouble no other finding explains."""
    explained = {("member", node.node_id) for node in nodes if not node.is_up and node.counts}
    explained |= {
        link.key for link in links if link.blocked or link.is_region_paused or link.is_cut
    }
    slow = [
        link for link in links if link.state in SLOW_STATES and (link.waiting or not link.parked)
    ]
    for link in sorted(slow, key=lambda link: (SLOW_STATES.index(link.state), -link.lag_seconds)):
        if link.key in explained:
            continue
        explained.add(link.key)
        finding = _slow_link_finding(_of_all_nodes(link, links))
        if link.node:
            detail = f"{link.node} reports this about its own link. {finding.detail}".strip()
            finding = replace(finding, detail=detail, node=link.node)
        yield finding


def _of_all_nodes(link: LinkFacts, links: Sequence[LinkFacts]) -> LinkFacts:
    """Return a link to a region with the backlog of all nodes' links to it."""
    if link.kind != "region":
        return link
    same = [one for one in links if one.key == link.key]
    return replace(
        link,
        waiting=sum(one.waiting for one in same),
        waiting_bytes=sum(one.waiting_bytes for one in same),
        lag_seconds=max(one.lag_seconds for one in same),
        rate_bytes_per_second=sum(one.rate_bytes_per_second for one in same),
    )


def _slow_link_finding(link: LinkFacts) -> Finding:
    name, waiting = link.destination, format_change_count(link.waiting)
    size = f" ({format_bytes(link.waiting_bytes)})" if link.waiting_bytes else ""
    show = changelist_button("Show link", "replication_lane", f"?q={quote(name)}")
    if link.state in (LinkState.PAUSED, LinkState.PARTLY_PAUSED):
        backlog = f"{waiting}{size} waiting" if link.waiting else "no changes are waiting yet"
        headline = f"The link to {name} is {str(link.state).lower()}: {backlog}"
        return declared.LINK_PAUSED.finding(
            headline, str(link.pause or ""), [link.resume_button, show], about=name
        )
    if link.state is LinkState.HELD:
        headline = f"The link to {name} waits for your decision: {waiting} behind it"
        return declared.LINK_HELD.finding(
            headline, advice=link.error, buttons=[link.resume_button, show], about=name
        )
    headline = f"{name} is {format_duration(link.lag_seconds)} behind: {waiting}{size} waiting"
    if link.state is LinkState.FAILING:
        return declared.OLDEST_WAITING.finding(
            headline,
            advice=f"Last attempt: {link.error}",
            buttons=[link.retry_button, show],
            about=name,
            value=link.lag_seconds,
        )
    lift = Button(
        "Lift limit for 1 hour",
        "admin:limit",
        args=("lift",),
        field="limit",
        value=link.limit_name,
        permission="replication.change_bandwidthlimit",
    )
    return declared.OLDEST_WAITING.finding(
        headline,
        advice=_time_left_text(link),
        buttons=[lift, show] if link.is_at_limit else [show],
        about=name,
        value=link.lag_seconds,
        tone="warn",
    )


def _time_left_text(link: LinkFacts) -> str:
    if link.rate_bytes_per_second <= 0 or not link.waiting_bytes:
        return ""
    left = format_duration(link.waiting_bytes / link.rate_bytes_per_second)
    if link.is_at_limit:
        limit = format_rate(link.limit_bytes_per_second)
        return f"The bandwidth limit of {limit} slows it down: about {left} left."
    return f"About {left} left at the current rate."


def _healthy_finding(
    nodes: Sequence[NodeFacts], links: Sequence[LinkFacts], all_clear: Finding
) -> Finding:
    if waiting := max((_of_all_nodes(link, links).waiting for link in links), default=0):
        return replace(all_clear, headline=f"{format_change_count(waiting)} on the way, none late")
    if all_clear.headline:
        return all_clear
    if not links:
        detail = "Objects are stored on this node only. Add nodes or a region to keep copies."
        return declared.ALL_CLEAR.finding("This is a standalone node", advice=detail)
    where = "every node"
    if any(link.kind == "region" for link in links):
        where = "every node and region" if len(nodes) > 1 else "every region"
    return replace(all_clear, headline=f"Everything written here has reached {where}")


def abbreviated_list(names: Sequence[str]) -> str:
    more = len(names) - NAMES_SHOWN
    return ", ".join(names[:NAMES_SHOWN]) + (f" and {more:,} more" if more > 0 else "")


def format_past_time(moment: datetime | None, now: datetime) -> str:
    """Return a past moment as `14:02 UTC`, with its date if it is 20 hours ago or more."""
    if moment is None:
        return "it was first configured"
    day = "" if now - moment < timedelta(hours=20) else f"{moment:%d %B }"
    return f"{day}{moment:%H:%M} UTC"


def format_change_count(count: int) -> str:
    return f"{count:,} change" + ("" if count == 1 else "s")


def format_waiting_count(count: int, noun: str) -> str:
    """Return a text such as `1 change waits` or `2,300 changes wait`."""
    return f"1 {noun} waits" if count == 1 else f"{count:,} {noun}s wait"
