"""Compares and copies each bucket that has a rule, but no receipt that covers all writers."""

import logging
from collections.abc import Sequence
from contextlib import suppress

from cluster.errors import PeerError
from replication.core.job_state import JobSpec
from replication.jobs import controls
from replication.log.core.circuit_breaker import Permission
from replication.log.errors import ControlError
from replication.log.sending import link_breakers
from replication.models import (
    OPEN_STATES,
    BucketReplicationConfig,
    CopyJob,
    CopyKind,
    JobState,
    ReplicationRegion,
)
from replication.models.jobs import STOPPED
from replication.regions.agreed import receipts
from replication.regions.agreed.bucket_reads import bucket_marks
from replication.regions.copying import coverage, failed_members, mirror_digests, receipt_tally
from replication.regions.copying.coverage import RuleReceipt
from replication.regions.core.drill_names import DRILL_PREFIX
from rs3gw.common import clock
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.storage.models import Bucket

logger = logging.getLogger(__name__)
REASON = "the region has not counted this bucket yet"


def start_due() -> bool:
    """Take care of the next buckets; return whether more can follow at once."""
    has_more = False
    for region, due in due_by_region().items():
        link = link_breakers.region_key(region)
        if link_breakers.get(link).permission(clock.now()) is Permission.WAIT:
            continue
        try:
            _recount(region, due[: mirror_digests.BUCKETS_MAX])
            has_more |= len(due) > mirror_digests.BUCKETS_MAX
        except PeerError as error:
            link_breakers.record_outcome(link, link_breakers.classify_error(error), error.message)
            logger.debug("%s has not counted its copies: %s", region, error.message)
    if unused := coverage.stored_receipts().unused:
        names = set(BucketReplicationConfig.objects.values_list("name", flat=True))
        receipts.save(dict.fromkeys(sorted(unused - names)[: mirror_digests.BUCKETS_MAX]))
    return has_more


def due_by_region() -> dict[str, list[RuleReceipt]]:
    """Return the rules that need a receipt, and have no job that will get one."""
    known = coverage.stored_receipts().by_rule
    if not known:
        return {}
    uncounted = _without_current_receipt(frozenset(receipt_tally.retired_writers()))
    behind = failed_members.with_unsent_changes(filter(_is_running, known.values()))
    wanted = {one.rule.name: one for one in (*uncounted, *behind)}.values()
    if not wanted:
        return {}
    jobs = CopyJob.objects.filter(kind__in=[CopyKind.BACKFILL, CopyKind.RESYNC, CopyKind.LEAVE])
    busy = set(jobs.filter(state__in=OPEN_STATES).values_list("region", "bucket"))
    cancelled = jobs.filter(kind=CopyKind.BACKFILL, state=JobState.CANCELLED)
    cancelled_at = dict(
        cancelled.exclude(options__has_key=STOPPED).values_list("rule", "started_at")
    )
    regions = ReplicationRegion.objects.filter(is_enabled=True).values_list("name", flat=True)
    since = {name: clock.from_ms(receipts.receiver_since_ms(name)) for name in regions}
    due: dict[str, list[RuleReceipt]] = {}
    for one in wanted:
        name, region = one.rule.name, one.rule.region
        if region not in since or not busy.isdisjoint([(region, ""), (region, one.rule.bucket)]):
            continue
        # A person's cancellation holds until the region has to count everything again.
        if name not in cancelled_at or cancelled_at[name] < since[region]:
            due.setdefault(region, []).append(one)
    return due


def _read_without_current_receipt(retired: frozenset[int]) -> list[RuleReceipt]:
    return [
        one
        for one in coverage.stored_receipts().by_rule.values()
        if _is_running(one) and not (one.is_valid and retired.issubset(one.receipt.retired))
    ]


def _is_running(one: RuleReceipt) -> bool:
    return not (one.rule.is_paused or one.rule.bucket.startswith(DRILL_PREFIX))


_without_current_receipt = cached_while_quiet(_read_without_current_receipt, marks=bucket_marks)


def _recount(region: str, due: Sequence[RuleReceipt]) -> None:
    mirrored = Bucket.objects.filter(
        incarnation__in=[one.incarnation for one in due if one.rule.is_mirror]
    )
    equal = mirror_digests.confirm_equal_buckets(region, list(mirrored))
    options = {receipt_tally.RECOUNT: sorted(receipt_tally.retired_writers())}
    for rule in (one.rule for one in due if one.rule.bucket not in equal):
        order = JobSpec(
            kind=CopyKind.BACKFILL,
            region=region,
            bucket=rule.bucket,
            rule=rule.name,
            options=options,
        )
        # The rule may have been saved or deleted meanwhile.
        with suppress(ControlError):
            controls.start(order, REASON)
