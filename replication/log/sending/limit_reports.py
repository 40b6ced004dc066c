"""Measures what this node needs of each bandwidth limit, and decides what it lends to the others.

The result is a part of its link report. While no node uses a limit, nothing is measured or sent.
"""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field

from cluster import selectors as cluster_selectors
from replication.core.bandwidth_schedule import RATE_MIN, Limit
from replication.log.core import limit_lending
from replication.log.core.limit_lending import Demand, Reading
from replication.log.core.link_report_format import LIMITS_MAX, ReportedLimit
from replication.log.sending import throttling
from replication.log.status import link_reports, member_limits, recent_rates
from replication.log.status.member_limits import Limits
from rs3gw.common import clock, process_state, traffic_tables, version_files
from rs3gw.common.cache import Expiring
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.releases import Level, fallback_for

MEASURE_SECONDS = 0.5
_readings: dict[str, tuple[Reading, ...]] = process_state.resettable({})


@dataclass(frozen=True, slots=True)
class _Measured:
    """This node's report, and whether any node may be about to use a limit."""

    limits: Limits = field(default_factory=dict)
    is_watching: bool = False


def _measure(_reports_version: bytes) -> _Measured:
    limits = throttling.all_limits()
    if not limits:
        return _Measured()
    # Sending commits to those tables, which ends the quiet in which the result is cached.
    traffic_tables.record_use()
    rates = {name: rate for name, rate in recent_rates.rates().items() if name in limits}
    others = member_limits.fresh_reports()
    demands = _own_demands(limits, rates)
    names = limits.keys() & {*rates, *demands}.union(*others.values())
    recent_rates.raise_peaks({n: _highest_rate(n, rates.get(n, 0.0), others) for n in names})
    reported = {
        name: _report(name, rates.get(name, 0.0), demands.get(name, Demand()), others)
        for name in sorted(names)
    }
    noteworthy = [(name, one) for name, one in reported.items() if _is_noteworthy(one)]
    return _Measured(dict(noteworthy[:LIMITS_MAX]), is_watching=bool(names or others))


_measure_unless_idle = cached_while_quiet(_measure, is_lasting=lambda one: not one.is_watching)
_measured = Expiring(
    lambda: _measure_unless_idle(version_files.mapped(link_reports.LIMITS_VERSION_FILE)[:]),
    MEASURE_SECONDS,
)


def own_limits() -> Limits:
    """Return this node's report of the limits that it uses or lends, for its link report."""
    measured = _measured.get()
    return measured.limits if measured.limits and not _has_older_member() else {}


@fallback_for(Level.V0_5_0)
def _has_older_member() -> bool:
    """Return whether a member would refuse a whole link report that has limits."""
    return bool(cluster_selectors.nodes_below(Level.V0_6_0))


def _own_demands(limits: Mapping[str, Limit], rates: Mapping[str, float]) -> dict[str, Demand]:
    """Read the meters of the shared limits that this node has used lately."""
    now = clock.now()
    recent = limits.keys() & {*rates, *_readings}
    bounds = throttling.bounds_now({n: limits[n] for n in recent if not limits[n].per_node})
    paid, before = throttling.meter.paid_bytes(bounds), dict(_readings)
    _readings.clear()
    demands = {}
    for bound in bounds:
        reading = Reading(
            at=clock.monotonic(),
            paid_bytes=paid[bound.name],
            allowed_bytes_per_second=bound.bytes_per_second,
        )
        readings = limit_lending.add_reading(before.get(bound.name, ()), reading)
        demand = limit_lending.demand_of(readings, limits[bound.name].rate_at(now) or math.inf)
        # A large batch is counted at once, but the limit may let it pass for a long time after.
        if bound.name in rates or demand.used:
            _readings[bound.name], demands[bound.name] = readings, demand
    return demands


def _report(name: str, rate: float, demand: Demand, others: Mapping[str, Limits]) -> ReportedLimit:
    own_id = cluster_selectors.self_info().node_id
    demands = {
        node_id: Demand(limits[name].used, limits[name].need)
        for node_id, limits in others.items()
        if name in limits
    }
    loans = limit_lending.lend(own_id, {**demands, own_id: demand}, member_limits.sharing_nodes())
    return ReportedLimit(
        rate_bytes_per_second=round(rate),
        peak_bytes_per_second=round(recent_rates.peaks().get(name, 0.0)),
        used=_rounded_down(demand.used),
        need=_rounded_down(demand.need),
        loans={node_id: _rounded_down(loan) for node_id, loan in loans.items()},
    )


def _rounded_down(fraction: float) -> float:
    return math.floor(fraction * 10_000) / 10_000


def _is_noteworthy(limit: ReportedLimit) -> bool:
    """Return False for a trickle such as the probes of an idle link, which must cause no gossip."""
    part = limit_lending.own_part(member_limits.sharing_nodes())
    is_busy = limit.used >= limit_lending.BUSY * part
    return bool(limit.loans) or is_busy or limit.rate_bytes_per_second >= RATE_MIN


def _highest_rate(name: str, own_rate: float, others: Mapping[str, Limits]) -> float:
    """Return what all nodes send under a limit now, or a higher peak that one of them reports."""
    told = [limits[name] for limits in others.values() if name in limits]
    together = own_rate + sum(one.rate_bytes_per_second for one in told)
    return max([together, *(one.peak_bytes_per_second for one in told)])
