"""Computes how the nodes of a region share one bandwidth limit for replication.

A region is a cluster of nodes. Each node owns an equal *part* of the limit, and lends what it
leaves unused to the nodes that need more. For example, each of two nodes owns 0.5 of the limit. If
one node uses only 0.1, it lends 0.4, and the other node may send at 0.9 of the limit.

A node lends only from its own part, so the nodes need no agreement, even if some cannot reach each
other. A lender may still use its whole part at any time. If the lender speeds up, the region can
therefore exceed the limit briefly, until the lender has measured its new use and reduced its loans.

On every node, `limit_reports` regularly measures the node's demand (`add_reading`, `demand_of`) and
computes its loans (`lend`), and both are sent to the other nodes. A node's sending rate follows
from the loans that it has received (`allowed_share`). Demands and loans are fractions of the limit,
so they stay right when the limit changes.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

# A node that sends at least this fraction of its allowed rate is taken to be held back by the
# limit, and asks for the whole limit.
SATURATED = 0.95
# Any other node asks for this multiple of what it uses, so that it has room to speed up.
HEADROOM = 1.1
# A node that uses at least this fraction of its own part counts as busy. The bandwidth that no node
# has asked for is divided among the busy nodes and those that need more.
BUSY = 0.5
# The time, in seconds, over which a node's use is averaged, once there are enough readings.
WINDOW_SECONDS = 1.8


@dataclass(frozen=True, slots=True)
class Demand:
    """How much bandwidth a node uses and wants, as fractions of the whole limit.

    Attributes:
        used: The node's recent sending rate.
        need: The total rate that the node asks for, including its own part.
    """

    used: float = 0.0
    need: float = 0.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Reading:
    """A sample of the byte counter that a node keeps for one limit.

    Attributes:
        at: The time of the sample, in seconds of the monotonic clock.
        paid_bytes: The total of the bytes that the limit has let pass on this node so far.
        allowed_bytes_per_second: The node's allowed rate at that time: its own part plus the loans
            that it has received.
    """

    at: float
    paid_bytes: float
    allowed_bytes_per_second: float


def add_reading(readings: Sequence[Reading], new: Reading) -> tuple[Reading, ...]:
    """Return the readings with `new` appended, and without those that are no longer needed.

    The result is ordered by time. It keeps the readings of the last `WINDOW_SECONDS` and one older
    reading, so that it spans the whole window.
    """
    before_window = [reading for reading in readings if new.at - reading.at >= WINDOW_SECONDS]
    # A reading that is not older than `new` is dropped, so that no two have the same time.
    in_window = [reading for reading in readings if 0 < new.at - reading.at < WINDOW_SECONDS]
    return (*before_window[-1:], *in_window, new)


def demand_of(readings: Sequence[Reading], limit_bytes_per_second: float) -> Demand:
    """Compute a node's demand from its readings. With fewer than two readings it is zero."""
    if len(readings) < 2:
        return Demand()
    first, last = readings[0], readings[-1]
    rate = max(0.0, last.paid_bytes - first.paid_bytes) / (last.at - first.at)
    # Take the lowest allowed rate, because a loan that has just arrived cannot have been used yet.
    allowed_rate = min(reading.allowed_bytes_per_second for reading in readings)
    used = min(1.0, rate / limit_bytes_per_second)
    is_held_back = rate >= SATURATED * allowed_rate
    need = 1.0 if is_held_back else min(1.0, used * HEADROOM)
    return Demand(used, need)


def own_part(nodes: int) -> float:
    """Return the fraction of a limit that each node owns in a region of `nodes` nodes."""
    return 1 / nodes


def lend(lender: str, demands: Mapping[str, Demand], nodes: int) -> dict[str, float]:
    """Return the fraction of the limit that `lender` lends to each other node, by node ID.

    The unused parts of all nodes form a pool, which is divided among the nodes that want more. The
    lender contributes to each loan in proportion to what it has put into the pool.

    Args:
        demands: The demands of the lender and of the nodes that have reported to it, by node ID.
            A node that has not reported gets no loan.
        nodes: The number of all nodes of the region, whether they have reported or not.
    """
    part = own_part(nodes)
    # A node whose need fits into its own part puts all that it has not used into the pool. It keeps
    # no headroom back, because it may use its whole part at any time.
    spare = {
        node: part - demand.used if demand.need <= part else 0.0 for node, demand in demands.items()
    }
    if spare[lender] <= 0:
        return {}
    # The borrowers, each with the amount by which its need exceeds its own part. A busy node whose
    # need fits into its part lacks 0, and so only shares in what remains after all needs are met.
    # Such a node can both lend and borrow.
    borrowers = {
        node: max(0.0, demand.need - part)
        for node, demand in demands.items()
        if demand.need > part or demand.used >= BUSY * part
    }
    # Every lender computes the same division of the pool, and lends its own share of each amount. A
    # lender that has put in a third of the pool lends a third of what each borrower gets.
    pool = sum(spare.values())
    return {
        node: amount * spare[lender] / pool
        for node, amount in _divide(pool, borrowers).items()
        if node != lender and amount > 0
    }


def _divide(pool: float, lacking: Mapping[str, float]) -> dict[str, float]:
    """Divide `pool` among nodes by max-min fairness, given the amount that each node lacks.

    Small needs are met in full, and large needs get equal amounts. Whatever is left after all needs
    are met is added in equal parts.
    """
    given = {}
    remaining = pool
    smallest_first = sorted(lacking, key=lambda node: lacking[node])
    for served_count, node in enumerate(smallest_first):
        equal_amount = remaining / (len(lacking) - served_count)
        given[node] = min(lacking[node], equal_amount)
        remaining -= given[node]
    return {node: amount + max(0.0, remaining) / len(given) for node, amount in given.items()}


def allowed_share(loans: Sequence[float], nodes: int) -> float:
    """Return the fraction of a limit that a node may use: its own part plus its received loans."""
    part = own_part(nodes)
    # No loan counts for more than one node's part. A lender that knows of fewer nodes believes its
    # part to be larger, and may therefore offer too much.
    return min(1.0, part + math.fsum(min(loan, part) for loan in loans))
