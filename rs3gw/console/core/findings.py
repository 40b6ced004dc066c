"""Problems that need a person, the most harmful first, and the headline of the overview.

Harm to data comes before slowness, and what only needs an approval comes last.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from urllib.parse import quote

from rs3gw.common.units import format_bytes, format_duration, format_rate
from rs3gw.console.core.acts import Act, listed, on_link
from rs3gw.console.core.facts import LinkFacts, LinkState, NodeFacts

HARM = ("bad", "warn", "info", "ok")
SLOW_STATES = (
    LinkState.FAILING,
    LinkState.HELD,
    LinkState.BEHIND,
    LinkState.PAUSED,
    LinkState.PARTLY_PAUSED,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Finding:
    """A problem or a state.

    Attributes:
        tone: `ok`, `info`, `warn` or `bad`.
        headline: One sentence.
        detail: What it means and what to do; may be "".
        acts: Actions, the most likely one first.
    """

    tone: str
    headline: str
    detail: str = ""
    acts: tuple[Act, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Worries:
    """Problems other than those of nodes and links; the defaults mean that there is none.

    Attributes:
        is_refusing: Whether writes are refused because too few nodes answer.
        idle_since: When the worker last recorded anything, if it is down.
        pressure: What applications notice of nodes that are behind.
        degraded: Synchronous buckets that accept writes without a node that is down.
        differs_from: Node whose index differs from this node's.
        newcomers: New nodes that wait for approval.
        late_rule: The rule that misses its RPO target most.
        parked: Changes that a destination refuses, by destination and cause.
        risks: What other pages warn of.
    """

    is_refusing: bool = False
    idle_since: datetime | None = None
    quarantined: int = 0
    held_deletes: int = 0
    conflicts: int = 0
    conflicts_since: datetime | None = None
    pressure: str = ""
    degraded: Sequence[str] = ()
    differs_from: str = ""
    newcomers: int = 0
    wrong_seed: str = ""
    certificate: str = ""
    differing_settings: str = ""
    late_rule: str = ""
    parked: Sequence[Finding] = ()
    alerts: Sequence[Finding] = ()
    risks: Sequence[Finding] = ()


def needs(
    nodes: Sequence[NodeFacts], links: Sequence[LinkFacts], worries: Worries, now: datetime
) -> list[Finding]:
    """Return all problems that need a person, the most harmful first."""
    found = [
        *_of_nodes(nodes, links, worries, now),
        *worries.parked,
        *_of_worries(links, worries, now),
        *_of_links(nodes, links),
        *worries.risks,
        *worries.alerts,
    ]
    return sorted(found, key=lambda finding: HARM.index(finding.tone))


def verdict(
    nodes: Sequence[NodeFacts], links: Sequence[LinkFacts], worries: Worries, now: datetime
) -> Finding:
    """Return the headline: is the data where it should be? The worst problem wins."""
    for finding in _of_nodes(nodes, links, worries, now):
        return finding
    refusing = [link for link in links if link.parked and not link.node]
    if refusing:
        return _refused(refusing)
    return next(iter(needs(nodes, links, worries, now)), None) or _all_well(nodes, links)


# --- nodes -----------------------------------------------------------------------------------


def _of_nodes(
    nodes: Sequence[NodeFacts], links: Sequence[LinkFacts], worries: Worries, now: datetime
) -> Iterator[Finding]:
    down = [node for node in nodes if not node.is_up and node.counts]
    evicted = sorted(node.node_id for node in nodes if node.is_evicted)
    if worries.is_refusing:
        counted = sum(node.counts for node in nodes)
        yield Finding(
            tone="bad",
            headline="Too few nodes answer: this node refuses writes",
            detail=f"{counted - len(down)} of {counted} registered nodes can be reached. Reads "
            "still work from local data. Start a node that is down, or remove one that is lost.",
            acts=(Act(label="Open nodes", page="admin:nodes"),),
        )
    if worries.idle_since is not None:
        since = since_text(worries.idle_since, now)
        yield Finding(
            tone="bad",
            headline=f"Replication stopped: the worker has been down since {since}",
            detail="Start rs3gw worker on this node. Waiting changes are kept.",
        )
    if evicted:
        yield Finding(
            tone="bad",
            headline=f"{', '.join(evicted)} was down for too long and must join again",
            detail="Other nodes no longer keep changes for it. It joins again by itself when it is "
            "started. If it is lost, remove it.",
            acts=(listed("Open evictions", "replication_eviction"),),
        )
    if down:
        yield _nodes_down(down, links, now)


def _nodes_down(down: Sequence[NodeFacts], links: Sequence[LinkFacts], now: datetime) -> Finding:
    first = down[0]
    names = {node.node_id for node in down}
    waiting = max((link.waiting for link in links if link.destination in names), default=0)
    waits = f"{changes(waiting)} {'waits' if waiting == 1 else 'wait'}"
    if len(down) == 1:
        headline = f"{first.node_id} has not answered since {since_text(first.last_seen_at, now)}"
        tail = f": {waits} for it" if waiting else ""
        act = Act(label="Open node", page="admin:nodes", query=f"#{quote(first.node_id)}")
    else:
        headline = f"{len(down)} nodes do not answer: {', '.join(sorted(names))}"
        tail = f"; up to {waits} for them" if waiting else ""
        act = Act(label="Open nodes", page="admin:nodes")
    return Finding(
        tone="bad",
        headline=headline + tail,
        detail="Waiting changes are kept, and sent when the node is back.",
        acts=(act,),
    )


# --- what waits for a decision -----------------------------------------------------------------


def _of_worries(links: Sequence[LinkFacts], worries: Worries, now: datetime) -> Iterator[Finding]:
    if worries.held_deletes:
        yield Finding(
            tone="bad",
            headline=f"{worries.held_deletes:,} deletes from another region wait for your decision",
            detail="They exceed the safety limit for deletes. Release them or reject them.",
            acts=(listed("Decide", "replication_deletehold", "?state__exact=held"),),
        )
    yield from (_blocked(link) for link in links if link.blocked)
    for link in links:
        if link.node and link.parked:
            yield Finding(
                tone="bad",
                headline=f"{link.destination} refuses {changes(link.parked)} from {link.node}",
                detail=f"The admin of {link.node} shows the reasons and can send them again.",
                acts=link.acts,
            )
    if worries.degraded:
        more = " and others" if len(worries.degraded) > 3 else ""
        yield Finding(
            tone="bad",
            headline="Synchronous buckets accept writes without waiting for a node that is down",
            detail=f"{', '.join(worries.degraded[:3])}{more}: a new object is on one node only "
            "until it has been copied.",
            acts=(Act(label="Open nodes", page="admin:nodes"),),
        )
    yield from _of_settings(worries)
    if worries.quarantined:
        waits = "object waits" if worries.quarantined == 1 else "objects wait"
        yield Finding(
            tone="warn",
            headline=f"{worries.quarantined:,} {waits} in quarantine for your decision",
            detail="This node still had them after it was down for a long time, and no other node "
            "knows them.",
            acts=(listed("Decide", "replication_quarantinedversion"),),
        )
    if worries.conflicts:
        waits = "conflict waits" if worries.conflicts == 1 else "conflicts wait"
        age_seconds = (now - (worries.conflicts_since or now)).total_seconds()
        yield Finding(
            tone="warn",
            headline=f"{worries.conflicts:,} {waits} for your decision",
            detail="Meanwhile every node serves the same version. The oldest is "
            f"{format_duration(max(0.0, age_seconds))} old.",
            acts=(OPEN_CONFLICTS,),
        )
    yield from _of_region(worries)


def _of_settings(worries: Worries) -> Iterator[Finding]:
    if worries.wrong_seed:
        headline = "A seed node belongs to another cluster"
        yield Finding(tone="bad", headline=headline, detail=worries.wrong_seed)
    if worries.certificate:
        headline = "This node's certificate must be renewed"
        yield Finding(tone="bad", headline=headline, detail=worries.certificate)
    if worries.differing_settings:
        yield Finding(
            tone="bad",
            headline="Nodes of this region have different settings for confirming writes",
            detail=f"{worries.differing_settings} Objects written through a node with the weaker "
            "setting are on fewer disks. Give all nodes the same value and restart them.",
        )
    if worries.late_rule:
        yield Finding(
            tone="bad",
            headline="A rule misses its RPO target",
            detail=worries.late_rule,
            acts=(listed("Open rules", "replication_bucketreplicationconfig"),),
        )


def _of_region(worries: Worries) -> Iterator[Finding]:
    if worries.differs_from:
        yield Finding(
            tone="warn",
            headline=f"This node and {worries.differs_from} have different data",
            detail="The last comparison lists the keys with the reasons, and can repair them.",
            acts=(listed("Open comparisons", "replication_comparison"),),
        )
    if worries.pressure:
        yield Finding(tone="warn", headline="Other nodes are behind", detail=worries.pressure)
    if worries.newcomers:
        waits = "new node waits" if worries.newcomers == 1 else "new nodes wait"
        yield Finding(
            tone="info",
            headline=f"{worries.newcomers} {waits} for approval",
            detail="Compare the fingerprints, then approve or refuse the node.",
            acts=(Act(label="Decide", page="admin:nodes"),),
        )


OPEN_CONFLICTS = listed(
    "Decide", "storage_conflictrecord", "?state__exact=open&is_standing__exact=1"
)


def _blocked(link: LinkFacts) -> Finding:
    query = f"?q={quote(link.destination)}"
    act = listed("Open link", "replication_peerlink", query)
    if link.kind == "region":
        act = listed("Update region", "replication_replicationregion", query)
    return Finding(
        tone="bad",
        headline=f"Nothing is sent to {link.destination} until you act",
        detail=link.blocked,
        acts=(act,),
    )


def _refused(links: Sequence[LinkFacts]) -> Finding:
    parked = sum(link.parked for link in links)
    need = "needs" if parked == 1 else "need"
    return Finding(
        tone="bad",
        headline=f"{changes(parked)} cannot be delivered and {need} you",
        detail=f"Refused by {', '.join(link.destination for link in links)}.",
        acts=(
            Act(
                label="Retry all",
                page="admin:parked",
                args=("retry",),
                field="delivery",
                value="all",
                permission="replication.change_delivery",
            ),
            Act(label="Show them", page="admin:events"),
        ),
    )


# --- links -------------------------------------------------------------------------------------


def _of_links(nodes: Sequence[NodeFacts], links: Sequence[LinkFacts]) -> Iterator[Finding]:
    """Yield the worst link to each destination whose trouble no other finding explains."""
    seen = {("member", node.node_id) for node in nodes if not node.is_up and node.counts}
    seen |= {link.key for link in links if link.blocked or link.is_region_paused}
    slow = [
        link for link in links if link.state in SLOW_STATES and (link.waiting or not link.parked)
    ]
    for link in sorted(slow, key=lambda link: (SLOW_STATES.index(link.state), -link.lag_seconds)):
        if link.key not in seen:
            seen.add(link.key)
            yield _slow_link(link)


def _slow_link(link: LinkFacts) -> Finding:
    found = _own_slow_link(link)
    if not link.node:
        return found
    detail = f"{link.node} reports this about its own link. {found.detail}".strip()
    return replace(found, detail=detail, acts=link.acts)


def _own_slow_link(link: LinkFacts) -> Finding:
    name, waiting = link.destination, changes(link.waiting)
    size = f" ({format_bytes(link.waiting_bytes)})" if link.waiting_bytes else ""
    show = listed("Show link", "replication_lane", f"?q={quote(name)}")
    if link.state in (LinkState.PAUSED, LinkState.PARTLY_PAUSED):
        waits = f"{waiting}{size} waiting" if link.waiting else "no change waits yet"
        who = f"{link.pause} " if link.pause else ""
        return Finding(
            tone="info",
            headline=f"The link to {name} is {str(link.state).lower()}: {waits}",
            detail=f"{who}No change is lost: resume the link to send what waits.",
            acts=(link.resume, show),
        )
    if link.state is LinkState.HELD:
        return Finding(
            tone="warn",
            headline=f"The link to {name} waits for your decision: {waiting} behind it",
            detail=link.error,
            acts=(link.resume, show),
        )
    headline = f"{name} is {format_duration(link.lag_seconds)} behind: {waiting}{size} waiting"
    if link.state is LinkState.FAILING:
        return Finding(
            tone="bad",
            headline=headline,
            detail=f"Last attempt: {link.error}",
            acts=(on_link("retry", "Try now", link.kind, name), show),
        )
    acts: tuple[Act, ...] = (show,)
    if link.is_at_limit:
        lift = Act(
            label="Lift limit for 1 hour",
            page="admin:limit",
            args=("lift",),
            field="limit",
            value=link.limit_name,
            permission="replication.change_bandwidthlimit",
        )
        acts = (lift, show)
    return Finding(tone="warn", headline=headline, detail=_time_left(link), acts=acts)


def _time_left(link: LinkFacts) -> str:
    if link.rate_bytes_per_second <= 0 or not link.waiting_bytes:
        return ""
    left = format_duration(link.waiting_bytes / link.rate_bytes_per_second)
    if link.is_at_limit:
        limit = format_rate(link.limit_bytes_per_second)
        return f"The bandwidth limit of {limit} slows it down: about {left} left."
    return f"About {left} left at the current rate."


def _all_well(nodes: Sequence[NodeFacts], links: Sequence[LinkFacts]) -> Finding:
    if not links:
        return Finding(
            tone="ok",
            headline="This node works alone",
            detail="Objects are stored on this node only. Add nodes or a region to keep copies.",
        )
    waiting = max(link.waiting for link in links)
    if waiting:
        return Finding(tone="ok", headline=f"{changes(waiting)} on the way, none late")
    has_regions = any(link.kind == "region" for link in links)
    where = "every node" if len(nodes) > 1 or not has_regions else "its region"
    if has_regions and len(nodes) > 1:
        where = "every node and region"
    return Finding(tone="ok", headline=f"Everything written here has reached {where}")


# --- words -------------------------------------------------------------------------------------


def since_text(moment: datetime | None, now: datetime) -> str:
    """Return a past moment as `14:02 UTC`, with its date unless it was today."""
    if moment is None:
        return "it was first configured"
    day = "" if now - moment < timedelta(hours=20) else f"{moment:%d %B }"
    return f"{day}{moment:%H:%M} UTC"


def changes(count: int) -> str:
    return f"{count:,} change" + ("" if count == 1 else "s")
