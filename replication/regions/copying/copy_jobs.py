"""The jobs that copy or compare: they go through the buckets of their rules, by name."""

import math
from collections.abc import Iterator, Sequence
from functools import partial

from django.conf import settings

from replication.core.rules import Rule
from replication.jobs.turns import Turn
from replication.log.senders import Sender
from replication.log.status import rule_index
from replication.models import (
    CopyJob,
    CopyKind,
)
from replication.regions.agreed import receipts
from replication.regions.copying import (
    compare_and_copy,
    coverage,
    differing_spans,
    local_versions,
    mirror_digests,
    refill_rules,
    remote_index,
    selected_totals,
    unsendable_gaps,
)
from replication.regions.copying.bucket_pass import BucketPass
from replication.regions.copying.job_sender import send_events
from replication.regions.copying.local_versions import Selection
from replication.regions.copying.selected_totals import counts_only_selected
from replication.regions.copying.unfinished_passes import SCHEDULED
from rs3gw.common import clock
from rs3gw.common.crypto import named_keys
from rs3gw.storage import selectors, usage
from rs3gw.storage.models import Bucket


def copy_or_compare(turn: Turn[CopyJob], sender: Sender) -> None:
    """Compare and copy until the turn ends or all keys are done.

    Raises:
        PeerError: The region stopped answering; the next turn goes on at the same key.
    """
    job = turn.job
    selections = list(_bucket_selections(job))
    if _is_copy_removal_pending(job, selections):
        # New objects go there already, so the bucket needs its settings now.
        send_events(turn, sender, local_versions.bucket_setup_events(selections[0]))
        turn.finish("It starts again when the former copies have been removed.")
        return
    if not job.total_objects and selections and counts_only_selected(job, selections[0]):
        job.total_objects, job.total_bytes = selected_totals.count(selections[0])
        turn.save()
    elif not job.total_objects:
        job.total_objects, job.total_bytes = usage.versions_and_bytes(
            one.bucket.pk for one in selections
        )
    has_sums = _prepare_sums(job, sender)
    walked = {one.bucket.pk for one in selections if not (has_sums and one.fits_sums)}
    budget = settings.RS3GW_COMPARE_VERSIONS_MAX if SCHEDULED in job.options else math.inf
    share = budget / _count_large(walked)
    for selection in mirror_digests.buckets_to_compare(turn, selections, by_sums=has_sums):
        by_sums = selection.bucket.pk not in walked
        if not BucketPass(turn, sender, selection, budget if by_sums else share).run(
            by_sums=by_sums
        ):
            return
    if job.kind == CopyKind.VERIFY and not (job.bucket or job.rule) and named_keys.exist():
        _compare_encryption_keys(job)
    turn.finish()


def _prepare_sums(job: CopyJob, sender: Sender) -> bool:
    """Return whether this turn may compare by sums."""
    if not remote_index.is_rs3gw(sender):
        return False
    if job.kind == CopyKind.BACKFILL:
        # There may be thousands of them, and the next comparison checks their result.
        return True
    with_bodies = bool(job.options.get(unsendable_gaps.BODIES))
    occasion = job.options.get("failover") or (job.name, job.run, job.started_at)
    has_sums = differing_spans.check_sums(job.region, sender, occasion, with_bodies=with_bodies)
    if SCHEDULED in job.options and not job.cursor_bucket:
        differing_spans.expire_oldest_differences(job.region)
    return has_sums


def _count_large(bucket_ids: set[int]) -> int:
    """Return how many of these buckets share the budget; every bucket gets one page anyway."""
    contents = usage.of_buckets(bucket_ids).values()
    return max(1, sum(one.version_count > compare_and_copy.PAGE_ROWS for one in contents))


def _compare_encryption_keys(job: CopyJob) -> None:
    """Equal objects are of no use in a region that lacks their key."""
    compare = partial(named_keys.service().compare_with_region, job.region)
    if not compare(repairs=False):
        return
    clock.sleep(compare_and_copy.RECHECK_DELAY_SECONDS)
    for label in compare(repairs=not job.is_dry_run):
        job.note_difference("the encryption key differs", "", label)
        job.left += job.is_dry_run
        job.repaired += not job.is_dry_run


def _bucket_selections(job: CopyJob) -> Iterator[Selection]:
    by_bucket = rule_index.rules_to_region(job.region).by_bucket
    remote = local_versions.remote_writers()
    asked = set(job.options.get(refill_rules.RETURNS, ()))
    served = Bucket.objects.filter(state__in=selectors.SERVED_STATES, name__gte=job.cursor_bucket)
    for bucket in served.filter(name=job.bucket) if job.bucket else served.order_by("name"):
        name = bucket.name
        rules = [rule for rule in by_bucket.get(name, ()) if rule.owner in ("", bucket.owner)]
        if job.kind == CopyKind.RESYNC:
            rules = refill_rules.unsaved_rules(job.region, bucket, rules) or rules
        returning = refill_rules.returning_rules(job.region, bucket, rules) if name in asked else []
        if not (rules := returning or rules):
            continue
        if job.rule in {"", *(rule.name for rule in rules)}:
            outdated = {rule.name for rule in rules if receipts.is_outdated(rule)}
            yield Selection(
                bucket=bucket,
                ranked=rules,
                only_rule=job.rule,
                remote=remote,
                outdated=outdated,
                unforwarded_ms=_unforwarded_ms(job, rules),
                returns_lost_writes=bool(returning),
            )


def _unforwarded_ms(job: CopyJob, rules: Sequence[Rule]) -> int:
    """Return the time since which forwarding rules may have missed newly transformed objects.

    That is when their copy was last compared. It is 0 for a comparison, or if no rule forwards.
    """
    forwarding = [rule for rule in rules if rule.forwards and not rule.is_mirror]
    if job.kind == CopyKind.VERIFY or not forwarding:
        return 0
    return min(filter(None, (receipts.read(rule.name).at_ms for rule in forwarding)), default=0)


def _is_copy_removal_pending(job: CopyJob, selections: Sequence[Selection]) -> bool:
    """Return whether a rule's copies are being removed first, so that they move with their dots."""
    rules = [rule for one in selections for rule in one.ranked if rule.name == job.rule]
    return any(
        map(coverage.is_relocating_copies, rules)
    ) and not compare_and_copy.targets_s3_endpoint(job)
