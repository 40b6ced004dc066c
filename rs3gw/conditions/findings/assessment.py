"""Judges the state of the region, once for the overview, REST, metrics, `rs3gw sync` and alerts.

Its cost does not grow with the number of waiting changes: there may be very many.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, fields, replace
from datetime import datetime, timedelta

from django.conf import settings

from cluster import selectors as cluster
from cluster.services import worker_signs
from replication.log.sending import throttling
from replication.log.status import failures, link_samples, rpo_targets
from replication.log.status import selectors as replication
from replication.log.status.link_reports import LinkReport
from replication.models import ReplicationRegion
from replication.regions.sync_status import canaries, region_watch, remote_copies, topology
from replication.regions.sync_status.canaries import LinkSyncStatus
from replication.regions.sync_status.region_watch import WatchReport
from replication.regions.sync_status.remote_copies import RemoteCopies
from replication.repair.protection import protection_status
from replication.repair.protection.protection_status import CountedProtection
from rs3gw.alerts import selectors as alerts
from rs3gw.common import clock, identity, node_confirmation, shared_state
from rs3gw.common.background_tasks import task_states
from rs3gw.common.background_tasks.task_states import TaskStatus
from rs3gw.common.prepared_query import prepared
from rs3gw.common.units import format_duration
from rs3gw.common.web.buttons import Button
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import TONES_WORST_FIRST, Finding
from rs3gw.conditions.core.finding_lists import is_covered, values_at, worst_first
from rs3gw.conditions.findings import refusals, region_findings, rehearsal_findings, rule_findings
from rs3gw.conditions.findings.cluster_findings import cluster_findings
from rs3gw.conditions.findings.core.headline_and_findings import (
    format_past_time,
    list_problems,
    overview_headline,
    stopped_worker_findings,
)
from rs3gw.conditions.findings.decision_findings import decision_findings
from rs3gw.conditions.findings.link_findings import backlog_findings
from rs3gw.conditions.findings.machine_findings import machine_findings
from rs3gw.conditions.findings.protection_findings import protection_findings
from rs3gw.conditions.findings.task_findings import task_findings
from rs3gw.conditions.findings.warning_findings import risk_findings
from rs3gw.monitoring import member_findings, running_work
from rs3gw.monitoring.core.state_facts import LinkFacts, NodeFacts, WorkerFacts
from rs3gw.monitoring.link_and_node_states import link_facts, node_facts, reported_links
from rs3gw.monitoring.running_work import JobSummary

# If more changes wait, their number is the one recorded a minute ago.
EVENTS_READ_MAX = 10_000
# A running worker records history every minute; one that starts needs a moment.
IDLE_AFTER = timedelta(minutes=3)
WORKER_START_TIMEOUTS = 2
_started_at = clock.monotonic()
_all_regions = prepared(ReplicationRegion.objects.all())


@dataclass(frozen=True, slots=True, kw_only=True)
class Facts:
    """What this node's database and worker say about nodes, links, regions and jobs."""

    at: datetime
    nodes: Sequence[NodeFacts]
    links: Sequence[LinkFacts]
    regions: Sequence[ReplicationRegion]
    reports: Sequence[LinkReport]
    watch: WatchReport
    copies: RemoteCopies
    jobs: Sequence[JobSummary]
    workers: WorkerFacts
    sync: Sequence[LinkSyncStatus]

    @property
    def age_seconds(self) -> float:
        """The age of the oldest information about workers and regions that the level rests on."""
        ages = [self.watch.age_seconds or 0.0, *self.workers.silent_members.values()]
        if self.workers.down_since is not None:
            ages.append((self.at - self.workers.down_since).total_seconds())
        return round(max(ages), 1)


@dataclass(frozen=True, slots=True, kw_only=True)
class Assessment(Facts):
    """The headline, the other findings with the worst first, and what they rest on.

    Attributes:
        present_findings: Without alerts, which outlast their cause by a minute.
        values: By condition and subject, as this node's alerts read them.
    """

    headline: Finding
    protection: CountedProtection
    findings: Sequence[Finding]
    present_findings: Sequence[Finding]
    values: Mapping[tuple[str, str], float]

    @property
    def level(self) -> str:
        return self.headline.level

    @property
    def all_findings(self) -> list[Finding]:
        return [one for one in (self.headline, *self.findings) if one.tone != "ok"]


def assess() -> Assessment:
    """Return the verdict of the region: what this node and the other members find now."""
    node = identity.load().node_id
    protection = protection_status.current()
    facts, found = _examine_node(protection)
    found += member_findings.news(found)
    present = worst_first(found)
    alerted = () if node_confirmation.is_rehearsal() else _alert_findings(present, facts.links)
    problems = worst_first([*present, *alerted])
    all_clear = region_findings.all_clear_finding(
        facts.copies, facts.links, has_regions=bool(facts.regions)
    )
    if facts.regions and not any(one.is_problem for one in problems):
        of_rules = rule_findings.unfinished_rule_findings(has_notices=bool(problems))
        problems = [one.found_by(node) for one in of_rules] + list(problems)
    headline = overview_headline(problems, facts.nodes, facts.links, all_clear).found_by(node)
    return Assessment(
        headline=headline,
        protection=protection,
        findings=[one for one in problems if one != headline],
        present_findings=present,
        values=values_at(node, found),
        **{field.name: getattr(facts, field.name) for field in fields(Facts)},
    )


def own_findings() -> list[Finding]:
    """Return what this node finds now, for another member."""
    return _examine_node(protection_status.current())[1]


def _examine_node(protection: CountedProtection) -> tuple[Facts, list[Finding]]:
    tasks, node = task_states.local_statuses(), identity.load().node_id
    facts = read_facts(tasks, region_watch.contact_report(tasks))
    facts = replace(facts, copies=_with_received_buckets(facts.copies, facts.watch))
    reports_stopped = _expects_worker() and facts.workers.down_since is None
    found = [
        *stored_findings(facts),
        *machine_findings(),
        *protection_findings(protection),
        *task_findings(tasks, reports_stopped=reports_stopped),
    ]
    if node_confirmation.is_rehearsal():
        facts = replace(facts, links=[], regions=[], reports=[], sync=[])
        found = list(rehearsal_findings.in_place_of(found))
    return facts, [one.found_by(node) for one in found]


def read_facts(tasks: Sequence[TaskStatus], watch: WatchReport) -> Facts:
    nodes = node_facts(cluster.members(), evicted=failures.evicted_nodes())
    reports = topology.all_link_reports()
    lanes = replication.lanes_overview(events_read_max=EVENTS_READ_MAX)
    workers = _worker_facts(tasks)
    links = _with_targets_and_limits(link_facts(lanes, reported_links(reports, nodes)))
    links = [_with_reachability(link, nodes, watch, workers) for link in links]
    return Facts(
        at=clock.utcnow(),
        nodes=nodes,
        links=sorted(links, key=_worst_first),
        regions=_all_regions(),
        reports=reports,
        watch=watch,
        copies=remote_copies.summary(),
        jobs=running_work.unfinished_jobs(),
        workers=workers,
        sync=canaries.link_statuses(lanes, tasks),
    )


def stored_findings(facts: Facts) -> list[Finding]:
    """Return the findings that begin with a commit, or with a change of contact to a region."""
    links, workers, watch = facts.links, facts.workers, facts.watch
    has_worker = workers.down_since is None
    return [
        *region_findings.lost_region_findings(watch, links, facts.at),
        *backlog_findings(facts.nodes, links),
        *stopped_worker_findings(facts.nodes, workers, facts.at),
        *list_problems(facts.nodes, links, facts.at),
        *cluster_findings(facts.nodes),
        *decision_findings(),
        *(rule_findings.kept_space_findings() if facts.regions else ()),
        *(rule_findings.held_delete_findings() if facts.regions else ()),
        *refusals.incoming_refusal_findings(),
        *(region_findings.missing_copy_findings(facts.copies) if facts.regions else ()),
        *risk_findings(links, facts.jobs),
        *region_findings.reachability_findings(watch, facts.reports, has_worker=has_worker),
        *region_findings.sync_check_findings(facts.sync, links),
    ]


def _with_received_buckets(copies: RemoteCopies, watch: WatchReport) -> RemoteCopies:
    """A bucket that was made here can be the destination of another region's rule, too."""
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
        if link.kind == "region" and not link.node:
            limit = throttling.tightest_limit(link.destination, link.slow_bucket)
        completed.append(
            replace(
                link,
                target_seconds=float(target),
                limit_name=limit.name if limit else "",
                limit_bytes_per_second=round(limit.bytes_per_second / limit.share) if limit else 0,
                limit_share=limit.share if limit else 1.0,
            )
        )
    return completed


def _with_reachability(
    link: LinkFacts, nodes: Sequence[NodeFacts], watch: WatchReport, workers: WorkerFacts
) -> LinkFacts:
    """Return a link's facts, marked if its destination is unreachable or if they are out of date.

    The overview must not show such a link as healthy.
    """
    contact = watch.contacts.get(link.destination) if link.kind == "region" else None
    is_down = link.kind == "member" and any(
        node.node_id == link.destination and not node.is_up and node.counts for node in nodes
    )
    stale = ""
    if link.node in workers.silent_members:
        stale = f"last reported {format_duration(workers.silent_members[link.node])} ago"
    elif workers.down_since is not None:
        stale = f"no worker since {format_past_time(workers.down_since, clock.utcnow())}"
    elif contact is not None and watch.is_stale:
        stale = region_findings.last_check_text(watch)
    return replace(
        link,
        is_cut=is_down or (contact is not None and contact.is_lost),
        stale=stale,
        is_old_report=link.node in workers.silent_members,
    )


def _expects_worker() -> bool:
    start_seconds: float = WORKER_START_TIMEOUTS * settings.RS3GW_HEARTBEAT_TIMEOUT_SECONDS
    return shared_state.has_supervisor() and clock.monotonic() - _started_at > start_seconds


def _worker_facts(tasks: Sequence[TaskStatus]) -> WorkerFacts:
    """Return whether this node's worker has stopped, and which members' workers are silent."""
    sample = link_samples.last_sample()
    uptime = timedelta(seconds=clock.monotonic() - _started_at)
    is_idle = sample is not None and min(uptime, clock.utcnow() - sample.at) > IDLE_AFTER
    # An unconfirmed node records no samples, so their absence says nothing about its worker.
    is_down = (
        (is_idle or _expects_worker())
        and node_confirmation.is_confirmed()
        and task_states.is_scheduler_stopped(tasks)
    )
    worked_at = clock.utcnow() - uptime if sample is None else sample.at
    return WorkerFacts(
        down_since=worked_at if is_down else None,
        silent_members=worker_signs.members_without_worker(),
    )


def _alert_findings(shown: Sequence[Finding], links: Sequence[LinkFacts]) -> Iterator[Finding]:
    """Yield alerts that no finding stands for; muted ones were seen already."""
    heard = {"", identity.load().node_id, *member_findings.reporting_nodes()}
    paused = {(declared.OLDEST_WAITING.id, link.destination) for link in links if link.pause}
    for alert in alerts.firing_alerts():
        condition, state = alert.rule.measure_spec, alert.state
        is_known = state.node in heard and not condition.waits_for_alert
        if alert.is_muted or is_known or (condition.id, state.about) in paused:
            continue
        finding = condition.finding(
            alert.text,
            f"Alert “{alert.rule.title}”, since {format_past_time(alert.since, clock.utcnow())}.",
            [Button("Open alerts", "admin:alerts")],
            about=state.about,
            value=state.value,
        )
        finding = replace(finding, tone=alert.tone, node=state.node)
        if not is_covered(finding, shown):
            yield finding
