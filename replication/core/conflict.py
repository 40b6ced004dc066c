"""The specification's strategies for concurrent writes, and their results for some values."""

from collections.abc import Sequence
from dataclasses import dataclass

from rs3gw.storage.core.conflict_winner import ConflictResolution, first_write
from rs3gw.storage.core.siblings import Sibling, last_write

__all__ = ["ConflictResolution", "Resolution", "resolve"]


@dataclass(frozen=True, slots=True)
class Resolution:
    winner: Sibling
    losers: tuple[Sibling, ...]
    reason: str


def resolve(siblings: Sequence[Sibling], strategy: ConflictResolution) -> Resolution:
    """Return the winner among siblings, whatever their order.

    Last write wins, and the body of a vector clock merge, take the greatest (hlc, actor, seq).
    First write wins takes the least of those with an object, so a delete with a slow clock removes
    nothing.

    Raises:
        ValueError: There is no sibling, or the strategy needs a resolver that is not given.
    """
    if not siblings:
        raise ValueError("there is nothing to resolve")
    if strategy == ConflictResolution.CUSTOM:
        raise ValueError("a custom resolution needs a registered resolver")
    is_first = strategy == ConflictResolution.FIRST_WRITE_WINS
    best = first_write(siblings) if is_first else last_write(siblings)
    ordered = sorted(siblings, key=lambda s: s.stamp.order_key())
    losers = tuple(sibling for sibling in ordered if sibling is not best)
    reason = "the only value" if not losers else f"{strategy} among {len(ordered)} values"
    return Resolution(best, losers, reason)
