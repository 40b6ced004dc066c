"""The overview page: replication health, and problems that need an operator.

Its cost does not grow with the number of waiting changes: there may be very many.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cache
from itertools import islice

from django.conf import settings
from django.http import HttpRequest, HttpResponse

from replication.core.link_figures import LinkStats
from replication.log.status import link_samples
from replication.log.status.link_samples import History
from replication.repair.protection import region_answers
from rs3gw.backup_status import node_backups
from rs3gw.common import identity, node_confirmation
from rs3gw.common.units import format_rate
from rs3gw.common.web.pages import respond
from rs3gw.conditions.core import declared
from rs3gw.conditions.findings.assessment import assess
from rs3gw.conditions.findings.core.headline_and_findings import format_waiting_count
from rs3gw.console import replication_map
from rs3gw.console.checklist import checklist_items
from rs3gw.console.core.charts import Chart, Sparkline, lag_chart, sparkline
from rs3gw.console.finding_links import with_node_links
from rs3gw.console.first_steps import first_step, step_for_disks, step_towards_production
from rs3gw.console.storage_tiles import storage_tiles, unresponsive_nodes_text
from rs3gw.console.tiles import overview_tiles
from rs3gw.monitoring.core.state_facts import LinkFacts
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
    "link_summary",
)
# How far back the chart of lag may look.
CHART_PERIODS = ((900, "15 min"), (3600, "1 h"), (86_400, "24 h"))
HOUR_SECONDS = 3600
LINKS_SHOWN = 25
PROBLEMS_SHOWN = 8
WORK_SHOWN = 1


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkRow:
    source: str
    link: LinkFacts
    spark: Sparkline


def overview_page(request: HttpRequest) -> HttpResponse:
    # Ask for the room first, so that the findings use the figures that the members report now.
    room = region_answers.room_left()
    state = assess()
    nodes, regions, jobs = state.nodes, state.regions, state.jobs
    links_shown = len(state.links) if request.GET.get("links") == "all" else LINKS_SHOWN
    last_hour = link_samples.read_history(
        HOUR_SECONDS, links=[link.key for link in state.links[:links_shown] if not link.node]
    )
    links = [_with_latencies(link, last_hour) for link in state.links]
    problems = state.findings
    problems_shown = len(problems) if request.GET.get("needs") == "all" else PROBLEMS_SHOWN
    seconds = request.GET.get("seconds", "")
    span_seconds = next((span for span, _ in CHART_PERIODS if str(span) == seconds), HOUR_SECONDS)
    lag, lag_empty = _lag_chart_or_reason(
        last_hour if span_seconds == HOUR_SECONDS else link_samples.read_history(span_seconds)
    )
    storage = storage_figures(room)
    conflict_count = int(state.values.get((declared.OPEN_CONFLICTS.id, ""), 0))
    is_alone = len(nodes) <= 1 and not regions and not links
    # Read on demand: among the live parts, only a lone node's next step needs it.
    checklist = cache(lambda: checklist_items.current(state.copies, state.present_findings))
    context = {
        "title": "Overview",
        "is_sending": any(region.is_enabled for region in regions),
        "paused": [region.name for region in regions if region.pause],
        "verdict": with_node_links(state.headline),
        "is_alone": is_alone,
        "step": step_for_disks(state.protection)
        or first_step()
        or (step_towards_production(checklist()) if is_alone else None),
        "read_checklist": checklist,
        "may_dismiss": request.user.has_perm(checklist_items.PERMISSION),
        "storage_tiles": storage_tiles(storage, is_brief=is_alone),
        "region_backups": [one for one in node_backups.of_region() if one.last_backup_at],
        "protection": state.protection,
        "may_fail": region_answers.may_fail(state.protection),
        "storage_silent": unresponsive_nodes_text(storage),
        "tiles": [] if is_alone else overview_tiles(links, conflict_count, last_hour),
        "needs": [with_node_links(problem) for problem in problems[:problems_shown]],
        "needs_left_out": max(0, len(problems) - problems_shown),
        "map": replication_map.draw_map(nodes, links, regions, state.reports, state.watch),
        "spans": CHART_PERIODS,
        "span_seconds": span_seconds,
        "lag": lag,
        "lag_empty": lag_empty,
        "has_peers": len(nodes) > 1,
        "work": jobs[:WORK_SHOWN],
        "work_left_out": max(0, len(jobs) - WORK_SHOWN),
        "links": _link_rows(links[:links_shown], last_hour),
        "links_left_out": max(0, len(links) - links_shown),
        "link_summary": _link_summary(links),
        "is_replication_open": any(link.tone != "ok" for link in links)
        or any(name in request.GET for name in ("links", "seconds")),
    }
    if node_confirmation.is_rehearsal():
        context |= {"step": None, "region_backups": []}
    return respond(request, "console/overview.html", context, live=LIVE_PARTS)


def _link_summary(links: Sequence[LinkFacts]) -> str:
    """Describe all links in one line, such as `Links: 1 behind, 4 on time · 7 changes wait`."""
    if not links:
        return "No links yet"
    states = Counter(link.state.lower() for link in links)
    parts = ["Links: " + ", ".join(f"{count} {state}" for state, count in states.items())]
    if waiting := sum(link.waiting for link in links):
        parts.append(format_waiting_count(waiting, "change"))
    if rate := sum(link.rate_bytes_per_second for link in links):
        parts.append(format_rate(rate))
    return " · ".join(parts)


def _with_latencies(link: LinkFacts, history: History) -> LinkFacts:
    last = None if link.node else next(iter(reversed(history.links.get(link.key, ()))), None)
    if last is None:
        return link
    return replace(link, p50_seconds=last.p50_seconds, p95_seconds=last.p95_seconds)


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
