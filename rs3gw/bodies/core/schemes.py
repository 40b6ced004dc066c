"""Turns the failures that a region is to survive into copies or a code, for its machines."""

import math
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from fractions import Fraction
from functools import lru_cache
from itertools import product

from rs3gw.storage.core.pieces import K_MAX, PARITY_MAX

# On unequal disks, a cheaper scheme may store less. It is taken if it stores this part of the most,
NEW_CAPACITY_MIN = 0.9
# and kept down to this one: a change may write every body again.
KEPT_CAPACITY_MIN = 0.8


@dataclass(frozen=True, slots=True, kw_only=True)
class Goal:
    """So many disks, or so many nodes, may fail. Without `nodes`, the replication factor says."""

    disks: int = 0
    nodes: int | None = None
    copies_only: bool = False

    def failures(self, node_count: int, replication_factor: int) -> tuple[int, int]:
        """Return the disks and the nodes that may fail in a region of this size."""
        by_factor = max(0, min(replication_factor or node_count, node_count) - 1)
        nodes = by_factor if self.nodes is None else self.nodes
        return max(self.disks, nodes), nodes


# The goal until a person sets one: whole copies, as many as the replication factor says.
BY_FACTOR = Goal(copies_only=True)


@dataclass(frozen=True, slots=True)
class Machine:
    """A node that takes bodies, with the bytes of each disk; none if it can keep no pieces."""

    node_id: str
    disks: tuple[int, ...]
    zone: str = ""


@dataclass(frozen=True, slots=True)
class Scheme:
    """A body is `pieces` files on different disks, of which any `k` give it."""

    k: int
    pieces: int
    per_node: int

    def __str__(self) -> str:
        return f"{self.k}+{self.parity}"

    @property
    def parity(self) -> int:
        return self.pieces - self.k

    @property
    def cost(self) -> Fraction:
        """The bytes on disk for each byte of a body."""
        return Fraction(self.pieces, self.k)

    def survives(self, disks: int, nodes: int) -> bool:
        """Return whether a body stays readable if this many disks, or this many nodes, fail."""
        return self.parity >= max(disks, nodes * self.per_node)


def shortfall(disks: int, nodes: int, machines: Sequence[Machine]) -> tuple[int, int]:
    """Return how many disks and nodes the machines lack to survive so many failures."""
    present = sum(max(1, len(machine.disks)) for machine in machines)
    return max(0, disks + 1 - present), max(0, nodes + 1 - len(machines))


def copies_scheme(disks: int, machines: Sequence[Machine]) -> Scheme:
    """Copies go to different nodes first."""
    return Scheme(1, disks + 1, max(1, disks + 2 - len(machines)))


@lru_cache(maxsize=8)
def choose(
    disks: int, nodes: int, machines: tuple[Machine, ...], before: Scheme | None = None
) -> Scheme | None:
    """Return the cheapest code that survives so many failures; None if copies are as good."""
    copies = copies_scheme(disks, machines)
    options = [copies, *(one for one in _codes(disks, nodes, machines) if one.cost < copies.cost)]
    stored = {one: capacity_bytes(one, nodes, machines) for one in options}
    most_bytes = max(stored.values())
    good = [one for one in options if stored[one] >= max(1, NEW_CAPACITY_MIN * most_bytes)]
    best = min(good, key=_rank, default=copies)
    if before and fits(before, disks, nodes, machines) and before.cost <= best.cost:
        is_roomy = capacity_bytes(before, nodes, machines) >= KEPT_CAPACITY_MIN * most_bytes
        best = before if is_roomy else best
    return best if best.k > 1 else None


def _rank(scheme: Scheme) -> tuple[Fraction, bool, int, int]:
    return scheme.cost, scheme.parity < 2, scheme.pieces, scheme.per_node


def _codes(disks: int, nodes: int, machines: Sequence[Machine]) -> Iterator[Scheme]:
    for k, parity in product(range(2, K_MAX + 1), range(max(1, disks), PARITY_MAX + 1)):
        # A lone node takes a wider code only if that leaves a disk to rebuild on.
        if len(machines) != 1 or k == 2 or k + parity < len(machines[0].disks):
            most = parity // nodes if nodes else k + parity
            least = math.ceil((k + parity) / max(1, len(machines)))
            yield from (Scheme(k, k + parity, per_node) for per_node in range(least, most + 1))


def fits(scheme: Scheme, disks: int, nodes: int, machines: Sequence[Machine]) -> bool:
    """Return whether a scheme survives these failures, and can be stored on these machines."""
    return scheme.survives(disks, nodes) and capacity_bytes(scheme, nodes, machines) > 0


def capacity_bytes(scheme: Scheme, nodes: int, machines: Sequence[Machine]) -> int:
    """Return the bytes of bodies that fit. Like copies, pieces survive as many zones as `nodes`."""
    zones = defaultdict(list)
    for machine in machines:
        zones[machine.zone or f"\0{machine.node_id}"].append(machine.disks)
    lost_zones = min(nodes, len(zones) - 1) if scheme.k > 1 else 0
    per_zone = scheme.parity // lost_zones if lost_zones > 0 else scheme.pieces

    def has_room(piece_bytes: int) -> bool:
        def on_node(sizes: Sequence[int]) -> int:
            return min(scheme.per_node * piece_bytes, sum(min(piece_bytes, n) for n in sizes))

        in_zones = (min(per_zone * piece_bytes, sum(map(on_node, z))) for z in zones.values())
        return sum(in_zones) >= scheme.pieces * piece_bytes

    total_bytes = sum(sum(machine.disks) for machine in machines) if has_room(1) else 0
    sizes = range(1, total_bytes // scheme.pieces + 1)
    return scheme.k * bisect_left(sizes, True, key=lambda size: not has_room(size))
