"""Sets of files of one body: which node gets which copy or piece.

A write and the queue choose them by the same functions, so that the queue finds nothing to correct.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import accumulate, count, islice

from rs3gw.bodies.core.holdings import Holding, Holdings, has_apart, pieces_in
from rs3gw.storage.core.pieces import WHOLE, Piece

# The files of each node. Each is meant to lie on another disk.
Files = Mapping[str, Sequence[Piece]]


def as_held(files: Files) -> dict[str, Holding]:
    """Return what the nodes hold once they have exactly these files."""
    return {node: tuple([(piece,) for piece in own]) for node, own in files.items()}


def are_held(files: Files, held: Holdings) -> bool:
    return all(has_apart(held.get(node, ()), own) for node, own in files.items())


def missing_from(files: Files, held: Holdings) -> dict[str, list[Piece]]:
    """Return those of the files that their nodes do not have."""
    missing = {
        node: sorted(set(own) - pieces_in(held.get(node, ()))) for node, own in files.items()
    }
    return {node: own for node, own in missing.items() if own}


def spread_over_zones(nodes: Sequence[str], zones: Mapping[str, str], how_many: int) -> list[str]:
    """Return the first nodes, except that a zone gets another only when all have as many."""
    left, chosen = list(nodes), list[str]()
    while left and len(chosen) < how_many:
        taken = [zones[node] for node in chosen]
        shares = [taken.count(zones[node]) for node in left]
        chosen.append(left.pop(shares.index(min(shares))))
    return chosen


def copies_on(
    nodes: Sequence[str], copies: int, disks_of: Callable[[str], int], held: Holdings
) -> Files:
    """Give each node a whole copy. If that is too few, the nodes take turns to keep another."""
    if copies <= len(nodes):
        return {node: [WHOLE] for node in nodes}
    turns = [node for turn in range(1, copies) for node in nodes if turn < disks_of(node)]
    further = Counter(turns[: copies - len(nodes)])
    return {node: whole_copies(held.get(node, ()), further[node]) for node in nodes}


def whole_copies(holding: Holding, further: int) -> list[Piece]:
    """Return a first copy and so many others. Those that exist on a disk of their own stay."""
    apart = [min(disk) for disk in holding if min(disk).k == 1 and WHOLE not in disk]
    others = (Piece(1, number) for number in count(1) if Piece(1, number) not in apart)
    return sorted([WHOLE, *[*apart, *islice(others, further)][:further]])


def pieces_on(slots: Sequence[str], k: int, held: Holdings) -> Files:
    """Give each node of the map as many pieces as it has slots.

    Which numbers it gets does not matter, because a write may have to choose them before it knows
    its body's hash. So a node keeps the pieces that it has, and those of its own slots first.
    """
    present = {node: pieces_in(held.get(node, ())) for node in set(slots)}
    free, chosen = [Piece(k, number) for number in range(len(slots))], dict[int, Piece]()
    preferences: Sequence[Callable[[int, Piece], bool]] = (
        lambda slot, piece: piece.number == slot and piece in present[slots[slot]],
        lambda slot, piece: piece in present[slots[slot]],
        lambda slot, piece: piece.number == slot,
        lambda _slot, _piece: True,
    )
    for suits in preferences if held else preferences[2:]:
        for slot in [slot for slot in range(len(slots)) if slot not in chosen]:
            if piece := next((piece for piece in free if suits(slot, piece)), None):
                chosen[slot] = piece
                free.remove(piece)
    files = defaultdict(list)
    for slot, piece in sorted(chosen.items(), key=lambda pair: pair[1]):
        files[slots[slot]].append(piece)
    return dict(files)


def domains_to_lose(files: Files, domain_of: Callable[[str], str] = str) -> int:
    """Return how many nodes, or zones, must fail at worst until these files are too few."""
    counts = Counter(domain_of(node) for node, own in files.items() for _ in own)
    k = min((piece.k for own in files.values() for piece in own), default=1)
    return sum(left >= k for left in accumulate(sorted(counts.values())))


@dataclass(frozen=True, slots=True)
class StandIns:
    """Gives the pieces of a node to others, as long as the body survives as many nodes and zones.

    Attributes:
        candidates: The nodes that may stand in, the best first.
        node_copies: One more than the nodes that may fail.
    """

    candidates: Sequence[str]
    zones: Mapping[str, str]
    node_copies: int

    def present(self, files: Files, held: Holdings, only: Collection[str] | None = None) -> Files:
        """Return the set in which a piece that its node lacks belongs to another that has it.

        Args:
            only: The nodes that may be stood in for; None for all.
        """
        for node, missing in missing_from(files, held).items():
            for piece in missing if only is None or node in only else ():
                having = (
                    other
                    for other in self.candidates
                    if has_apart(held.get(other, ()), [*files.get(other, ()), piece])
                )
                files = self._moved(files, piece, node, having) or files
        return files

    def planned(self, files: Files, held: Holdings, fitting: Callable[[str], int]) -> Files | None:
        """Return the set in which no node has more pieces than fit; None if there is none."""
        for node, missing in missing_from(files, held).items():
            too_many = min(len(missing), len(files[node]) - fitting(node))
            for piece in missing[len(missing) - too_many :] if too_many > 0 else ():
                with_room = [n for n in self.candidates if len(files.get(n, ())) < fitting(n)]
                if (moved := self._moved(files, piece, node, with_room)) is None:
                    return None
                files = moved
        return files

    def _moved(self, files: Files, piece: Piece, node: str, others: Iterable[str]) -> Files | None:
        for other in (other for other in others if other != node):
            after = {**files, other: sorted([*files.get(other, ()), piece])}
            after[node] = [one for one in files[node] if one != piece]
            if self._is_as_safe(after, files):
                return {name: own for name, own in after.items() if own}
        return None

    def _is_as_safe(self, after: Files, before: Files) -> bool:
        return all(
            domains_to_lose(after, domain) >= min(self.node_copies, domains_to_lose(before, domain))
            for domain in (str, lambda node: self.zones.get(node, node))
        )
