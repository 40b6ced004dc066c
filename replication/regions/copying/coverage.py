"""Decides whether the existing objects of a rule are at its destination.

A paired region must have counted them, and must not have reported a loss since. An S3 endpoint
gives no receipts, so its jobs alone decide.

Saving a rule with another destination restarts its copy job. Only that job, and comparisons that
began after it, have checked the current destination.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from functools import cached_property

from django.conf import settings
from django.db.models import Q, QuerySet, Sum

from replication.core.index_digest import Cause
from replication.core.rules import Rule
from replication.log.status import rule_index
from replication.log.status.selectors import buckets_lacking_imported_objects
from replication.models import (
    OPEN_STATES,
    BucketReplicationConfig,
    CopyJob,
    CopyKind,
    DestinationKind,
    JobState,
    Lane,
    LaneState,
)
from replication.models.jobs import FIRST_PASS
from replication.regions.agreed import mirror_notices, mirror_terms, receipts
from replication.regions.agreed.bucket_reads import bucket_marks
from replication.regions.agreed.mirror_notices import Kind
from replication.regions.copying.copy_removal import former_rules
from replication.regions.copying.receipt_tally import RECOUNT
from replication.regions.core.receipt_values import Receipt, Statement
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.prepared_query import prepared, prepared_for_arguments
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES, find_bucket

_KINDS = (CopyKind.BACKFILL, CopyKind.RESYNC, CopyKind.VERIFY, CopyKind.LEAVE)
# Jobs that were stored up to 807d75d1 may have the first of these causes.
_NOT_SENT = frozenset({"in_former_destination", Cause.REFUSED})
_stopped_regions = prepared(
    Lane.objects.filter(
        destination_kind=DestinationKind.REGION, state=LaneState.RESYNC
    ).values_list("destination", flat=True)
)
_served_buckets = prepared(
    Bucket.objects.filter(state__in=SERVED_STATES)
    .order_by()
    .values_list("name", "incarnation", "owner")
)


class Coverage(Enum):
    COMPLETE = auto()
    # A job has gone through the bucket, and could not send some objects.
    WITH_GAPS = auto()
    NOT_COPIED = auto()
    # The region reports that it no longer has the bucket, or cannot read some of its objects.
    LOST = auto()


@dataclass(frozen=True, slots=True)
class RuleReceipt:
    """A rule with its bucket and last receipt, and whether that is still valid."""

    rule: Rule
    incarnation: str
    owner: str
    receipt: Receipt
    is_valid: bool


@dataclass(frozen=True)
class StoredReceipts:
    """The enabled rules that need a receipt, and the names of the other receipts."""

    by_rule: Mapping[str, RuleReceipt]
    unused: frozenset[str] = frozenset()

    @cached_property
    def regions(self) -> set[str]:
        return {one.rule.region for one in self.by_rule.values()}

    @cached_property
    def are_all_equal(self) -> bool:
        return all(one.is_valid and not one.receipt.differing for one in self.by_rule.values())


def _read_stored_receipts() -> StoredReceipts:
    regions = receipts.counting_regions()
    if not regions:
        return StoredReceipts({})
    stored, by_rule = receipts.RECEIPTS.read_all(), {}
    with_rules = rule_index.enabled_rules()
    buckets = _served_buckets() if with_rules else []
    for region in (name for name in regions if name in with_rules):
        receiver, rules = receipts.receiver_id(region), rule_index.rules_to_region(region).by_bucket
        for name, incarnation, owner in buckets if rules else ():
            for rule in (one for one in rules.get(name, ()) if one.owner in ("", owner)):
                receipt = stored.get(rule.name) or Receipt()
                is_valid = receipt.basis == receipts.basis_of(rule, incarnation, receiver)
                by_rule[rule.name] = RuleReceipt(rule, str(incarnation), owner, receipt, is_valid)
    return StoredReceipts(by_rule, frozenset(stored.keys() - by_rule.keys()))


stored_receipts = cached_while_quiet(_read_stored_receipts, marks=bucket_marks)


def has_valid_receipts(region: str) -> bool:
    known = stored_receipts().by_rule.values()
    return any(one.is_valid and one.rule.region == region for one in known)


def incomplete_rules() -> list[tuple[Rule, Coverage]]:
    """Return the enabled rules whose coverage is not complete."""
    found = {rule.name: (rule, covered) for rule, covered in _incomplete_by_jobs()}
    stored = stored_receipts()
    regions = stored.regions
    statements = {name: receipts.current_statement(name) or Statement() for name in regions}
    behind = set(filter(is_mirror_behind, regions))
    stopped = set(_stopped_regions()) if regions else set()
    is_all_there = not any(one.absent or one.unreadable for one in statements.values())
    if stored.are_all_equal and is_all_there and not (found or behind or stopped):
        return []
    for name, one in stored.by_rule.items():
        rule, by_jobs = found.pop(name, (one.rule, Coverage.COMPLETE))
        has_missed = rule.region in stopped or (rule.is_mirror and rule.region in behind)
        if has_missed or not one.is_valid or by_jobs is Coverage.NOT_COPIED:
            found[name] = rule, Coverage.NOT_COPIED
        elif one.receipt.differing:
            found[name] = rule, Coverage.WITH_GAPS
        elif statements[rule.region].lacks(rule.bucket):
            found[name] = rule, Coverage.LOST
    return list(found.values())


def is_mirror_behind(region: str) -> bool:
    """Return whether a mirror's other region has said that it lacks changes, or the mirror."""
    mirror, kinds = mirror_terms.active_mirror_with(region), (Kind.BEHIND_THERE, Kind.UNKNOWN_THERE)
    notices = [mirror_notices.read(mirror, kind) for kind in kinds] if mirror else []
    return any(notice and not notice.is_sent for notice in notices)


def unsent_buckets(region: str) -> set[str]:
    """Return the buckets that a mirror has to copy from here to a region, and has not."""
    mirror = mirror_terms.active_mirror_with(region)
    if mirror is None:
        return set()
    names = {
        rule.bucket for rule, _ in incomplete_rules() if rule.is_mirror and rule.region == region
    }
    if mirror_terms.roles(mirror).takes_writes(settings.RS3GW_REGION):
        without_rule = _buckets_without_rule(region)
        names |= {one.name for one in without_rule if mirror_terms.includes_bucket(mirror, one)}
    return names | importing_mirrored_buckets(region)


def importing_mirrored_buckets(region: str) -> set[str]:
    """Return the buckets of a region's mirror for which an import here still has objects to copy.

    The other region lacks those objects too, even if no change waits for it.
    """
    mirror = mirror_terms.active_mirror_with(region)
    if mirror is None:
        return set()
    buckets = filter(None, map(find_bucket, buckets_lacking_imported_objects()))
    return {bucket.name for bucket in buckets if mirror_terms.includes_bucket(mirror, bucket)}


@prepared_for_arguments
def _read_buckets_without_rule(region: str) -> QuerySet[Bucket]:
    rules = BucketReplicationConfig.objects.filter(region__name=region, is_enabled=True)
    return Bucket.objects.filter(state__in=SERVED_STATES).exclude(name__in=rules.values("bucket"))


_buckets_without_rule = cached_while_quiet(_read_buckets_without_rule, marks=bucket_marks)


def _coverage_by_jobs(rules: Iterable[Rule]) -> dict[str, Coverage]:
    # Most rules have only a copy job that left no differences.
    is_over = Q(kind=CopyKind.BACKFILL, state=JobState.DONE, left=0)
    jobs: dict[tuple[str, str], list[CopyJob]] = defaultdict(list)
    for job in CopyJob.objects.filter(kind__in=_KINDS).exclude(is_over).defer("sample"):
        jobs[job.region, job.bucket].append(job)
    return {
        rule.name: _rule_coverage(rule, [*jobs[rule.region, rule.bucket], *jobs[rule.region, ""]])
        for rule in rules
    }


def _incomplete_by_jobs() -> list[tuple[Rule, Coverage]]:
    """Return the enabled rules whose jobs are not complete, without reading the others."""
    names = _rules_with_unfinished_jobs()
    enabled = rule_index.enabled_rules() if names else {}
    found = (enabled.get(region, rule_index.NO_RULES).by_name.get(name) for region, name in names)
    rules = [rule for rule in found if rule is not None]
    covered = _coverage_by_jobs(rules) if rules else {}
    return [(one, covered[one.name]) for one in rules if covered[one.name] is not Coverage.COMPLETE]


@prepared_for_arguments
def _rules_with_unfinished_jobs() -> QuerySet[BucketReplicationConfig, tuple[str, str]]:
    copying = Q(kind=CopyKind.BACKFILL) & ~Q(state=JobState.DONE, left=0)
    jobs = CopyJob.objects.filter(copying | Q(kind=CopyKind.LEAVE, state__in=OPEN_STATES))
    rows = BucketReplicationConfig.in_effect.filter(is_enabled=True, name__in=jobs.values("rule"))
    return rows.values_list("region__name", "name")


def _rule_coverage(rule: Rule, jobs: Sequence[CopyJob]) -> Coverage:
    if any(_removes_former_copies(job, rule) for job in jobs):
        return Coverage.NOT_COPIED
    first = next((j for j in jobs if j.kind == CopyKind.BACKFILL and j.rule == rule.name), None)
    if first is None or first.is_stopped or RECOUNT in first.options:
        return Coverage.COMPLETE
    later = [
        job
        for job in jobs
        if job.kind in (CopyKind.RESYNC, CopyKind.VERIFY) and job.started_at >= first.started_at
        if job.phase != FIRST_PASS
    ]
    done = [job for job in (first, *later) if job.state == JobState.DONE]
    if any(not job.left for job in done):
        return Coverage.COMPLETE
    has_copied = any(not job.is_dry_run and _NOT_SENT.isdisjoint(job.causes) for job in done)
    return Coverage.WITH_GAPS if has_copied else Coverage.NOT_COPIED


def recopied_buckets() -> set[str]:
    """Return the buckets whose objects were copied more than once, as after an edit of a rule."""
    jobs = CopyJob.objects.filter(kind=CopyKind.BACKFILL).order_by().values("bucket", "region")
    return set(jobs.annotate(runs=Sum("run")).filter(runs__gt=1).values_list("bucket", flat=True))


def rules_with_misplaced_copies(rules: Sequence[Rule]) -> frozenset[str]:
    """Return the rules whose older objects may still be only in a former destination, by name."""
    covered = _coverage_by_jobs(rules) if rules else {}
    waiting = [rule for rule in rules if covered[rule.name] is Coverage.NOT_COPIED]
    if not waiting:
        return frozenset()
    # The job of a rule outlasts the rule, and runs again after each edit.
    jobs = CopyJob.objects.filter(kind=CopyKind.BACKFILL).order_by().values_list("region", "bucket")
    runs = {(region, bucket): count for region, bucket, count in jobs.annotate(Sum("run"))}
    present = Counter((rule.region, rule.bucket) for rule in rules)
    edited = {place for place, count in runs.items() if count > present[place]}
    return frozenset(rule.name for rule in waiting if (rule.region, rule.bucket) in edited)


def is_relocating_copies(rule: Rule) -> bool:
    """Return whether a job still removes a rule's copies from their former place."""
    jobs = CopyJob.objects.filter(kind=CopyKind.LEAVE, region=rule.region, bucket=rule.bucket)
    return any(_removes_former_copies(job, rule) for job in jobs)


def _removes_former_copies(job: CopyJob, rule: Rule) -> bool:
    if job.kind != CopyKind.LEAVE or job.rule != rule.name or job.state not in OPEN_STATES:
        return False
    place = rule.target_bucket, rule.renames
    return any((former.target_bucket, former.renames) != place for former in former_rules(job))
