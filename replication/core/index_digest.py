"""Digests of an index: small sums that two nodes compare instead of their entries.

An entry is a 64-bit hash. Entries are spread over 1024 leaves by their key, and a leaf is the XOR
and the number of its entries' hashes. XOR needs no order, so digests can be computed in any order.
Only comparisons with nodes of earlier releases use digests; `repair.core.sum_arithmetic`
has replaced them.
"""

import hashlib
import zlib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import groupby
from operator import attrgetter
from typing import Any

LEAVES = 1024
HASH_BYTES = 8
Leaf = tuple[int, int]


def leaf_index(key: str) -> int:
    """Return the leaf of a key, 0 to `LEAVES` - 1."""
    return zlib.crc32(key.encode()) % LEAVES


def hash_of(*parts: object) -> int:
    """Return the 64-bit hash of an entry with these parts."""
    text = "\0".join(map(str, parts)).encode(errors="surrogatepass")
    return int.from_bytes(hashlib.blake2b(text, digest_size=HASH_BYTES).digest(), "big")


@dataclass(slots=True)
class Digest:
    """The leaves of a bucket; empty ones are left out."""

    leaves: dict[int, Leaf] = field(default_factory=dict)

    def add(self, leaf: int, entry_hash: int) -> None:
        total, count = self.leaves.get(leaf, (0, 0))
        self.leaves[leaf] = (total ^ entry_hash, count + 1)

    def root(self) -> Leaf:
        """Return one sum over all leaves."""
        total = 0
        for leaf, (leaf_total, count) in self.leaves.items():
            total ^= hash_of(leaf, leaf_total, count)
        return total, sum(count for _, count in self.leaves.values())

    def differing(self, other: "Digest") -> list[int]:
        either = self.leaves.keys() | other.leaves.keys()
        return sorted(leaf for leaf in either if self.leaves.get(leaf) != other.leaves.get(leaf))

    def to_json(self) -> dict[str, list[str]]:
        """Return the leaves as JSON; sums are text, because JSON numbers have less than 64 bits."""
        return {
            str(leaf): [f"{total:x}", str(count)] for leaf, (total, count) in self.leaves.items()
        }


def add_entries(digests: Mapping[int, Digest], rows: Iterable[Sequence[Any]]) -> None:
    """Add many entries, as `Digest.add` does with the hash of an `Item`.

    An index has millions of entries, so this calls none of our functions for each.

    Args:
        digests: By id of the bucket; entries of other buckets are left out.
        rows: The bucket id and the fields of an `Item`, for each entry.
    """
    crc32, blake2b, from_bytes = zlib.crc32, hashlib.blake2b, int.from_bytes
    for bucket_id, key, version_id, actor, seq, kind, detail in rows:
        digest = digests.get(bucket_id)
        if digest is None:
            continue
        text = f"{key}\0{version_id}\0{actor}\0{seq}\0{kind}\0{detail}".encode(
            errors="surrogatepass"
        )
        leaf = crc32(key.encode()) % LEAVES
        total, count = digest.leaves.get(leaf, (0, 0))
        entry_hash = from_bytes(blake2b(text, digest_size=HASH_BYTES).digest(), "big")
        digest.leaves[leaf] = (total ^ entry_hash, count + 1)


def digest_from_json(value: object) -> Digest:
    """Read the digest that `to_json` wrote; raise `ValueError` for anything else."""
    if not isinstance(value, dict) or len(value) > LEAVES:
        raise ValueError("the digest is not an object of leaves")
    digest = Digest()
    for name, pair in value.items():
        leaf = int(name)
        if not 0 <= leaf < LEAVES or not isinstance(pair, list) or len(pair) != 2:
            raise ValueError("a leaf of the digest is malformed")
        digest.leaves[leaf] = (int(str(pair[0]), 16), int(pair[1]))
    return digest


@dataclass(frozen=True, slots=True, order=True)
class Item:
    """An entry of a leaf, as comparisons see it.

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
