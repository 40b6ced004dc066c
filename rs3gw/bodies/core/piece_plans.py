"""Where the pieces of each shard belong.

A node has a *seat* for each piece of a body that it may hold. Seats are the members of a second
`ShardMap`, whose slots are the numbers of the pieces. So the map that balances copies balances
pieces too, and no node gets more of a body than the scheme allows.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

from cluster.core.placement import Member, shard_of
from rs3gw.bodies.core.schemes import Goal, Machine, Scheme
from rs3gw.bodies.core.shard_map import ShardMap, adapt, compact, ranked_map


@dataclass(frozen=True, kw_only=True)
class PiecePlan:
    """What follows from the protection that a person has set.

    Attributes:
        copies: One more than the disks that may fail; `node_copies` is the same for nodes.
        factor: The nodes that get a whole copy of a small or new body.
        machines: The nodes that take bodies, with their failed disks, and also while they are down.
        working_disks: How many disks of each work.
        scheme: None if all bodies are kept as copies.
        best_scheme: The best erasure code for these machines. `scheme` differs from it until the
            region has room for the change.
    """

    goal: Goal
    copies: int
    node_copies: int
    factor: int
    machines: tuple[Machine, ...]
    working_disks: Mapping[str, int] = field(hash=False)
    scheme: Scheme | None = None
    best_scheme: Scheme | None = None
    seats: tuple[Member, ...] = ()
    before: ShardMap | None = None

    @cached_property
    def seat_map(self) -> ShardMap | None:
        if self.scheme is None or not self.seats:
            return None
        count = self.scheme.pieces
        before = self.before or ranked_map(self.seats, count)
        if before.slot_count > count:
            # The other pieces keep their numbers.
            before = replace(before, takers=(), rows=compact([row[:count] for row in before.rows]))
        return adapt(before, self.seats, count)

    @cached_property
    def disk_counts(self) -> Mapping[str, int]:
        """The number of disks of each machine, including failed disks."""
        return {machine.node_id: len(machine.disks) for machine in self.machines}

    def slots(self, sha256: str) -> list[str]:
        """Return the node for each piece of a body; "" where there is none."""
        row = self.seat_map.rows[shard_of(sha256)] if self.seat_map else ()
        return [node_of(seat) for seat in row]

    @property
    def form(self) -> str:
        """A text that changes if all bodies have to be looked at."""
        return f"{self.copies} {self.node_copies} {self.scheme}"


def node_of(seat: str) -> str:
    return seat.partition("#")[0]


def seats_for(
    scheme: Scheme,
    machines: Sequence[Machine],
    weights: Mapping[str, float],
    usable_disks: Mapping[str, int],
    seated: Collection[str],
) -> tuple[Member, ...]:
    """Return the seats that work, and others only while nobody could take their pieces.

    Args:
        seated: The seats of the stored map, which are preferred among those others.
    """
    has_zones = any(machine.zone for machine in machines)
    working, failed = list[Member](), list[Member]()
    for machine in machines:
        name, total_bytes = machine.node_id, sum(machine.disks)
        zone = (machine.zone or f"#{name}") if has_zones else ""
        for index, size_bytes in enumerate(_even_parts(machine.disks, scheme.per_node)):
            seat = Member(f"{name}#{index}", weights[name] * size_bytes / total_bytes, zone)
            (working if index < usable_disks.get(name, 0) else failed).append(seat)
    failed.sort(key=lambda seat: seat.node_id not in seated)
    seats = [*working, *failed[: max(0, scheme.pieces - len(working))]]
    return tuple(sorted(seats, key=lambda seat: seat.node_id))


def _even_parts(sizes: Sequence[int], count_max: int) -> list[float]:
    """Divide disks among seats. A disk that is larger than a share is a seat by itself."""
    left, parts = sorted(sizes), list[float]()
    count = min(count_max, len(left))
    while count and left[-1] * count > sum(left):
        parts.append(left.pop())
        count -= 1
    return parts + [sum(left) / count for _ in range(count)]
