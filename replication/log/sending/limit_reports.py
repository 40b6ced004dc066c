"""Builds this node's report on its use of the bandwidth limits that the region's nodes share.

Each node owns an equal part of a shared limit, and lends what it does not use to other nodes
(`limit_lending` has the arithmetic). For each limit, this module measures the node's rate and
demand and computes its loans. The result goes into the link report, the status of replication that
gossip carries to the other nodes about once a second. `member_limits` reads their reports.

A node's *demand* is how much of a limit it has recently used, and how much it asks for. A *loan* is
what it leaves to one other node. Both are fractions of the whole limit.

Limits are named `scope/name`, such as `rule/photos`. While no node uses a limit, nothing is
measured or sent.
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

# For how many seconds a measurement is reused before the next one is taken.
MEASURE_SECONDS = 0.5
# The recent samples of this node's byte counter for each shared limit in use, by the limit's name.
_readings: dict[str, tuple[Reading, ...]] = process_state.resettable({})


@dataclass(frozen=True, slots=True)
class _Measured:
    """The result of one measurement.

    Attributes:
        limits: This node's report for each limit, by name.
        is_watching: Whether any node is using a limit. If so, the result changes with time and must
            be measured again. Otherwise it stays cached until a commit or a new report arrives.
    """

    limits: Limits = field(default_factory=dict)
    is_watching: bool = False


def _measure(_reports_version: bytes) -> _Measured:
    """Measure this node's use of every limit, update the peak rates, and compute the loans.

    Args:
        _reports_version: Changes when another node reports its limits. It is only a cache key.
    """
    limits = throttling.all_limits()
    if not limits:
        return _Measured()
    # Tell the cache around this function that the result depends on traffic. Sending commits to the
    # database, and such a commit then makes the cache measure again.
    traffic_tables.record_use()
    rates = {name: rate for name, rate in recent_rates.rates().items() if name in limits}
    others = member_limits.fresh_reports()
    demands = _own_demands(limits, rates)
    used_by_any_node = {*rates, *demands}.union(*others.values())
    names = limits.keys() & used_by_any_node
    recent_rates.raise_peaks({n: _highest_rate(n, rates.get(n, 0.0), others) for n in names})
    reported = {
        name: _report(name, rates.get(name, 0.0), demands.get(name, Demand()), others)
        for name in sorted(names)
    }
    noteworthy = [(name, one) for name, one in reported.items() if _is_noteworthy(one)]
    return _Measured(dict(noteworthy[:LIMITS_MAX]), is_watching=bool(names or others))


# `_measure` has two caches around it. The inner cache keeps an idle result until the next commit,
# or until a change of `LIMITS_VERSION_FILE` shows that another node has reported. The outer
# cache keeps any result for `MEASURE_SECONDS`.
_measure_unless_idle = cached_while_quiet(_measure, is_lasting=lambda one: not one.is_watching)


def _measure_with_latest_reports() -> _Measured:
    reports_version = version_files.mapped(link_reports.LIMITS_VERSION_FILE)[:]
    return _measure_unless_idle(reports_version)


_measured = Expiring(_measure_with_latest_reports, MEASURE_SECONDS)


def own_limits() -> Limits:
    """Return this node's report for each limit that it uses or lends, for the link report.

    The result is empty while the region has a node whose release does not know such reports.
    """
    measured = _measured.get()
    return measured.limits if measured.limits and not _has_older_member() else {}


@fallback_for(Level.V0_5_0)
def _has_older_member() -> bool:
    """Return whether a node runs a release that would refuse a link report that has limits."""
    return bool(cluster_selectors.nodes_below(Level.V0_6_0))


def _own_demands(limits: Mapping[str, Limit], rates: Mapping[str, float]) -> dict[str, Demand]:
    """Sample the counters of the recently used shared limits, and return the demand for each.

    This also replaces the contents of `_readings`.

    Args:
        rates: This node's recent bytes per second, by the name of the limit.
    """
    now = clock.now()
    recent = limits.keys() & {*rates, *_readings}
    # A bound is the rate that a limit allows this node at the moment. The paid bytes are all bytes
    # that the limit has let pass on this node so far.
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
        # Keep watching a limit that has no recent rate but still lets bytes pass. That happens
        # because `rates` counts a large batch at once, while sending it may take much longer.
        if bound.name in rates or demand.used:
            _readings[bound.name], demands[bound.name] = readings, demand
    return demands


def _report(name: str, rate: float, demand: Demand, others: Mapping[str, Limits]) -> ReportedLimit:
    """Return this node's report for one limit: its rate, its demand and its loans.

    Args:
        others: The latest reports of the other nodes, by node ID.
    """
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
    """Round a fraction down to four decimals, so that the loans never add up to too much."""
    return math.floor(fraction * 10_000) / 10_000


def _is_noteworthy(limit: ReportedLimit) -> bool:
    """Return whether a limit has enough use, or any loans, to be worth reporting.

    A trickle such as the probes of an idle link is left out, because it must cause no gossip.
    """
    # `BUSY` is the fraction of its own part that a node must use to count as busy.
    part = limit_lending.own_part(member_limits.sharing_nodes())
    is_busy = limit.used >= limit_lending.BUSY * part
    return bool(limit.loans) or is_busy or limit.rate_bytes_per_second >= RATE_MIN


def _highest_rate(name: str, own_rate: float, others: Mapping[str, Limits]) -> float:
    """Return the current rate of all nodes together under a limit, or a higher reported peak."""
    told = [limits[name] for limits in others.values() if name in limits]
    together = own_rate + sum(one.rate_bytes_per_second for one in told)
    return max([together, *(one.peak_bytes_per_second for one in told)])
