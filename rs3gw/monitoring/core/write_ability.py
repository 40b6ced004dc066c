"""Decides whether a node leaves the load balancer, because other nodes can write and it cannot.

A node that reaches no other cannot tell a cut from their death. So it leaves only on an *offer*:
another node's statement of the write modes that it can serve. An offer counts only if it was made
after this node lost its own ability. So if all nodes lose it, the last one to notice stays.
"""

from collections.abc import Collection, Iterable
from enum import IntEnum
from typing import NamedTuple

from cluster.core.config import ReplicationMode

OFFER_KEPT_SECONDS = 5.0


class Ability(IntEnum):
    """The most demanding write mode that a node can serve; it can then serve the others too."""

    ASYNC = 0
    QUORUM = 1
    SYNC = 2

    @classmethod
    def for_mode(cls, mode: ReplicationMode) -> Ability:
        return cls[mode.upper()]


class Offer(NamedTuple):
    """A node's ability at a time, in seconds since 1970."""

    ability: Ability
    at: float

    def to_header(self, region: str) -> str:
        return f"{region} {self.ability.name.lower()} {int(self.at)}"


def offer_from_header(text: str, region: str) -> Offer | None:
    """Read what `Offer.to_header` wrote in this region; None for any other text."""
    try:
        name, ability, at = text.split()
        offer = Offer(Ability[ability.upper()], float(at))
    except ValueError, KeyError:
        return None
    return offer if name == region else None


def is_outdone(
    own: Ability, needed: Collection[Ability], offers: Iterable[Offer], *, since: float, now: float
) -> bool:
    """Return whether another node serves a needed mode that this one has not served `since`."""
    current = (one for one in offers if one.at >= since and abs(now - one.at) < OFFER_KEPT_SECONDS)
    return any(own < wanted <= offer.ability for offer in current for wanted in needed)
