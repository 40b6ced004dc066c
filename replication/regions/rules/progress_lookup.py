"""Collects the figures for the progress that the admin and the REST API show for each rule.

A replication rule copies one bucket to another region (another cluster), in two ways:

- Each node sends new changes from its own queues, which are called *lanes*.
- A *backfill job* sends the objects that existed before the rule.

This module finds out how much the lanes of all nodes and the job still have to send.
`core.rule_progress` then turns these figures into a percentage and a remaining time.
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
    # The backlog is the changes that wait to be sent. The nodes can report the backlog of either
    # one bucket or all buckets.
    backlog_scope = rules[0].bucket if len(buckets) == 1 else region_traffic.ALL_BUCKETS
    traffic = region_traffic.read(backlog_of=backlog_scope)
    bytes_by_bucket = _bucket_bytes(buckets)
    jobs = CopyJob.objects.filter(
        kind=CopyKind.BACKFILL, state__in=OPEN_STATES, rule__in=[rule.name for rule in rules]
    )
    job_bytes_by_rule = {
        job.rule: _bytes_left_of_job(
            job, bytes_by_bucket.get(job.bucket, 0), traffic.runs.get(job.rule, ())
        )
        for job in jobs
    }
    # For these rules, some existing objects are not known to be in the other region. The list omits
    # disabled rules, which is why `is_enabled` is checked below.
    incomplete = {rule.name for rule, _ in coverage.incomplete_rules()}
    progress_by_rule = {}
    for rule in rules:
        backlog = traffic.backlog.get(rule.name, RuleBacklog())
        are_old_objects_copied = rule.is_enabled and rule.name not in incomplete
        progress_by_rule[rule.name] = progress_of(
            changes=backlog.changes,
            # A change that the other region has refused is parked until an operator acts.
            parked=traffic.parked.get(rule.name, 0),
            waiting_bytes=backlog.size_bytes,
            # This is None for a rule without an unfinished job.
            job_bytes=job_bytes_by_rule.get(rule.name),
            bucket_bytes=bytes_by_bucket.get(rule.bucket, 0),
            # The bytes per second that all nodes together are sending for the rule.
            rate=traffic.rates.get(f"rule/{rule.name}", 0.0),
            # This has one sentence for each node whose figures are missing.
            unknown=traffic.unknown,
            is_covered=are_old_objects_copied,
        )
    return progress_by_rule


def _bucket_bytes(names: set[str]) -> dict[str, int]:
    """Return the size in bytes of each bucket by its name, omitting deleted and hidden buckets."""
    served = Bucket.objects.filter(name__in=names, state__in=SERVED_STATES)
    name_by_id = dict(served.values_list("pk", "name"))
    usage_by_id = usage.of_buckets(name_by_id)
    return {name_by_id[pk]: contents.size_bytes for pk, contents in usage_by_id.items()}


def _bytes_left_of_job(job: CopyJob, bucket_bytes: int, runs: Sequence[tuple[float, int]]) -> int:
    """Estimate the bytes that a backfill job still has to send.

    There are two estimates, and the smaller one is returned:

    1. The job's total minus the job's own progress. This can be too high, because the job's
       counters lag behind, and because lanes may send some of the job's objects first.
    2. The bucket's size minus all bytes that the nodes have sent for the rule since the job began.
       This estimate is used only if the nodes report such bytes.

    Args:
        runs: One pair for each node that sends for the rule: the Unix time since which the node has
            been sending without a long pause, and the bytes that the node has sent since then.
    """
    job_began = job.started_at.timestamp() - START_SKEW_SECONDS
    rule_sent_bytes = sum(size_bytes for run_began, size_bytes in runs if run_began >= job_began)
    # Until the job has worked for the first time, the bucket's size stands in for its total.
    total_bytes = job.total_bytes if job.worked_at else bucket_bytes
    # `done_bytes` grows only when the job has finished a whole page of keys, while `sent_bytes`
    # grows with each batch that is sent. Use whichever counter is ahead.
    left_bytes = total_bytes - max(job.done_bytes, job.sent_bytes)
    if rule_sent_bytes:
        left_bytes = min(left_bytes, bucket_bytes - rule_sent_bytes)
    return max(0, left_bytes)
