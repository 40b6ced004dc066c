"""Builds this node's report on its use of the bandwidth limits that the region's nodes share.

A shared limit, such as `rule/photos`, caps the replication traffic of all nodes of a region (a
cluster) together. Each node owns an equal part of the limit, and lends what it does not use. For
example, two nodes own 0.5 of a limit each. If one node is idle and the other needs more, the idle
node reports a loan to the busy node, which may then send faster.

The nodes gossip about once a second, in a message called the *link report*. The entry point,
`own_limits`, supplies that message with one `ReportedLimit` for each limit in use, which has:

- the *rate* at which this node sends;
- the *peak*, the highest total rate of all nodes so far, which is only shown to operators;
- this node's *demand*: what it has recently `used`, and what it asks for (`need`);
- this node's *loans* to the other nodes, which `limit_lending` computes from all nodes' demands.

Rates are in bytes per second. Demands and loans are fractions of the whole limit. A `per_node`
limit is not shared, so its demand is 0.

`_measure` does the work. Two caches keep it from running at every call of `own_limits`:

1. `_recent_measurement` reuses any result for `MEASURE_SECONDS`.
2. After that, `_measure_unless_idle` goes on reusing a result in which no node used a limit, until
   the next database commit or another node's next report.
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

# For how many seconds a measurement is reused before the next one is taken.
MEASURE_SECONDS = 0.5
# Each shared limit counts the bytes that it has let pass on this node. These are the recent
# readings of that counter, by the limit's name.
# `resettable` returns the dictionary itself, and registers it so that it can be cleared.
_readings: dict[str, tuple[Reading, ...]] = process_state.resettable({})


@dataclass(frozen=True, slots=True)
class _Measurement:
    """The result of one measurement.

    Attributes:
        limits: This node's `ReportedLimit` for each limit, by name.
        is_watching: Whether this node must keep measuring, because some node is using a limit.
            False means that all nodes are idle.
    """

    limits: Limits = field(default_factory=dict)
    is_watching: bool = False


def _measure(_reports_version: bytes) -> _Measurement:
    """Measure this node's use of every limit, update the peak rates, and compute the loans.

    Args:
        _reports_version: Changes when another node reports its limits. It is only a cache key.
    """
    configured_limits = throttling.all_limits()
    if not configured_limits:
        return _Measurement()
    # Tell `cached_while_quiet` that this one result expires at any commit, such as a client's write
    # that gives the node something to send. By default, only a change of settings would expire it.
    traffic_tables.record_use()
    # This node's average rates over the last few seconds, by the limit's name.
    rates = {name: rate for name, rate in recent_rates.rates().items() if name in configured_limits}
    peer_reports = member_limits.fresh_reports()
    demands = _own_demands(configured_limits, rates)
    reported_by_peers = {name for report in peer_reports.values() for name in report}
    names_in_use = configured_limits.keys() & {*rates, *demands, *reported_by_peers}
    # The peaks appear in the operator's list of limits, and have no effect on the loans.
    recent_rates.raise_peaks(
        {name: _highest_rate(name, rates.get(name, 0.0), peer_reports) for name in names_in_use}
    )
    report_by_limit = {
        name: _report_for_limit(
            name, rates.get(name, 0.0), demands.get(name, Demand()), peer_reports
        )
        for name in sorted(names_in_use)
    }
    noteworthy = [
        (name, report) for name, report in report_by_limit.items() if _is_noteworthy(report)
    ]
    # A link report has room for at most `LIMITS_MAX` limits, which are the first by name. This
    # node neither lends nor borrows under a limit that is left out.
    return _Measurement(
        dict(noteworthy[:LIMITS_MAX]), is_watching=bool(names_in_use or peer_reports)
    )


# `is_lasting` says which results may be cached: only idle results, because rates change with time.
_measure_with_idle_cache = cached_while_quiet(
    _measure, is_lasting=lambda result: not result.is_watching
)


def _measure_unless_idle() -> _Measurement:
    """Return a new measurement, or the cached idle result if nothing has happened since."""
    # The bytes of this file change when another node reports its limits. The file is mapped into
    # memory, and `[:]` copies its present bytes.
    reports_version = version_files.mapped(link_reports.LIMITS_VERSION_FILE)[:]
    return _measure_with_idle_cache(reports_version)


_recent_measurement = Expiring(_measure_unless_idle, MEASURE_SECONDS)


def own_limits() -> Limits:
    """Return this node's report on each limit that the node uses or lends."""
    return _recent_measurement.get().limits


def _own_demands(limits: Mapping[str, Limit], rates: Mapping[str, float]) -> dict[str, Demand]:
    """Return this node's demand for each shared limit that the node has used recently.

    A demand is computed from the limit's byte counter, which grows as the limit lets bytes pass.
    `rates` is too coarse for that: it counts a large batch at one moment, although the limit may
    take much longer to let the batch pass.

    This function adds a reading of each counter to `_readings`, and drops the unused limits.

    Args:
        rates: This node's recent bytes per second, by the name of the limit. Only the names are
            used here, to find the limits that are in use.
    """
    now = clock.now()
    # A limit is in use if it has a recent rate, or was in use at the previous measurement.
    recently_used = limits.keys() & {*rates, *_readings}
    shared_limits = {name: limits[name] for name in recently_used if not limits[name].per_node}
    # `bounds_now` returns the limits that their schedules turn on at present, each with the rate
    # that it allows this node, loans included.
    active_limits = throttling.bounds_now(shared_limits)
    # `paid_bytes` returns how many bytes each limit has let pass on this node so far.
    byte_counters = throttling.meter.paid_bytes(active_limits)
    previous_readings = dict(_readings)
    _readings.clear()
    demands = {}
    for active_limit in active_limits:
        name = active_limit.name
        reading = Reading(
            at=clock.monotonic(),
            paid_bytes=byte_counters[name],
            allowed_bytes_per_second=active_limit.bytes_per_second,
        )
        readings = limit_lending.add_reading(previous_readings.get(name, ()), reading)
        # `rate_at` returns 0 for "unlimited".
        whole_limit_rate = limits[name].rate_at(now) or math.inf
        demand = limit_lending.demand_of(readings, whole_limit_rate)
        # During a large batch, a limit can drop out of `rates` while its counter still grows.
        if name in rates or demand.used:
            _readings[name] = readings
            demands[name] = demand
    return demands


def _report_for_limit(
    name: str, rate: float, demand: Demand, peer_reports: Mapping[str, Limits]
) -> ReportedLimit:
    """Return this node's report for one limit: its rate, its demand and its loans.

    Args:
        peer_reports: The latest reports of the other nodes, by node ID. A node whose report is too
            old, or lacks this limit, gets no loan. It still owns its part of the limit, even if it
            seems to be down, because it may only be cut off and still be sending.
    """
    own_id = cluster_selectors.self_info().node_id
    demands = {
        node_id: Demand(report[name].used, report[name].need)
        for node_id, report in peer_reports.items()
        if name in report
    }
    demands[own_id] = demand
    node_count = member_limits.sharing_nodes()
    loans = limit_lending.lend(own_id, demands, node_count)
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

    A trickle below `RATE_MIN` (1 KiB/s), such as the probes of an idle connection to another
    region, is left out so that an idle node causes no gossip.
    """
    # `BUSY` is the fraction of its own part that a node must use to count as busy.
    node_count = member_limits.sharing_nodes()
    is_busy = limit.used >= limit_lending.BUSY * limit_lending.own_part(node_count)
    is_more_than_trickle = limit.rate_bytes_per_second >= RATE_MIN
    return bool(limit.loans) or is_busy or is_more_than_trickle


def _highest_rate(name: str, own_rate: float, peer_reports: Mapping[str, Limits]) -> float:
    """Return the current rate of all nodes together under a limit, or a higher reported peak."""
    of_peers = [report[name] for report in peer_reports.values() if name in report]
    total_rate = own_rate + sum(peer.rate_bytes_per_second for peer in of_peers)
    return max([total_rate, *(peer.peak_bytes_per_second for peer in of_peers)])
