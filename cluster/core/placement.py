"""Ranks the members for an object: weighted rendezvous hashing over virtual shards.

The map of bodies starts from this ranking, and takes the order of its stand-ins from it.

Each member scores `-weight / ln(u)` on each of 4096 shards, with u in (0, 1) from a hash of its
name and the shard (Thaler and Ravishankar 1998; Schindelhauer 2005). So a member that joins or
leaves moves only its own share. The best of each zone come first: two copies are in one zone only
if there are fewer zones than copies.
"""

import hashlib
import math
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import cache, lru_cache, partial

SHARDS = 4096
_SHARD_HEX_DIGITS = 3
_RANKINGS_MAX = 8
_HASH_BITS = 53


@dataclass(frozen=True, slots=True)
class Member:
    """A node that may store objects.

    Attributes:
        weight: Its share relative to others; 0 gets no new objects.
        zone: Its failure domain; "" for one of its own.
    """

    node_id: str
    weight: float = 1.0
    zone: str = ""

    @property
    def failure_domain(self) -> str:
        return self.zone or f"\0{self.node_id}"


def shard_of(sha256: str) -> int:
    return int(sha256[:_SHARD_HEX_DIGITS], 16)


def holders(sha256: str, members: Sequence[Member], replication_factor: int) -> list[str]:
    """Return the members that should store a body, best first.

    `sha256` is the name of the body; a factor of 0 means one copy on every member.
    """
    rank_on = _ranking(tuple(sorted(members, key=lambda member: member.node_id)))
    order = rank_on(shard_of(sha256))
    return list(order[:replication_factor] if replication_factor else order)


@lru_cache(maxsize=_RANKINGS_MAX)
def _ranking(members: tuple[Member, ...]) -> Callable[[int], tuple[str, ...]]:
    """Return a function that ranks these members on a shard, and remembers each result."""
    return cache(partial(rank, [member for member in members if member.weight > 0]))


def rank(members: Sequence[Member], shard: int) -> tuple[str, ...]:
    """Return members that have a weight, best first."""
    scored = [(_score(m.node_id, m.weight, shard), m.node_id, m.zone) for m in members]
    return spread_over_zones([one[1:] for one in sorted(scored, reverse=True)])


def spread_over_zones(ranked: Iterable[tuple[str, str]]) -> tuple[str, ...]:
    """Order members, given with their zones: the k-th of every zone before the k+1-th of any."""
    seen: dict[str, int] = {}
    rounds: dict[str, int] = {}
    for node_id, zone in ranked:
        rounds[node_id] = seen[zone] = seen.get(zone, -1) + 1 if zone else 0
    return tuple(sorted(rounds, key=rounds.__getitem__))


def _score(node_id: str, weight: float, shard: int) -> float:
    digest = hashlib.blake2b(f"{node_id}/{shard}".encode(), digest_size=8).digest()
    draw = int.from_bytes(digest, "big") >> (64 - _HASH_BITS)
    return -weight / math.log((draw + 0.5) / 2**_HASH_BITS)
