"""Plans which nodes store the files of a body, and compares such plans with the files that exist.

A *body* is the bytes of an object. It is stored either as whole copies, or as the pieces of an
erasure code, of which any `k` restore the body. Each copy or piece is one file. `Piece(k, number)`
names both kinds of file, because a whole copy is a piece with k = 1.

New writes (`write_plans`) and the background repair (`wanted_files`) share these pure functions, so
the repair finds nothing to correct after a healthy write. For one body, a caller does this:

1. It makes a plan, of type `Files`, with `copies_on` or `pieces_on`. For example,
   `{"A": [p0, p2], "B": [p1]}` says that node A should have two pieces, and node B one.
2. If a node cannot keep its pieces, `StandIns` changes the plan to use other nodes.
3. `missing_from` and `are_held` compare the plan with `held`, the files that exist. `held` has a
   `Holding` for each node, which groups the node's files by disk. For example,
   `{"A": ((p0,), (p1, p2))}` says that node A has p0 on one disk, and p1 and p2 on another.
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
    # `WHOLE` is `Piece(1, 0)`, a node's first copy. Its further copies have higher numbers.
    if copies <= len(nodes):
        return {node: [WHOLE] for node in nodes}
    # In each round, every node has `planned` copies so far, and takes another if it has more disks
    # than that. If A has three disks and B has two, the turns are A, B, A.
    turns = [node for planned in range(1, copies) for node in nodes if planned < disks_of(node)]
    further_by_node = Counter(turns[: copies - len(nodes)])
    return {node: whole_copies(held.get(node, ()), further_by_node[node]) for node in nodes}


def whole_copies(holding: Holding, further: int) -> list[Piece]:
    """Plan one node's whole copies: the first copy, and `further` additional copies.

    Additional copies that already exist on a disk of their own are preferred to new copies.
    """
    # Take one whole copy from each disk that does not have the first copy. Pieces sort by `k`
    # first, so a disk's smallest file is a whole copy if the disk has any.
    existing = [min(files) for files in holding if min(files).k == 1 and WHOLE not in files]
    new_copies = (Piece(1, number) for number in count(1) if Piece(1, number) not in existing)
    existing_then_new = [*existing, *islice(new_copies, further)]
    return sorted([WHOLE, *existing_then_new[:further]])


def pieces_on(slots: Sequence[str], k: int, held: Holdings) -> Files:
    """Plan which pieces of an erasure code each node gets.

    The caller has looked up the body's hash in the region's placement map, which gives `slots`: one
    node name for each piece. Normally piece n goes to `slots[n]`. With ["A", "B", "A"], node A gets
    the pieces 0 and 2, and node B gets piece 1.

    But a write may have to send out pieces before it knows the hash, so a node may have other
    pieces than these. The node then keeps what it has, because only the count of its pieces
    matters. If B in the example has piece 0 already, A gets the pieces 1 and 2.

    Args:
        slots: The name "" means that the map has no node for a piece. The result then lists that
            piece under "".
        held: The files that exist already.
    """
    pieces_by_node = {node: pieces_in(held.get(node, ())) for node in set(slots)}
    unassigned = [Piece(k, number) for number in range(len(slots))]
    piece_by_index: dict[int, Piece] = {}
    # Each index of `slots` gets one piece. There is one pass for each rule, the best rule first.
    rules: Sequence[Callable[[int, Piece], bool]] = (
        # 1. The slot's normal piece, if the slot's node has it already.
        lambda index, piece: piece.number == index and piece in pieces_by_node[slots[index]],
        # 2. Any piece that the slot's node has already.
        lambda index, piece: piece in pieces_by_node[slots[index]],
        # 3. The slot's normal piece.
        lambda index, piece: piece.number == index,
        # 4. Any piece that is left.
        lambda _index, _piece: True,
    )
    # Rules 1 and 2 cannot match if no node has a file yet.
    rules_to_try = rules if held else rules[2:]
    for rule in rules_to_try:
        open_indexes = [index for index in range(len(slots)) if index not in piece_by_index]
        for index in open_indexes:
            piece = next((piece for piece in unassigned if rule(index, piece)), None)
            if piece is not None:
                piece_by_index[index] = piece
                unassigned.remove(piece)
    # Group the pieces by node, in the order of their numbers.
    files = defaultdict(list)
    for index, piece in sorted(piece_by_index.items(), key=lambda pair: pair[1]):
        files[slots[index]].append(piece)
    return dict(files)


def domains_to_lose(files: Files, domain_of: Callable[[str], str] = str) -> int:
    """Return the smallest number of failure domains whose loss makes the body unreadable.

    Args:
        domain_of: Returns the failure domain of a node, such as its zone. The default returns the
            node's name unchanged, so that each node is a domain of its own.
    """
    files_by_domain = Counter(domain_of(node) for node, pieces in files.items() for _ in pieces)
    k = min((piece.k for pieces in files.values() for piece in pieces), default=1)
    # The worst case loses the largest domains first, so the smallest ones survive. With domains of
    # 1, 1 and 2 files, the totals are 1, 2 and 4 files for one, two and three surviving domains.
    surviving_file_totals = accumulate(sorted(files_by_domain.values()))
    # Each total of at least `k` is a readable state, which takes one more failure to leave. With
    # k = 2, the example needs two failures: from 4 files to 2, and from 2 files to 1.
    return sum(total >= k for total in surviving_file_totals)


@dataclass(frozen=True, slots=True)
class StandIns:
    """Reassigns pieces from a node that cannot keep them to other nodes, which *stand in* for it.

    For example, a plan gives piece p2 to node C, which is full. A caller takes two steps:

    1. `present` reuses existing stand-ins: if node D has p2 already, p2 is now planned on D.
    2. `planned` chooses new stand-ins: if p2 is still planned on C, it goes to a node with room.

    Both steps only return a new plan. A piece is reassigned only if the body then still survives
    the required number of failed nodes and zones, or at least as many as before.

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
                files = self._reassign_piece(files, piece, node, holders) or files
        return files

    def planned(self, files: Files, held: Holdings, fitting: Callable[[str], int]) -> Files | None:
        """Return the plan `files`, with the missing pieces that do not fit reassigned to stand-ins.

        Return None if any such piece finds no stand-in. The repair then keeps the plan `files`, and
        a write falls back to whole copies or is refused for lack of room.

        Args:
            fitting: Returns a node's capacity: how many of this body's pieces the node can keep,
                including the pieces that it has already.
        """
        for node, missing in missing_from(files, held).items():
            # The node gives away the pieces that exceed its capacity, but only missing pieces, and
            # of these the ones with the highest numbers.
            excess_count = min(len(missing), len(files[node]) - fitting(node))
            if excess_count <= 0:
                continue
            for piece in missing[-excess_count:]:
                with_room = [
                    other for other in self.candidates if len(files.get(other, ())) < fitting(other)
                ]
                if (new_plan := self._reassign_piece(files, piece, node, with_room)) is None:
                    return None
                files = new_plan
        return files

    def _reassign_piece(
        self, files: Files, piece: Piece, node: str, others: Iterable[str]
    ) -> Files | None:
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
