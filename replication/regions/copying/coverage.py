"""Decides whether the existing objects of a rule are at its destination.

A job must have gone through them under the rule's present terms, which leaves a receipt, and the
destination must not have reported a loss since.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, auto
from functools import cached_property

from django.conf import settings
from django.db.models import QuerySet

from replication.core.rules import Rule
from replication.log.status import rule_index
from replication.log.status.selectors import buckets_lacking_imported_objects
from replication.models import (
    OPEN_STATES,
    BucketReplicationConfig,
    CopyJob,
    CopyKind,
    DestinationKind,
    Lane,
    LaneState,
    ReplicationRegion,
)
from replication.regions.agreed import mirror_notices, mirror_terms, receipts
from replication.regions.agreed.bucket_reads import bucket_marks
from replication.regions.agreed.mirror_notices import Kind
from replication.regions.copying.copy_removal import former_rules
from replication.regions.core.receipt_values import Receipt, Statement
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.prepared_query import prepared, prepared_exists, prepared_for_arguments
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES, find_bucket

_stopped_regions = prepared(
    Lane.objects.filter(
        destination_kind=DestinationKind.REGION, state=LaneState.RESYNC
    ).values_list("destination", flat=True)
)
_has_regions = prepared_exists(ReplicationRegion.objects.all())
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
    with_rules = rule_index.enabled_rules()
    if not (with_rules or _has_regions()):
        return StoredReceipts({})
    stored, by_rule = receipts.RECEIPTS.read_all(), {}
    buckets = _served_buckets() if with_rules else []
    for region in with_rules:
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


def incomplete_rules(stored: StoredReceipts | None = None) -> list[tuple[Rule, Coverage]]:
    """Return the enabled rules whose coverage is not complete."""
    stored = stored or stored_receipts()
    regions = stored.regions
    statements = {name: receipts.current_statement(name) or Statement() for name in regions}
    behind = set(filter(is_mirror_behind, regions))
    stopped = set(_stopped_regions()) if regions else set()
    is_all_there = not any(one.absent or one.unreadable for one in statements.values())
    if stored.are_all_equal and is_all_there and not (behind or stopped):
        return []
    found = []
    for one in stored.by_rule.values():
        rule = one.rule
        has_missed = rule.region in stopped or (rule.is_mirror and rule.region in behind)
        if has_missed or not one.is_valid:
            found.append((rule, Coverage.NOT_COPIED))
        elif one.receipt.differing:
            found.append((rule, Coverage.WITH_GAPS))
        elif statements[rule.region].lacks(rule.bucket):
            found.append((rule, Coverage.LOST))
    return found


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


def is_relocating_copies(rule: Rule) -> bool:
    """Return whether a job still removes a rule's copies from their former place."""
    jobs = CopyJob.objects.filter(kind=CopyKind.LEAVE, rule=rule.name, state__in=OPEN_STATES)
    jobs = jobs.filter(region=rule.region, bucket=rule.bucket)
    return any(not rule.has_place_of(former) for job in jobs for former in former_rules(job))
