"""Tells which buckets are copies of another region's, and counts the writes that stay in them.

The counts come from `rs3gw.storage.usage`, so nothing here reads a whole bucket.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cache, cached_property

from django.conf import settings
from django.db.models import Q

from replication.models import BucketReplicationConfig, RegionKind, ReplicationRegion
from replication.regions.agreed import mirror_terms
from replication.regions.core.drill_names import DRILL_PREFIX
from replication.regions.failover import main_sites
from replication.regions.failover.core import Decision
from rs3gw.storage import selectors, usage
from rs3gw.storage.models import Bucket


@dataclass(frozen=True, slots=True, kw_only=True)
class CopyStatus:
    """A bucket's role as a copy.

    Attributes:
        source: The region that has the original, or that takes the writes instead of this one.
        sends_writes_back: Whether it accepts writes, and they reach the source.
        unreturned_writes: Versions that were written here, and that no rule sends to the source.
    """

    source: str
    is_read_only: bool = False
    sends_writes_back: bool = False
    unreturned_writes: int = 0

    @property
    def label(self) -> str:
        return f"{'read-only ' if self.is_read_only else ''}copy of {self.source}"

    @property
    def is_one_way(self) -> bool:
        """Whether it accepts writes that never reach the source."""
        return not (self.is_read_only or self.sends_writes_back)


@dataclass(frozen=True, slots=True)
class UnreturnedWrites:
    bucket: str
    source: str
    count: int


class CopyLookup:
    """Finds the status of many buckets with a few queries. Make a new one for each request."""

    def __init__(self) -> None:
        self._has_mirrored_writes = cache(_has_mirrored_writes)

    def status_of(self, bucket: Bucket) -> CopyStatus | None:
        """Return None for a bucket that is no copy. Load many buckets with their `usage`."""
        if bucket.state not in selectors.SERVED_STATES:
            return None
        if source := bucket.writes_held_for:
            count = self._local_writes(bucket)
            if count and self._has_sent_writes(bucket, source):
                count = 0
            return CopyStatus(source=source, is_read_only=True, unreturned_writes=count)
        if mirrors := mirror_terms.mirrors_with_bucket(bucket):
            return _status_in_mirrors(mirrors)
        source = self._source_by_rule(bucket)
        if not source:
            return None
        if self._rules.get((bucket.name, source)):
            return CopyStatus(source=source, sends_writes_back=True)
        return CopyStatus(source=source, unreturned_writes=self._local_writes(bucket))

    def _source_by_rule(self, bucket: Bucket) -> str:
        if not self._paired_regions:
            return ""
        source = str(bucket.region)
        if source in ("", settings.RS3GW_REGION):
            # It was created here, perhaps as the destination of another region's rule.
            counted = selectors.usage_of(bucket)
            source = counted.source_region if counted else ""
            if source not in self._paired_regions or (bucket.name, source) in self._rules:
                return ""
        decision = self._decisions.get(f"{source}/{bucket.name}")
        is_main = decision and decision.current_main == settings.RS3GW_REGION
        return "" if is_main else source

    def _has_sent_writes(self, bucket: Bucket, source: str) -> bool:
        """Return whether a read-only copy has sent its writes while it still accepted them."""
        has_failed_over = f"{source}/{bucket.name}" in self._decisions
        has_rule = (bucket.name, source) in self._rules
        return has_failed_over or has_rule or self._has_mirrored_writes(source)

    def _local_writes(self, bucket: Bucket) -> int:
        if bucket.pk in self.uncounted:
            return self.uncounted[bucket.pk]
        counted = selectors.usage_of(bucket)
        return counted.local_version_count if counted else 0

    @cached_property
    def uncounted(self) -> dict[int, int]:
        """The local versions of the buckets whose `usage` is out of date."""
        return {pk: one.now.local_version_count for pk, one in usage.changed_buckets().items()}

    @cached_property
    def _paired_regions(self) -> frozenset[str]:
        paired = ReplicationRegion.objects.filter(kind=RegionKind.RS3GW)
        return frozenset(paired.values_list("name", flat=True))

    @cached_property
    def _rules(self) -> dict[tuple[str, str], bool]:
        """Whether a rule is enabled, for each bucket and region that have one."""
        rules = BucketReplicationConfig.in_effect.order_by("is_enabled")
        rows = rules.values_list("bucket", "region__name", "is_enabled")
        return {(bucket, region): is_enabled for bucket, region, is_enabled in rows}

    @cached_property
    def _decisions(self) -> dict[str, Decision]:
        return main_sites.DECISIONS.read_all()


def _has_mirrored_writes(region: str) -> bool:
    """Return whether a current or an ended mirror has sent this region's writes to a region."""
    return any(
        mirror_terms.roles(mirror).was_refilled
        or any(terms.writes == mirror_terms.WRITES_BOTH for terms in (mirror, *mirror.revisions))
        or mirror_terms.has_failed_over(mirror)
        for mirror in mirror_terms.mirror_history_with(region)
    )


def _status_in_mirrors(mirrors: Sequence[mirror_terms.Mirror]) -> CopyStatus | None:
    """Return the status of a mirror's bucket that accepts writes here."""
    for mirror in mirrors:
        if mirror_terms.main_region(mirror) != settings.RS3GW_REGION:
            is_two_way = mirror.writes == mirror_terms.WRITES_BOTH
            return CopyStatus(source=mirror.region, sends_writes_back=is_two_way)
    return None


def copy_status(bucket: Bucket) -> CopyStatus | None:
    return CopyLookup().status_of(bucket)


def statuses_by_name(buckets: Iterable[Bucket]) -> dict[str, CopyStatus]:
    """Return the status of those buckets that are copies."""
    lookup = CopyLookup()
    return {bucket.name: status for bucket in buckets if (status := lookup.status_of(bucket))}


def writes_missing_at_source(region: str = "") -> Sequence[UnreturnedWrites]:
    """Return the copies that have writes which their source lacks, the one with most first.

    Args:
        region: Only the copies of this region.
    """
    if not ReplicationRegion.objects.filter(kind=RegionKind.RS3GW).exists():
        return []
    lookup = CopyLookup()
    candidates = Bucket.objects.filter(
        Q(usage__local_version_count__gt=0) | Q(pk__in=lookup.uncounted),
        ~Q(region=settings.RS3GW_REGION) | Q(usage__source_region__gt=""),
        state__in=selectors.SERVED_STATES,
    ).exclude(name__startswith=DRILL_PREFIX)
    found = []
    for bucket in candidates.select_related("usage"):
        status = lookup.status_of(bucket)
        if status and status.unreturned_writes and region in ("", status.source):
            found.append(UnreturnedWrites(bucket.name, status.source, status.unreturned_writes))
    return sorted(found, key=lambda one: (-one.count, one.bucket))


def counts_missing_at_source(region: str) -> dict[str, int]:
    return {one.bucket: one.count for one in writes_missing_at_source(region)}
