"""The overview's findings about other regions: lost contact, failed checks and missing copies."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from urllib.parse import quote

from django.conf import settings

from cluster.core.diagnoses import Cause
from replication.log.core.link_report_format import ReportedLink
from replication.log.status import failures
from replication.log.status.link_reports import LinkReport
from replication.regions.agreed import mirror_terms
from replication.regions.failover import main_sites, report_exchange
from replication.regions.openings import selectors as openings
from replication.regions.sync_status.canaries import LinkSyncStatus
from replication.regions.sync_status.core.region_contact import Contact, ContactState
from replication.regions.sync_status.region_watch import WatchReport
from replication.regions.sync_status.remote_copies import RemoteCopies
from rs3gw.common import clock
from rs3gw.common.units import format_duration
from rs3gw.common.web.buttons import Button, changelist_button
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding
from rs3gw.conditions.findings.core.headline_and_findings import (
    abbreviated_list,
    format_change_count,
    format_past_time,
    format_waiting_count,
)
from rs3gw.monitoring.core.state_facts import LinkFacts, LinkState
from rs3gw.monitoring.link_and_node_states import link_from_report
from rs3gw.storage.models import Bucket

# Regions are asked for their links once a minute.
REPORT_STALE_SECONDS = 90.0
ERROR_CHARS_MAX = 200
OPEN_FAILOVER = Button("Open fail-over", "admin:failover")
OPEN_BUCKETS = Button("Open buckets", "admin:buckets")
OPEN_WORK = Button("Show jobs", "admin:work")
ADD_RULE = Button(
    "Add a rule",
    "admin:replication_bucketreplicationconfig_add",
    permission="replication.add_bucketreplicationconfig",
)
_REFILL_ADVICE = " If it was built again, refill it: run rs3gw mirror invite here."
_ADVICE = {
    ContactState.ONE_WAY: "It answers, but its changes do not arrive here. Check the network from "
    "there to here, and the addresses that it has for this region.",
    ContactState.NO_WORKER: "Its changes do not arrive here. Start rs3gw worker there.",
    ContactState.RECOVERING: "This ends if it also answers the next check.",
}


def _open_region_button(name: str) -> Button:
    return changelist_button("Open region", "replication_replicationregion", f"?q={quote(name)}")


def lost_region_findings(
    watch: WatchReport, links: Sequence[LinkFacts], now: datetime
) -> list[Finding]:
    """Return a finding for each lost region; if there are several, first one that names all."""
    lost = {name: contact for name, contact in watch.contacts.items() if contact.is_lost}
    findings = [_lost_region_finding(name, contact, links, now) for name, contact in lost.items()]
    if len(lost) > 1:
        headline = f"No contact with {len(lost)} regions: {', '.join(lost)}"
        errors = [contact.error for contact in lost.values() if contact.is_cut_off]
        detail = errors[0] if errors else "Check this region's own network first."
        findings.insert(
            0,
            declared.REGION_LOST.finding(
                headline, advice=detail, buttons=[OPEN_FAILOVER], about=lost
            ),
        )
    return findings


def _lost_region_finding(
    name: str, contact: Contact, links: Sequence[LinkFacts], now: datetime
) -> Finding:
    since = format_past_time(clock.from_ms(contact.since_ms), now)
    if contact.is_cut_off:
        return _cut_off_finding(name, contact, since)
    if contact.state is not ContactState.SILENT:
        detail = f"The contact last worked at {since}. {_ADVICE[contact.state]}"
        buttons = [_open_region_button(name), OPEN_FAILOVER]
        return declared.REGION_LOST.finding(
            f"{name} {contact.problem}", advice=detail, buttons=buttons, about=name
        )
    waiting = sum(link.waiting for link in links if link.key == ("region", name))
    tail = f": {format_waiting_count(waiting, 'change')} for it" if waiting else ""
    advice, buttons = _failover_advice(name)
    if mirror_terms.active_mirror_with(name):
        advice += _REFILL_ADVICE
    detail = f"{advice} Last attempt: {contact.error}"
    return declared.REGION_LOST.finding(
        f"{name} has not answered since {since}{tail}", advice=detail, buttons=buttons, about=name
    )


def _cut_off_finding(name: str, contact: Contact, since: str) -> Finding:
    advice, buttons = contact.error, [_open_region_button(name)]
    # A region that has lost its data has lost its key too. With any other cause, it still works.
    if contact.cause == Cause.KEY and mirror_terms.active_mirror_with(name):
        advice, buttons = advice + _REFILL_ADVICE, [*buttons, OPEN_FAILOVER]
    detail = f"The contact last worked at {since}."
    return declared.REGION_LOST.finding(
        f"{name} {contact.problem}", detail, buttons, advice=advice, about=name
    )


def _failover_advice(name: str) -> tuple[str, list[Button]]:
    buckets = Bucket.objects.filter(delete_hlc=None)
    is_main_there = buckets.filter(writes_held_for=name).exists()
    mains = {decision.current_main for decision in main_sites.decisions_for_region(name).values()}
    has_copies = buckets.filter(region=name).exists() and mains != {settings.RS3GW_REGION}
    if mirror := mirror_terms.active_mirror_with(name):
        has_copies = not mirror_terms.roles(mirror).is_main
    advice = "This region keeps working. New writes have no copy there until it is back."
    if name not in report_exchange.partners():
        if has_copies:
            advice = "If it is lost, point its applications at the copies here."
        advice += (
            " The regions have not agreed on fail-over: when it is back, set up a mirror, or share "
            "“failover” in both."
        )
    elif is_main_there or has_copies:
        first = "Its buckets cannot be written here. " if is_main_there else ""
        advice = "If it is lost, fail over to this region. You first see what would be missing."
        return first + advice, [OPEN_FAILOVER, _open_region_button(name)]
    return advice, [_open_region_button(name), OPEN_FAILOVER]


def last_check_text(watch: WatchReport) -> str:
    if watch.age_seconds is None:
        return "not checked lately"
    return f"checked {format_duration(watch.age_seconds)} ago"


def remote_link_facts(report: LinkReport, reported: ReportedLink, watch: WatchReport) -> LinkFacts:
    """Return a link that another region reported, marked if that report cannot be trusted."""
    contact = watch.contacts.get(report.name)
    is_lost = contact is not None and contact.is_lost
    is_old = is_lost or watch.is_stale or report.age_seconds > REPORT_STALE_SECONDS
    return replace(
        link_from_report(reported),
        target_seconds=settings.RS3GW_LAG_TARGET_SECONDS,
        is_cut=is_lost and reported.destination == settings.RS3GW_REGION,
        stale=f"reported {format_duration(report.age_seconds)} ago" if is_old else "",
        is_old_report=is_old,
    )


def reachability_findings(
    watch: WatchReport, reports: Sequence[LinkReport], *, has_worker: bool
) -> Iterator[Finding]:
    """Yield what else is known, or not known, about the regions that are not lost."""
    others = {name: contact for name, contact in watch.contacts.items() if not contact.is_lost}
    if watch.is_stale:
        if others and has_worker:
            headline = f"The state of {abbreviated_list(list(others))} is unknown"
            detail = f"It was {last_check_text(watch)}."
            yield declared.REGION_UNCHECKED.finding(headline, detail, about=others)
        return
    by_name = {report.name: report for report in reports if report.kind == "region"}
    for name, contact in others.items():
        if watch.is_awaited(name):
            yield declared.REGION_UNCHECKED.finding(
                f"Waiting for the first answer of {name}", advice="", about=name
            )
        if contact.has_paused:
            yield declared.REGION_HAS_PAUSED.finding(about=name)
        elif name in by_name:
            yield from _incoming_link_findings(by_name[name], watch)
        # What the gate refuses has a finding of its own.
        if contact.has_parked_changes and not _has_refusal_finding(name):
            yield declared.REGION_CHANGES_STUCK.finding(about=name)
        if contact.has_objects_at_risk:
            yield declared.REGION_LOST_COPIES.finding(about=name)
        if contact.nodes_up < contact.nodes:
            headline = f"{name} has {contact.nodes_up} of {contact.nodes} nodes up"
            yield declared.REGION_NODES_DOWN.finding(
                headline, buttons=[_open_region_button(name)], about=name
            )


def _has_refusal_finding(region: str) -> bool:
    return any(one.is_problem and one.region == region for one in openings.refused_changes())


def _incoming_link_findings(report: LinkReport, watch: WatchReport) -> Iterator[Finding]:
    """Yield findings if another region reports changes for this one that are late or unknown."""
    if report.age_seconds > REPORT_STALE_SECONDS and any(one.waiting for one in report.links):
        yield declared.REGION_UNCHECKED.finding(
            f"Whether changes still wait in {report.name} is unknown",
            f"It last reported its links {format_duration(report.age_seconds)} ago.",
            about=report.name,
        )
    for reported in report.links:
        link = remote_link_facts(report, reported, watch)
        is_late = link.state in (LinkState.FAILING, LinkState.HELD, LinkState.BEHIND)
        if is_late and link.waiting and link.destination == settings.RS3GW_REGION:
            yield declared.BEHIND_REGION.finding(
                f"This region is {link.lag_text} behind {report.name}: "
                f"{format_change_count(link.waiting)} waiting there",
                f"Reported {format_duration(report.age_seconds)} ago.",
                about=report.name,
            )


def sync_check_findings(
    statuses: Sequence[LinkSyncStatus], links: Sequence[LinkFacts]
) -> Iterator[Finding]:
    """Yield the failed canaries and comparisons of `rs3gw sync` that no other finding explains."""
    if divergent := failures.divergent_peer():
        yield declared.DATA_DIFFERS.finding(
            f"This node and {divergent} have different data",
            buttons=[changelist_button("Open comparisons", "replication_comparison")],
            about=divergent,
        )
    quiet = (LinkState.ON_TIME, LinkState.COPYING)
    working = {link.key for link in links if not link.node and link.state in quiet}
    for status in statuses:
        name, evidence = status.destination, status.evidence
        if evidence.canary_error and (status.kind, name) in working:
            age = format_duration(evidence.canary_age_seconds or 0.0)
            detail = f"Last attempt, {age} ago: {evidence.canary_error[:ERROR_CHARS_MAX]}"
            yield declared.CANARY_FAILS.finding(advice=detail, about=name)
        if evidence.differs and name != divergent:
            age = format_duration(evidence.compared_age_seconds or 0.0)
            model = "replication_copyjob" if status.kind == "region" else "replication_comparison"
            yield declared.DATA_DIFFERS.finding(
                advice=f"It ended {age} ago, and lists the keys with the reasons.",
                buttons=[changelist_button("Open comparisons", model)],
                about=name,
            )


def missing_copy_findings(copies: RemoteCopies) -> Iterator[Finding]:
    if copies.missing:
        detail = f"Lost if this region is lost: {abbreviated_list(copies.missing)}."
        yield declared.NO_REMOTE_COPY.finding(
            copies.describe_missing(), detail, [ADD_RULE, OPEN_BUCKETS], value=len(copies.missing)
        )
    if copies.lacking:
        headline = f"The other region lacks objects of {abbreviated_list(copies.lacking)}"
        yield declared.REMOTE_COPY_INCOMPLETE.finding(
            headline, buttons=[OPEN_WORK], value=len(copies.lacking)
        )
    if copies.under_way:
        headline = f"Existing objects are still being copied: {abbreviated_list(copies.under_way)}"
        detail = ""
        if copies.importing:
            detail = f"An import has yet to copy objects of {abbreviated_list(copies.importing)}."
        yield declared.FIRST_COPY_RUNNING.finding(
            headline, detail, [OPEN_WORK], value=len(copies.under_way)
        )


def all_clear_finding(
    copies: RemoteCopies, links: Sequence[LinkFacts], *, has_regions: bool
) -> Finding:
    """Return the headline for a region without problems; its text is "" if the links say it all."""
    if not has_regions:
        detail = f"There is no other region: {copies.describe_missing()}." if copies.missing else ""
        return declared.ALL_CLEAR.finding(advice=detail)
    left_out = {"Copied only in part": copies.partial, "Marked “needs no copy”": copies.not_needed}
    detail = " ".join(f"{why}: {abbreviated_list(one)}." for why, one in left_out.items() if one)
    if copies.partial:
        return declared.ALL_CLEAR.finding(
            "All that the rules select has been copied", advice=detail
        )
    if copies.not_needed:
        return declared.ALL_CLEAR.finding(
            "Every bucket that needs a copy has one in another region", advice=detail
        )
    if any(link.kind == "region" for link in links):
        return declared.ALL_CLEAR.finding()
    if not copies.total:
        return declared.ALL_CLEAR.finding("There are no buckets to copy yet")
    return declared.ALL_CLEAR.finding("Every bucket has a copy in another region")
