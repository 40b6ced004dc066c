"""Shows the main site of each common bucket, and what a fail-over to this region would lose."""

import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from django.conf import settings

from replication.models import DeleteHold, HoldState, SiteReport
from replication.regions import pairing_keys
from replication.regions.core.drill_names import DRILL_PREFIX
from replication.regions.core.shares import Share
from replication.regions.failover import lag_reports, main_sites, report_exchange
from replication.regions.failover.core import BucketReport, Decision, Phase, parse
from rs3gw.common import clock
from rs3gw.common.units import format_bytes, format_duration
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket, ConflictRecord

FRESH_SECONDS = 30.0
_STEPS = {
    Phase.COMPARING: "Moving to {main}: {old} compares the copies and still takes writes.",
    Phase.HOLDING: "Moving to {main}: {old} holds writes and sends its last changes.",
    Phase.DRAINED: (
        "Moving to {main}: {old} has sent everything and waits for the new main site to take over."
    ),
    Phase.CANCELLED: "The fail-over to {main} was cancelled. {note}",
    Phase.SWITCHED: (
        "{main} is the main site. {old} has not confirmed yet that it holds writes and has sent "
        "all its changes."
    ),
    Phase.DONE: "{main} is the main site, and {old} holds writes.",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class CopyDifferences:
    """The last comparison of one region's writes with their copies in the other."""

    written_in: str
    state: str
    started_at: datetime
    found: int
    left: int
    sample: Sequence[str]

    def __str__(self) -> str:
        return (
            f"Comparison of the writes of {self.written_in}, {self.started_at:%Y-%m-%d %H:%M} UTC "
            f"({self.state}): {self.left:,} different, {self.found - self.left:,} repaired."
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class FailoverBucket:
    """A bucket that two regions have in common."""

    bucket: str
    other_bucket: str
    main_site: str
    is_held: bool
    missing_changes: int
    missing_bytes: int
    seconds_at_risk: float
    estimated_changes: int
    unsent_changes: int
    conflicts: int
    status: str
    unfit: str
    is_left_out: bool
    blocker: str
    notes: Sequence[str]
    differences: Sequence[CopyDifferences]
    decision: Decision | None


@dataclass(frozen=True, slots=True, kw_only=True)
class FailoverPlan:
    """The fail-over status between this region and another one."""

    other_region: str
    is_reachable: bool
    heard_at: datetime | None
    problem: str
    loss: str
    notes: Sequence[str]
    buckets: Sequence[FailoverBucket]

    @property
    def is_under_way(self) -> bool:
        return any(row.decision and row.decision.is_under_way for row in self.buckets)

    @property
    def has_main_site(self) -> bool:
        return any(row.main_site for row in self.buckets)

    @property
    def movable(self) -> list[FailoverBucket]:
        """The buckets that a fail-over to this region would move.

        A region that is cut off may have made itself the main site, so then this is all of them.
        """
        done = settings.RS3GW_REGION if self.is_reachable else None
        return [row for row in self.buckets if not row.unfit and row.main_site != done]


def describe_status(decision: Decision | None, region: str) -> str:
    if decision is None or not decision.main:
        return "No main site: both regions take writes."
    old = settings.RS3GW_REGION if decision.main == region else region
    is_complete = decision.phase is Phase.SWITCHED and not decision.is_forced
    text = _STEPS[Phase.DONE if is_complete else decision.phase]
    return text.format(main=decision.main, old=old, note=decision.note)


def last_report(region: str) -> tuple[SiteReport, list[BucketReport]]:
    site_report = SiteReport.objects.filter(region=region).first() or SiteReport()
    return site_report, [parse(BucketReport, one) for one in site_report.buckets]


def build_plan(region: str, buckets: Sequence[str] = (), *, asks: bool = True) -> FailoverPlan:
    """Return the plan for some or all common buckets; with `asks`, fetch a new report first."""
    if asks:
        report_exchange.exchange_reports(region)
    last, reported = last_report(region)
    age_seconds = max(0.0, clock.now() - last.heard_at.timestamp()) if last.heard_at else 0.0
    is_reachable = bool(last.heard_at) and not last.error and age_seconds < FRESH_SECONDS
    rows, theirs = [], {}
    for here, there in _paired_reports(lag_reports.region_reports(region), reported):
        name = here.bucket
        if name not in buckets if buckets else name.startswith(DRILL_PREFIX):
            continue
        theirs[name] = there
        row = _bucket_row(region, here, there, 0.0 if is_reachable else age_seconds)
        is_copied = any(one.is_sending or one.is_deleted for one in (here, there))
        if is_copied or row.main_site or row.is_held:
            rows.append(row)
    notes = []
    if left_out := [row.bucket for row in rows if row.is_left_out]:
        notes.append(f"A fail-over leaves out: {', '.join(left_out)}.")
    if Share.USERS not in pairing_keys.agreed_shares(region):
        notes.append("The regions do not share users: applications need access keys in both.")
    loss = f"This node has no report from {region}, so it cannot tell what would be lost."
    if last.heard_at:
        loss = _describe_loss(region, rows, None if is_reachable else age_seconds)
    shown = [theirs[row.bucket] for row in rows]
    if not is_reachable and any(one.is_copying or one.blocker for one in shown):
        loss += (
            " That report may be incomplete, and older objects may be missing too: see each bucket."
        )
    return FailoverPlan(
        other_region=region,
        is_reachable=is_reachable,
        heard_at=last.heard_at,
        problem=last.error,
        loss=loss,
        notes=notes,
        buckets=rows,
    )


def _paired_reports(
    ours: Mapping[str, BucketReport], reported: Sequence[BucketReport]
) -> Iterator[tuple[BucketReport, BucketReport]]:
    """Yield both regions' reports of each bucket, by its name here."""
    # Another bucket may be copied to where a deleted one was; its report counts then.
    theirs = {one.other_bucket: one for one in sorted(reported, key=lambda r: not r.has_no_bucket)}
    sources = Counter(one.other_bucket for one in reported if not one.has_no_bucket)
    targets = Counter(one.other_bucket for one in ours.values() if not one.has_no_bucket)
    for name in sorted({*ours, *theirs}):
        here = ours.get(name) or BucketReport(bucket=name, other_bucket=theirs[name].bucket)
        there = theirs.get(name)
        if there is None or (there.has_no_bucket and here.other_bucket != there.bucket):
            there = BucketReport(bucket=here.other_bucket, other_bucket=name)
        if here.is_deleted and there.is_sending and selectors.find_bucket(name):
            # The new owner's bucket is a copy of one there.
            here = BucketReport(bucket=name, other_bucket=there.bucket)
        is_ambiguous = sources[name] > 1 or targets[there.bucket] > 1
        if not here.is_deleted and (is_ambiguous or here.other_bucket != there.bucket):
            here = replace(here, unfit="Rules connect this bucket with more than one other bucket.")
        yield here, there


def _bucket_row(
    region: str, here: BucketReport, there: BucketReport, report_age_seconds: float
) -> FailoverBucket:
    local, name = settings.RS3GW_REGION, here.bucket
    bucket, decision = selectors.find_bucket(name), main_sites.find(region, name)
    unfit = here.unfit or there.unfit
    why_left_out = _exclusion_reason(region, bucket, here, there)
    is_complete = there.is_sending and not (there.waiting or there.is_copying or there.blocker)
    if bucket is None or why_left_out:
        unfit = why_left_out
    elif not (decision or is_complete or report_exchange.is_common_bucket(region, name)):
        unfit = f"No data for this bucket has arrived from {region} yet."
    elif bucket.writes_held_for not in ("", region):
        unfit = f"Its main site is {bucket.writes_held_for}."
    notes = list(there.notes)
    if there.is_copying:
        notes.append("A job may still have older objects to copy. They are not counted.")
    if DeleteHold.objects.filter(bucket=name, region=region, state=HoldState.HELD).exists():
        notes.append(f"Deletes from {region} wait for approval here.")
    conflicts = 0
    if decision and bucket:
        since = clock.from_ms(decision.at_ms)
        conflicts = ConflictRecord.objects.filter(bucket=bucket, detected_at__gte=since).count()
    return FailoverBucket(
        bucket=name,
        other_bucket=there.bucket,
        main_site=decision.current_main if decision else "",
        is_held=bool(bucket and bucket.writes_held_for),
        missing_changes=there.waiting,
        missing_bytes=there.waiting_bytes,
        seconds_at_risk=round(there.waiting_seconds + report_age_seconds, 1),
        estimated_changes=math.ceil(there.changes_per_minute * report_age_seconds / 60),
        unsent_changes=here.waiting,
        conflicts=conflicts,
        status=describe_status(decision, region),
        unfit=unfit,
        is_left_out=bool(why_left_out),
        blocker=there.blocker,
        notes=notes,
        differences=[
            CopyDifferences(
                written_in=writer,
                state=report.compared,
                started_at=clock.from_ms(min(report.compared_ms, clock.now_ms())),
                found=report.differing,
                left=report.left,
                sample=report.sample,
            )
            for writer, report in ((region, there), (local, here))
            if report.compared
        ],
        decision=decision,
    )


def _exclusion_reason(
    region: str, bucket: Bucket | None, here: BucketReport, there: BucketReport
) -> str:
    """Return why the regions no longer have a bucket in common; "" if they have."""
    if bucket is None:
        return f"{settings.RS3GW_REGION} has no bucket {here.bucket}."
    if here.is_deleted or there.has_no_bucket:
        return here.unfit if here.is_deleted else there.unfit
    if there.owner not in ("", bucket.owner):
        return f"The bucket has a different owner in {region}, so it is not a copy."
    return ""


def _describe_loss(
    region: str, rows: Sequence[FailoverBucket], report_age_seconds: float | None
) -> str:
    changes = sum(row.missing_changes for row in rows)
    size = format_bytes(sum(row.missing_bytes for row in rows))
    missing = f"{changes:,} change{'' if changes == 1 else 's'} ({size})"
    if report_age_seconds is None:
        return f"{region} answers, and has {missing} left to send. A planned fail-over loses none."
    at_risk = max((row.seconds_at_risk for row in rows), default=report_age_seconds)
    return (
        f"The writes of the last {format_duration(at_risk)} in {region} may be missing here. "
        f"At its last report, {format_duration(report_age_seconds)} ago, it had {missing} left to "
        "send. What it has accepted since cannot be known; at its last rate, the estimate is "
        f"{sum(row.estimated_changes for row in rows):,} more."
    )
