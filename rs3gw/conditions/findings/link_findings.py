"""Findings about changes that wait on this node, or that a destination refuses."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from urllib.parse import urlencode

from replication.core.failure_causes import Cause
from replication.log.status import failures, link_samples, rule_backlog
from replication.models import LinkState, RefusedBucket
from rs3gw.common import clock, identity
from rs3gw.common.prepared_query import prepared
from rs3gw.common.units import format_duration
from rs3gw.common.web.buttons import Button, changelist_button, retry_parked
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding
from rs3gw.conditions.findings import refusals
from rs3gw.conditions.findings.core.headline_and_findings import (
    format_past_time,
    format_waiting_count,
)
from rs3gw.monitoring.core.state_facts import LinkFacts, NodeFacts

PARKED_GROUPS_MAX = 5
REASON_CHARS_MAX = 200
_refused_buckets = prepared(RefusedBucket.objects.all())


def backlog_findings(nodes: Sequence[NodeFacts], links: Sequence[LinkFacts]) -> list[Finding]:
    """Return the findings about refused changes, late rules and the backlog of each link."""
    return [*_refusal_findings(), *_late_rule_findings(links), *_link_readings(nodes, links)]


def _link_readings(nodes: Sequence[NodeFacts], links: Sequence[LinkFacts]) -> Iterator[Finding]:
    """Yield the values of this node's links. For a node that is down, its own alert is enough."""
    down = {("member", node.node_id) for node in nodes if node.counts and not node.is_up}
    for link in (one for one in links if not one.node):
        yield declared.PARKED.reading(link.parked, about=link.destination)
        if link.key not in down:
            yield declared.OLDEST_WAITING.reading(link.lag_seconds, about=link.destination)
    for (kind, name, _), state in failures.breaker_states().items():
        if state != LinkState.CLOSED and (kind, name) not in down:
            yield declared.LEFT_ALONE.reading(about=name)
    for name, count in failures.lanes_needing_resync().items():
        yield declared.LANES_GIVEN_UP.reading(count, about=name)


def _refusal_findings() -> list[Finding]:
    """Return the findings about this region's buckets and changes that destinations refuse."""
    buckets = _refused_buckets()
    explained = {("region", one.region, Cause.NOT_ALLOWED.value) for one in buckets}
    parked = [
        one
        for one in failures.parked_failures()
        if (one.kind, one.destination, one.cause) not in explained
    ]
    return [
        *refusals.outgoing_refusal_findings(buckets),
        *map(_parked_finding, parked[:PARKED_GROUPS_MAX]),
    ]


def _parked_finding(failure: failures.Failure) -> Finding:
    """Return the finding about changes that a destination refuses for one cause."""
    names = {"kind": failure.kind, "destination": failure.destination, "cause": failure.cause}
    since = format_past_time(failure.since, clock.utcnow())
    reason = f" It says “{failure.said[:REASON_CHARS_MAX]}”." if failure.said else ""
    waiting = format_waiting_count(failure.count, "change")
    detail = f"{waiting} since {since}.{reason} {failure.advice.fix}"
    retry = retry_parked("Retry", ":".join(names.values()))
    query = f"?{urlencode({**names, 'state': 'parked'})}"
    show = Button("Show them", "admin:events", query=query, node=identity.load().node_id)
    return declared.PARKED.finding(
        failure.title,
        advice=detail,
        buttons=[retry, show],
        about=failure.destination,
        value=failure.count,
    )


def _has_changes_beside_lanes(links: Sequence[LinkFacts]) -> bool:
    """Return whether refused or paused changes wait, which the lag of these links leaves out."""
    is_refused = any(link.parked for link in links) or bool(_refused_buckets())
    return is_refused or rule_backlog.has_rule_pauses()


def _late_rule_findings(links: Sequence[LinkFacts]) -> Iterator[Finding]:
    """Yield one finding for all rules that miss their RPO target; it describes the worst.

    The sample that names the rules may be a minute old, or from before a restart. So a rule is
    left out once no change that is older than its target can be waiting here.
    """
    late = link_samples.rules_missing_rpo(link_samples.last_sample())
    own = [link for link in links if link.kind == "region" and not link.node]
    if late and not _has_changes_beside_lanes(own):
        lag_seconds = max((link.lag_seconds for link in own), default=0.0)
        late = [rule for rule in late if lag_seconds > rule.target_seconds]
    if not late:
        return
    worst = late[0]
    others = f" {len(late) - 1} more are late too." if len(late) > 1 else ""
    finding = declared.TARGET_MISSED.finding(
        "A rule misses its RPO target",
        f"{worst.rule}: a change has waited for {format_duration(worst.waiting_seconds)}. The "
        f"target is {format_duration(worst.target_seconds)}.{others}",
        [changelist_button("Open rules", "replication_bucketreplicationconfig")],
    )
    delays = {one.rule: one.waiting_seconds - one.target_seconds for one in late}
    yield replace(finding, values=delays)
