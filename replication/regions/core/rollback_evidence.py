"""Judges whether a node's data is older than what a paired region has seen of it."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True, kw_only=True)
class Memory:
    """What a paired region has seen of this region.

    Attributes:
        highest: The last change that it has of each writer.
        positions: By writer id, how long each node's log was when it last took a batch from there,
            and how many seconds ago that was.
    """

    highest: Mapping[int, int] = field(default_factory=dict)
    positions: Mapping[int, tuple[int, float]] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class Witness:
    """What a member of this region has seen, and how far it can be trusted.

    Attributes:
        active_seconds: For how long it has been active without a restart.
        unasked: The paired regions that it has not reached since its start.
    """

    highest: Mapping[int, int]
    active_seconds: float
    unasked: Sequence[str] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Loss:
    """What a node has lost under one writer id.

    Attributes:
        kept: For each of its writers that has lost changes, the last one before those.
        is_with_members: Whether a member has all of it, so that the region has lost nothing.
    """

    kept: Mapping[int, int]
    is_with_members: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Findings:
    """What the paired regions know about changes that a node has lost.

    Attributes:
        losses: For each region that has answered, what the node has lost under which writer id.
        unvouched: The regions that have not answered, unless a member has asked them already.
    """

    losses: Mapping[str, Mapping[int, Loss]] = field(default_factory=dict)
    unvouched: Sequence[str] = ()

    @property
    def ahead(self) -> list[str]:
        """The regions that have seen later data of the node."""
        return sorted(region for region, by_writer in self.losses.items() if by_writer)

    def has_lost(self, writer: int) -> bool:
        return any(writer in by_writer for by_writer in self.losses.values())


def find_loss(
    memory: Memory,
    witnesses: Sequence[Witness],
    *,
    writer: int,
    position: int,
    kept: Mapping[int, int],
) -> Loss | None:
    """Return what a node has lost, as far as a region knows; None if nothing.

    Args:
        position: How long the node's log was at its start.
        kept: As in `Loss`, judged by `memory.highest`.
    """
    seen, age_seconds = memory.positions.get(writer, (0, 0.0))
    has_lost_arrivals = seen > position
    if not kept and not has_lost_arrivals:
        return None

    def has_all(member: Witness) -> bool:
        has_own = all(member.highest.get(actor, 0) >= memory.highest[actor] for actor in kept)
        # A member that has restarted since may have gone back too.
        return has_own and not (has_lost_arrivals and member.active_seconds < age_seconds)

    return Loss(kept=kept, is_with_members=any(map(has_all, witnesses)))


def is_vouched_for(region: str, witnesses: Sequence[Witness]) -> bool:
    """Return whether a running member has asked a silent region, and so can answer for it."""
    return any(one.active_seconds > 0 and region not in one.unasked for one in witnesses)


def merge(memories: Sequence[Memory]) -> Memory:
    """Return what the nodes of a region have seen together."""
    highest: dict[int, int] = {}
    positions: dict[int, tuple[int, float]] = {}
    for one in memories:
        highest |= {actor: max(seq, highest.get(actor, 0)) for actor, seq in one.highest.items()}
        positions |= {w: max(seen, positions.get(w, seen)) for w, seen in one.positions.items()}
    return Memory(highest=highest, positions=positions)
