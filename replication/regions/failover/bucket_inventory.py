"""Sorts this region's buckets by their relation to another region, in a fixed number of queries.

The result is kept until a bucket or a register changes, so the reports of an idle node cost the
same with any number of buckets. That of a large mirror may be some seconds old, because each new
rule is such a change. A region that hands its writes over asks for a fresh one.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from replication.log import region_hooks, registers
from replication.models import (
    OPEN_STATES,
    CopyJob,
    CopyKind,
    RefusedBucket,
)
from replication.models import BucketReplicationConfig as RuleRow
from replication.regions.agreed import mirror_terms
from replication.regions.agreed.mirror_terms import Mirror
from replication.regions.core.drill_names import DRILL_PREFIX
from replication.regions.mirrors.mirror_rules import RulesTo, served_buckets
from replication.regions.sync_status import remote_copies
from rs3gw.common import cache, clock, commit_detection, process_state
from rs3gw.storage.models import Bucket

# On PostgreSQL, a change may commit after one with a higher number.
KEEP_SECONDS = 600.0
MANY_BUCKETS = 500
REUSE_PER_READING = 20
REUSE_SECONDS_MAX = 20.0
_RULE_COLUMNS = (
    "name",
    "bucket",
    "owner",
    "destination_bucket",
    "is_enabled",
    "is_paused",
    "is_mirror",
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Inventory:
    """This region's buckets, as far as they matter for a fail-over with another region.

    Attributes:
        mirrored: The buckets of the mirror with that region, by name.
        mirror_rules: The bucket of each enabled rule that copies one of them there, by rule name.
            A deleted bucket's rule is among them, because it still sends the last changes.
        outside: The names of the other buckets that have a rule to that region.
        copying: Mirrored buckets that still wait for their rule, or for the copy of their objects.
        paused: The bucket of each of `mirror_rules` that is paused, by rule name.
        deleted_rules: The names of those of `mirror_rules` whose bucket was deleted.
        absent: Buckets that the other region neither has sent nor gets.
        not_needed: More such buckets, which are marked "needs no copy".
        refused: Why that region refuses a bucket, or the mirror cannot copy it, by name.
        overlapping: Mirrors with third regions that have buckets in common with this mirror.
    """

    mirror: Mirror | None
    count: int
    mirrored: Mapping[str, Bucket]
    mirror_rules: Mapping[str, str]
    outside: Collection[str]
    copying: Sequence[str]
    paused: Mapping[str, str]
    deleted_rules: Collection[str]
    absent: Sequence[str]
    not_needed: Sequence[str]
    refused: Mapping[str, str]
    overlapping: Sequence[Mirror]
    has_outdated_holds: bool


@dataclass(frozen=True, slots=True)
class _Known:
    """An inventory, and what it was read from; until `reused_until`, only the mirrors count."""

    inventory: Inventory
    version: object
    mirrors: object
    read_at: float
    reused_until: float


_known: dict[str, _Known] = process_state.resettable({})


def get_inventory(region: str, *, is_fresh: bool = False) -> Inventory:
    """Return the inventory; with `is_fresh`, one that is read from the database now."""
    version = cache.version(), registers.newest_revision_id()
    mirrors = [
        (one, mirror_terms.main_region(one), mirror_terms.sends_all_buckets(one))
        for one in mirror_terms.active_mirrors()
    ]
    now, known = clock.monotonic(), _known.get(region)
    if known is not None and not is_fresh:
        is_unchanged = known.version == version and now - known.read_at <= KEEP_SECONDS
        is_recent = known.mirrors == mirrors and now < known.reused_until
        # On a quiet node the callers keep their results until the next commit.
        if is_unchanged or (
            is_recent and commit_detection.quiet_marks() == commit_detection.Marks()
        ):
            return known.inventory
    inventory = _read_inventory(region, served_buckets(is_fresh=is_fresh))
    seconds = clock.monotonic() - now if len(inventory.mirrored) >= MANY_BUCKETS else 0.0
    reused_until = now + min(REUSE_SECONDS_MAX, REUSE_PER_READING * seconds)
    _known[region] = _Known(inventory, version, mirrors, now, reused_until)
    return inventory


def _read_inventory(region: str, served: Sequence[Bucket]) -> Inventory:
    mirror = mirror_terms.active_mirror_with(region)
    buckets = {one.name: one for one in served if not one.name.startswith(DRILL_PREFIX)}
    mirrored = {
        n: one for n, one in buckets.items() if mirror and mirror_terms.includes_bucket(mirror, one)
    }
    to_region = RuleRow.objects.filter(region__name=region).order_by()
    rules = list(to_region.values_list(*_RULE_COLUMNS, named=True))
    enabled = [
        rule
        for rule in rules
        if rule.is_enabled and rule.bucket in buckets
        if rule.owner in ("", buckets[rule.bucket].owner)
    ]
    sent = {rule.bucket for rule in enabled}
    refused = dict(RefusedBucket.objects.filter(region=region).values_list("bucket", "reason"))
    jobs = CopyJob.objects.filter(region=region, kind=CopyKind.BACKFILL, state__in=OPEN_STATES)
    copying = set(jobs.values_list("bucket", flat=True))
    if mirror and mirror_terms.sends_all_buckets(mirror):
        copying |= mirrored.keys() - sent
        # Only an ordinary rule can keep a bucket from getting the mirror's.
        doubtful = {n for r in rules if not r.is_mirror for n in (r.bucket, r.destination_bucket)}
        doubtful -= {rule.bucket for rule in enabled if rule.is_mirror}
        refused |= _blocking_reasons(
            mirror, [mirrored[name] for name in doubtful & mirrored.keys()]
        )
    named = {rule.bucket for rule in rules}
    # The rule of a deleted bucket stays with the mirror that covers its name.
    deleted = {name for name in named - buckets.keys() if mirror and mirror.covers(name)}
    of_mirrored = [rule for rule in enabled if rule.bucket in mirrored]
    current = {rule.name for rule in enabled}
    of_deleted = [
        rule
        for rule in rules
        if rule.is_enabled and rule.is_mirror and rule.name not in current
        if mirror and mirror.covers(rule.bucket)
    ]
    sending = [*of_mirrored, *of_deleted]
    absent = [
        name
        for name, one in buckets.items()
        if name in refused or not (name in sent or name in mirrored or one.region == region)
    ]
    not_needed = set(remote_copies.summary(region).not_needed if absent else ())
    hold_of = region_hooks.mirror_holds()
    return Inventory(
        mirror=mirror,
        count=len(buckets),
        mirrored=mirrored,
        mirror_rules={rule.name: rule.bucket for rule in sending},
        outside=named - mirrored.keys() - deleted,
        copying=sorted((copying & mirrored.keys()) - refused.keys()),
        paused={rule.name: rule.bucket for rule in sending if rule.is_paused},
        deleted_rules={rule.name for rule in of_deleted},
        absent=[name for name in absent if name not in not_needed],
        not_needed=[name for name in absent if name in not_needed],
        refused=refused,
        overlapping=[
            other
            for other in mirror_terms.active_mirrors()
            if other.region != region
            and any(mirror_terms.includes_bucket(other, one) for one in mirrored.values())
        ],
        has_outdated_holds=any(
            hold_of(one, one.writes_held_for) != one.writes_held_for for one in mirrored.values()
        ),
    )


def _blocking_reasons(mirror: Mirror, buckets: Sequence[Bucket]) -> dict[str, str]:
    """Return why earlier rules keep buckets from getting their rule."""
    if not buckets:
        return {}
    rules = RulesTo(mirror.region)
    foreign = [one.name for one in buckets if rules.copies_to_other_account(mirror, one)]
    reasons = {one.name: reason for one in buckets if (reason := rules.blocking_reason(one))}
    return dict.fromkeys(foreign, "A rule copies it into another team's bucket.") | reasons
