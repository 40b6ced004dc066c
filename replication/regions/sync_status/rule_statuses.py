"""Collects the evidence from which `core.rule_status` judges each rule.

It asks all nodes once, and waits at most two seconds for them. It reads no stored object.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import replace
from functools import cached_property

from django.db.models import Q

from replication.core.failure_causes import PER_BUCKET_CAUSES, explain
from replication.core.filters import ReplicationFilter
from replication.core.rules import Rule
from replication.log import bucket_owners, job_owners
from replication.log.sending import region_traffic, throttling
from replication.log.sending.region_traffic import LinkTrouble
from replication.log.status import rule_backlog, rule_index, selectors
from replication.log.status.node_backlog import Unsent
from replication.log.status.rule_backlog import RuleBacklog
from replication.models import (
    OPEN_STATES,
    CopyJob,
    CopyKind,
    JobState,
    RefusedBucket,
    ReplicationRegion,
)
from replication.regions.agreed import receipts
from replication.regions.copying import coverage, failed_members, receipt_tally
from replication.regions.copying.coverage import Coverage
from replication.regions.refusals.core import describe_refusal
from replication.regions.sync_status import region_watch
from replication.regions.sync_status.core.region_contact import ContactState
from replication.regions.sync_status.core.rule_status import (
    NOTHING,
    Amount,
    RuleEvidence,
    RuleStatus,
    status_of,
)
from replication.regions.unsent import deleted_versions
from rs3gw.common import clock
from rs3gw.common.units import format_rate
from rs3gw.storage import usage
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES

# Sending that began up to this many seconds before a job still counts towards the job. Lanes begin
# to send a moment before the job of a new rule starts, and the nodes' clocks differ.
START_SKEW_SECONDS = 5.0
_COPIES = Q(
    kind__in=[CopyKind.BACKFILL, CopyKind.RESYNC, CopyKind.LEAVE, CopyKind.DELETED],
    is_dry_run=False,
)
GIVEN_UP = "Changes were given up under Events. Compare and repair the copy to send their objects."
_MISSING = {
    Coverage.WITH_GAPS: "Some objects differ in {}. The last job under Jobs says which, and why.",
    Coverage.LOST: "{} no longer has the bucket, or cannot read some of its objects.",
}


def of_rules(rules: Iterable[Rule]) -> dict[str, RuleStatus]:
    """Return the status of each rule, by its name."""
    listed = list(rules)
    statuses = _Evidence(listed)
    return {rule.name: statuses.of(rule) for rule in listed}


def of_rule(rule: Rule) -> RuleStatus:
    return of_rules([rule])[rule.name]


def unfinished() -> list[tuple[Rule, RuleStatus]]:
    """Return the rules that are not known to have delivered everything, the worst first."""
    return [(rule, one) for rule, one in of_enabled_rules() if not one.is_finished]


def of_enabled_rules() -> list[tuple[Rule, RuleStatus]]:
    """Return every rule that is on and in effect with its status, the worst first."""
    rules = [rule for to in rule_index.enabled_rules() for rule in rule_index.effective_rules(to)]
    statuses = of_rules(rules)
    return sorted(((rule, statuses[rule.name]) for rule in rules), key=lambda one: one[1].rank)


def silence_of(region: str) -> str:
    """Return why this node cannot reach a paired region; "" if it can, or does not know."""
    contact = region_watch.contacts().get(region)
    if contact is None or contact.state is not ContactState.SILENT:
        return ""
    return f"{region} {contact.problem}. {contact.error}".strip()


class _Evidence:
    """The evidence about some rules. Each source is read once, and only if a rule needs it."""

    def __init__(self, rules: Sequence[Rule]) -> None:
        self._rules = rules
        buckets = {rule.bucket for rule in rules}
        self._bucket = buckets.pop() if len(buckets) == 1 else ""
        self._destinations: dict[str, tuple[str, dict[str, int]]] = {}

    def of(self, rule: Rule) -> RuleStatus:
        if not rule.is_enabled:
            deleted = self._deleted(rule)
            return status_of(RuleEvidence(region=rule.region, is_enabled=False, deleted=deleted))
        traffic, region = self._traffic, rule.region
        unsent = traffic.unsent.get(rule.name, Unsent())
        trouble = traffic.troubles.get(region, LinkTrouble())
        jobs, covered = self._jobs_of(rule), self._coverage.get(rule.name)
        silence, held = self._destination(region)
        is_busy = bool(jobs or unsent.waiting.changes or unsent.parked.changes)
        stored = self._stored.get(rule.bucket, NOTHING) if is_busy else NOTHING
        job, job_bytes = self._left_of_jobs(rule, jobs, stored)
        evidence = RuleEvidence(
            region=region,
            is_paused=rule.is_paused,
            is_region_paused=region in self._paused_regions,
            waiting=_amount(unsent.waiting),
            parked=_amount(unsent.parked),
            deleted=self._deleted(rule),
            job=job,
            total_bytes=job_bytes or stored.size_bytes,
            rate_bytes_per_second=traffic.rates.get(f"rule/{rule.name}", 0.0),
            held_deletes=held.get(rule.bucket, 0) if _copies_deletes(rule) else 0,
            refusal=self._refusal(rule, unsent),
            error=_last_error(unsent, trouble, [*jobs, *self._deleted_jobs(rule)]),
            stop=trouble.stop or _job_stop([*jobs, *self._deleted_jobs(rule)]),
            missing=self._why_missing(rule, covered),
            unconfirmed=self._why_unconfirmed(rule, covered, trouble),
            silence=silence,
            limit=_describe_limit(rule) if is_busy else "",
            unknown=traffic.unknown,
        )
        return status_of(evidence)

    @cached_property
    def _traffic(self) -> region_traffic.RegionTraffic:
        return region_traffic.read(backlog_of=self._bucket or region_traffic.ALL_BUCKETS)

    @cached_property
    def _coverage(self) -> dict[str, Coverage]:
        return {rule.name: covered for rule, covered in coverage.incomplete_rules()}

    @cached_property
    def _keeping_routes(self) -> set[tuple[str, str]]:
        return set(deleted_versions.routes())

    @cached_property
    def _lacking_absent_writers(self) -> set[str]:
        """The rules for which a node that is down, or has left, may have unsent changes."""
        known, retired = (
            coverage.stored_receipts().by_rule.values(),
            receipt_tally.retired_writers(),
        )
        behind = [one for one in known if not retired.issubset(one.receipt.retired)]
        return {one.rule.name for one in (*behind, *failed_members.with_unsent_changes(known))}

    @cached_property
    def _paused_regions(self) -> set[str]:
        paused = ReplicationRegion.objects.filter(is_enabled=False)
        return set(paused.values_list("name", flat=True))

    @cached_property
    def _importing(self) -> frozenset[str]:
        return selectors.buckets_lacking_imported_objects()

    @cached_property
    def _refused(self) -> dict[tuple[str, str], str]:
        return {(row.region, row.bucket): row.reason for row in RefusedBucket.objects.all()}

    @cached_property
    def _stored(self) -> dict[str, Amount]:
        """The versions and bytes in the buckets of those rules that have something to send."""
        unsent = self._traffic.unsent
        busy = {one.bucket for one in self._rules if one.name in unsent or self._jobs_of(one)}
        buckets = Bucket.objects.filter(name__in=busy, state__in=SERVED_STATES)
        names = dict(buckets.values_list("pk", "name"))
        return {
            names[pk]: Amount(count=one.version_count, size_bytes=one.size_bytes)
            for pk, one in usage.of_buckets(names).items()
        }

    @cached_property
    def _open_jobs(self) -> dict[tuple[str, str], list[CopyJob]]:
        jobs = CopyJob.objects.filter(_COPIES, state__in=OPEN_STATES).defer("sample")
        found, reused = defaultdict(list), bucket_owners.reused_names()
        for job in jobs.filter(bucket__in=["", self._bucket]) if self._bucket else jobs:
            if not (job.bucket in reused and job_owners.has_bucket_owner_changed(job)):
                found[job.region, job.bucket].append(job)
        return found

    def _destination(self, region: str) -> tuple[str, dict[str, int]]:
        """Return why a region is silent, and the deletes that it holds, by bucket."""
        if region not in self._destinations:
            held = dict(receipts.last_statement(region).held_deletes)
            self._destinations[region] = silence_of(region), held
        return self._destinations[region]

    def _jobs_of(self, rule: Rule) -> list[CopyJob]:
        places = (rule.region, rule.bucket), (rule.region, "")
        return [
            job
            for place in places
            for job in self._open_jobs.get(place, ())
            if job.rule in ("", rule.name) and job.cursor_bucket <= rule.bucket
            if job.kind != CopyKind.DELETED
        ]

    def _deleted_jobs(self, rule: Rule) -> list[CopyJob]:
        jobs = self._open_jobs.get((rule.region, rule.bucket), ())
        return [job for job in jobs if job.kind == CopyKind.DELETED]

    def _deleted(self, rule: Rule) -> Amount:
        """Return the deleted versions that are kept for a rule, which may share its route."""
        if (rule.region, rule.bucket) not in self._keeping_routes:
            return NOTHING
        total = deleted_versions.backlog(rule.region, rule.bucket)
        ranked = rule_index.rules_to_region(rule.region).by_bucket.get(rule.bucket, ())
        if not any(one.name != rule.name for one in ranked):
            return _amount(total)
        rules = ranked if rule.is_enabled else [*ranked, replace(rule, is_enabled=True)]
        sample, hits = RuleBacklog(), defaultdict[str, RuleBacklog](RuleBacklog)
        for kept in deleted_versions.page(rule.region, rule.bucket):
            one = RuleBacklog(1, kept.version.size_bytes, total.since)
            sample += one
            if sender := rule_backlog.sending_rule(kept.event(), rules):
                hits[sender.name] += one
        if sample.changes < total.changes:
            return _amount(rule_backlog.extrapolate(total, sample, hits, rules)[rule.name])
        return _amount(hits[rule.name])

    def _why_missing(self, rule: Rule, covered: Coverage | None) -> str:
        if covered in _MISSING:
            return _MISSING[covered].format(rule.region)
        given_up_at = self._traffic.given_up_at.get((rule.region, rule.bucket))
        if given_up_at is None:
            return ""
        later = CopyJob.objects.filter(
            kind__in=[CopyKind.BACKFILL, CopyKind.RESYNC, CopyKind.VERIFY],
            region=rule.region,
            bucket__in=["", rule.bucket],
            rule__in=["", rule.name],
            state=JobState.DONE,
            started_at__gte=given_up_at,
        )
        return "" if later.exists() else GIVEN_UP

    def _left_of_jobs(
        self, rule: Rule, jobs: Sequence[CopyJob], stored: Amount
    ) -> tuple[Amount | None, int]:
        """Estimate what a rule's jobs have yet to send; also return the bytes of its first copy.

        Only a first copy knows how much it will send. The other jobs send what differs.
        """
        if not jobs:
            return None, 0
        seconds = max(0.0, clock.now() - min(job.started_at for job in jobs).timestamp())
        job = next((one for one in jobs if one.kind == CopyKind.BACKFILL), None)
        if job is None:
            return Amount(seconds=seconds), 0
        objects, total_bytes = job.total_objects, job.total_bytes
        if not job.worked_at and rule.filter == ReplicationFilter() and not rule.since_hlc:
            # The job has not counted yet.
            objects, total_bytes = stored.count, stored.size_bytes
        # The job's counters lag behind, and lanes may send some of its objects first.
        began = job.started_at.timestamp() - START_SKEW_SECONDS
        sent = sum(size for since, size in self._traffic.runs.get(rule.name, ()) if since >= began)
        left = Amount(
            count=max(0, objects - max(job.done_objects, job.sent_objects)),
            size_bytes=max(0, total_bytes - max(job.done_bytes, job.sent_bytes, sent)),
            seconds=seconds,
        )
        return left, total_bytes

    def _refusal(self, rule: Rule, unsent: Unsent) -> str:
        reason = self._refused.get((rule.region, rule.bucket))
        if reason and rule.owner in ("", bucket_owners.current_owner(rule.bucket) or rule.owner):
            return reason
        if unsent.parked.changes and unsent.cause in PER_BUCKET_CAUSES:
            return describe_refusal(unsent.cause, unsent.error, region=rule.region)
        return ""

    def _why_unconfirmed(self, rule: Rule, covered: Coverage | None, trouble: LinkTrouble) -> str:
        if trouble.is_uncounted:
            return f"{rule.region} has missed changes, and needs a new copy."
        if covered is Coverage.NOT_COPIED:
            return f"{rule.region} has not confirmed that it has the existing objects."
        if rule.name in self._lacking_absent_writers:
            return "A node that is down or has left may have unsent changes. A job will send them."
        if rule.bucket in self._importing:
            return (
                f"An import has not copied all objects of {rule.bucket} yet, so {rule.region} "
                "lacks them too."
            )
        return ""


def _amount(backlog: RuleBacklog) -> Amount:
    return Amount(count=backlog.changes, size_bytes=backlog.size_bytes, seconds=backlog.seconds)


def _copies_deletes(rule: Rule) -> bool:
    return rule.delete_markers or rule.version_deletes or rule.on_exit == "remove"


def _last_error(unsent: Unsent, trouble: LinkTrouble, jobs: Sequence[CopyJob]) -> str:
    own = explain(unsent.cause, unsent.error, it="the destination") if unsent.cause else ""
    if unsent.parked.changes:
        return own and f"{own[:1].upper()}{own[1:]}."
    of_jobs = (job.last_error for job in jobs if job.state == JobState.RUNNING)
    error = next(filter(None, [own, trouble.error, *of_jobs]), "")
    return error and f"{error.rstrip('.')}."


def _job_stop(jobs: Sequence[CopyJob]) -> str:
    paused = next((job for job in jobs if job.state != JobState.RUNNING), None)
    return f"The job “{paused}” is not running. Resume it under Jobs." if paused else ""


def _describe_limit(rule: Rule) -> str:
    limits = [*throttling.region_limits(rule.region), *throttling.rule_limits(rule)]
    rates = [one.bytes_per_second / one.share for one in limits if one.share]
    return f"A bandwidth limit of {format_rate(round(min(rates)))} applies." if rates else ""
