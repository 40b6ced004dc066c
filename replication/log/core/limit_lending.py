"""Decides how the nodes of a region share a bandwidth limit.

Each node owns an equal part of the limit, and may use that part at any time. It lends what it has
left unused to the nodes that need more. A node lends only from its own part, so the region stays
within the limit whichever nodes hear each other, and nobody has to agree on anything.

All amounts are fractions of the limit. So they stay right when the limit changes.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

# A node that uses this much of what it may send would send more.
SATURATED = 0.95
# Any other node gets this multiple of what it uses, so that its growth shows.
HEADROOM = 1.1
# A node that uses this much of its own part also gets what nobody needs.
BUSY = 0.5
# Use is measured over at least this time.
WINDOW_SECONDS = 1.8


@dataclass(frozen=True, slots=True)
class Demand:
    """What a node has used of a limit lately, and what it needs; a need of 1.0 is the whole."""

    used: float = 0.0
    need: float = 0.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Reading:
    """A node's meter of a limit at a moment.

    Attributes:
        at: Monotonic seconds.
        paid_bytes: All bytes that the limit has let pass so far.
        allowed_bytes_per_second: The node's part of the limit, and its loans.
    """

    at: float
    paid_bytes: float
    allowed_bytes_per_second: float


def add_reading(readings: Sequence[Reading], new: Reading) -> tuple[Reading, ...]:
    """Return the readings that span the last `WINDOW_SECONDS`, the oldest first."""
    older = [one for one in readings if new.at - one.at >= WINDOW_SECONDS]
    newer = [one for one in readings if 0 < new.at - one.at < WINDOW_SECONDS]
    return (*older[-1:], *newer, new)


def demand_of(readings: Sequence[Reading], limit_bytes_per_second: float) -> Demand:
    """Return a node's demand from the readings of its meter; one reading shows none yet."""
    if len(readings) < 2:
        return Demand()
    first, last = readings[0], readings[-1]
    rate = max(0.0, last.paid_bytes - first.paid_bytes) / (last.at - first.at)
    # A loan that has just arrived cannot have been used yet.
    allowed = min(one.allowed_bytes_per_second for one in readings)
    used = min(1.0, rate / limit_bytes_per_second)
    return Demand(used, 1.0 if rate >= SATURATED * allowed else min(1.0, used * HEADROOM))


def own_part(nodes: int) -> float:
    """Return the fraction of a limit that each of so many nodes owns."""
    return 1 / nodes


def lend(lender: str, demands: Mapping[str, Demand], nodes: int) -> dict[str, float]:
    """Return what a node lends of its own part, by the node that may use it.

    Args:
        demands: Of the lender, and of the nodes that it hears. The others get nothing.
        nodes: Number of all nodes of the region, heard or not.
    """
    part = own_part(nodes)
    spare = {
        node: part - demand.used if demand.need <= part else 0.0 for node, demand in demands.items()
    }
    if spare[lender] <= 0:
        return {}
    lacking = {
        node: max(0.0, demand.need - part)
        for node, demand in demands.items()
        if demand.need > part or demand.used >= BUSY * part
    }
    # The lenders see the same demands, so each covers its proportion of every loan.
    pool = sum(spare.values())
    return {
        node: amount * spare[lender] / pool
        for node, amount in _divide(pool, lacking).items()
        if node != lender and amount > 0
    }


def _divide(pool: float, lacking: Mapping[str, float]) -> dict[str, float]:
    """Divide an amount max-min fairly; what nobody lacks goes to all in equal parts."""
    given = {}
    smallest_first = sorted(lacking, key=lambda node: lacking[node])
    for number, node in enumerate(smallest_first):
        given[node] = min(lacking[node], pool / (len(lacking) - number))
        pool -= given[node]
    return {node: amount + max(0.0, pool) / len(given) for node, amount in given.items()}


def allowed_share(loans: Sequence[float], nodes: int) -> float:
    """Return the fraction of a limit that a node with these loans may use."""
    part = own_part(nodes)
    # A lender that counts fewer nodes believes its part to be larger.
    return min(1.0, part + math.fsum(min(loan, part) for loan in loans))
