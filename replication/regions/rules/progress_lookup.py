"""Collects the figures from which the progress of replication rules is computed.

A rule copies one bucket to another region. Its new changes are sent from each node's queues
(lanes), and the objects that existed before the rule are sent by a backfill job. This module
combines the queues of all nodes, the jobs and the buckets' sizes for the admin and the REST API.
The calculation itself is in `core.rule_progress`.
"""

from collections.abc import Sequence

from replication.log.sending import region_traffic
from replication.log.status.rule_backlog import RuleBacklog
from replication.models import BucketReplicationConfig, CopyJob, CopyKind
from replication.models.jobs import OPEN_STATES
from replication.regions.copying import coverage
from replication.regions.rules.core.rule_progress import RuleProgress, progress_of
from rs3gw.storage import usage
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES

# Sending that began up to this many seconds before a job still counts towards the job. Lanes begin
# to send a moment before the job of a new rule starts, and the nodes' clocks differ.
START_SKEW_SECONDS = 5.0


def by_rule_name(rules: Sequence[BucketReplicationConfig]) -> dict[str, RuleProgress]:
    """Return the progress of each rule, by the rule's name.

    This sends a request to all nodes of the region, and waits at most two seconds for them.
    """
    if not rules:
        return {}
    buckets = {rule.bucket for rule in rules}
    # Besides the queues and rates, `traffic` counts the changes that are `parked` until an operator
    # acts, and names the nodes whose figures are `unknown`.
    traffic = region_traffic.read(
        backlog_of=rules[0].bucket if len(buckets) == 1 else region_traffic.ALL_BUCKETS
    )
    sizes = _bucket_bytes(buckets)
    jobs = CopyJob.objects.filter(
        kind=CopyKind.BACKFILL, state__in=OPEN_STATES, rule__in=[rule.name for rule in rules]
    )
    job_bytes_by_rule = {
        job.rule: _left_of_job(job, sizes.get(job.bucket, 0), traffic.runs.get(job.rule, ()))
        for job in jobs
    }
    # For these rules, some existing objects are not known to be in the other region.
    incomplete = {rule.name for rule, _ in coverage.incomplete_rules()}
    found = {}
    for rule in rules:
        backlog = traffic.backlog.get(rule.name, RuleBacklog())
        found[rule.name] = progress_of(
            changes=backlog.changes,
            parked=traffic.parked.get(rule.name, 0),
            waiting_bytes=backlog.size_bytes,
            job_bytes=job_bytes_by_rule.get(rule.name),
            bucket_bytes=sizes.get(rule.bucket, 0),
            rate=traffic.rates.get(f"rule/{rule.name}", 0.0),
            unknown=traffic.unknown,
            is_covered=rule.is_enabled and rule.name not in incomplete,
        )
    return found


def _bucket_bytes(names: set[str]) -> dict[str, int]:
    """Return the size in bytes of each of these buckets that is being served, by its name."""
    served = Bucket.objects.filter(name__in=names, state__in=SERVED_STATES)
    by_id = dict(served.values_list("pk", "name"))
    return {by_id[pk]: contents.size_bytes for pk, contents in usage.of_buckets(by_id).items()}


def _left_of_job(job: CopyJob, bucket_bytes: int, runs: Sequence[tuple[float, int]]) -> int:
    """Estimate the bytes that a backfill job still has to send.

    The job's own count lags, because the job counts a page of keys only when it has sent all of
    them, and lanes may send some of its objects first. So a second estimate subtracts from the
    bucket's size all bytes sent for the rule since the job began, and the smaller estimate is used.

    Args:
        runs: For each node, the Unix time since which it has been sending for the rule without a
            long pause, and the bytes that it has sent since then.
    """
    began = job.started_at.timestamp() - START_SKEW_SECONDS
    sent_bytes = sum(size_bytes for run_began, size_bytes in runs if run_began >= began)
    total_bytes = job.total_bytes if job.worked_at else bucket_bytes
    left_bytes = total_bytes - max(job.done_bytes, job.sent_bytes)
    if sent_bytes:
        left_bytes = min(left_bytes, bucket_bytes - sent_bytes)
    return max(0, left_bytes)
