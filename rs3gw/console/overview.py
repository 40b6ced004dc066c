"""The overview page: replication health, and problems that need an operator.

Its cost does not grow with the number of waiting changes: there may be very many.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from itertools import islice
from urllib.parse import urlencode

from django.conf import settings
from django.http import HttpRequest, HttpResponse

from cluster import certificates
from cluster import selectors as cluster
from cluster.core import region_wide_settings
from cluster.services import foreign_seeds, join_tokens
from replication.core.failure_causes import Cause
from replication.core.link_figures import LinkStats
from replication.log.core.backpressure import decide_backpressure
from replication.log.sending import throttling
from replication.log.status import failures, link_reports, link_samples, rpo_targets
from replication.log.status import selectors as replication
from replication.log.status.link_samples import History
from replication.log.writes import bucket_consistency, member_backlog
from replication.models import RefusedBucket, ReplicationRegion
from rs3gw.alerts import selectors as alerts
from rs3gw.common import clock, confirmation, identity, shared_state
from rs3gw.common.background_tasks import task_states
from rs3gw.common.units import format_duration
from rs3gw.common.web.buttons import Button, retry_parked
from rs3gw.common.web.pages import respond
from rs3gw.console import refusals, replication_map, work
from rs3gw.console.core.charts import Chart, Sparkline, lag_chart, sparkline
from rs3gw.console.core.headline_and_findings import (
    TONES_WORST_FIRST,
    Finding,
    ProblemSignals,
    format_waiting_count,
    list_problems,
    overview_headline,
    since_text,
)
from rs3gw.console.first_steps import first_steps
from rs3gw.console.risks import risk_findings, unconfirmed_node_finding
from rs3gw.console.storage_tiles import silent_nodes_text, storage_tiles
from rs3gw.console.task_findings import task_findings
from rs3gw.console.tiles import overview_tiles
from rs3gw.monitoring.core.state_facts import LinkFacts
from rs3gw.monitoring.link_and_node_states import link_facts, node_facts, reported_links
from rs3gw.usage.region_figures import storage_figures

LIVE_PARTS = (
    "pause",
    "verdict",
    "steps",
    "storage",
    "tiles",
    "needs",
    "map",
    "lag",
    "work",
    "links",
)
# How far back the chart of lag may look.
CHART_PERIODS = ((900, "15 min"), (3600, "1 h"), (86_400, "24 h"))
HOUR_SECONDS = 3600
LINKS_SHOWN = 25
PROBLEMS_SHOWN = 8
WORK_SHOWN = 4
PARKED_GROUPS_MAX = 5
REASON_CHARS_MAX = 200
# If more changes wait, their number is the one recorded a minute ago.
EVENTS_READ_MAX = 10_000
# A running worker records history every minute; one that starts needs a moment.
IDLE_AFTER = timedelta(minutes=3)
WORKER_START_SECONDS = 30.0
_started_at = clock.monotonic()


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkRow:
    source: str
    link: LinkFacts
    spark: Sparkline


def overview_page(request: HttpRequest) -> HttpResponse:
    now = clock.utcnow()
    nodes = node_facts(cluster.members(), evicted=failures.evicted_nodes())
    reports = link_reports.recent_reports()
    lanes = replication.lanes_overview(events_read_max=EVENTS_READ_MAX)
    links = sorted(link_facts(lanes, reported_links(reports, nodes)), key=_worst_first)
    links_shown = len(links) if request.GET.get("links") == "all" else LINKS_SHOWN
    last_hour = link_samples.read_history(
        HOUR_SECONDS, links=[link.key for link in links[:links_shown] if not link.node]
    )
    links = _with_rule_limit(_with_targets_and_limits(links, last_hour))
    regions, jobs = list(ReplicationRegion.objects.all()), work.open_jobs()
    warnings = risk_findings(links, jobs)
    signals = replace(_collect_signals(), risks=warnings, alerts=_alert_findings(warnings, links))
    headline = unconfirmed_node_finding() or overview_headline(nodes, links, signals, now)
    problems = [one for one in list_problems(nodes, links, signals, now) if one != headline]
    problems_shown = len(problems) if request.GET.get("needs") == "all" else PROBLEMS_SHOWN
    seconds = request.GET.get("seconds", "")
    span_seconds = next((span for span, _ in CHART_PERIODS if str(span) == seconds), HOUR_SECONDS)
    lag, lag_empty = _lag_chart_or_reason(
        last_hour if span_seconds == HOUR_SECONDS else link_samples.read_history(span_seconds)
    )
    storage = storage_figures()
    context = {
        "title": "Overview",
        "is_sending": any(region.is_enabled for region in regions),
        "paused": [region.name for region in regions if region.pause],
        "verdict": headline,
        "steps": first_steps(has_others=len(nodes) > 1, has_regions=bool(regions)),
        "storage_tiles": storage_tiles(storage),
        "storage_silent": silent_nodes_text(storage),
        "tiles": overview_tiles(links, signals, last_hour),
        "needs": problems[:problems_shown],
        "needs_left_out": max(0, len(problems) - problems_shown),
        "map": replication_map.draw_map(nodes, links, regions, reports),
        "spans": CHART_PERIODS,
        "span_seconds": span_seconds,
        "lag": lag,
        "lag_empty": lag_empty,
        "work": jobs[:WORK_SHOWN],
        "work_left_out": max(0, len(jobs) - WORK_SHOWN),
        "links": _link_rows(links[:links_shown], last_hour),
        "links_left_out": max(0, len(links) - links_shown),
    }
    return respond(request, "console/overview.html", context, live=LIVE_PARTS)


# --- links -------------------------------------------------------------------------------------


def _worst_first(link: LinkFacts) -> tuple[int, float, str, str]:
    return TONES_WORST_FIRST.index(link.tone), -link.lag_seconds, link.kind, link.destination


def _with_targets_and_limits(links: Sequence[LinkFacts], history: History) -> list[LinkFacts]:
    """Add lag targets, bandwidth limits and measured latencies to links."""
    strictest = rpo_targets.strictest_by_region()
    completed = []
    for link in links:
        target = settings.RS3GW_LAG_TARGET_SECONDS
        if link.kind == "region":
            target = strictest.get(link.destination, target)
        if link.node:
            completed.append(replace(link, target_seconds=float(target)))
            continue
        last = next(iter(reversed(history.links.get(link.key, ()))), None)
        limit = throttling.tightest_limit(link.destination) if link.kind == "region" else None
        completed.append(
            replace(
                link,
                target_seconds=float(target),
                limit_name=limit.name if limit else "",
                limit_bytes_per_second=int(limit.bytes_per_second) if limit else 0,
                p50_seconds=last.p50_seconds if last else None,
                p95_seconds=last.p95_seconds if last else None,
            )
        )
    return completed


def _with_rule_limit(links: list[LinkFacts]) -> list[LinkFacts]:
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


def _link_rows(links: Sequence[LinkFacts], history: History) -> list[LinkRow]:
    this_node = identity.load().node_id
    return [
        LinkRow(
            source=link.node or this_node,
            link=link,
            spark=sparkline(
                [] if link.node else list(map(_lag_seconds, history.links.get(link.key, ())))
            ),
        )
        for link in links
    ]


def _lag_seconds(figures: LinkStats | None) -> float | None:
    return None if figures is None else figures.lag_seconds or 0.0


def _lag_chart_or_reason(history: History) -> tuple[Chart | None, str]:
    """Return the chart of lag by link, or the reason why there is none."""
    if not any(history.whole):
        return None, "No figures yet. The worker records them once a minute."
    if not history.links:
        return None, "No link had anything to send in this period."
    lags = {
        name: list(map(_lag_seconds, steps))
        for (_, name), steps in islice(history.links.items(), link_samples.LINKS_MAX)
    }
    return lag_chart(history.at, lags, settings.RS3GW_LAG_TARGET_SECONDS), ""


# --- problems ----------------------------------------------------------------------------------


def _collect_signals() -> ProblemSignals:
    conflicts, sample = failures.open_conflicts(), link_samples.last_sample()
    is_idle = sample is not None and clock.utcnow() - sample.at > IDLE_AFTER
    # An unconfirmed node records no samples.
    has_run = confirmation.is_confirmed() and (
        clock.monotonic() - _started_at > IDLE_AFTER.total_seconds()
    )
    tasks = task_states.local_statuses()
    is_down = is_idle and has_run and task_states.is_scheduler_stopped(tasks)
    expects_worker = (
        shared_state.has_supervisor() and clock.monotonic() - _started_at > WORKER_START_SECONDS
    )
    needs_quorum = settings.RS3GW_REPLICATION_MODE != "async"
    return ProblemSignals(
        is_refusing=needs_quorum and not cluster.is_quorum_available(),
        idle_since=sample.at if sample is not None and is_down else None,
        tasks=list(task_findings(tasks, reports_stopped=expects_worker and not is_down)),
        quarantined=failures.quarantined_count(),
        held_deletes=failures.held_deletes(),
        conflicts=conflicts.count,
        conflicts_since=conflicts.oldest_at,
        pressure=_backpressure_text(),
        degraded=bucket_consistency.degraded_buckets(),
        differs_from=failures.divergent_peer(),
        newcomers=join_tokens.waiting_count(),
        wrong_seed=next(iter(foreign_seeds.problems()), ""),
        certificate=certificates.expiry_warning(),
        differing_settings=region_wide_settings.describe(cluster.differing_settings()),
        late_rule=_late_rule_text(link_samples.late_rules(sample)),
        parked=_refusal_findings(),
        refusals=list(refusals.incoming_refusal_findings()),
    )


def _refusal_findings() -> list[Finding]:
    """Return the findings about this region's buckets and changes that destinations refuse."""
    buckets = list(RefusedBucket.objects.all())
    explained = {("region", one.region, Cause.NOT_ALLOWED.value) for one in buckets}
    parked = [
        one for one in failures.parked() if (one.kind, one.destination, one.cause) not in explained
    ]
    return [
        *refusals.outgoing_refusal_findings(buckets),
        *map(_parked_finding, parked[:PARKED_GROUPS_MAX]),
    ]


def _parked_finding(failure: failures.Failure) -> Finding:
    """Return the finding about changes that a destination refuses for one cause."""
    names = {"kind": failure.kind, "destination": failure.destination, "cause": failure.cause}
    since = since_text(failure.since, clock.utcnow())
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
            detail=f"Alert “{alert.rule.title}”, since {since_text(alert.since, now)}.",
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
