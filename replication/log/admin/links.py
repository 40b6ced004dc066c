"""Serves the admin list of replication links, with actions that pause, probe or force them.

A link (`PeerLink`) is this node's connection to another node or region for one kind of traffic. It
has a circuit breaker: the breaker opens after repeated failures, which stops sending, and closes
again when a probe succeeds. An operator can force the breaker open or closed for a time. Pausing is
separate from that, and acts on the link's lanes, the queues of changes for its destination.
"""

from collections.abc import Iterable, Sequence
from typing import Any

from django import forms
from django.contrib import admin, messages
from django.contrib.admin.helpers import ActionForm
from django.db.models import QuerySet
from django.http import HttpRequest
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from cluster import selectors as cluster_selectors
from cluster.core.node import NodeState
from replication.log import region_hooks
from replication.log.admin.estimate_columns import AdminWithEstimates
from replication.log.core.circuit_breaker import BreakerState, Outcome
from replication.log.sending import link_breakers, operator_actions, stopped_lanes
from replication.log.status import failures, selectors
from replication.models import DestinationKind, Lane, LaneState, LinkState, LinkTraffic, PeerLink
from rs3gw.common import clock
from rs3gw.common.web.admin import badge, state_badge, truncated_cell
from rs3gw.common.web.results import show_result

# The longest time for which a link can be forced, in minutes, and the most digits that are parsed.
MINUTES_MAX = operator_actions.FORCE_SECONDS_MAX // 60
MINUTES_DIGITS = 5
# The colour of the badge for each state of the circuit breaker.
TONES = {LinkState.CLOSED: "ok", LinkState.HALF_OPEN: "warn", LinkState.OPEN: "bad"}
# Why a breaker has opened, in words. "It" is the destination.
CAUSES = {
    Outcome.UNREACHABLE: "It cannot be reached",
    Outcome.FAILED: "It answers with errors",
    Outcome.CONFIG_ERROR: "It refuses this node",
    Outcome.PEER_FULL: "It is out of disk space",
    Outcome.UNTRUSTED: "One side has left the region, or its certificate is not trusted",
    Outcome.NEEDS_UPGRADE: "It runs an incompatible release",
}


class ForceForm(ActionForm):
    """The action form of links, with a field for how long to force a state."""

    # The action validates this: Django reports any invalid action form as "No action selected".
    minutes = forms.CharField(required=False, initial="60", label="Force for (minutes):")


@admin.register(PeerLink)
class PeerLinkAdmin(AdminWithEstimates):
    list_title = "links"
    list_display = [
        "destination",
        "status",
        "traffic",
        "round_trip",
        "backlog_left",
        "first_copy",
    ]
    list_filter = ["kind", "traffic", "state"]
    search_fields = ["destination"]
    search_help_text = "Search by node or region"
    action_form = ForceForm
    actions = ["pause", "resume", "probe_now", "force_open", "force_closed", "free"]
    fields = [
        "destination",
        "kind",
        "traffic",
        "status",
        "round_trip",
        "backlog_left",
        "first_copy",
        "reason",
        "since",
        "openings",
        "probed_at",
        "next_probe",
        "forced",
    ]

    def has_operate_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("replication.change_peerlink")

    def has_pause_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("replication.change_lane")

    @admin.display(description="State", ordering="state")
    def status(self, link: PeerLink) -> SafeString:
        """Return a badge for a link's state, and below it the cause of a failure."""
        lanes = _lanes_of([link]) if link.traffic == LinkTraffic.DATA else []
        why, forced = _why_failing(link, lanes), self.forced(link)
        lines = [why] if forced == "–" else [f"Forced {forced}.", why]
        if link.state != LinkState.CLOSED and link.probe_at:
            lines.append(f"Next probe at {link.probe_at:%H:%M:%S} UTC.")
        below = format_html_join("", "{}", ([truncated_cell(one)] for one in lines if one))
        return format_html("{}{}", _chip(link, lanes, why), below)

    @admin.display(description="Next probe")
    def next_probe(self, link: PeerLink) -> Any:
        return (link.probe_at if link.state != LinkState.CLOSED else None) or "–"

    @admin.display(description="Forced")
    def forced(self, link: PeerLink) -> str:
        if link_breakers.breaker_from_row(link).forced(clock.now()) is None:
            return "–"
        assert link.force_until is not None
        return f"until {link.force_until:%Y-%m-%d %H:%M} UTC by {link.force_by}"

    @admin.action(description="Pause copying", permissions=["pause"])
    def pause(self, request: HttpRequest, queryset: QuerySet[PeerLink]) -> None:
        lanes = _lanes_of(queryset)
        for lane in lanes:
            operator_actions.pause_lane(lane, request.user.get_username())
        done = f"Paused copying to {_destinations(queryset)}. Waiting changes are kept."
        show_result(request, done, stopped_lanes.jobs_that_go_on(lanes))

    @admin.action(description="Resume copying", permissions=["pause"])
    def resume(self, request: HttpRequest, queryset: QuerySet[PeerLink]) -> None:
        lanes = _lanes_of(queryset)
        for lane in lanes:
            operator_actions.resume_lane(lane)
        done = f"Resumed copying to {_destinations(queryset)}."
        show_result(request, done, stopped_lanes.reasons(lanes))

    @admin.action(description="Probe now", permissions=["operate"])
    def probe_now(self, request: HttpRequest, queryset: QuerySet[PeerLink]) -> None:
        for link in queryset:
            operator_actions.probe_link(link)
        show_result(request, f"Links to be probed now: {len(queryset)}.", _why_stopped(queryset))

    @admin.action(description="Force off: send nothing", permissions=["operate"])
    def force_open(self, request: HttpRequest, queryset: QuerySet[PeerLink]) -> None:
        self._force(request, queryset, is_open=True)

    @admin.action(description="Force on: send despite failures", permissions=["operate"])
    def force_closed(self, request: HttpRequest, queryset: QuerySet[PeerLink]) -> None:
        self._force(request, queryset, is_open=False)

    @admin.action(description="Stop forcing", permissions=["operate"])
    def free(self, request: HttpRequest, queryset: QuerySet[PeerLink]) -> None:
        for link in queryset:
            operator_actions.clear_forced_state(link)
        show_result(request, f"Links no longer forced: {len(queryset)}.", _why_stopped(queryset))

    def _force(self, request: HttpRequest, queryset: QuerySet[PeerLink], *, is_open: bool) -> None:
        """Force the links' breakers open (off) or closed (on) for the minutes given in the form."""
        text = request.POST.get("minutes", "").strip() or "60"
        minutes = int(text) if text.isdecimal() and len(text) <= MINUTES_DIGITS else 0
        if not 0 < minutes <= MINUTES_MAX:
            messages.error(request, f"Enter 1 to {MINUTES_MAX} minutes.")
            return
        author = request.user.get_username()
        for link in queryset:
            operator_actions.force_link(link, is_open=is_open, seconds=minutes * 60, author=author)
        done = f"Links forced {'off' if is_open else 'on'} for {minutes} minutes: {len(queryset)}."
        show_result(request, done, [] if is_open else _why_stopped(queryset))


def _why_failing(link: PeerLink, lanes: Sequence[Lane]) -> str:
    """Return why a link does not work. Its breaker opens only after several failures."""
    if link.state != LinkState.CLOSED:
        cause = CAUSES.get(Outcome(link.cause), "") if link.cause else ""
        return ": ".join(part for part in (cause, link.reason) if part)
    if link.kind == DestinationKind.REGION:
        return stopped_lanes.last_error(lanes) or region_hooks.silence_of(link.destination)
    node = cluster_selectors.member(link.destination)
    is_down = node is not None and node.state == NodeState.FAILED
    return f"{link.destination} does not answer." if is_down else stopped_lanes.last_error(lanes)


def _chip(link: PeerLink, lanes: Sequence[Lane], why_failing: str) -> SafeString:
    """A forced or stopped state hides that of the breaker."""
    wanted = link_breakers.breaker_from_row(link).forced(clock.now())
    if wanted is not None:
        return badge("Forced off" if wanted is BreakerState.OPEN else "Forced on", "info")
    states = {lane.state for lane in lanes}
    region = (
        selectors.find_region(link.destination) if link.kind == DestinationKind.REGION else None
    )
    if LaneState.PAUSED in states or (region is not None and not region.is_enabled):
        return badge("Paused", "info")
    if stopped := states - {LaneState.RUNNING}:
        return badge(LaneState(min(stopped)).label, "warn")
    if why_failing and link.state == LinkState.CLOSED:
        return badge("Failing", "bad")
    return state_badge(link, "state", TONES)


def _ends(links: Iterable[PeerLink]) -> list[tuple[str, str]]:
    """Return the distinct destinations of the links, as sorted pairs of kind and name."""
    return sorted({(link.kind, link.destination) for link in links})


def _destinations(links: Iterable[PeerLink]) -> str:
    return ", ".join(destination for _, destination in _ends(links))


def _lanes_of(links: Iterable[PeerLink]) -> list[Lane]:
    """Return all lanes to the destinations of the links."""
    return [lane for end in _ends(links) for lane in failures.lanes_to_destination(*end)]


def _why_stopped(links: Iterable[PeerLink]) -> list[str]:
    """Return a warning for each reason why sending to the links' destinations is still stopped."""
    return [reason for end in _ends(links) for reason in stopped_lanes.reasons_for(*end)]
