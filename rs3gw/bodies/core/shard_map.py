"""The map of bodies: a member for each slot of each shard.

`adapt` makes the next map from the one before, and changes few slots for it. It is deterministic,
so nodes that know the same map and members agree on the next one before anybody has stored it.
"""

import hashlib
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property, lru_cache

from cluster.core.placement import SHARDS, Member, holders, rank, spread_over_zones
from rs3gw.bodies.core.slot_shares import Zones, slot_shares

# No bodies move for a member that has only this much more than its share.
SHARE_TOLERANCE = 0.01
Row = tuple[str, ...]


@dataclass(frozen=True, kw_only=True)
class ShardMap:
    """Who holds the bodies of each shard.

    Attributes:
        takers: The members for which it is balanced, by name.
        rows: For each shard, the member in each slot; "" while there are too few members.
        former: For each absent member, its slot in each shard, from 1 and with 0 for none. It gets
            them back when it returns, because it still has their bodies.
    """

    takers: tuple[Member, ...]
    rows: tuple[Row, ...] = field(hash=False, repr=False)
    former: Mapping[str, bytes] = field(default_factory=dict, hash=False, repr=False)

    @property
    def slot_count(self) -> int:
        return len(self.rows[0])

    @cached_property
    def digest(self) -> str:
        return hashlib.sha256("\n".join(map(" ".join, self.rows)).encode()).hexdigest()[:16]

    def order(self, shard: int) -> Row:
        """Return the holders of a shard, then its stand-ins: those in other zones first."""
        if shard not in self._orders:
            own = [name for name in self.rows[shard] if name]
            self._orders[shard] = (*own, *self._stand_ins(shard, own))
        return self._orders[shard]

    def _stand_ins(self, shard: int, own: Sequence[str]) -> Sequence[str]:
        zones = {member.node_id: member.zone for member in self.takers}
        if not any(zones.values()):
            return rank([member for member in self.takers if member.node_id not in own], shard)
        names = dict.fromkeys([*own, *rank(self.takers, shard)])
        spread = spread_over_zones((name, zones[name]) for name in names)
        return [name for name in spread if name not in own]

    @cached_property
    def _orders(self) -> dict[int, Row]:
        return {}


@lru_cache(maxsize=8)
def ranked_map(members: tuple[Member, ...], slot_count: int) -> ShardMap:
    """Return the placement by rendezvous hashing as a start for `adapt`; it is not balanced."""
    rows = (holders(f"{shard:03x}", members, slot_count) for shard in range(SHARDS))
    return ShardMap(takers=(), rows=compact([_padded(row, slot_count) for row in rows]))


def compact(rows: Sequence[Sequence[str]]) -> tuple[Row, ...]:
    """Return the rows, of which equal ones share their memory."""
    known: dict[Row, Row] = {}
    return tuple(known.setdefault(row, row) for row in map(tuple, rows))


@lru_cache(maxsize=8)
def adapt(before: ShardMap, members: tuple[Member, ...], slot_count: int) -> ShardMap:
    """Return the map for these members that is closest to the one before."""
    takers = tuple(sorted((m for m in members if m.weight > 0), key=lambda m: m.node_id))
    if (takers, slot_count) == (before.takers, before.slot_count):
        return before
    draft = _Draft(before, takers, slot_count)
    draft.fill_empty_slots()
    draft.balance()
    return ShardMap(takers=takers, rows=compact(draft.rows), former=_former_slots(before, takers))


def _padded(row: Sequence[str], slot_count: int) -> list[str]:
    return [*row, *[""] * (slot_count - len(row))]


def _former_slots(before: ShardMap, takers: Sequence[Member]) -> dict[str, bytes]:
    present = {"", *(member.node_id for member in takers)}
    former = {name: slots for name, slots in before.former.items() if name not in present}
    for name in sorted({name for row in set(before.rows) for name in row} - present):
        slots = (row.index(name) + 1 if name in row else 0 for row in before.rows)
        # A slot that it only took over goes back to its first holder.
        former[name] = bytes(
            0 if any(other[shard] == slot for other in before.former.values()) else slot
            for shard, slot in enumerate(slots)
        )
    return former


class _Draft:
    """A map in the making. `_excess` is what each member has beyond its share."""

    def __init__(self, before: ShardMap, takers: Sequence[Member], slot_count: int) -> None:
        self._copies = min(slot_count, len(takers))
        self._zones = Zones(takers, self._copies)
        self._shares = slot_shares(takers, self._copies)
        self._had = [list(row) for row in before.rows]
        for name in sorted(before.former.keys() & self._shares.keys()):
            for row, slot in zip(self._had, before.former[name], strict=True):
                if 0 < slot <= len(row):
                    row[slot - 1] = name
        self.rows = [self._kept(row, slot_count) for row in self._had]
        held = self._held_in(range(SHARDS))
        self._excess = {name: held[name] - share for name, share in self._shares.items()}
        # Another order for each change, or new members would all meet in the same shards.
        draws = hashlib.shake_128(" ".join(self._shares).encode()).digest(4 * SHARDS)
        self._shards = sorted(range(SHARDS), key=lambda shard: draws[4 * shard : 4 * shard + 4])

    def _kept(self, had: Sequence[str], slot_count: int) -> list[str]:
        row: list[str] = []
        # With fewer slots than before, `fill_empty_slots` chooses who stays.
        for name in had if len(had) <= slot_count else ():
            row.append(name if name in self._zones.candidates(row) else "")
        return _padded(row, slot_count)

    def _held_in(self, shards: Sequence[int]) -> Counter[str]:
        return Counter(name for shard in shards for name in self.rows[shard])

    def _give(self, shard: int, giver: str, taker: str) -> None:
        row = self.rows[shard]
        row[row.index(giver)] = taker
        self._excess[taker] += 1
        if giver:
            self._excess[giver] -= 1

    def fill_empty_slots(self) -> None:
        """Give each to the member that lacks most, compared with the chances that it has left."""
        choices = {shard: self._choices(shard) for shard in self._shards}
        chances = Counter(name for names in choices.values() for name in names)
        for shard, first_choices in choices.items():
            while names := first_choices and self._choices(shard):
                self._give(shard, "", min(names, key=lambda n: self._excess[n] / (chances[n] or 1)))
            for name in first_choices:
                chances[name] -= 1

    def _choices(self, shard: int) -> list[str]:
        names = self._zones.candidates(self.rows[shard])
        return [name for name in self._had[shard] if name in names] or names

    def balance(self) -> None:
        """Even out the shares, first with slots whose bodies must move anyway."""
        for is_free_only in (True, False):
            while not self._is_balanced() and self._move_directly(is_free_only=is_free_only):
                pass
            while not self._is_balanced() and self._move_by_chain(is_free_only=is_free_only):
                pass

    def _is_balanced(self) -> bool:
        return all(self._excess[n] <= SHARE_TOLERANCE * share for n, share in self._shares.items())

    def _takers(self, shard: int, giver: str, *, is_free_only: bool) -> list[str]:
        had, names = self._had[shard], self._zones.candidates(self.rows[shard], giver)
        return [name for name in had if name in names] if is_free_only and giver in had else names

    def _move_directly(self, *, is_free_only: bool) -> bool:
        """Move a slot of each shard from one with too many to one with too few, if there is one."""
        excess, ahead, has_moved = self._excess, self._held_in(self._shards), False
        for done, shard in enumerate(self._shards):
            row = self.rows[shard]
            moves = [
                (-excess[giver] / ahead[giver], excess[n] / (SHARDS - done - ahead[n]), giver, n)
                for giver in row
                if giver and excess[giver] > 0
                for n in self._takers(shard, giver, is_free_only=is_free_only)
                if excess[n] < 0
            ]
            for name in row:
                ahead[name] -= 1
            if moves:
                _, _, giver, taker = min(moves)
                self._give(shard, giver, taker)
                has_moved = True
        return has_moved

    def _move_by_chain(self, *, is_free_only: bool) -> bool:
        """Pass slots on through other members, where zones or full shards allow no direct move."""
        chain = self._shortest_chain(is_free_only=is_free_only)
        if not chain:
            return False
        used: set[int] = set()
        first, last = chain[0][0], chain[-1][1]
        while self._excess[first] > 0 > self._excess[last]:
            for _, _, shards in chain:
                while shards and shards[-1] in used:
                    shards.pop()
            if not all(shards for _, _, shards in chain):
                break
            # The links of a shortest chain keep the zones' limits even if they share a shard.
            for giver, taker, shards in reversed(chain):
                self._give(shards[-1], giver, taker)
                used.add(shards[-1])
        return True

    def _shortest_chain(self, *, is_free_only: bool) -> list[tuple[str, str, list[int]]]:
        """Return links of giver, taker and possible shards, from too many slots to too few."""
        queue = [name for name, excess in self._excess.items() if excess > 0]
        chains: dict[str, list[tuple[str, str, list[int]]]] = {name: [] for name in queue}
        for giver in queue:
            options: dict[str, list[int]] = {}
            for shard in self._shards:
                if giver in self.rows[shard]:
                    for taker in self._takers(shard, giver, is_free_only=is_free_only):
                        if taker not in chains:
                            options.setdefault(taker, []).append(shard)
            for taker, shards in options.items():
                chains[taker] = [*chains[giver], (giver, taker, shards)]
                if self._excess[taker] < 0:
                    return chains[taker]
                queue.append(taker)
        return []
