"""Derives from the jobs whether objects older than a rule have reached its destination.

Saving a rule with another destination restarts its copy job. Only that job, and comparisons that
began after it, have checked the current destination.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from enum import Enum, auto

from django.db.models import Q, Sum

from replication.core.index_digest import Cause
from replication.core.rules import Rule
from replication.log.status import rule_index
from replication.models import OPEN_STATES, BucketReplicationConfig, CopyJob, CopyKind, JobState
from replication.regions.copying.copy_removal import former_rules
from replication.regions.core.copy_comparison import MISPLACED

_KINDS = (CopyKind.BACKFILL, CopyKind.RESYNC, CopyKind.VERIFY, CopyKind.LEAVE)
_NOT_SENT = frozenset({MISPLACED, Cause.REFUSED})


class Coverage(Enum):
    COMPLETE = auto()
    # A job has gone through the bucket, and could not send some objects.
    WITH_GAPS = auto()
    NOT_COPIED = auto()


def coverage_by_rule(rules: Iterable[Rule]) -> dict[str, Coverage]:
    """Return the coverage of each rule, by name."""
    # Most rules have only a copy job that left no differences.
    is_over = Q(kind=CopyKind.BACKFILL, state=JobState.DONE, left=0)
    jobs: dict[tuple[str, str], list[CopyJob]] = defaultdict(list)
    for job in CopyJob.objects.filter(kind__in=_KINDS).exclude(is_over).defer("sample"):
        jobs[job.region, job.bucket].append(job)
    return {
        rule.name: _rule_coverage(rule, [*jobs[rule.region, rule.bucket], *jobs[rule.region, ""]])
        for rule in rules
    }


def incomplete_rules() -> list[tuple[Rule, Coverage]]:
    """Return the enabled rules whose coverage is not complete, without reading the others."""
    copying = Q(kind=CopyKind.BACKFILL) & ~Q(state=JobState.DONE, left=0)
    jobs = CopyJob.objects.filter(copying | Q(kind=CopyKind.LEAVE, state__in=OPEN_STATES))
    rows = BucketReplicationConfig.in_effect.filter(is_enabled=True, name__in=jobs.values("rule"))
    names = rows.values_list("region__name", "name")
    enabled = rule_index.enabled_rules() if names else {}
    found = (enabled.get(region, rule_index.NO_RULES).by_name.get(name) for region, name in names)
    rules = [rule for rule in found if rule is not None]
    covered = coverage_by_rule(rules) if rules else {}
    return [(one, covered[one.name]) for one in rules if covered[one.name] is not Coverage.COMPLETE]


def _rule_coverage(rule: Rule, jobs: Sequence[CopyJob]) -> Coverage:
    if any(_removes_former_copies(job, rule) for job in jobs):
        return Coverage.NOT_COPIED
    first = next((j for j in jobs if j.kind == CopyKind.BACKFILL and j.rule == rule.name), None)
    if first is None:
        return Coverage.COMPLETE
    later = [
        job
        for job in jobs
        if job.kind in (CopyKind.RESYNC, CopyKind.VERIFY) and job.started_at >= first.started_at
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
    covered = coverage_by_rule(rules) if rules else {}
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
