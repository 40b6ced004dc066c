"""Lists every bandwidth limit of the region, those of rules too, with what passes under it."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from django.db.models import Q

from cluster import selectors as cluster_selectors
from replication.log.bucket_owners import is_limit_for_former_owner
from replication.log.sending import region_traffic
from replication.log.status import recent_rates
from replication.models import BandwidthLimit, BucketReplicationConfig, LimitScope
from rs3gw.common import clock
from rs3gw.common.releases import Level, fallback_for


@dataclass(frozen=True, slots=True, kw_only=True)
class LimitInUse:
    """A limit, and the rates of all nodes under it.

    Attributes:
        row: For a rule's limit, an unsaved row with the values of the rule.
        rule: The rule in which the limit is set, if any.
    """

    row: BandwidthLimit
    rule: BucketReplicationConfig | None = None
    current_bytes_per_second: float = 0.0
    peak_bytes_per_second: float = 0.0

    @property
    def bytes_per_second_now(self) -> int:
        """The limit in effect now; 0 for none."""
        is_void = is_limit_for_former_owner(self.row)
        return 0 if is_void else self.row.to_limit().rate_at(clock.now())


@dataclass(frozen=True, slots=True, kw_only=True)
class LimitOverview:
    """All limits; `warnings` say where their rates are incomplete or they do not hold."""

    limits: Sequence[LimitInUse]
    warnings: Sequence[str]


def read() -> LimitOverview:
    """Return all bandwidth limits with their rates, for which the other nodes are asked."""
    limits = list_limits()
    if not limits:
        return LimitOverview(limits=[], warnings=[])
    traffic, peaks = region_traffic.read(), recent_rates.peaks()
    measured = []
    for one in limits:
        rate = traffic.rates.get(one.row.key, 0.0)
        peak = max(rate, peaks.get(one.row.key, 0.0))
        measured.append(replace(one, current_bytes_per_second=rate, peak_bytes_per_second=peak))
    is_any_shared = any(one.row.is_shared for one in limits)
    warnings = [*traffic.unknown, *(sharing_warnings() if is_any_shared else [])]
    return LimitOverview(limits=measured, warnings=warnings)


def list_limits() -> list[LimitInUse]:
    """Return all limits without their rates: the stored ones, and then those of rules."""
    stored = {row.key: row for row in BandwidthLimit.objects.all()}
    rules = BucketReplicationConfig.objects.select_related("region").order_by("name")
    of_rules = []
    for rule in rules.filter(Q(bandwidth_bytes_per_second__gt=0) | ~Q(schedule=[])):
        # A stored row of this scope only says until when the rule's limit is lifted.
        row = stored.pop(f"rule/{rule.name}", BandwidthLimit(scope=LimitScope.RULE, name=rule.name))
        row.bytes_per_second, row.schedule = rule.bandwidth_bytes_per_second, rule.schedule
        row.per_node = rule.limit_per_node
        of_rules.append(LimitInUse(row=row, rule=rule))
    return [LimitInUse(row=row) for row in stored.values()] + of_rules


@fallback_for(Level.V0_5_0)
def sharing_warnings() -> list[str]:
    """Return why the nodes cannot share a limit yet; nothing if they can."""
    if not (older := cluster_selectors.nodes_below(Level.V0_6_0)):
        return []
    return [
        f"A shared limit can be exceeded until you upgrade {', '.join(older)}: a node of 0.5.0 may "
        "send as much as the whole limit. Meanwhile each upgraded node keeps to its equal part. "
        "A limit that is saved or lifted at a node of 0.5.0 becomes a limit for each node."
    ]
