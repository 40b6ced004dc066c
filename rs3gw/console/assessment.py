"""Judges the state of the region, once for the overview page, REST and the metrics.

Its cost does not grow with the number of waiting changes: there may be very many.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from urllib.parse import urlencode

from django.conf import settings

from cluster import certificates
from cluster import selectors as cluster
from cluster.core import region_wide_settings
from cluster.services import foreign_seeds, join_tokens, worker_signs
from replication.core.failure_causes import Cause
from replication.log.core.backpressure import decide_backpressure
from replication.log.sending import throttling
from replication.log.status import failures, link_reports, link_samples, rpo_targets
from replication.log.status import selectors as replication
from replication.log.status.link_reports import LinkReport
from replication.log.writes import bucket_consistency, member_backlog
from replication.models import RefusedBucket, ReplicationRegion
from replication.regions.sync_status import canaries, region_watch, remote_copies, topology
from replication.regions.sync_status.region_watch import WatchReport
from replication.regions.sync_status.remote_copies import RemoteCopies
from rs3gw.alerts import selectors as alerts
from rs3gw.common import clock, identity, node_confirmation, shared_state
from rs3gw.common.background_tasks import task_states
from rs3gw.common.background_tasks.task_states import TaskStatus
from rs3gw.common.units import format_duration
from rs3gw.common.web.buttons import Button, retry_parked
from rs3gw.console import refusals, region_findings, running_work
from rs3gw.console.core.headline_and_findings import (
    TONES_WORST_FIRST,
    Finding,
    ProblemSignals,
    format_past_time,
    format_waiting_count,
    list_problems,
    overview_headline,
)
from rs3gw.console.running_work import JobSummary
from rs3gw.console.task_findings import task_findings
from rs3gw.console.warning_findings import risk_findings, unconfirmed_node_finding
from rs3gw.monitoring.core.state_facts import LinkFacts, NodeFacts
from rs3gw.monitoring.link_and_node_states import link_facts, node_facts, reported_links

LEVELS = {"bad": "critical", "warn": "warning", "info": "ok", "ok": "ok"}
PARKED_GROUPS_MAX = 5
REASON_CHARS_MAX = 200
# If more changes wait, their number is the one recorded a minute ago.
EVENTS_READ_MAX = 10_000
# A running worker records history every minute; one that starts needs a moment.
IDLE_AFTER = timedelta(minutes=3)
WORKER_START_TIMEOUTS = 2
_started_at = clock.monotonic()


@dataclass(frozen=True, slots=True, kw_only=True)
class Assessment:
    """The headline, the other findings with the worst first, and the facts behind them."""

    at: datetime
    headline: Finding
    findings: Sequence[Finding]
    nodes: Sequence[NodeFacts]
    links: Sequence[LinkFacts]
    regions: Sequence[ReplicationRegion]
    reports: Sequence[LinkReport]
    watch: WatchReport
    copies: RemoteCopies
    jobs: Sequence[JobSummary]
    signals: ProblemSignals

    @property
    def level(self) -> str:
        return LEVELS[self.headline.tone]

    @property
    def age_seconds(self) -> float:
        """The age of the oldest information about workers and regions that the level rests on."""
        ages = [self.watch.age_seconds or 0.0, *self.signals.without_worker.values()]
        if self.signals.idle_since is not None:
            ages.append((self.at - self.signals.idle_since).total_seconds())
        return round(max(ages), 1)


def assess() -> Assessment:
    tasks, now = task_states.local_statuses(), clock.utcnow()
    nodes = node_facts(cluster.members(), evicted=failures.evicted_nodes())
    reports, watch = link_reports.recent_reports(), region_watch.contact_report(tasks)
    lanes = replication.lanes_overview(events_read_max=EVENTS_READ_MAX)
    signals = _collect_signals(tasks)
    links = _with_targets_and_limits(link_facts(lanes, reported_links(reports, nodes)))
    links = [
        _with_reachability(link, nodes, watch, signals)
        for link in _with_rule_bandwidth_limit(links)
    ]
    links.sort(key=_worst_first)
    regions, jobs = list(ReplicationRegion.objects.all()), running_work.unfinished_jobs()
    copies = _remote_copy_summary(watch)
    warnings = [
        *(region_findings.missing_copy_findings(copies) if regions else ()),
        *risk_findings(links, jobs),
        *region_findings.reachability_findings(
            watch, reports, has_worker=signals.idle_since is None
        ),
        *region_findings.sync_check_findings(canaries.link_statuses(lanes, tasks), links, signals),
    ]
    signals = replace(
        signals,
        risks=warnings,
        alerts=_alert_findings(warnings, links),
        lost_regions=region_findings.lost_region_findings(watch, links, now),
        all_clear=region_findings.all_clear_finding(copies, links, has_regions=bool(regions)),
    )
    headline = unconfirmed_node_finding() or overview_headline(nodes, links, signals, now)
    return Assessment(
        at=now,
        headline=headline,
        findings=[one for one in list_problems(nodes, links, signals, now) if one != headline],
        nodes=nodes,
        links=links,
        regions=regions,
        reports=reports,
        watch=watch,
        copies=copies,
        jobs=jobs,
        signals=signals,
    )


def _remote_copy_summary(watch: WatchReport) -> RemoteCopies:
    """A bucket that was made here can be the destination of another region's rule, too."""
    copies = remote_copies.summary()
    received = topology.received_buckets(watch.contacts) if copies.missing else set()
    return (
        copies if received.isdisjoint(copies.missing) else remote_copies.summary(received=received)
    )


def _worst_first(link: LinkFacts) -> tuple[int, float, str, str]:
    return TONES_WORST_FIRST.index(link.tone), -link.lag_seconds, link.kind, link.destination


def _with_targets_and_limits(links: Sequence[LinkFacts]) -> list[LinkFacts]:
    """Add lag targets and bandwidth limits to links."""
    strictest = rpo_targets.strictest_by_region()
    completed = []
    for link in links:
        target, limit = settings.RS3GW_LAG_TARGET_SECONDS, None
        if link.kind == "region":
            target = strictest.get(link.destination, target)
            limit = None if link.node else throttling.tightest_limit(link.destination)
        completed.append(
            replace(
                link,
                target_seconds=float(target),
                limit_name=limit.name if limit else "",
                limit_bytes_per_second=int(limit.bytes_per_second) if limit else 0,
            )
        )
    return completed


def _with_reachability(
    link: LinkFacts, nodes: Sequence[NodeFacts], watch: WatchReport, signals: ProblemSignals
) -> LinkFacts:
    """Mark a link whose destination is silent, or whose facts are old; it must not be green."""
    contact = watch.contacts.get(link.destination) if link.kind == "region" else None
    is_down = link.kind == "member" and any(
        node.node_id == link.destination and not node.is_up and node.counts for node in nodes
    )
    stale = ""
    if link.node in signals.without_worker:
        stale = f"last reported {format_duration(signals.without_worker[link.node])} ago"
    elif signals.idle_since is not None:
        stale = f"no worker since {format_past_time(signals.idle_since, clock.utcnow())}"
    elif contact is not None and watch.is_stale:
        stale = region_findings.last_check_text(watch)
    return replace(link, is_cut=is_down or (contact is not None and contact.is_lost), stale=stale)


def _with_rule_bandwidth_limit(links: list[LinkFacts]) -> list[LinkFacts]:
    """Give the slowest link to a region the bandwidth limit of a rule, if that is tighter."""
    to_regions = [link for link in links if link.kind == "region" and not link.node]
    slowest = max(to_regions, key=lambda link: link.lag_seconds, default=None)
    rule_limit = None if slowest is None else throttling.tightest_rule_limit(slowest.destination)
    if slowest is None or rule_limit is None:
        return links
    if 0 < slowest.limit_bytes_per_second <= rule_limit.bytes_per_second:
        return links
    limit = int(rule_limit.bytes_per_second)
    limited = replace(slowest, limit_name=rule_limit.name, limit_bytes_per_second=limit)
    return [limited if link is slowest else link for link in links]


def _collect_signals(tasks: Sequence[TaskStatus]) -> ProblemSignals:
    conflicts, sample = failures.open_conflicts(), link_samples.last_sample()
    uptime = timedelta(seconds=clock.monotonic() - _started_at)
    is_idle = sample is not None and min(uptime, clock.utcnow() - sample.at) > IDLE_AFTER
    start_time = WORKER_START_TIMEOUTS * timedelta(seconds=settings.RS3GW_HEARTBEAT_TIMEOUT_SECONDS)
    expects_worker = shared_state.has_supervisor() and uptime > start_time
    # An unconfirmed node records no samples.
    is_down = (
        (is_idle or expects_worker)
        and node_confirmation.is_confirmed()
        and task_states.is_scheduler_stopped(tasks)
    )
    worked_at = clock.utcnow() - uptime if sample is None else sample.at
    needs_quorum = settings.RS3GW_REPLICATION_MODE != "async"
    return ProblemSignals(
        is_refusing=needs_quorum and not cluster.is_quorum_available(),
        idle_since=worked_at if is_down else None,
        without_worker=worker_signs.members_without_worker(),
        tasks=list(task_findings(tasks, reports_stopped=expects_worker and not is_down)),
        quarantined=failures.quarantined_count(),
        held_deletes=failures.held_deletes(),
        conflicts=conflicts.count,
        conflicts_since=conflicts.oldest_at,
        pressure=_backpressure_text(),
        degraded=bucket_consistency.degraded_buckets(),
        differs_from=failures.divergent_peer(),
        newcomers=join_tokens.waiting_count(),
        wrong_seed=next(iter(foreign_seeds.seed_warnings()), ""),
        certificate=certificates.expiry_warning(),
        differing_settings=region_wide_settings.describe(cluster.differing_settings()),
        late_rule=_late_rule_text(link_samples.rules_missing_rpo(sample)),
        parked=_refusal_findings(),
        refusals=list(refusals.incoming_refusal_findings()),
    )


def _refusal_findings() -> list[Finding]:
    """Return the findings about this region's buckets and changes that destinations refuse."""
    buckets = list(RefusedBucket.objects.all())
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
    show = Button("Show them", "admin:events", query=f"?{urlencode({**names, 'state': 'parked'})}")
    return Finding("bad", failure.title, detail, [retry, show])


def _alert_findings(shown: Sequence[Finding], links: Sequence[LinkFacts]) -> list[Finding]:
    """Return alerts that nothing else on the overview shows; muted ones were seen already."""
    this_node, now = {"", identity.load().node_id}, clock.utcnow()
    headlines = {re.sub(r"\d+ %", "", finding.headline) for finding in shown}
    paused = {("oldest_waiting", link.destination) for link in links if link.pause}
    return [
        Finding(
            tone=alert.tone,
            headline=alert.text,
            detail=f"Alert “{alert.rule.title}”, since {format_past_time(alert.since, now)}.",
            buttons=[Button("Open alerts", "admin:alerts")],
        )
        for alert in alerts.firing_alerts()
        if not alert.is_muted
        and re.sub(r"\d+ %", "", alert.text) not in headlines
        and (alert.rule.measure, alert.state.about) not in paused
        and not (alert.rule.measure_spec.is_on_overview and alert.state.node in this_node)
    ]


def _late_rule_text(late: Sequence[rpo_targets.MissedTarget]) -> str:
    """Describe the rule that misses its RPO target most, "" if none does."""
    if not late:
        return ""
    worst = late[0]
    others = f" {len(late) - 1} more are late too." if len(late) > 1 else ""
    return (
        f"{worst.rule}: a change has waited for {format_duration(worst.waiting_seconds)}. The "
        f"target is {format_duration(worst.target_seconds)}.{others}"
    )


def _backpressure_text() -> str:
    """Describe how backpressure affects writes; "" if there is none."""
    waiting = member_backlog.current()
    decision = decide_backpressure(waiting, member_backlog.default_limits())
    if not decision.exceeds_soft_limit:
        return ""
    age = format_duration(waiting.age_seconds)
    missing = f"A node is missing {waiting.events:,} changes, the oldest {age} old. "
    if decision.is_refused:
        return f"{missing}Writes to buckets that follow the cluster's policy are refused."
    if decision.delay_seconds:
        return f"{missing}Writes are delayed by {decision.delay_seconds * 1000:.0f} ms."
    return f"{missing}Applications can still write."
