"""Repeats the warnings of other pages as findings on the overview."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from django.conf import settings

from cluster import selectors as cluster
from replication.core.pause import Pause
from replication.models import BucketReplicationConfig
from replication.regions.core.drill_names import DRILL_PREFIX
from replication.regions.expiry import expiry_waits
from replication.regions.failover import (
    drills,
    main_sites,
    mirror_reports,
    other_standbys,
    takeover_plan,
)
from replication.regions.failover.core import Phase
from replication.regions.mirrors import mirror_states
from replication.regions.pauses import region_pauses
from replication.regions.standby import held_changes
from replication.repair.healing import body_health
from rs3gw.alerts import measuring
from rs3gw.common import clock, node_confirmation
from rs3gw.common.units import format_bytes, format_exact_duration
from rs3gw.common.web.buttons import OPEN_NODES, Button, changelist_button, resume_regions
from rs3gw.console import nodes
from rs3gw.console.clock_findings import clock_findings
from rs3gw.console.copy_findings import unreturned_write_findings
from rs3gw.console.core.headline_and_findings import Finding, abbreviated_list, format_change_count
from rs3gw.console.disk_findings import disk_findings, other_regions_text
from rs3gw.console.mirror_findings import incomplete_mirror_findings
from rs3gw.console.running_work import JobSummary
from rs3gw.monitoring.core.state_facts import LinkFacts
from rs3gw.storage import quota_usage

OPEN_WORK = Button("Open running work", "admin:work")
MIRROR_PERMISSION = "replication.change_replicationregion"
QUOTA_LOW, QUOTA_FULL = 0.8, 0.95


def risk_findings(links: Sequence[LinkFacts], jobs: Sequence[JobSummary]) -> list[Finding]:
    stuck = [Finding("warn", job.title, job.problem, [OPEN_WORK]) for job in jobs if job.problem]
    return [
        *clock_findings(),
        *_pause_findings(links),
        *_failover_findings(),
        *_mirror_offer_findings(),
        *incomplete_mirror_findings(),
        *_held_change_findings(),
        *disk_findings(),
        *_redundancy_findings(),
        *_disk_and_quota_findings(),
        *_certificate_findings(),
        *_quorum_findings(),
        *unreturned_write_findings(),
        *_lifecycle_findings(),
        *stuck,
    ]


def unconfirmed_node_finding() -> Finding | None:
    """Return the headline of a restored or copied node, which explains its other findings."""
    mark = node_confirmation.unconfirmed_mark()
    if mark is None:
        return None
    return Finding(
        "bad",
        "Replication and background work are off until this node is confirmed",
        mark.obstacle or "Confirm it only if it replaces the original for good.",
        [Button("Show what would start", "admin:confirmation")],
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
        yield Finding("info", headline, f"{pause} No change is lost.", [resume, edit])
    rules = BucketReplicationConfig.in_effect.filter(is_enabled=True, is_paused=True)
    if names := list(rules.values_list("name", flat=True)):
        query = "?is_paused__exact=1"
        button = changelist_button("Open rules", "replication_bucketreplicationconfig", query)
        detail = "Their changes wait until somebody resumes them."
        yield Finding("info", f"Paused rules: {abbreviated_list(names)}", detail, [button])


def _failover_findings() -> Iterator[Finding]:
    button = Button("Open fail-over", "admin:failover")
    for region, drill in drills.latest().items():
        if drill.state == drills.FAILED:
            headline = f"The fail-over drill with {region} failed"
            yield Finding("warn", headline, drill.problem, [button])
    for conflict in mirror_reports.split_brain_warnings():
        yield Finding("bad", "Two regions are the main region at once", conflict, [button])
    for note in other_standbys.relay_notes():
        yield Finding("warn" if note.is_problem else "info", note.headline, note.detail, [button])
    for region, by_bucket in main_sites.decisions_by_region().items():
        real = [one for name, one in sorted(by_bucket.items()) if not name.startswith(DRILL_PREFIX)]
        if unfinished := [one for one in real if one.is_under_way or one.phase is Phase.SWITCHED]:
            headline = f"The fail-over to {unfinished[0].main} is not finished"
            yield Finding(
                "warn", headline, takeover_plan.describe_status(unfinished[0], region), [button]
            )
        elif held := [
            one.bucket for one in real if one.current_main == region and not one.is_of_mirror
        ]:
            detail = f"Their main region is {region}. Reads are still answered here."
            yield Finding(
                "info", f"This region refuses writes to {abbreviated_list(held)}", detail, [button]
            )


def _lifecycle_findings() -> Iterator[Finding]:
    if waits := expiry_waits.read_waits():
        peers = abbreviated_list(sorted({peer for one in waits.values() for peer in one.peers}))
        limit = format_exact_duration(settings.RS3GW_LIFECYCLE_WAIT_MAX_SECONDS)
        detail = (
            f"At their last run, changes of {peers} may not have arrived here. Expired objects "
            f"stay until they have, for {limit} at most."
        )
        yield Finding(
            "info", f"Lifecycle rules wait in {abbreviated_list(sorted(waits))}", detail, []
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
            yield Finding("info", headline, f"An admin {where} must accept the offer.", [button])


def _held_change_findings() -> Iterator[Finding]:
    button, waiting = Button("Decide", "admin:held-changes"), held_changes.awaiting_approval()
    regions = " and ".join(sorted({one.region for one in waiting}))
    if names := [one.bucket for one in waiting if one.kind == held_changes.DELETION]:
        count = "1 bucket was" if len(names) == 1 else f"{len(names):,} buckets were"
        headline = f"{count} deleted in {regions}: {abbreviated_list(names)}"
        detail = "The copies stay here until an admin approves their removal."
        yield Finding("warn", headline, detail, [button])
    if names := sorted({one.bucket for one in waiting if one.kind != held_changes.DELETION}):
        headline = f"Changes that weaken protection wait for approval: {abbreviated_list(names)}"
        detail = f"They come from {regions}, and have no effect here until then."
        yield Finding("warn", headline, detail, [button])


def _redundancy_findings() -> Iterator[Finding]:
    summary, elsewhere = body_health.summary(), other_regions_text()
    if lost := summary.lost + summary.damaged + summary.damaged_entries:
        model = "replication_healingitem" if summary.lost else "replication_damagedbody"
        button = changelist_button("Show them", model)
        detail = (
            "Start the nodes that are down. If no node is down, restore the objects from a backup."
        )
        if elsewhere:
            detail = f"{elsewhere} For the others, start the nodes that are down, or use a backup."
        yield Finding("bad", f"Objects without a readable copy: {lost:,}", detail, [button])
    if summary.violations:
        detail = f"{' '.join(summary.violations)} Add a node."
        yield Finding("warn", "Objects have less redundancy than configured", detail, [OPEN_NODES])
    if summary.withheld:
        yield Finding("warn", "Lost copies are not being rebuilt", summary.withheld, [OPEN_NODES])
    if (missing := summary.missing.bodies - summary.lost) > 0:
        detail = (
            "This node is fetching the objects from other nodes. Until then they have one copy "
            "fewer."
        )
        if elsewhere and cluster.quorum_size() <= 1:
            detail = f"They are unreadable here. {elsewhere}"
        headline = f"Objects that this node still lacks: {missing:,}"
        yield Finding("warn", headline, detail, [OPEN_WORK])


def _quorum_findings() -> Iterator[Finding]:
    if closed := cluster.write_refusal_reason():
        yield Finding("bad", "This node refuses writes", closed, [OPEN_NODES])
    if nodes.quorum_tile().tone == "warn":
        tone = "info" if settings.RS3GW_REPLICATION_MODE == "async" else "warn"
        detail = (
            "If another node fails, there is no majority and quorum writes stop. Add or start a "
            "node."
        )
        yield Finding(tone, "No further node may fail", detail, [OPEN_NODES])


def _disk_and_quota_findings() -> Iterator[Finding]:
    for node in cluster.registered_members():
        if (disk := nodes.node_disk_space(node)) and disk.is_nearly_full:
            headline = f"The disk of {node.node_id} is {disk.used_percent} % full"
            detail = f"{format_bytes(disk.free_bytes)} are free. Delete objects, or add a node."
            yield Finding("bad", headline, detail, [OPEN_NODES])
    for usage in sorted(quota_usage.all_quotas(), key=lambda usage: -usage.used_ratio):
        if usage.used_ratio >= QUOTA_LOW:
            page = "buckets" if usage.kind == "bucket" else "access"
            yield Finding(
                "bad" if usage.used_ratio >= QUOTA_FULL else "warn",
                f"The {usage.kind} {usage.name} uses {int(100 * usage.used_ratio)} % of its quota",
                "Writes over the quota are refused. Raise the quota, or delete objects.",
                [Button(f"Open {usage.kind}s", f"admin:{page}")],
            )


def _certificate_findings() -> Iterator[Finding]:
    ends_at = measuring.https_certificate_expiry()
    if 0 < ends_at < clock.now() + measuring.CERTIFICATE_WARNING_SECONDS:
        day = clock.from_ms(int(ends_at * 1000))
        detail = (
            f"Clients will reject the certificate after {day:%d %B %Y}. Replace "
            f"{settings.RS3GW_TLS_CERT}."
        )
        yield Finding("bad", "This node's HTTPS certificate must be renewed", detail)
