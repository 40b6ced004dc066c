"""Describes which files of a body the members have, and how many failures the body survives.

A *body* is the stored bytes of an object. The region keeps it as whole copies, or as the *pieces*
of an erasure code, of which any `k` restore it. A node's *holding* is its files of one body,
grouped by disk. The census, which counts the files of all bodies, stores them as a `Group`: a set
with one word for each file that counts.

The strength of a body is counted in *copies*: the number of disks that must fail before the body is
lost. Six pieces of which four are needed are as good as three copies.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping
from functools import lru_cache
from itertools import accumulate

from rs3gw.storage.core.pieces import WHOLE, Piece

# The pieces on each disk of one node.
Holding = tuple[tuple[Piece, ...], ...]
Holdings = Mapping[str, Holding]
# A node's name for its first whole copy, and `name/k/n` for its nth other piece that counts.
Group = frozenset[str]
# The size of a body of which a node has one whole copy, 0 for none, or else `size holding`.
Report = int | str
ONE_COPY: Holding = ((WHOLE,),)


def holding_of(devices: Mapping[Piece, int]) -> Holding:
    by_device = defaultdict(list)
    for piece, device in sorted(devices.items()):
        by_device[device].append(piece)
    return tuple(map(tuple, by_device.values()))


def pieces_in(holding: Holding) -> set[Piece]:
    return {piece for disk in holding for piece in disk}


def disks_with(holding: Holding, wanted: Collection[Piece]) -> int:
    return sum(any(piece in wanted for piece in disk) for disk in holding)


def disks_with_code(holding: Holding, k: int) -> int:
    """Return how many of a node's disks have a piece with this `k`; k = 1 means a whole copy."""
    return sum(any(piece.k == k for piece in disk) for disk in holding)


def has_apart(holding: Holding, wanted: Collection[Piece]) -> bool:
    """Return whether a node has all these pieces, each on another disk."""
    return disks_with(holding, wanted) == len(wanted)


def _format(holding: Holding) -> str:
    return ",".join("+".join(map(str, disk)) for disk in holding)


@lru_cache(maxsize=1024)
def _parse(text: str) -> Holding:
    return tuple(tuple(map(Piece.parse, disk.split("+"))) for disk in text.split(","))


def to_report(size_bytes: int, holding: Holding) -> Report:
    if holding == ONE_COPY:
        return max(1, size_bytes)
    return f"{size_bytes} {_format(holding)}" if holding else 0


def from_report(report: Report) -> tuple[int, Holding]:
    if isinstance(report, int):
        return report, ONE_COPY if report else ()
    size_text, text = report.split()
    return int(size_text), _parse(text)


def are_plain(held: Holdings) -> bool:
    """Return whether no member has more than one whole copy."""
    return all(holding == ONE_COPY for holding in held.values())


def to_row(held: Holdings, up: Collection[str] = ()) -> tuple[str, str]:
    """Return the texts for the columns `nodes` and `holdings` of a body's row in the census.

    Args:
        up: The members that are running.
    """
    text = " ".join(f"{node}={_format(holding)}" for node, holding in sorted(held.items()))
    group = group_of(_without_absent_twins(held, up))
    return " ".join(sorted(group)), "" if are_plain(held) else text


def _without_absent_twins(held: Holdings, up: Collection[str]) -> Holdings:
    """Leave out the pieces of members that are down, if a running member has the same pieces.

    A piece counts for one member only, and that should be a member that is up. The case arises when
    a node has taken over the disks of a dead member, whose table still lists their pieces.
    """
    if all(node in up for node in held):
        return held
    present = {p for node in held if node in up for p in pieces_in(held[node]) if p.k > 1}
    return {
        node: own if node in up else tuple(disk for disk in own if not present.issuperset(disk))
        for node, own in held.items()
    }


def from_row(nodes: str, text: str) -> dict[str, Holding]:
    if not text:
        return dict.fromkeys(nodes.split(), ONE_COPY)
    return {node: _parse(own) for node, own in (word.split("=") for word in text.split())}


def group_of(held: Holdings) -> Group:
    """Return what counts of these holdings: different pieces on different disks."""
    return _group_of(tuple(sorted(held.items())))


@lru_cache(maxsize=1024)
def _group_of(held: tuple[tuple[str, Holding], ...]) -> Group:
    words = set()
    for node, holding in held:
        further = [d for d in holding if WHOLE not in d and any(piece.k == 1 for piece in d)]
        words |= {f"{node}/1/{n}" for n in range(1, len(further) + 1)}
        words |= {node} if WHOLE in pieces_in(holding) else set()
    for k in {piece.k for _, holding in held for piece in pieces_in(holding)} - {1}:
        for node, count in _different_pieces(held, k).items():
            words |= {f"{node}/{k}/{n}" for n in range(1, count + 1)}
    return frozenset(words)


def _different_pieces(held: Iterable[tuple[str, Holding]], k: int) -> Counter[str]:
    """Match as many numbers as possible with a disk each, spread over the nodes."""
    places = defaultdict(list)
    for node, holding in held:
        for index, disk in enumerate(holding):
            for piece in (piece for piece in disk if piece.k == k):
                places[piece.number].append((node, index))
    taken: dict[tuple[str, int], int] = {}

    def match(number: int, tried: set[tuple[str, int]]) -> bool:
        load = Counter(node for node, _ in taken)
        for disk in sorted(places[number], key=lambda one: (one in taken, load[one[0]])):
            if disk not in tried:
                tried.add(disk)
                if disk not in taken or match(taken[disk], tried):
                    taken[disk] = number
                    return True
        return False

    for number in sorted(places, key=lambda one: len(places[one])):
        match(number, set())
    counts = Counter(node for node, _ in taken)
    if len(taken) < k <= len(places):
        # The pieces crowd on fewer than k disks. They give the body, so they count as one copy.
        unmatched = sorted(places.keys() - taken.values())[: k - len(taken)]
        counts.update(places[number][0][0] for number in unmatched)
    return counts


@lru_cache(maxsize=4096)
def counts_in(group: Group) -> Mapping[int, Mapping[str, int]]:
    """Return for each k how many pieces each node has."""
    counts: dict[int, Counter[str]] = defaultdict(Counter)
    for word in group:
        node, k, *_ = *word.split("/"), "1"
        counts[int(k)][node] += 1
    return dict(counts)


def is_coded(word: str) -> bool:
    """Return whether a word of a `Group` stands for a coded piece."""
    return word.count("/") > 1 and word.split("/")[1] != "1"


def has_whole_copy(group: Group) -> bool:
    """Return whether any file in a group is a whole copy, and not a coded piece."""
    return 1 in counts_in(group)


def node_of(word: str) -> str:
    return word.partition("/")[0]


def nodes_in(group: Group) -> frozenset[str]:
    return frozenset(map(node_of, group))


def failures_to_lose(group: Group, live: Collection[str]) -> tuple[int, int]:
    """Return how many disks, and how many nodes, must fail at worst; 0 if it cannot be read."""
    disks = nodes = 0
    for k, by_node in counts_in(group).items():
        counts = sorted(count for node, count in by_node.items() if node in live)
        disks = max(disks, sum(counts) - k + 1)
        nodes = max(nodes, sum(left >= k for left in accumulate(counts)))
    return disks, nodes


def copies_in(group: Group, live: Collection[str], copies: int, node_copies: int) -> int:
    """Return a body's strength; it is below `copies` if fewer than `node_copies` nodes lose it.

    The loss of one file lowers it by one at most, on which `Tally.perhaps_below` relies.
    """
    disks, nodes = failures_to_lose(group, live)
    return min(disks, copies - node_copies + nodes) if node_copies > 1 else disks
