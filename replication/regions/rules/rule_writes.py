"""Saves, pauses and deletes rules, for all nodes of this region."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from typing import Any, cast

from django.conf import settings
from django.db.models import Max, Q

from replication.core.bandwidth_schedule import check_rate, parse_schedule
from replication.core.job_state import JobSpec
from replication.core.rules import ExistingCopies, OnDeselect, Rule, may_widen_selection
from replication.jobs import controls
from replication.log import bucket_owners
from replication.log.core.owner_periods import BucketStatus
from replication.log.errors import ControlError, ObjectsLeave
from replication.log.writes import bandwidth_limits
from replication.log.writes.register_writes import (
    change_register,
    write_register,
    write_registers,
)
from replication.models import (
    BucketReplicationConfig,
    CopyKind,
    RegionKind,
    ReplicationRegion,
)
from replication.regions.agreed import definitions, receipts, rule_owners, shared_rows
from replication.regions.copying import coverage
from replication.regions.copying.copy_removal import serialize_rule
from replication.regions.core.definition_values import RuleValue
from replication.regions.read_through import allowed_buckets
from replication.regions.rules import mirror_guard, reserved_destinations, route_past, rule_preview
from replication.regions.rules.core import rule_edits
from replication.regions.sending import region_routes
from replication.regions.sync_status import topology
from replication.regions.sync_status.core.rule_loops import transforming_loop_problem
from replication.regions.transforms import copy_policies
from replication.regions.transforms.core.event_rewriting import (
    body_steps,
    check_rule,
    may_orphan_copies,
)
from rs3gw.common import clock, hlc
from rs3gw.storage import selectors
from rs3gw.storage.models import ClockShard


@dataclass(frozen=True, slots=True)
class MirrorMark:
    """Whether a rule belongs to a mirror, and the time of the oldest writes that it sends."""

    is_mirror: bool
    since_hlc: int = 0


def bucket_status(rule: BucketReplicationConfig) -> BucketStatus:
    return bucket_owners.ownership_status(rule.bucket, rule.owner)


def validate_rule(
    *,
    name: str,
    bucket: str,
    region: ReplicationRegion,
    replaced: Collection[str] = (),
    **options: Any,
) -> tuple[Rule, BucketReplicationConfig | None]:
    """Return a rule as it would be saved, and the stored rule of that name.

    Args:
        replaced: Other rules that the caller will change or delete, so they cannot conflict.
        options: As in `RuleOptions`; omitted ones keep their stored values.

    Raises:
        ControlError: The rule is invalid, or conflicts with another one.
    """
    related = BucketReplicationConfig.objects.filter(Q(name=name) | Q(bucket=bucket, region=region))
    rows = {row.name: row for row in related.select_related("region")}
    stored = rows.pop(name, None)
    options = (stored.to_rule().options() if stored else {}) | options
    rule = Rule(name=name, bucket=bucket, region=region.name, **options)
    if rule.read_through and region.kind == RegionKind.S3:
        raise ControlError(f"Turn read-through off: {region.name} is not an rs3gw region.")
    # A rule without a limit loses the flag, so that a limit which is set later is shared.
    rule = replace(rule, limit_per_node=rule.limit_per_node and rule.has_limit)
    if stored is not None and stored.bucket == bucket:
        rule = replace(rule, owner=stored.owner)
    else:
        rule = replace(rule, owner=bucket_owners.current_owner(bucket) or "")
    # A rule that waits for its bucket has nothing to do with those of deleted buckets.
    staying = [row for row in rows.values() if row.name not in replaced]
    others = [row.to_rule() for row in staying if row.owner in ("", rule.owner)]
    if stored is not None and stored.is_mirror:
        rule = replace(rule, is_mirror=stored.bucket == bucket and stored.region == region)
        mirror_guard.check_edit(stored.to_rule(), rule)
    mirror_guard.check_overlap_with_mirror(rule, others)
    try:
        check_rule(rule, others)
        check_rate(rule.bandwidth_bytes_per_second, "its bandwidth limit")
        parse_schedule(rule.schedule)
    except ValueError as error:
        raise ControlError(f"This rule cannot work: {str(error).rstrip('.')}.") from None
    _check_destination(rule, stored)
    return rule, stored


def _check_destination(rule: Rule, stored: BucketReplicationConfig | None) -> None:
    """Refuse a destination that is not allowed, unless the rule has it and copies nothing more."""
    if stored is not None:
        former = replace(stored.to_rule(), since_hlc=rule.since_hlc)
        if stored.home and former.region != rule.region:
            # The rule's home region may not know the new destination.
            raise ControlError(
                f"{rule.name} was made in {stored.home}: change its destination there, or add a "
                "rule."
            )
        is_moved = (former.region, former.target_bucket) != (rule.region, rule.target_bucket)
        if not is_moved and not may_widen_selection(former, rule):
            return
    if refusal := reserved_destinations.refusal_reason(rule.region, rule.target_bucket):
        raise ControlError(refusal)


def negotiate_with_region(
    rule: Rule, region: ReplicationRegion, *, sends_offer: bool = True
) -> None:
    """Refuse a rule that its region cannot work with, and offer read-through to the region."""
    if body_steps(rule) and region.kind != RegionKind.S3:
        _refuse_transforming_loop(rule, region)
    if sends_offer and rule.read_through and rule.is_enabled:
        allowed_buckets.send_offer(rule)


def save_rule(  # noqa: PLR0913  (the fields of a rule's form)
    *,
    name: str,
    bucket: str,
    region: ReplicationRegion,
    copies_existing: bool | None = None,
    left: OnDeselect | None = None,
    existing_copies: ExistingCopies | None = None,
    earlier_deletes: int | None = None,
    sends_offer: bool = True,
    mark: MirrorMark | None = None,
    author: str = "",
    **options: Any,
) -> BucketReplicationConfig:
    """Create or change a rule that copies a bucket to a region.

    A job copies the objects that the rule newly selects, also when it is enabled or resumed. A rule
    keeps its owner unless it gets another bucket.

    Args:
        copies_existing: Whether to copy existing objects; None keeps the setting, and means yes for
            a new rule.
        left: Whether to keep or remove copies that the rule no longer selects.
        existing_copies: Whether copies in an earlier form get the rule's present transforms; None
            means yes if the edit changes their form.
        earlier_deletes: Also copy the deletes that were skipped, if they are at most so many.
        sends_offer: Whether to tell the region now that it may read through.
        mark: Set by a mirror that makes, takes in or releases the rule.
        options: As in `RuleOptions`; omitted ones keep their stored values.

    Raises:
        ObjectsLeave: There are such copies, and `left` is None.
        ControlError: The rule is invalid, or conflicts with another one.
    """
    wanted, stored = validate_rule(name=name, bucket=bucket, region=region, **options)
    former, home = (stored.to_rule(), stored.home) if stored else (None, "")
    wanted = replace(wanted, since_hlc=_copy_cutoff_hlc(former, copies_existing=copies_existing))
    if mark is not None:
        wanted = replace(wanted, is_mirror=mark.is_mirror, since_hlc=mark.since_hlc)
    elif former is not None:
        mirror_guard.check_edit(former, wanted)
    is_in_effect = (
        bucket_owners.ownership_status(bucket, wanted.owner) is not BucketStatus.OTHER_OWNER
    )
    negotiate_with_region(wanted, region, sends_offer=sends_offer and is_in_effect)
    removes_copies = former is not None and _removes_copies(former, wanted, left)
    wanted = _dated(former, wanted, existing_copies, earlier_deletes or 0)
    removal = _removal_job(former, wanted.places_since_ms) if former and removes_copies else None
    kind, register = definitions.rule_register(name, home)
    previous, now_ms = kind.read(register) if stored else None, clock.now_ms()
    binding = rule_owners.binding_to_save(stored, bucket, wanted.places_since_ms)
    value: RuleValue = {
        **_register_value(wanted, region),
        "owner": binding.account,
        "owner_since_ms": binding.since_ms,
        "revision": 1 if former is None else former.revision + 1,
        "left": str(left or ""),
        "created_ms": previous.get("created_ms", now_ms) if previous else now_ms,
    }
    if former is not None:
        _hand_over(former, wanted, existing_copies, author)
    # A region that shares rules gets none of a mirror, so it needs a released one whole.
    change_register(kind, register, None if mark else previous, value, author=author)
    if removal is not None:
        controls.start(removal, "the rule selects fewer objects", author=author, restart=True)
    if former is None:
        bandwidth_limits.end_lift_of_rule(name, author=author)
    elif not wanted.is_enabled:
        controls.stop_jobs_of_rule(name, is_deleted=False, author=author)
    if is_in_effect:
        start_backfill(former, wanted, author)
        if region.kind == RegionKind.RS3GW and may_widen_selection(former, wanted):
            _resend_overlapping_policies(wanted, author)
    return BucketReplicationConfig.objects.select_related("region").get(name=name)


def _dated(
    former: Rule | None, wanted: Rule, existing_copies: ExistingCopies | None, deletes_max: int
) -> Rule:
    """Return a rule with its times and its past, as they are after this edit.

    Raises:
        ControlError: It would copy more earlier deletes than `deletes_max`, which is not 0.
    """
    selects_ms, places_ms = _next_times_ms()
    if former is not None and wanted.selection() == former.selection():
        selects_ms = former.selects_since_ms
    wanted = replace(wanted, selects_since_ms=selects_ms)
    dated = route_past.after_edit(former, wanted, at_ms=places_ms, existing_copies=existing_copies)
    if not deletes_max:
        return dated
    dated = route_past.with_new_period(
        former, wanted, at_ms=places_ms, existing_copies=existing_copies
    )
    count = rule_preview.count_earlier_deletes(dated)
    if count > deletes_max:
        raise ControlError(
            f"{wanted.name} would copy {count:,} earlier deletes to {wanted.region}, and not "
            f"{deletes_max:,}. Look at the preview again, and confirm its number."
        )
    return rule_edits.with_earlier_deletes(dated) if count else dated


def _hand_over(
    former: Rule, wanted: Rule | None, existing_copies: ExistingCopies | None, author: str
) -> None:
    """Make the rules that take over objects from an edited or deleted rule copy them too."""
    for other in rule_edits.successors(former, wanted, route_past.siblings_of(former)):
        if other.shape != former.shape:
            at_ms = _next_times_ms()[1]
            renewed = route_past.with_new_period(other, other, at_ms=at_ms)
            past = rule_edits.with_choice(renewed.past, existing_copies, at_ms)
            row = BucketReplicationConfig.objects.get(name=other.name)
            kind, register = definitions.rule_register(other.name, row.home)
            if before := kind.read(register):
                after: RuleValue = {**before, "places_since_ms": at_ms, "past": past.to_json()}
                change_register(kind, register, before, after, author=author)
        elif former.is_paused or other.renames != former.renames or not _is_copied(former):
            receipts.void([other.name])


def _is_copied(rule: Rule) -> bool:
    known = coverage.stored_receipts().by_rule.get(rule.name)
    return known is None or (known.is_valid and not known.receipt.differing)


def give_up_backlog(rule: BucketReplicationConfig, *, author: str) -> None:
    """Make a rule skip all objects that exist now, so that nothing waits for it any more.

    Raises:
        ControlError: The rule belongs to a mirror.
    """
    current = BucketReplicationConfig.objects.select_related("region").get(pk=rule.pk)
    former = current.to_rule()
    cutoff = hlc.pack(_next_times_ms()[1])
    mirror_guard.check_edit(former, replace(former, since_hlc=cutoff))
    save_rule(
        name=current.name,
        bucket=current.bucket,
        region=current.region,
        mark=MirrorMark(former.is_mirror, cutoff),
        author=author,
    )


def add_rules_of_copied_buckets(
    rules: Sequence[Rule], region: ReplicationRegion, *, author: str
) -> list[Rule]:
    """Create a few rules of a mirror in one transaction, without jobs; return the created ones.

    Each has its `owner`, and a bucket that the region has already. A rule is left out if another
    one has its name or its bucket by now.
    """
    names, buckets = [rule.name for rule in rules], [rule.bucket for rule in rules]
    related = Q(name__in=names) | Q(bucket__in=buckets) | Q(destination_bucket__in=buckets)
    taken: set[str] = set()
    rows = BucketReplicationConfig.objects.filter(related).order_by()
    for name, region_id, *places in rows.values_list(
        "name", "region", "bucket", "destination_bucket"
    ):
        taken |= {name, *(places if region_id == region.pk else ())}
    added = [rule for rule in rules if taken.isdisjoint((rule.name, rule.bucket))]
    if not added:
        return []
    selects_ms, places_ms = _next_times_ms()
    values: dict[str, RuleValue | None] = {
        rule.name: {
            **_register_value(rule, region),
            "selects_since_ms": selects_ms + number,
            "places_since_ms": places_ms + number,
            "owner": rule.owner,
            "owner_since_ms": places_ms + number,
            "revision": 1,
            "left": str(OnDeselect.KEEP),
            "created_ms": clock.now_ms(),
            "is_bucket_copied": True,
        }
        for number, rule in enumerate(added)
    }
    write_registers(definitions.RULES, values, author=author)
    return added


def _register_value(rule: Rule, region: ReplicationRegion) -> RuleValue:
    value: RuleValue = {
        **cast("RuleValue", rule.to_json()),
        "saved_in": settings.RS3GW_REGION,
        "region_home": shared_rows.endpoint_home_region(region),
        "bucket": rule.bucket,
        "region": region.name,
        "since_hlc": rule.since_hlc,
        "selects_since_ms": rule.selects_since_ms,
        "places_since_ms": rule.places_since_ms,
        "past": rule.past.to_json(),
    }
    return {**value, "is_mirror": True} if rule.is_mirror else value


def start_backfill(former: Rule | None, wanted: Rule, author: str) -> None:
    """Start a job that copies what a saved rule newly owes, if there may be anything."""
    if former is None:
        reason = "new rule"
    elif former.is_paused and not wanted.is_paused:
        reason = "the rule was resumed"
    elif may_widen_selection(former, wanted):
        reason = "the rule selects more objects"
    elif wanted.places_since_ms != former.places_since_ms:
        reason = "the rule was edited"
    else:
        return
    if wanted.is_enabled:
        order = JobSpec(
            kind=CopyKind.BACKFILL, region=wanted.region, bucket=wanted.bucket, rule=wanted.name
        )
        controls.start(order, reason, author=author, restart=True)


def _resend_overlapping_policies(rule: Rule, author: str) -> None:
    """Start the jobs of other buckets whose copied policy would open a rule's copies too."""
    for other in copy_policies.rules_with_overlapping_keys(rule):
        if other.is_enabled and copy_policies.may_have_granted_access(other):
            order = JobSpec(
                kind=CopyKind.BACKFILL, region=other.region, bucket=other.bucket, rule=other.name
            )
            reason = f"{rule.bucket} is copied to the same keys"
            controls.start(order, reason, author=author, restart=True)


def _removes_copies(former: Rule, wanted: Rule, left: OnDeselect | None) -> bool:
    """Return whether an edit leaves copies to remove; raise `ObjectsLeave` if undecided."""
    if left == OnDeselect.KEEP:
        return False
    bucket = selectors.find_bucket(former.bucket)
    if left == OnDeselect.REMOVE and bucket and bucket.versioning:
        # The count leaves out older versions.
        return may_orphan_copies(former, wanted)
    unmatched = rule_preview.copies_no_longer_selected(wanted)
    if unmatched.is_any and left is None:
        raise ObjectsLeave(
            f"{unmatched} that {former.name} copies to {former.region} would no longer match. "
            'Choose what happens to the copies: "left": "keep" leaves them as they are, and '
            '"remove" starts a job that removes them.'
        )
    return unmatched.is_any


def _removal_job(former: Rule, edited_at_ms: int) -> JobSpec:
    """Return the job that removes the copies which an edited rule no longer selects."""
    order = JobSpec(
        kind=CopyKind.LEAVE,
        region=former.region,
        bucket=former.bucket,
        rule=former.name,
        former=serialize_rule(replace(former, places_since_ms=edited_at_ms)),
    )
    # Before the rule is saved: this refuses too many edits while such a job runs.
    controls.rules_to_clean_up(order)
    return order


def _copy_cutoff_hlc(former: Rule | None, *, copies_existing: bool | None) -> int:
    """Return the time of the oldest objects that a rule copies; 0 for all."""
    if copies_existing is None:
        return 0 if former is None else former.since_hlc
    if copies_existing:
        return 0
    return (former.since_hlc if former else 0) or hlc.pack(clock.now_ms())


def pause_rule(rule: BucketReplicationConfig, *, author: str) -> None:
    """Pause a rule; other rules to its region continue."""
    _set_paused(rule, is_paused=True, author=author)


def resume_rule(rule: BucketReplicationConfig, *, author: str) -> None:
    _set_paused(rule, is_paused=False, author=author)


def share_limit(name: str, author: str) -> None:
    """Change a rule's bandwidth limit from a limit for each node to a limit for all together."""
    rule = BucketReplicationConfig.objects.select_related("region").get(name=name)
    save_rule(
        name=name, bucket=rule.bucket, region=rule.region, limit_per_node=False, author=author
    )


def _set_paused(rule: BucketReplicationConfig, *, is_paused: bool, author: str) -> None:
    current = BucketReplicationConfig.objects.select_related("region").get(pk=rule.pk)
    if current.is_paused == is_paused:
        raise ControlError(f"{rule.name} is {'' if is_paused else 'not '}paused.")
    save_rule(
        name=rule.name,
        bucket=rule.bucket,
        region=current.region,
        is_paused=is_paused,
        author=author,
    )


def _refuse_transforming_loop(rule: Rule, region: ReplicationRegion) -> None:
    """Refuse a rule that changes bodies if another rule copies them back.

    If the region does not answer now, `GET /api/topology/` warns later.
    """
    edges = topology.fetch_rules(region_routes.region_destination(region)) or []
    if problem := transforming_loop_problem(topology.edge_from_rule(rule), edges):
        raise ControlError(f"{problem}.")


def _next_times_ms() -> tuple[int, int]:
    """Return the times for a new selection and for a new period of a rule.

    Each is later than that of any other rule. A new period also begins after every write.
    """
    # Two queries, because SQLite uses an index only for a single maximum.
    rules = BucketReplicationConfig.objects
    newest = rules.aggregate(selects=Max("selects_since_ms", default=0))
    newest |= rules.aggregate(places=Max("places_since_ms", default=0))
    written_hlc = ClockShard.objects.aggregate(newest=Max("hlc", default=0))["newest"]
    now_ms = clock.now_ms()
    selects_ms = max(now_ms, newest["selects"] + 1)
    places_ms = max(now_ms, newest["places"] + 1, hlc.physical_ms(written_hlc) + 1)
    return selects_ms, places_ms


def delete_rule(*, rule: BucketReplicationConfig, author: str = "") -> None:
    """Remove a rule, also in a region that shares it. Its copies stay."""
    if rule.is_mirror:
        mirror_guard.check_delete(rule.to_rule())
    _hand_over(rule.to_rule(), None, None, author)
    write_register(*definitions.rule_register(rule.name, rule.home), None, author=author)
    controls.stop_jobs_of_rule(rule.name, is_deleted=True, author=author)
    bandwidth_limits.end_lift_of_rule(rule.name, author=author)
