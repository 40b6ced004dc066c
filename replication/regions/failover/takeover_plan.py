"""Shows the main region of each common bucket, and what a fail-over to this region would lose."""

import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from django.conf import settings
from django.db.models import Count, QuerySet

from replication.models import DeleteHold, HoldState, JobState, SiteReport
from replication.regions.agreed import mirror_terms, pairing_keys
from replication.regions.agreed.mirror_terms import Mirror
from replication.regions.core.drill_names import DRILL_PREFIX
from replication.regions.core.shares import Share
from replication.regions.failover import (
    bucket_inventory,
    lag_reports,
    main_sites,
    mirror_reports,
    missing_copies,
    report_exchange,
)
from replication.regions.failover.bucket_inventory import Inventory
from replication.regions.failover.core import (
    NAMES_MAX,
    BucketReport,
    Decision,
    Phase,
    RegionSummary,
    is_mirror_name,
)
from replication.regions.standby import held_changes
from replication.regions.sync_status import remote_copies
from replication.repair.healing import body_health, unreadable_bodies
from rs3gw.common import clock, json_codec
from rs3gw.common.crypto import named_keys
from rs3gw.common.units import format_bytes, format_duration
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket, ConflictRecord

FRESH_SECONDS = 30.0
NAMES_SHOWN = 10
_STEPS = {
    Phase.COMPARING: "Moving to {main}: {old} compares the copies and still takes writes.",
    Phase.HOLDING: "Moving to {main}: {old} refuses writes and sends its last changes.",
    Phase.DRAINED: "Moving to {main}: {old} has sent everything and waits for it to take over.",
    Phase.CANCELLED: "The fail-over to {main} was cancelled. {note}",
    Phase.SWITCHED: (
        "{main} is the main region. {old} has not confirmed yet that it is the standby and has "
        "sent all its changes."
    ),
    Phase.DONE: "{main} is the main region, and {old} refuses writes.",
}
_BOTH_WRITE = "{main} is the main region. Both regions take writes."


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
    """A bucket that two regions have in common, or the totals of their mirror."""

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
    is_mirrored: bool = False
    is_partial_here: bool = False
    is_partial_there: bool = False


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
    mirror: FailoverBucket | None
    absent_buckets: Sequence[str]
    absent_count: int
    buckets_without_remote_copy: Sequence[str]
    conflicts: Sequence[str]
    other_page_url: str

    @property
    def outside(self) -> list[FailoverBucket]:
        """The buckets that are not part of the mirror."""
        return [row for row in self.buckets if not row.is_mirrored]

    @property
    def units(self) -> list[FailoverBucket]:
        """The mirror and the buckets outside it: each has a main region of its own."""
        return [self.mirror, *self.outside] if self.mirror else self.outside

    @property
    def is_under_way(self) -> bool:
        return any(row.decision and row.decision.is_under_way for row in self.units)

    @property
    def can_release(self) -> bool:
        return any(row.main_site for row in self.outside)

    @property
    def can_hand_over(self) -> bool:
        is_due = any(not row.unfit and row.main_site != self.other_region for row in self.units)
        return is_due and self.is_reachable and not self.is_under_way

    @property
    def movable(self) -> list[FailoverBucket]:
        """The mirror and the buckets that a fail-over to this region would move.

        A region that is cut off may have made itself the main region, so then this is all of them.
        """
        done = settings.RS3GW_REGION if self.is_reachable else None
        return [row for row in self.units if not row.unfit and row.main_site != done]


def describe_status(decision: Decision | None, region: str) -> str:
    if decision is None or not decision.main:
        return "No main region: both regions take writes."
    is_complete = decision.phase is Phase.SWITCHED and not decision.is_forced
    phase = Phase.DONE if is_complete else decision.phase
    mirror = mirror_terms.active_mirror_with(region) if decision.is_of_mirror else None
    return _describe_phase(phase, decision.main, region, mirror, decision.note)


def _describe_phase(
    phase: Phase, main: str, region: str, mirror: Mirror | None, note: str = ""
) -> str:
    both_write = phase is Phase.DONE and mirror and mirror.writes == mirror_terms.WRITES_BOTH
    old = settings.RS3GW_REGION if main == region else region
    return (_BOTH_WRITE if both_write else _STEPS[phase]).format(main=main, old=old, note=note)


def last_report(region: str) -> tuple[SiteReport, list[BucketReport]]:
    site_report = SiteReport.objects.filter(region=region).first() or SiteReport()
    site_report = report_exchange.LIVE_REPORTS.current(site_report)
    return site_report, [json_codec.decode(BucketReport, one) for one in site_report.buckets]


def build_plan(region: str, buckets: Sequence[str] = (), *, asks: bool = True) -> FailoverPlan:
    """Return the plan for some or all common buckets; with `asks`, fetch a new report first."""
    if asks:
        report_exchange.exchange_reports(region)
    last, reported = last_report(region)
    age_seconds = max(0.0, clock.now() - last.heard_at.timestamp()) if last.heard_at else 0.0
    is_reachable = bool(last.heard_at) and not last.error and age_seconds < FRESH_SECONDS
    report_age_seconds = 0.0 if is_reachable else age_seconds
    ours, inventory = lag_reports.region_reports(region), bucket_inventory.get_inventory(region)
    reported = reported if is_reachable else [_without_advice(one, region) for one in reported]
    summary = json_codec.decode(RegionSummary, last.summary or {})
    rows, shown, unreturned = [], [], report_exchange.counts_missing_at_source(region)
    for here, there in _paired_reports(
        {name: one for name, one in ours.items() if _is_outside_mirror(one, name, inventory)},
        [one for one in reported if _is_outside_mirror(one, one.other_bucket, inventory)],
    ):
        name = here.bucket
        if name not in buckets if buckets else name.startswith(DRILL_PREFIX):
            continue
        row = _bucket_row(region, here, there, report_age_seconds)
        is_copied = any(one.is_sending or one.is_deleted for one in (here, there))
        if is_copied or row.main_site or row.is_held:
            rows.append(row)
            shown.append(there)
    whole, mirrored = _mirror_rows(inventory, ours, reported, report_age_seconds)
    shown += [one for one in reported if whole and one.bucket == whole.bucket]
    loss = f"This node has no report from {region}, so it cannot tell what would be lost."
    if last.heard_at:
        units = [whole, *rows] if whole else rows
        loss = _describe_loss(region, units, shown, None if is_reachable else age_seconds)
    loss = " ".join([loss, *_uncounted_losses(rows, () if is_reachable else shown)])
    absent, absent_count = _remote_only_buckets(summary, ours, inventory, is_reachable=is_reachable)
    if absent_count:
        loss += " " + _describe_missing_buckets(region, absent, absent_count, summary.bucket_count)
    received = {one.other_bucket for one in reported if one.is_sending} - inventory.refused.keys()
    only_here = [name for name in inventory.absent if name not in received]
    notes = list(_plan_notes(region, rows, summary, has_mirror=whole is not None))
    if only_here:
        notes.append(
            _describe_missing_buckets(region, only_here, len(only_here), inventory.count, ours=True)
        )
    rows = [_add_copy_only_writes(row, region, unreturned, summary.unreturned) for row in rows]
    lost, copies = unreadable_bodies.bucket_names(), remote_copies.summary(region)
    rows = [_add_unreadable(row, lost & {row.bucket}) for row in rows]
    whole = whole and _add_unreadable(whole, lost & inventory.mirrored.keys())
    rows += [row for row in mirrored if not buckets or row.bucket in buckets]
    is_link = summary.admin_url.startswith(("http://", "https://"))
    return FailoverPlan(
        other_region=region,
        is_reachable=is_reachable,
        heard_at=last.heard_at,
        problem=last.error,
        loss=loss,
        notes=notes,
        buckets=sorted(rows, key=lambda row: row.bucket),
        mirror=whole,
        absent_buckets=absent,
        absent_count=absent_count,
        buckets_without_remote_copy=sorted({*only_here, *copies.lacking, *copies.under_way}),
        conflicts=mirror_reports.split_brain_warnings(),
        other_page_url=f"{summary.admin_url}failover/" if is_link else "",
    )


def _uncounted_losses(
    rows: Sequence[FailoverBucket], outdated: Sequence[BucketReport]
) -> Iterator[str]:
    if any(one.is_copying or one.blocker for one in outdated):
        yield "That report may be incomplete, so this region may lack older objects too."
    if partial := [row.bucket for row in rows if row.is_partial_here]:
        yield missing_copies.describe_partial(partial, settings.RS3GW_REGION)


def _without_advice(report: BucketReport, region: str) -> BucketReport:
    """Leave out what to do about a blocker: nobody can do it in a region that does not answer."""
    said = f"{report.blocker_fact}." if report.blocker_fact else report.blocker
    return replace(report, blocker=f"{region} last reported: {said}") if said else report


def _add_unreadable(row: FailoverBucket, names: set[str]) -> FailoverBucket:
    if row.blocker or row.main_site == settings.RS3GW_REGION:
        return row
    return replace(row, blocker=missing_copies.describe_unreadable(names))


def _add_copy_only_writes(
    row: FailoverBucket, region: str, ours: Mapping[str, int], theirs: Mapping[str, int]
) -> FailoverBucket:
    """Add the writes that exist only in a copy to what its source lacks."""
    here, there = ours.get(row.bucket, 0), theirs.get(row.other_bucket, 0)
    notes = [
        f"Writes that exist only in the copy in {name}, because no rule sends them back: {count:,}."
        for name, count in ((settings.RS3GW_REGION, here), (region, there))
        if count
    ]
    return replace(
        row,
        missing_changes=row.missing_changes + there,
        unsent_changes=row.unsent_changes + here,
        notes=[*row.notes, *notes],
    )


def _is_outside_mirror(report: BucketReport, name: str, inventory: Inventory) -> bool:
    return not (report.is_mirrored or is_mirror_name(name) or name in inventory.mirrored)


def _held_deletes(region: str) -> QuerySet[DeleteHold]:
    held = DeleteHold.objects.filter(region=region, state=HoldState.HELD, is_outgoing=False)
    return held.exclude(node_id="")


def _notes_on_held_deletes(region: str) -> Iterator[str]:
    if count := sum(_held_deletes(region).values_list("held", flat=True)):
        yield (
            f"Deletes from {region} are held here ({count:,}). Their objects will be back after "
            "a fail-over, unless you release the deletes first."
        )
    changes = [one for one in held_changes.awaiting_approval() if one.region == region]
    if names := [one.bucket for one in changes if one.kind == held_changes.DELETION]:
        yield (
            f"Deleted buckets, such as {names[0]}, will be back after a fail-over, unless you "
            "approve their deletion first."
        )


def _plan_notes(
    region: str, rows: Sequence[FailoverBucket], summary: RegionSummary, *, has_mirror: bool
) -> Iterator[str]:
    if left_out := [row.bucket for row in rows if row.is_left_out or (has_mirror and row.unfit)]:
        yield f"A fail-over leaves out: {', '.join(left_out)}."
    if partial := [row.bucket for row in rows if row.is_partial_there]:
        yield missing_copies.describe_partial(partial, region)
    yield from _notes_on_held_deletes(region)
    if body_health.has_objects_at_risk():
        yield (
            "This region has lost copies of some objects, which may be unreadable after a "
            "fail-over. Its overview lists them, and shows the repair."
        )
    if named_keys.exist() and (keys := sorted(named_keys.service().recent_problems())):
        yield f"This node cannot use these encryption keys: {', '.join(keys[:NAMES_SHOWN])}."
    shares = pairing_keys.agreed_shares(region)
    if Share.USERS not in shares:
        yield "The regions do not share users: applications need access keys in both."
    if Share.PEOPLE not in shares:
        yield "The regions do not share people: each admin and operator needs a login in both."
    if summary.not_needed_count:
        yield (
            f'Buckets of {region} that are marked "needs no copy" would be absent here too: '
            f"{summary.not_needed_count:,}."
        )
    if others := " and ".join(summary.other_standbys):
        yield (
            f"{region} is also mirrored to {others}. Let only one standby take over: they learn "
            f"of each other through {region}, and get each other's writes only through it."
        )


def _remote_only_buckets(
    summary: RegionSummary,
    ours: Mapping[str, BucketReport],
    inventory: Inventory,
    *,
    is_reachable: bool,
) -> tuple[list[str], int]:
    """Return names and number of the other region's buckets that a fail-over does not bring."""
    sent = {one.other_bucket for one in ours.values() if one.is_sending and not one.blocker}
    names = [name for name in summary.absent if name not in sent]
    count = summary.absent_count - (len(summary.absent) - len(names))
    # A planned fail-over waits for the buckets that are on their way.
    late = [] if is_reachable else [n for n in summary.copying if n not in inventory.mirrored]
    return sorted([*names, *late])[:NAMES_MAX], count + len(late)


def _describe_missing_buckets(
    region: str, names: Sequence[str], count: int, total: int, *, ours: bool = False
) -> str:
    owner, other = (settings.RS3GW_REGION, region) if ours else (region, settings.RS3GW_REGION)
    listed = ", ".join(names[:NAMES_SHOWN])
    more = f" and {count - NAMES_SHOWN:,} more" if count > NAMES_SHOWN else ""
    return (
        f"{count:,} of {total:,} buckets of {owner} {'has' if count == 1 else 'have'} no copy in "
        f"{other}, and would be absent after a fail-over to it: {listed}{more}."
    )


def _mirror_rows(
    inventory: Inventory,
    ours: Mapping[str, BucketReport],
    reported: Sequence[BucketReport],
    report_age_seconds: float,
) -> tuple[FailoverBucket | None, list[FailoverBucket]]:
    """Return the row of the whole mirror, and those of its buckets."""
    mirror = inventory.mirror
    if mirror is None:
        return None, []
    region, name = mirror.region, mirror_terms.decision_name(mirror)
    decision, main = main_sites.mirror_decision(mirror), mirror_terms.main_region(mirror)
    theirs = {one.bucket: one for one in reported}
    idle = BucketReport(bucket=name, other_bucket=name)
    missing = replace(idle, blocker=f"{region} does not report this mirror. Check it there.")
    status = _describe_phase(Phase.DONE, main, region, mirror)
    conflicts = Counter[str]()
    if decision:
        status = describe_status(decision, region)
        records = ConflictRecord.objects.filter(detected_at__gte=clock.from_ms(decision.at_ms))
        conflicts.update(dict(records.values_list("bucket__name").annotate(Count("pk")).order_by()))
    is_standby = main == region and mirror.writes != mirror_terms.WRITES_BOTH
    here, there = ours.get(name, idle), theirs.get(name, missing)
    whole = replace(
        _row_from_reports(region, here, there, report_age_seconds),
        main_site=main,
        is_held=is_standby or bool(decision and decision.next_main == region),
        conflicts=sum(count for one, count in conflicts.items() if one in inventory.mirrored),
        status=status,
        decision=decision,
        is_mirrored=True,
    )
    quiet = _row_from_reports(region, idle, idle, report_age_seconds)
    rows = [
        replace(
            _row_from_reports(
                region, ours.get(one, idle), theirs.get(one, idle), report_age_seconds
            )
            if one in ours or one in theirs
            else quiet,
            bucket=one,
            other_bucket=one,
            main_site=main,
            is_held=bool(bucket.writes_held_for),
            conflicts=conflicts[one],
            status=status,
            decision=decision,
            is_mirrored=True,
        )
        for one, bucket in inventory.mirrored.items()
    ]
    return whole, rows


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
    name = here.bucket
    bucket, decision = selectors.find_bucket(name), main_sites.find_decision(region, name)
    unfit = here.unfit or there.unfit
    why_left_out = _exclusion_reason(region, bucket, here, there)
    is_complete = there.is_sending and not (there.waiting or there.is_copying or there.blocker)
    if bucket is None or why_left_out:
        unfit = why_left_out
    elif not (decision or is_complete or report_exchange.is_replicated_with(region, name)):
        unfit = f"No data for this bucket has arrived from {region} yet."
    elif bucket.writes_held_for not in ("", region):
        unfit = f"Its main region is {bucket.writes_held_for}."
    row = _row_from_reports(region, here, there, report_age_seconds)
    notes = list(row.notes)
    if _held_deletes(region).filter(bucket=name).exists():
        notes.append(f"Deletes from {region} wait for approval here.")
    conflicts = 0
    if decision and bucket:
        since = clock.from_ms(decision.at_ms)
        conflicts = ConflictRecord.objects.filter(bucket=bucket, detected_at__gte=since).count()
    return replace(
        row,
        main_site=decision.current_main if decision else "",
        is_held=bool(bucket and bucket.writes_held_for),
        conflicts=conflicts,
        status=describe_status(decision, region),
        unfit=unfit,
        is_left_out=bool(why_left_out),
        notes=notes,
        decision=decision,
    )


def _row_from_reports(
    region: str, here: BucketReport, there: BucketReport, report_age_seconds: float
) -> FailoverBucket:
    """Return a row that has only what the two reports say."""
    notes = list(there.notes)
    for one in (there, here):
        if one.compared == JobState.RUNNING:
            notes.append(f"The comparison is {one.compared_percent} % done.")
    if there.is_copying:
        notes.append("A job may still have older objects to copy. They are not counted.")
    return FailoverBucket(
        bucket=here.bucket,
        other_bucket=there.bucket,
        main_site="",
        is_held=False,
        missing_changes=there.waiting,
        missing_bytes=there.waiting_bytes,
        seconds_at_risk=round(there.waiting_seconds + report_age_seconds, 1),
        estimated_changes=math.ceil(there.changes_per_minute * report_age_seconds / 60),
        unsent_changes=here.waiting,
        is_partial_here=there.is_partial,
        is_partial_there=here.is_partial,
        conflicts=0,
        status="",
        unfit="",
        is_left_out=False,
        blocker=there.blocker or there.missing,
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
            for writer, report in ((region, there), (settings.RS3GW_REGION, here))
            if report.compared
        ],
        decision=None,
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
    region: str,
    rows: Sequence[FailoverBucket],
    reports: Sequence[BucketReport],
    report_age_seconds: float | None,
) -> str:
    changes = sum(row.missing_changes for row in rows)
    size = format_bytes(sum(row.missing_bytes for row in rows))
    missing = f"{changes:,} change{'' if changes == 1 else 's'} ({size})"
    if settings_count := max((one.waiting_settings for one in reports), default=0):
        noun = "change" if settings_count == 1 else "changes"
        of_settings = f"{settings_count:,} {noun} of users, keys or settings"
        missing = f"{missing} and {of_settings}" if changes else of_settings
    if report_age_seconds is None:
        backlog = missing if changes or settings_count else "nothing"
        return (
            f"{region} has {backlog} left to send. A planned fail-over loses no write that a rule "
            "copies."
        )
    at_risk = max((row.seconds_at_risk for row in rows), default=report_age_seconds)
    return (
        f"The writes of the last {format_duration(at_risk)} in {region} may be missing here. "
        f"At its last report, it had {missing} left to send. "
        "What it has accepted since cannot be known; at its last rate, the estimate is "
        f"{sum(row.estimated_changes for row in rows):,} more."
    )
