"""Counts, on all nodes of this region, each common bucket's backlog for another region."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import timedelta

from django.conf import settings
from django.db import transaction
from django.db.models import Count, F, Min, Q, Sum

from cluster import selectors as cluster
from cluster.core.node import NodeInfo, NodeState
from cluster.rpc import call_many
from replication.core.filters import ReplicationFilter
from replication.core.job_state import JobSpec
from replication.core.rules import Rule
from replication.jobs import controls
from replication.log import bucket_owners, job_owners, write_holds
from replication.log.status import rule_backlog, selectors
from replication.log.status.rule_backlog import RuleBacklog
from replication.log.writes import bucket_writes
from replication.models import (
    OPEN_STATES,
    BucketReplicationConfig,
    CopyJob,
    CopyKind,
    Delivery,
    DeliveryState,
    DestinationKind,
    JobState,
    Lane,
    LaneState,
    RefusedBucket,
    ReplicationEventRecord,
)
from replication.regions.copying.coverage import is_relocating_copies
from replication.regions.failover import main_sites
from replication.regions.failover.core import BucketReport, parse
from replication.regions.region_endpoints import NODE_REPORTS, BucketReports
from replication.regions.transforms.core.event_rewriting import body_steps
from rs3gw.common import clock, hlc
from rs3gw.storage import clock_shards, rows
from rs3gw.storage import selectors as storage


def node_reports(region: str) -> list[BucketReport]:
    """Return this node's own counts.

    They are read in the order in which a write moves, so that none slips between two of them:
    holds, the log, then changes that a lane has set aside.
    """
    rules = list(main_sites.rules_to(region).filter(is_enabled=True))
    pairs = {one.bucket: one.other_bucket for one in main_sites.decisions_with(region).values()}
    pairs |= {rule.bucket: rule.destination_bucket or rule.bucket for rule in rules}
    held_buckets = {bucket for bucket in pairs if write_holds.holding_region(bucket)}
    if any(rule.bucket in held_buckets for rule in rules):
        # Wait for transactions that began before the hold.
        with transaction.atomic():
            for shard in range(clock_shards.shard_count()):
                rows.observe_clock(shard, 0)
    lanes = Lane.objects.filter(destination_kind=DestinationKind.REGION, destination=region)
    is_running = lanes.filter(state=LaneState.RUNNING).count() >= clock_shards.shard_count()
    in_log, arriving = rule_backlog.backlog_by_rule(), _count_arriving(region)
    deliveries = (
        Delivery.objects.filter(
            lane__in=lanes, state__in=[DeliveryState.RETRY, DeliveryState.PARKED]
        )
        .exclude(event__bucket_incarnation__in=bucket_owners.incarnations_of_former_owners(pairs))
        .values_list("event__bucket")
    )
    sums = Count("pk"), Sum("event__body_size_bytes"), Min("event__created_at")
    # Those that the lane has not passed yet were counted in the log.
    passed = deliveries.filter(event__position__lte=F("lane__cursor"))
    set_aside = {bucket: RuleBacklog(*values) for bucket, *values in passed.annotate(*sums)}
    states = set(deliveries.values_list("event__bucket", "state").distinct())
    # Without an upper bound, SQLite reads the whole log.
    now, minute = clock.utcnow(), timedelta(minutes=1)
    recent = ReplicationEventRecord.objects.filter(
        created_at__range=(now - minute, now + minute), origin_region=settings.RS3GW_REGION
    )
    rates = dict(recent.exclude(key="").values_list("bucket").annotate(Count("pk")))
    refused = dict(RefusedBucket.objects.filter(region=region).values_list("bucket", "reason"))
    reports = []
    for bucket, other_bucket in pairs.items():
        bucket_rules = [rule for rule in rules if rule.bucket == bucket]
        waiting = sum(
            (in_log.get(r.name, RuleBacklog()) for r in bucket_rules),
            set_aside.get(bucket, RuleBacklog()),
        )
        blocker = ""
        if any(r.is_paused or not r.region.is_enabled or not is_running for r in bucket_rules):
            blocker = f"Replication of {bucket} to {region} is paused or stopped: resume it."
        elif bucket in refused:
            blocker = f"{bucket} is not copied: {refused[bucket]}"
        elif (bucket, DeliveryState.PARKED) in states:
            blocker = f"{region} refuses changes of {bucket}: retry or skip them under Events."
        reports.append(
            BucketReport(
                bucket=bucket,
                other_bucket=other_bucket,
                is_sending=bool(bucket_rules),
                is_held=bucket in held_buckets,
                # A lane may have gone back between the two counts.
                waiting=waiting.changes or int((bucket, DeliveryState.RETRY) in states),
                waiting_bytes=int(waiting.size_bytes),
                waiting_seconds=waiting.seconds,
                changes_per_minute=rates.get(bucket, 0),
                arriving=arriving[bucket],
                blocker=blocker,
            )
        )
    return reports


def _count_arriving(region: str) -> Counter[str]:
    running = [node.node_id for node in cluster.routable()]
    behind = Q(pk__in=[])
    lanes = Lane.objects.filter(destination_kind=DestinationKind.MEMBER, destination__in=running)
    for shard, cursor in lanes.values_list("shard").annotate(Min("cursor")):
        behind |= Q(shard=shard, position__gt=cursor)
    events = ReplicationEventRecord.objects.filter(behind, origin_region=region)
    return Counter(dict(events.values_list("bucket").annotate(Count("pk"))))


def _parse_reports(answer: BucketReports) -> dict[str, BucketReport]:
    reports = [parse(BucketReport, one) for one in answer["buckets"]]
    return {one.bucket: one for one in reports}


def _fetch_node_reports(nodes: Sequence[NodeInfo], region: str) -> list[dict[str, BucketReport]]:
    """Return each node's reports by bucket; none for a node that does not answer."""
    running = [node for node in nodes if node.state != NodeState.FAILED]
    answers = call_many(running, NODE_REPORTS.parsed_by(_parse_reports), region).answers
    return [answers.get(node.node_id, {}) for node in nodes]


def is_known_to_members(region: str, bucket: str) -> bool:
    """Return whether all other running nodes know that a bucket is copied to a region."""
    others = [node for node in cluster.routable() if not node.is_self]
    return all(bucket in reports for reports in _fetch_node_reports(others, region))


def region_reports(region: str) -> dict[str, BucketReport]:
    """Return the report of each common bucket, by its name here."""
    peers = cluster.peers()
    answers = _fetch_node_reports(peers, region)
    reports = {}
    for local in node_reports(region):
        parts = [local]
        for node, answer in zip(peers, answers, strict=True):
            part = answer.get(local.bucket)
            if part is None or part.is_sending != local.is_sending:
                blocker = (
                    f"{node.node_id} does not report its changes, so they are not counted: "
                    "wait for it, or start, upgrade or remove it."
                )
                part = BucketReport(bucket="", other_bucket="", blocker=blocker)
            parts.append(part)
        total = replace(
            local,
            is_held=all(part.is_held for part in parts),
            waiting=sum(part.waiting for part in parts),
            waiting_bytes=sum(part.waiting_bytes for part in parts),
            waiting_seconds=max(part.waiting_seconds for part in parts),
            changes_per_minute=sum(part.changes_per_minute for part in parts),
            arriving=sum(part.arriving for part in parts),
            blocker=max(part.blocker for part in parts),
        )
        reports[local.bucket] = _with_job_status(_with_rule_details(total, region), region)
    return dict(_former_owner_reports(region)) | reports


def _former_owner_reports(region: str) -> Iterator[tuple[str, BucketReport]]:
    """Yield reports of the copied buckets whose names have passed to other accounts."""
    rules = BucketReplicationConfig.objects.filter(region__name=region, is_enabled=True)
    for rule in rules.exclude(pk__in=main_sites.rules_to(region)):
        report = BucketReport(
            bucket=rule.bucket, other_bucket=rule.destination_bucket or rule.bucket
        )
        yield rule.bucket, _as_deleted(report)


def _as_deleted(report: BucketReport) -> BucketReport:
    """Return the report of a deleted bucket; it must not block an earlier release either."""
    unfit = f"The bucket {report.bucket} was deleted in {settings.RS3GW_REGION}."
    return replace(report, is_deleted=True, is_sending=False, unfit=unfit, blocker="")


def _with_rule_details(report: BucketReport, region: str) -> BucketReport:
    local, bucket = settings.RS3GW_REGION, storage.find_bucket(report.bucket)
    if bucket is None:
        return replace(_as_deleted(report), unfit=f"{local} has no bucket {report.bucket}.")
    enabled = [rule for rule in selectors.rules_of(bucket.name) if rule.is_enabled]
    rules = [rule for rule in enabled if rule.region == region]
    notes = list(_rule_caveats(rules, enabled))
    if rules and bucket_writes.get_bucket_setting(bucket, "lifecycle"):
        notes.append(
            f"The lifecycle rules in {local} are not copied, and do not run while writes are held "
            "there."
        )
    unfit = ""
    if any(rule.renames or body_steps(rule) for rule in rules):
        unfit = f"A rule in {local} changes keys or bytes, so it cannot be reversed."
    elif bucket.writes_held_for not in ("", region):
        unfit = f"Its main site is {bucket.writes_held_for}."
    elif bucket.name in selectors.importing_buckets():
        unfit = f"The bucket is still being imported into {local}."
    report = replace(
        report,
        owner=bucket.owner,
        unfit=unfit,
        notes=tuple(notes),
        delete_markers=all(rule.delete_markers for rule in rules),
        version_deletes=all(rule.version_deletes for rule in rules),
        encryption=any(rule.encryption for rule in rules),
        read_through=any(rule.read_through for rule in rules),
        rpo_seconds=max((rule.rpo_seconds for rule in rules), default=0),
    )
    decided = main_sites.find(region, bucket.name)
    if not rules and decided and decided.current_main == local:
        blocker = f"No enabled rule copies {bucket.name} from {local} to {region}: add one."
        return replace(report, blocker=blocker)
    return report


def _rule_caveats(rules: Sequence[Rule], enabled: Sequence[Rule]) -> Iterator[str]:
    if not rules:
        return
    local = settings.RS3GW_REGION
    if all(rule.filter != ReplicationFilter() for rule in rules):
        yield f"Only objects that match a filter are copied from {local}, and counted here."
    if since_hlc := min(rule.since_hlc for rule in rules):
        since = clock.from_ms(hlc.physical_ms(since_hlc))
        yield f"Writes in {local} before {since:%Y-%m-%d %H:%M} UTC are not copied."
    if not all(rule.delete_markers and rule.version_deletes for rule in rules):
        yield f"Some deletes are not copied from {local}."
    if any(rule not in rules and not rule.forwards for rule in enabled):
        yield f"A rule from {local} to a third region does not forward the writes of other regions."


def _with_job_status(report: BucketReport, region: str) -> BucketReport:
    jobs = CopyJob.objects.filter(region=region, bucket__in=["", report.bucket])
    copies = jobs.filter(kind__in=[CopyKind.BACKFILL, CopyKind.RESYNC], is_dry_run=False)
    rules = [rule for rule in selectors.rules_of(report.bucket) if rule.region == region]
    has_job = not all(map(job_owners.is_of_former_owner, copies.filter(state__in=OPEN_STATES)))
    is_copying = has_job or any(map(is_relocating_copies, rules))
    report = replace(report, is_copying=report.is_sending and is_copying)
    job = jobs.filter(kind=CopyKind.RESYNC, bucket=report.bucket).first()
    if job is None or job_owners.is_of_former_owner(job):
        return report
    placed_at = clock.from_ms(max((rule.places_since_ms for rule in rules), default=0))
    if job.state == JobState.DONE and job.finished_at and job.finished_at < placed_at:
        # It has compared the bucket with a former destination, or by another filter.
        return report
    return replace(
        report,
        compared=job.state,
        compared_for=job.options.get("failover", 0),
        compared_ms=int(1000 * job.started_at.timestamp()),
        differing=job.differing,
        left=job.left,
        sample=tuple(one["key"] for one in job.sample),
    )


def start_comparison(region: str, report: BucketReport, author: str, *, for_ms: int = 0) -> None:
    """Start comparing a bucket with its copy; for a fail-over, also send missing objects."""
    if report.is_sending and not report.blocker and (for_ms or report.compared not in OPEN_STATES):
        order = JobSpec(
            kind=CopyKind.RESYNC,
            region=region,
            bucket=report.bucket,
            options={"failover": for_ms},
            is_dry_run=not for_ms,
        )
        controls.start(order, "comparison for a fail-over", author=author, restart=True)
