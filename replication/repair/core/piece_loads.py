"""What each member keeps under a plan with a protection goal, and what another plan moves.

Bytes are those on disk. `large_share` is the part of each shard that is large enough to be coded.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from rs3gw.bodies.core.body_placement import Load, Move, Plan


class File(NamedTuple):
    node_id: str
    k: int
    number: int


def files_of(plan: Plan, shard: int, *, is_large: bool) -> list[File]:
    """Return the files of a body in its final form."""
    pieces, prefix = plan.protection, f"{shard:03x}"
    assert pieces is not None
    if is_large and pieces.scheme:
        slots = enumerate(pieces.slots(prefix))
        return [File(node, pieces.scheme.k, number) for number, node in slots if node]
    holders, disks = plan.holders(prefix, pieces.factor), pieces.working_disks
    turns = (File(node, 1, turn) for turn in range(pieces.copies) for node in holders)
    return [one for one in turns if one.number < (disks.get(one.node_id) or 1)][: pieces.copies]


def load_by_member(shards: Mapping[int, Load], plan: Plan, large_share: float) -> dict[str, Load]:
    found = {member.node_id: Load() for member in plan.members}
    for shard, is_large, load in _parts(shards, large_share):
        files = Counter((file.node_id, file.k) for file in files_of(plan, shard, is_large=is_large))
        for (node, k), count in files.items():
            own = Load(load.bodies, load.size_bytes * count // k)
            found[node] = found.get(node, Load()).plus(own)
    return found


def planned_moves(
    shards: Mapping[int, Load], before: Plan, after: Plan, large_share: float
) -> list[Move]:
    """Return the files that have to be made, largest first; a member that loses one gives it."""
    found = defaultdict[tuple[str, str], Load](Load)
    for shard, is_large, load in _parts(shards, large_share):
        old, new = (files_of(plan, shard, is_large=is_large) for plan in (before, after))
        losing = [one for one in old if one not in new]
        for turn, file in enumerate(one for one in new if old and one not in old):
            givers = [one for one in losing if one.node_id != file.node_id] or old
            pair = givers[turn % len(givers)].node_id, file.node_id
            found[pair] = found[pair].plus(Load(load.bodies, load.size_bytes // file.k))
    ranked = sorted(found.items(), key=lambda item: (-item[1].size_bytes, item[0]))
    return [Move(*pair, load) for pair, load in ranked]


def _parts(shards: Mapping[int, Load], large_share: float) -> Iterator[tuple[int, bool, Load]]:
    for shard, load in shards.items():
        large = Load(round(large_share * load.bodies), round(large_share * load.size_bytes))
        small = Load(load.bodies - large.bodies, load.size_bytes - large.size_bytes)
        yield from ((shard, one is large, one) for one in (large, small) if one.size_bytes)
