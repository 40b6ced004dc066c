"""The items of an index as comparisons see them, and why two sets of them differ."""

import hashlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from itertools import groupby
from operator import attrgetter

HASH_BYTES = 8
# The XOR of some hashes, and their number.
Leaf = tuple[int, int]


def hash_of(*parts: object) -> int:
    """Return the 64-bit hash of an entry with these parts."""
    text = "\0".join(map(str, parts)).encode(errors="surrogatepass")
    return int.from_bytes(hashlib.blake2b(text, digest_size=HASH_BYTES).digest(), "big")


@dataclass(frozen=True, slots=True, order=True)
class Item:
    """An entry of the index, as comparisons see it.

    Attributes:
        kind: `live`, `tombstone` or `marker`; `attribute` for a changed attribute of a version.
        detail: For an attribute: the dots of the changes; else "".
    """

    key: str
    version_id: str
    actor: int
    seq: int
    kind: str
    detail: str = ""

    def hash(self) -> int:
        return hash_of(self.key, self.version_id, self.actor, self.seq, self.kind, self.detail)


class Cause:
    MISSING_HERE = "missing_here"
    MISSING_THERE = "missing_there"
    OLDER_HERE = "older_here"
    OLDER_THERE = "older_there"
    CONCURRENT = "concurrent"
    ATTRIBUTE = "attribute"
    COLLECTED = "collected"
    DELETED_HERE = "deleted_here"
    REFUSED = "refused"


@dataclass(frozen=True, slots=True)
class Difference:
    """A key that differs on two nodes, for one of the reasons in `Cause`."""

    key: str
    cause: str
    only_here: tuple[Item, ...]
    only_there: tuple[Item, ...]


def compare(
    here: Iterable[Item],
    there: Iterable[Item],
    *,
    applied_here: Mapping[int, int],
    applied_there: Mapping[int, int],
) -> list[Difference]:
    """Return the keys in which two sets of items differ, with the cause.

    Args:
        applied_here: The number up to which each writer's changes were applied here.
        applied_there: The same for the other node.
    """
    mine, theirs = set(here), set(there)
    differences: list[Difference] = []
    shared = {item.key for item in mine & theirs}
    for key, group in groupby(sorted(mine ^ theirs), attrgetter("key")):
        items = list(group)
        only_here = tuple(item for item in items if item in mine)
        only_there = tuple(item for item in items if item in theirs)
        cause = _difference_cause(
            only_here, only_there, applied_here, applied_there, is_shared=key in shared
        )
        differences.append(Difference(key, cause, only_here, only_there))
    return differences


def _difference_cause(
    only_here: tuple[Item, ...],
    only_there: tuple[Item, ...],
    applied_here: Mapping[int, int],
    applied_there: Mapping[int, int],
    *,
    is_shared: bool,
) -> str:
    entries_here = [item for item in only_here if item.kind != "attribute"]
    entries_there = [item for item in only_there if item.kind != "attribute"]
    if not entries_here and not entries_there:
        return Cause.ATTRIBUTE
    if _are_collected_tombstones(entries_here, applied_there) and not entries_there:
        return Cause.COLLECTED
    if _are_collected_tombstones(entries_there, applied_here) and not entries_here:
        return Cause.COLLECTED
    if not entries_here:
        return Cause.OLDER_HERE if is_shared else Cause.MISSING_HERE
    if not entries_there:
        return Cause.OLDER_THERE if is_shared else Cause.MISSING_THERE
    return Cause.CONCURRENT


def _are_collected_tombstones(items: list[Item], applied_elsewhere: Mapping[int, int]) -> bool:
    """Return whether these are tombstones that the other node has applied and collected."""
    return bool(items) and all(
        item.kind == "tombstone" and item.seq <= applied_elsewhere.get(item.actor, 0)
        for item in items
    )
