"""Repeats the warnings of other pages as findings on the overview."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from django.conf import settings
from django.db.models import QuerySet

from cluster import selectors as cluster
from cluster.core.voting_sets import majority
from replication.core.pause import Pause
from replication.log.status import failures
from replication.models import BucketReplicationConfig, StorageClass
from replication.regions.core.drill_names import DRILL_PREFIX
from replication.regions.failover import (
    drills,
    main_sites,
    mirror_reports,
    other_standbys,
    takeover_plan,
)
from replication.regions.failover.core import Phase
from replication.regions.instances import instance_reports
from replication.regions.mirrors import mirror_states
from replication.regions.pauses import region_pauses
from replication.regions.standby import held_changes
from replication.repair.core import plan_texts
from replication.repair.healing import body_health, lost_objects
from replication.repair.protection import goal_status
from rs3gw.alerts import measuring
from rs3gw.backup_status import node_backups
from rs3gw.bodies.body_holders import current_inputs, current_plan
from rs3gw.common.prepared_query import prepared, prepared_for_arguments
from rs3gw.common.web.buttons import OPEN_NODES, Button, changelist_button, resume_regions
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding
from rs3gw.conditions.findings.clock_findings import clock_findings
from rs3gw.conditions.findings.copy_findings import unreturned_write_findings
from rs3gw.conditions.findings.core.headline_and_findings import (
    abbreviated_list,
    format_change_count,
)
from rs3gw.conditions.findings.disk_findings import (
    bare_disk_findings,
    other_regions_text,
    unknown_file_findings,
)
from rs3gw.conditions.findings.lifecycle_findings import lifecycle_findings
from rs3gw.conditions.findings.mirror_findings import incomplete_mirror_findings
from rs3gw.conditions.findings.placement_findings import placement_findings
from rs3gw.monitoring.core.state_facts import LinkFacts
from rs3gw.monitoring.running_work import JobSummary
from rs3gw.notifications import status as notification_status
from rs3gw.storage import quota_usage

OPEN_WORK = Button("Open running work", "admin:work")
MIRROR_PERMISSION = "replication.change_replicationregion"
_failing_classes = prepared(StorageClass.objects.exclude(problem="").values_list("name", flat=True))


def risk_findings(links: Sequence[LinkFacts], jobs: Sequence[JobSummary]) -> list[Finding]:
    """Return what the database says; an idle worker asks again only after a commit."""
    stuck = [
        declared.JOB_STUCK.finding(
            job.title, advice=job.problem, buttons=[OPEN_WORK], about=job.title
        )
        for job in jobs
        # Leave out the job of a failed disk: the finding about that disk names the problem.
        if job.problem and not job.is_of_failed_disk
    ]
    return [
        *clock_findings(),
        *_instance_findings(),
        *_pause_findings(links),
        *_failover_findings(),
        *_mirror_offer_findings(),
        *incomplete_mirror_findings(),
        *_held_change_findings(),
        *unknown_file_findings(),
        *bare_disk_findings(),
        *_redundancy_findings(),
        *placement_findings(),
        *_quota_findings(),
        *_set_aside_findings(),
        *_readings(),
        *_quorum_findings(),
        *unreturned_write_findings(),
        *lifecycle_findings(),
        *stuck,
    ]


def _instance_findings() -> Iterator[Finding]:
    button = Button("Open instances", "admin:instances")
    for one in instance_reports.problems():
        yield declared.REGION_RUNS_TWICE.finding(
            one.headline, advice=one.advice, buttons=[button], about=one.region
        )


def _pause_findings(links: Sequence[LinkFacts]) -> Iterator[Finding]:
    regions_by_pause: dict[Pause, list[str]] = defaultdict(list)
    for name, pause in region_pauses.current_pauses().items():
        regions_by_pause[pause].append(name)
    for pause, names in regions_by_pause.items():
        count = sum(k.waiting for k in links if k.kind == "region" and k.destination in names)
        backlog = format_change_count(count)
        headline = f"Replication to {abbreviated_list(names)} is paused: {backlog} waiting"
        resume, query = resume_regions(*names), f"?regions={'+'.join(names)}"
        edit = Button("Change the pause", "admin:pause", query=query, permission=resume.permission)
        yield declared.REGION_PAUSED.finding(headline, str(pause), [resume, edit], about=names)
    if names := _paused_rules():
        query = "?is_paused__exact=1"
        button = changelist_button("Open rules", "replication_bucketreplicationconfig", query)
        yield declared.RULES_PAUSED.finding(
            f"Paused rules: {abbreviated_list(names)}", buttons=[button], value=len(names)
        )


@prepared_for_arguments
def _paused_rules() -> QuerySet[BucketReplicationConfig, str]:
    rules = BucketReplicationConfig.in_effect.filter(is_enabled=True, is_paused=True)
    return rules.values_list("name", flat=True)


def _failover_findings() -> Iterator[Finding]:
    button = Button("Open fail-over", "admin:failover")
    for region, drill in drills.latest().items():
        if drill.state == drills.FAILED:
            headline = f"The fail-over drill with {region} failed"
            yield declared.DRILL_FAILED.finding(
                headline, advice=drill.problem, buttons=[button], about=region
            )
    for conflict in mirror_reports.split_brain_warnings():
        yield declared.TWO_MAIN_REGIONS.finding(advice=conflict, buttons=[button])
    for note in other_standbys.relay_notes():
        condition = declared.STANDBY_CUT_OFF if note.is_problem else declared.OTHER_STANDBY_IS_MAIN
        yield condition.finding(note.headline, advice=note.detail, buttons=[button])
    for region, by_bucket in main_sites.decisions_by_region().items():
        real = [one for name, one in sorted(by_bucket.items()) if not name.startswith(DRILL_PREFIX)]
        if unfinished := [one for one in real if one.is_under_way or one.phase is Phase.SWITCHED]:
            headline = f"The fail-over to {unfinished[0].main} is not finished"
            yield declared.FAILOVER_UNFINISHED.finding(
                headline,
                advice=takeover_plan.describe_status(unfinished[0], region),
                buttons=[button],
                about=region,
            )
        elif held := [
            one.bucket for one in real if one.current_main == region and not one.is_of_mirror
        ]:
            detail = f"Their main region is {region}."
            yield declared.WRITES_HELD.finding(
                f"This region refuses writes to {abbreviated_list(held)}",
                detail,
                [button],
                about=region,
            )


def _mirror_offer_findings() -> Iterator[Finding]:
    button = Button("Open mirrors", "admin:mirrors", permission=MIRROR_PERMISSION)
    for region, state in mirror_states.read_all().items():
        if offer := state.open_offer:
            subject = "new terms for the mirror" if state.mirror else "a mirror"
            if offer.origin == region:
                headline, where = f"{region} offers {subject}", "here"
            else:
                headline, where = f"{region} has yet to accept {subject}", "there"
            yield declared.MIRROR_OFFERED.finding(
                headline,
                advice=f"An admin {where} must accept the offer.",
                buttons=[button],
                about=region,
            )


def _held_change_findings() -> Iterator[Finding]:
    button, waiting = Button("Decide", "admin:held-changes"), held_changes.awaiting_approval()
    regions = " and ".join(sorted({one.region for one in waiting}))
    if names := [one.bucket for one in waiting if one.kind == held_changes.DELETION]:
        count = "1 bucket was" if len(names) == 1 else f"{len(names):,} buckets were"
        headline = f"{count} deleted in {regions}: {abbreviated_list(names)}"
        yield declared.BUCKET_REMOVAL_HELD.finding(headline, buttons=[button], value=len(names))
    if names := sorted({one.subject for one in waiting if one.kind != held_changes.DELETION}):
        headline = f"Changes that weaken protection wait for approval: {abbreviated_list(names)}"
        detail = f"They come from {regions}, and have no effect here until then."
        yield declared.WEAKENING_HELD.finding(headline, detail, [button], value=len(names))


def _redundancy_findings() -> Iterator[Finding]:
    summary, elsewhere = body_health.summary(), other_regions_text()
    if lost := summary.lost + summary.damaged + summary.damaged_entries:
        model = "replication_healingitem" if summary.lost else "replication_damagedbody"
        button = changelist_button("Show the files" if summary.lost else "Show them", model, "")
        objects = Button("Name the objects", "admin:lost-objects", permission="cluster.view_node")
        detail = declared.BODIES_LOST.advice
        if elsewhere:
            detail = f"{elsewhere} For the others, start the nodes that are down, or use a backup."
        if uploads := lost_objects.uploads_with_lost_parts():
            detail += f" Abort the open uploads that have lost a part: {abbreviated_list(uploads)}."
        yield declared.BODIES_LOST.finding(
            f"Objects without a readable copy: {lost:,}",
            advice=detail,
            buttons=[objects, button] if summary.lost else [button],
            value=lost,
        )
    if goal_status.has_pieces_without_goal():
        yield declared.PLACEMENT_BROKEN.finding(
            "Objects have pieces that nothing repairs",
            " ".join(
                ["No protection is set, as after restoring an older backup.", *summary.violations]
            ),
            [OPEN_NODES],
            advice="Set it again with `rs3gw protection set`.",
            value=1 + len(summary.violations),
        )
    elif summary.violations:
        detail = " ".join(summary.violations)
        advice = plan_texts.CURE if current_plan().protection else None
        if current_inputs().waiting_nodes:
            # Do not advise another node: the region has the node already, but it lacks room.
            advice = declared.SCHEME_LACKS_ROOM.advice
        yield declared.PLACEMENT_BROKEN.finding(
            "Objects have less redundancy than configured",
            detail,
            [OPEN_NODES],
            advice=advice,
            value=len(summary.violations),
        )
    if summary.withheld:
        yield declared.REBUILD_WITHHELD.finding(
            "Lost copies are not being rebuilt", advice=summary.withheld, buttons=[OPEN_NODES]
        )
    if (missing := summary.missing.bodies - summary.lost - summary.moving) > 0:
        headline = f"Objects that this node still lacks: {missing:,}"
        yield declared.BODIES_MISSING.finding(
            headline, advice=_where_missing_bodies_are(), buttons=[OPEN_WORK], value=missing
        )


def _where_missing_bodies_are() -> str:
    sources, elsewhere = node_backups.sources(), other_regions_text()
    keep = "Keep the backup's destination reachable until this node has fetched them."
    plan = current_plan().protection
    if plan and plan.copies > 1 and not any(one.serves_restore for one in sources):
        return "This node is rebuilding its pieces and copies of them from those that are left."
    if cluster.quorum_size() > 1:
        if any(one.serves_restore for one in sources):
            return f"They come from other nodes or the backup, which may have the only copy. {keep}"
        return (
            "This node is fetching the objects from other nodes. Until then they have one copy "
            "fewer."
        )
    if sources:
        only = "In this region, only" if elsewhere else "Only"
        can = "has" if any(one.serves_restore for one in sources) else "can have"
        return f"{only} the backup {can} them, and reads go there. {keep}"
    return f"They are unreadable here. {elsewhere or 'No other node has a copy.'}"


def _quorum_findings() -> Iterator[Finding]:
    if closed := cluster.write_refusal_reason():
        yield declared.NODE_REFUSES_WRITES.finding(
            "This node refuses writes", advice=closed, buttons=[OPEN_NODES]
        )
    members = cluster.quorum_size()
    if members != 1 and len(cluster.routable()) == majority(members):
        tone = "info" if settings.RS3GW_REPLICATION_MODE == "async" else "warn"
        yield declared.NO_SPARE_NODE.finding(buttons=[OPEN_NODES], tone=tone)


def _quota_findings() -> Iterator[Finding]:
    for usage in sorted(quota_usage.all_quotas(), key=lambda usage: -usage.used_ratio):
        page = "buckets" if usage.kind == "bucket" else "access"
        yield declared.QUOTA_USED.finding(
            buttons=[Button(f"Open {page}", f"admin:{page}")],
            about=f"The {usage.kind} {usage.name}",
            value=int(100 * usage.used_ratio),
            tone=usage.tone,
        )


def _set_aside_findings() -> Iterator[Finding]:
    if count := failures.set_aside_writes():
        button = changelist_button("Decide", "storage_conflictrecord", "?state__exact=open")
        yield declared.SET_ASIDE_WRITES.finding(buttons=[button], value=count)


def _readings() -> Iterator[Finding]:
    """Yield what the overview shows only when it has lasted long enough for an alert."""
    yield declared.NO_QUORUM.reading(not cluster.is_quorum_available())
    yield declared.TOMBSTONES_HELD.reading(bool(failures.tombstone_retention_reason()))
    for name in _failing_classes():
        yield declared.CLASS_FAILS.reading(about=name)
    for name in measuring.failing_channels():
        yield declared.CHANNEL_FAILS.reading(about=name)
    yield from notification_status.readings()
