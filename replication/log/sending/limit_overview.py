"""Lists all bandwidth limits of the region, with the rate at which the nodes send under each.

A limit caps the bytes per second that a region (a cluster of nodes) replicates to other regions. A
*shared* limit applies to all nodes together, and a `per_node` limit applies to each node.

A limit is stored either as a row of `BandwidthLimit` or in the fields of a replication rule
(`BucketReplicationConfig`). This module presents both as `BandwidthLimit` rows, for the admin and
the REST API. A row's `key` is "scope/name", such as "rule/nightly". Its `schedule` sets other rates
for certain hours, and an operator can *lift* (suspend) the limit for a while.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from django.db.models import Q

from replication.log.bucket_owners import is_limit_for_former_owner
from replication.log.sending import region_traffic
from replication.log.status import recent_rates
from replication.models import BandwidthLimit, BucketReplicationConfig, LimitScope
from rs3gw.common import clock


@dataclass(frozen=True, slots=True, kw_only=True)
class LimitInUse:
    """A bandwidth limit, with the current and the peak rate of the traffic that it limits.

    Attributes:
        row: The limit. For a rule's limit, this is a row with the rule's values, not to be saved.
        rule: The rule in which the limit is set, if any.
        current_bytes_per_second: What all nodes together send now; 0 until `read` sets it.
        peak_bytes_per_second: The highest such rate that this node knows of; also set by `read`.
    """

    row: BandwidthLimit
    rule: BucketReplicationConfig | None = None
    current_bytes_per_second: float = 0.0
    peak_bytes_per_second: float = 0.0

    @property
    def bytes_per_second_now(self) -> int:
        """The rate that the limit allows at this moment, or 0 if it does not restrict anything.

        A bucket's limit is stored under the bucket's name. It does not apply if it was set while a
        bucket of another account had that name.
        """
        if is_limit_for_former_owner(self.row):
            return 0
        return self.row.to_limit().rate_at(clock.now())


@dataclass(frozen=True, slots=True, kw_only=True)
class LimitOverview:
    """All limits, and a warning for each node whose rates are missing from the sums."""

    limits: Sequence[LimitInUse]
    warnings: Sequence[str]


def read() -> LimitOverview:
    """Return all bandwidth limits with their current rates, for which every node is asked."""
    limits = list_limits()
    if not limits:
        return LimitOverview(limits=[], warnings=[])
    traffic = region_traffic.read()
    peaks_by_key = recent_rates.peaks()
    measured = []
    for limit in limits:
        rate = traffic.rates.get(limit.row.key, 0.0)
        peak = max(rate, peaks_by_key.get(limit.row.key, 0.0))
        measured.append(replace(limit, current_bytes_per_second=rate, peak_bytes_per_second=peak))
    return LimitOverview(limits=measured, warnings=traffic.unknown)


def list_limits() -> list[LimitInUse]:
    """Return all limits without their rates: first the stored limits, then those set in rules."""
    stored = {row.key: row for row in BandwidthLimit.objects.all()}
    rules = BucketReplicationConfig.objects.select_related("region").order_by("name")
    has_rate, has_schedule = Q(bandwidth_bytes_per_second__gt=0), ~Q(schedule=[])
    rule_limits = []
    for rule in rules.filter(has_rate | has_schedule):
        # A rule whose limit was lifted also has a stored row, which only says when the lift ends.
        # Take that row out of `stored`, so that the limit is listed once.
        row = stored.pop(f"rule/{rule.name}", BandwidthLimit(scope=LimitScope.RULE, name=rule.name))
        row.bytes_per_second, row.schedule = rule.bandwidth_bytes_per_second, rule.schedule
        row.per_node = rule.limit_per_node
        rule_limits.append(LimitInUse(row=row, rule=rule))
    return [LimitInUse(row=row) for row in stored.values()] + rule_limits
