"""Finds the buckets of this region that have no complete copy in another region.

It looks at rules and jobs, not at objects: a backlog is reported by the links.
"""

import json
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from datetime import timedelta
from enum import IntEnum

from django.conf import settings
from django.db.models import QuerySet

from replication.core.filters import ReplicationFilter
from replication.log.writes import bucket_writes
from replication.models import (
    OPEN_STATES,
    BucketReplicationConfig,
    CopyJob,
    CopyKind,
    RefusedBucket,
    Register,
    ReplicationRegion,
)
from replication.regions.agreed import mirror_terms
from replication.regions.copying.coverage import incomplete_rules
from replication.regions.core.drill_names import DRILL_PREFIX
from rs3gw.common import clock
from rs3gw.storage.models import Bucket, BucketState

SETTING = "remote_copy"
MIRROR_RULE_DELAY = timedelta(seconds=30)
_EVERYTHING = ReplicationFilter()
_SERVED_STATES = (BucketState.LIVE, BucketState.DELETE_CONFLICT)


class _Copy(IntEnum):
    NONE = 0
    PARTIAL = 1
    UNDER_WAY = 2
    COMPLETE = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class RemoteCopies:
    """The buckets without a complete copy, by name; each is in one list.

    Attributes:
        total: The number of all buckets.
        missing: No working rule copies them.
        partial: Their rules leave out objects, by a filter or by age.
        under_way: A job still copies their existing objects.
        not_needed: They have no complete copy, and are marked "needs no copy".
    """

    total: int = 0
    missing: Sequence[str] = ()
    partial: Sequence[str] = ()
    under_way: Sequence[str] = ()
    not_needed: Sequence[str] = ()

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
    paired = set(regions.exclude(sealed_pairing_key="").values_list("name", flat=True))
    served = Bucket.objects.filter(state__in=_SERVED_STATES).exclude(name__startswith=DRILL_PREFIX)
    homes = dict(served.values_list("name", "region"))
    copies = _copies_by_rules(region)
    for name, home in homes.items():
        if name in received or (home != settings.RS3GW_REGION and home in paired):
            copies[name] = _Copy.COMPLETE
    for name in _awaiting_mirror_rule(served, region):
        copies[name] = copies[name] or _Copy.UNDER_WAY
    marked = _buckets_needing_no_copy()
    names: dict[_Copy | None, list[str]] = defaultdict(list)
    for name in sorted(homes):
        is_excused = name in marked and copies[name] < _Copy.UNDER_WAY
        names[None if is_excused else copies[name]].append(name)
    return RemoteCopies(
        total=len(homes),
        missing=names[_Copy.NONE],
        partial=names[_Copy.PARTIAL],
        under_way=names[_Copy.UNDER_WAY],
        not_needed=names[None],
    )


def _copies_by_rules(region: str) -> dict[str, _Copy]:
    """Return the best copy of each bucket, by the rules that send or keep its changes."""
    rules = BucketReplicationConfig.in_effect.filter(is_enabled=True)
    rules = rules.exclude(region__sealed_pairing_key="", region__sealed_credentials="")
    if region:
        rules = rules.filter(region__name=region)
    refused = set(RefusedBucket.objects.values_list("region", "bucket", "destination_bucket"))
    incomplete = {rule.name for rule, _ in incomplete_rules()}
    jobs = CopyJob.objects.filter(kind__in=[CopyKind.BACKFILL, CopyKind.LEAVE])
    copying = set(jobs.filter(state__in=OPEN_STATES).values_list("rule", flat=True))
    copies: dict[str, _Copy] = defaultdict(lambda: _Copy.NONE)
    columns = "name", "bucket", "region__name", "destination_bucket", "filter", "since_hlc"
    for name, bucket, destination, target, selection, since_hlc in rules.values_list(*columns):
        if (destination, bucket, target or bucket) in refused:
            continue
        copy = _Copy.COMPLETE
        if since_hlc or (selection and ReplicationFilter.from_json(selection) != _EVERYTHING):
            copy = _Copy.PARTIAL
        elif name in incomplete:
            copy = _Copy.UNDER_WAY if name in copying else _Copy.PARTIAL
        copies[bucket] = max(copies[bucket], copy)
    return copies


def _awaiting_mirror_rule(served: QuerySet[Bucket], region: str) -> list[str]:
    """Return the new buckets of a mirror, which get their rules within seconds."""
    mirrors = [mirror for mirror in mirror_terms.active_mirrors() if region in ("", mirror.region)]
    if not mirrors:
        return []
    new = served.filter(created_at__gt=clock.utcnow() - MIRROR_RULE_DELAY)
    return [
        bucket.name
        for bucket in new.exclude(name__in=RefusedBucket.objects.values("bucket"))
        if any(mirror_terms.includes_bucket(mirror, bucket) for mirror in mirrors)
    ]


def _buckets_needing_no_copy() -> set[str]:
    """Return the marked buckets, with two queries however many they are."""
    registers = Register.objects.filter(name=SETTING, scope__startswith="bucket:")
    rows = list(registers.order_by("hlc", "actor", "seq").values_list("scope", "value"))
    if not rows:
        return set()
    names = _names_by_scope(
        Bucket.objects.filter(delete_hlc=None).exclude(state=BucketState.RENAMED)
    )
    newest = {names[scope]: value for scope, value in rows if scope in names}
    return {name for name, value in newest.items() if value and _needs_no_copy(str(value["text"]))}


def _names_by_scope(buckets: Iterable[Bucket]) -> dict[str, str]:
    return {bucket_writes.setting_scope(bucket): bucket.name for bucket in buckets}


def _needs_no_copy(text: str) -> bool:
    return bool(json.loads(text or "{}").get("needs_no_copy"))
