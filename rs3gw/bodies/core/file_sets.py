"""Chooses which node gets which copy or piece of a body, and compares such plans with what exists.

A *body* is the stored bytes of an object. Its *files* are either whole copies, or pieces of an
erasure code of which any `k` restore the body. New writes and the background repair both plan with
these pure functions, so the repair finds nothing to correct after a healthy write.

The functions work on one body at a time, with these types:

- `Piece(k, number)` names a file, even a whole copy, for which k is 1. A node's first whole copy is
  `WHOLE`, which is `Piece(1, 0)`. Further copies on the same node have higher numbers.
- `Files` is a plan: the files that each node should have.
- `Holdings` is the present state: a `Holding` for each node. A `Holding` has a tuple of files for
  each disk that has any. So `((a,), (b, c))` means that `a` is on one disk, and `b` and `c` share
  another disk.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import accumulate, count, islice

from rs3gw.bodies.core.holdings import Holding, Holdings, has_apart, pieces_in
from rs3gw.storage.core.pieces import WHOLE, Piece

# The planned files of each node, by the node's name. Each file is meant to be on a separate disk.
Files = Mapping[str, Sequence[Piece]]


def as_held(files: Files) -> dict[str, Holding]:
    """Return the holdings that result if the nodes have exactly these files, one on each disk."""
    return {node: tuple([(piece,) for piece in pieces]) for node, pieces in files.items()}


def are_held(files: Files, held: Holdings) -> bool:
    """Return whether every node has all its planned files, each on a separate disk."""
    return all(has_apart(held.get(node, ()), pieces) for node, pieces in files.items())


def missing_from(files: Files, held: Holdings) -> dict[str, list[Piece]]:
    """Return the planned files that their nodes do not have; nodes that lack none are left out.

    Unlike `are_held`, this ignores the disks. If two planned files share a disk, nothing is
    missing, and yet `are_held` is False.
    """
    missing = {
        node: sorted(set(pieces) - pieces_in(held.get(node, ()))) for node, pieces in files.items()
    }
    return {node: pieces for node, pieces in missing.items() if pieces}


def spread_over_zones(nodes: Sequence[str], zones: Mapping[str, str], how_many: int) -> list[str]:
    """Choose up to `how_many` nodes, spread evenly over the zones.

    A zone is a group of nodes that can fail together, and `zones` has the zone of each node. Each
    choice takes the first remaining node among those whose zone was chosen least often.
    """
    remaining = list(nodes)
    chosen: list[str] = []
    while remaining and len(chosen) < how_many:
        chosen_zones = [zones[node] for node in chosen]
        times_zone_chosen = [chosen_zones.count(zones[node]) for node in remaining]
        chosen.append(remaining.pop(times_zone_chosen.index(min(times_zone_chosen))))
    return chosen


def copies_on(
    nodes: Sequence[str], copies: int, disks_of: Callable[[str], int], held: Holdings
) -> Files:
    """Plan whole copies: one on each node, and further ones until there are `copies` in all.

    The nodes take the further copies in turn, as long as each copy gets a disk of its own. For
    example, three copies on the nodes A and B are two on A and one on B. With too few disks, the
    plan has fewer than `copies` copies.

    Args:
        disks_of: Returns how many disks of a node can take a copy.
        held: The files that exist already. The plan prefers these copies to new copies.
    """
    if copies <= len(nodes):
        return {node: [WHOLE] for node in nodes}
    # The order in which the nodes take further copies: round after round, each node that still has
    # an unused disk. If A has three disks and B has two, the order is A, B, A.
    turns = [node for turn in range(1, copies) for node in nodes if turn < disks_of(node)]
    # The number of further copies of each node.
    further = Counter(turns[: copies - len(nodes)])
    return {node: whole_copies(held.get(node, ()), further[node]) for node in nodes}


def whole_copies(holding: Holding, further: int) -> list[Piece]:
    """Plan one node's whole copies: the first copy, and `further` additional copies.

    Additional copies that already exist on a disk of their own are preferred to new copies.
    """
    # Take one whole copy from each disk that does not have the first copy. Pieces sort by `k`
    # first, so a disk's smallest file is a whole copy if the disk has any.
    existing = [min(disk) for disk in holding if min(disk).k == 1 and WHOLE not in disk]
    unused = (Piece(1, number) for number in count(1) if Piece(1, number) not in existing)
    candidates = [*existing, *islice(unused, further)]
    return sorted([WHOLE, *candidates[:further]])


def pieces_on(slots: Sequence[str], k: int, held: Holdings) -> Files:
    """Plan which pieces of an erasure code each node gets: one piece for each of its slots.

    Normally slot number n gets piece number n. But a write may have to hand out the pieces before
    it knows the body's hash, on which the slots depend. So any assignment of the numbers is valid,
    and a node keeps the pieces that it already has.

    Args:
        slots: A node's name for each piece of the code. For example, with ["A", "B", "A"], node A
            gets two pieces and node B gets one. The name "" marks a slot without a node, and
            appears in the result like any other name.
        held: The files that exist already.
    """
    present = {node: pieces_in(held.get(node, ())) for node in set(slots)}
    free = [Piece(k, number) for number in range(len(slots))]
    chosen: dict[int, Piece] = {}
    # The slots choose in four passes, each with a weaker condition: the piece with the slot's
    # number if the node has it, any piece that the node has, the slot's number, and any piece.
    preferences: Sequence[Callable[[int, Piece], bool]] = (
        lambda slot, piece: piece.number == slot and piece in present[slots[slot]],
        lambda slot, piece: piece in present[slots[slot]],
        lambda slot, piece: piece.number == slot,
        lambda _slot, _piece: True,
    )
    # The first two passes can find nothing if no node has a file yet.
    passes = preferences if held else preferences[2:]
    for suits in passes:
        open_slots = [slot for slot in range(len(slots)) if slot not in chosen]
        for slot in open_slots:
            piece = next((piece for piece in free if suits(slot, piece)), None)
            if piece is not None:
                chosen[slot] = piece
                free.remove(piece)
    # Group the pieces by node, in the order of their numbers.
    files = defaultdict(list)
    for slot, piece in sorted(chosen.items(), key=lambda pair: pair[1]):
        files[slots[slot]].append(piece)
    return dict(files)


def domains_to_lose(files: Files, domain_of: Callable[[str], str] = str) -> int:
    """Return the smallest number of failure domains whose loss makes the body unreadable.

    Args:
        domain_of: Returns the failure domain of a node, such as its zone. The default returns the
            node's name unchanged, so that each node is a domain of its own.
    """
    files_by_domain = Counter(domain_of(node) for node, pieces in files.items() for _ in pieces)
    k = min((piece.k for pieces in files.values() for piece in pieces), default=1)
    # In the worst case the domains fail from the largest to the smallest. Count the failures before
    # which at least `k` files are left. With k = 2 and domains of 2, 1 and 1 files, 4 files are
    # left before the first failure, 2 before the second, and 1 before the third: the result is 2.
    # The running totals from the smallest domain up are these same numbers, in reverse order.
    files_left_before_failure = accumulate(sorted(files_by_domain.values()))
    return sum(files_left >= k for files_left in files_left_before_failure)


@dataclass(frozen=True, slots=True)
class StandIns:
    """Reassigns pieces from a node that cannot keep them to other nodes, which *stand in* for it.

    Callers use `present` first, to keep the stand-ins that have their pieces already, and then
    `planned`, to find new stand-ins. A piece is reassigned only if the body then still survives the
    required number of failed nodes and zones, or at least as many as before.

    Attributes:
        candidates: The nodes that may stand in, the best first.
        zones: The zone of each node.
        node_copies: The required protection. The body must survive the failure of `node_copies - 1`
            nodes, and likewise of `node_copies - 1` zones.
    """

    candidates: Sequence[str]
    zones: Mapping[str, str]
    node_copies: int

    def present(self, files: Files, held: Holdings, only: Collection[str] | None = None) -> Files:
        """Return the plan `files`, adjusted to the stand-ins that already exist.

        A piece that its planned node lacks is reassigned to a candidate that already has the piece.
        If there is no such candidate, or the change is not safe, the piece stays planned as it was.

        Args:
            only: The nodes whose pieces may be reassigned; None for all nodes.
        """
        for node, missing in missing_from(files, held).items():
            if only is not None and node not in only:
                continue
            for piece in missing:
                # These candidates have the piece, on another disk than their own planned files.
                holders = (
                    other
                    for other in self.candidates
                    if has_apart(held.get(other, ()), [*files.get(other, ()), piece])
                )
                files = self._moved(files, piece, node, holders) or files
        return files

    def planned(self, files: Files, held: Holdings, fitting: Callable[[str], int]) -> Files | None:
        """Return the plan `files`, with the missing pieces that do not fit reassigned to stand-ins.

        Return None if any such piece finds no stand-in. The repair then keeps the plan `files`, and
        a write falls back to whole copies or is refused for lack of room.

        Args:
            fitting: Returns how many of this body's pieces a node can keep, including those that
                the node has already.
        """
        for node, missing in missing_from(files, held).items():
            # The node gives away as many pieces as its plan exceeds `fitting`, but never a piece
            # that it has already. The missing pieces with the highest numbers go.
            too_many = min(len(missing), len(files[node]) - fitting(node))
            if too_many <= 0:
                continue
            for piece in missing[-too_many:]:
                with_room = [
                    other for other in self.candidates if len(files.get(other, ())) < fitting(other)
                ]
                if (moved := self._moved(files, piece, node, with_room)) is None:
                    return None
                files = moved
        return files

    def _moved(self, files: Files, piece: Piece, node: str, others: Iterable[str]) -> Files | None:
        """Return the plan with a piece moved from `node` to the first safe choice among `others`.

        Return None if every choice would weaken the body's protection.
        """
        for other in others:
            if other == node:
                continue
            after = {**files, other: sorted([*files.get(other, ()), piece])}
            after[node] = [kept for kept in files[node] if kept != piece]
            if self._is_as_safe(after, files):
                return {name: pieces for name, pieces in after.items() if pieces}
        return None

    def _is_as_safe(self, after: Files, before: Files) -> bool:
        """Return whether a changed plan survives enough failed nodes, and enough failed zones.

        Enough is what `node_copies` requires, or what the former plan survived if that is less.
        """

        def node_itself(node: str) -> str:
            return node

        def zone_of(node: str) -> str:
            return self.zones.get(node, node)

        return all(
            domains_to_lose(after, domain_of)
            >= min(self.node_copies, domains_to_lose(before, domain_of))
            for domain_of in (node_itself, zone_of)
        )
