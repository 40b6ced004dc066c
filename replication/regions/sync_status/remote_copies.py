"""Finds the buckets of this region that have no complete copy in another region.

It looks at what those regions have confirmed: a backlog is reported by the links.
"""

import json
from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import timedelta
from enum import IntEnum

from replication.core.filters import ReplicationFilter
from replication.core.rules import Rule
from replication.log import registers
from replication.log.status import rule_index
from replication.log.status.selectors import buckets_lacking_imported_objects
from replication.models import (
    OPEN_STATES,
    CopyJob,
    CopyKind,
    JobState,
    RefusedBucket,
    ReplicationRegion,
)
from replication.models.jobs import STOPPED
from replication.regions.agreed import mirror_terms, receipts, standby_rules
from replication.regions.agreed.bucket_reads import bucket_marks
from replication.regions.copying.coverage import (
    Coverage,
    incomplete_rules,
    is_mirror_behind,
    stored_receipts,
)
from replication.regions.core.drill_names import DRILL_PREFIX
from replication.regions.core.receipt_values import is_listed
from rs3gw.common import clock
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.prepared_query import prepared
from rs3gw.storage.models import Bucket, BucketState
from rs3gw.storage.selectors import SERVED_STATES

SETTING = "remote_copy"
MIRROR_RULE_DELAY = timedelta(seconds=30)
_EVERYTHING = ReplicationFilter()
_SERVED = Bucket.objects.filter(state__in=SERVED_STATES).exclude(name__startswith=DRILL_PREFIX)
_refused_buckets = prepared(
    RefusedBucket.objects.values_list("region", "bucket", "destination_bucket")
)
_unfinished_first_copies = prepared(
    CopyJob.objects.filter(kind=CopyKind.BACKFILL, state__in=[*OPEN_STATES, JobState.CANCELLED])
    .exclude(options__has_key=STOPPED)
    .values_list("rule", "state")
)


class _Copy(IntEnum):
    NONE = 0
    LACKING = 1
    PARTIAL = 2
    UNDER_WAY = 3
    COMPLETE = 4


@dataclass(frozen=True, slots=True, kw_only=True)
class RemoteCopies:
    """The buckets without a complete copy, by name; each is in one list besides `importing`.

    Attributes:
        total: The number of all buckets.
        missing: No working rule copies them.
        partial: Their rules leave out objects, by a filter or by age.
        lacking: The other region reports that it lacks them, or some of their objects.
        under_way: The other region has yet to get or to count their existing objects.
        importing: Those of `under_way` for which an import, here or in a mirror's other region,
            still has objects to copy.
        not_needed: They have no complete copy, and are marked "needs no copy".
    """

    total: int = 0
    missing: Sequence[str] = ()
    partial: Sequence[str] = ()
    lacking: Sequence[str] = ()
    under_way: Sequence[str] = ()
    importing: Sequence[str] = ()
    not_needed: Sequence[str] = ()

    @property
    def without_copy(self) -> list[str]:
        """The buckets that need a copy, and have none that another region has confirmed."""
        return sorted([*self.missing, *self.lacking, *self.under_way])

    def describe_missing(self, where: str = "another region") -> str:
        """Return a text such as `2 of 4 buckets have no copy in another region`; "" for none."""
        if not self.missing:
            return ""
        noun = "bucket" if self.total == 1 else "buckets"
        verb = "has" if len(self.missing) == 1 else "have"
        return f"{len(self.missing):,} of {self.total:,} {noun} {verb} no copy in {where}"


def summary(region: str = "", *, received: Collection[str] = ()) -> RemoteCopies:
    """Return the buckets without a copy in `region`, or in any other region.

    Args:
        received: Buckets that rules of other regions are known to write to.
    """
    regions = ReplicationRegion.objects.filter(**{"name": region} if region else {})
    usable = regions.exclude(sealed_pairing_key="", sealed_credentials="")
    keys = dict(usable.values_list("name", "sealed_pairing_key"))
    paired = {name for name, key in keys.items() if key}
    homes, copies = _home_regions(), _copies_by_rules(keys)
    for home in paired:
        for name, copy in _originals_in(home, [n for n in homes if homes[n] == home]).items():
            copies[name] = max(copies[name], copy)
    partial = _handed_over_in_part() if received else set()
    for name in received:
        if homes.get(name) not in paired:
            copies[name] = max(copies[name], _Copy.PARTIAL if name in partial else _Copy.COMPLETE)
    for name in _awaiting_mirror_rule(region):
        copies[name] = copies[name] or _Copy.UNDER_WAY
    importing = _importing_buckets(homes.keys(), paired)
    for name in importing:
        copies[name] = min(copies[name], _Copy.UNDER_WAY)
    marked = _buckets_needing_no_copy()
    names: dict[_Copy | None, list[str]] = defaultdict(list)
    for name in sorted(homes):
        is_excused = name in marked and copies[name] < _Copy.UNDER_WAY
        names[None if is_excused else copies[name]].append(name)
    return RemoteCopies(
        total=len(homes),
        missing=names[_Copy.NONE],
        partial=names[_Copy.PARTIAL],
        lacking=names[_Copy.LACKING],
        under_way=names[_Copy.UNDER_WAY],
        importing=[name for name in names[_Copy.UNDER_WAY] if name in importing],
        not_needed=names[None],
    )


def _importing_buckets(names: Collection[str], regions: Collection[str]) -> set[str]:
    """Return the buckets that an import is still filling, here or in one of these regions."""
    found = set(buckets_lacking_imported_objects())
    for statement in map(receipts.current_statement, regions):
        if statement is not None and statement.importing:
            found.update(name for name in names if is_listed(name, statement.importing))
    return found


def is_copied_in_part(bucket: Bucket, rules: Sequence[Rule]) -> bool:
    """Return whether each of a bucket's rules to one region leaves out objects."""
    # The older objects of a copy are in the region that they came from.
    return bool(rules) and all(
        rule.filter != _EVERYTHING
        or (rule.since_hlc and not rule.is_mirror and bucket.region != rule.region)
        for rule in rules
    )


def _handed_over_in_part() -> set[str]:
    """Return the buckets of which the new main region has got only a part."""
    rules = standby_rules.disabled_by_failover()
    buckets = _SERVED.filter(name__in=list(rules))
    return {bucket.name for bucket in buckets if is_copied_in_part(bucket, rules[bucket.name])}


def _read_home_regions() -> dict[str, str]:
    return dict(_SERVED.values_list("name", "region"))


_home_regions = cached_while_quiet(_read_home_regions, marks=bucket_marks)


def _originals_in(region: str, names: Sequence[str]) -> dict[str, _Copy]:
    """Return whether a region still has the buckets that came from it, unless receipts say it."""
    if not names:
        return {}
    statement, rules = receipts.current_statement(region), rule_index.rules_to_region(region)
    names = [n for n in names if not any(rule.is_mirror for rule in rules.by_bucket.get(n, ()))]
    if statement is None:
        return dict.fromkeys(names, _Copy.UNDER_WAY)
    best = _Copy.UNDER_WAY if is_mirror_behind(region) else _Copy.COMPLETE
    return {name: _Copy.LACKING if statement.lacks(name) else best for name in names}


def _copies_by_rules(regions: Collection[str]) -> dict[str, _Copy]:
    """Return the best copy that the rules make of each bucket in one of these regions."""
    refused, stored = set(_refused_buckets()), stored_receipts()
    incomplete = {rule.name: covered for rule, covered in incomplete_rules(stored)}
    jobs = _unfinished_first_copies()
    unfinished = {name for name, _ in jobs}
    cancelled = {name for name, state in jobs if state == JobState.CANCELLED}
    copies: dict[str, _Copy] = defaultdict(lambda: _Copy.NONE)
    for name, known in stored.by_rule.items():
        rule = known.rule
        if rule.region not in regions or (rule.region, rule.bucket, rule.target_bucket) in refused:
            continue
        is_filtered = rule.filter != _EVERYTHING
        copy = _Copy.COMPLETE
        if incomplete.get(name) in (Coverage.LOST, Coverage.WITH_GAPS):
            copy = _Copy.LACKING
        # A mirror's rule skips only what was done in a copy before the mirror.
        elif rule.since_hlc and not rule.is_mirror:
            copy = _Copy.PARTIAL
        elif name in incomplete and (name in unfinished or not is_filtered):
            copy = _Copy.LACKING if name in cancelled else _Copy.UNDER_WAY
        elif is_filtered:
            copy = _Copy.PARTIAL
        copies[rule.bucket] = max(copies[rule.bucket], copy)
    return copies


def _awaiting_mirror_rule(region: str) -> list[str]:
    """Return the new buckets of a mirror, which get their rules within seconds."""
    mirrors = [mirror for mirror in mirror_terms.active_mirrors() if region in ("", mirror.region)]
    if not mirrors:
        return []
    new = _SERVED.filter(created_at__gt=clock.utcnow() - MIRROR_RULE_DELAY)
    return [
        bucket.name
        for bucket in new.exclude(name__in=RefusedBucket.objects.values("bucket"))
        if any(mirror_terms.includes_bucket(mirror, bucket) for mirror in mirrors)
    ]


def _read_buckets_needing_no_copy() -> set[str]:
    """Return the marked buckets, with two queries however many they are."""
    writes = registers.BUCKET_SETTINGS.current(name=SETTING)
    if not writes:
        return set()
    buckets = Bucket.objects.filter(delete_hlc=None).exclude(state=BucketState.RENAMED)
    names = {str(one): name for one, name in buckets.values_list("incarnation", "name")}
    newest = {names[one.part]: one.value for one in writes if one.part in names}
    return {name for name, value in newest.items() if value and _needs_no_copy(value["text"])}


_buckets_needing_no_copy = cached_while_quiet(_read_buckets_needing_no_copy, marks=bucket_marks)


def _needs_no_copy(text: str) -> bool:
    return bool(json.loads(text or "{}").get("needs_no_copy"))
