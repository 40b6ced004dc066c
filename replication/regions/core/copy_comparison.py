"""Compares a range of a bucket's keys with its copy in another region.

The source sends a sum of its own writes and, if that differs, the items. The copy answers which of
them it lacks, and which other writes of the source it holds. An item that a later write replaced is
not missing. A key that the source knows never counts as deleted.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from replication.core.index_digest import Cause, Difference, Item, Leaf
from rs3gw.storage.core.siblings import NULL_VERSION

ATTRIBUTE = "attribute"
# In one request. One key may have more.
ITEMS_MAX = 5000
# Causes of differences that sending does not repair.
UNKNOWN_WRITE = "unknown_write"
LOST_THERE = "lost_there"
BUCKET_LOST_THERE = "bucket_lost_there"
UNREADABLE_THERE = "unreadable_there"
RULE_PAUSED = "rule_paused"
ADVICE = {
    UNKNOWN_WRITE: (
        "In {region}, {key} of {bucket} was changed in this region's name by a write that this "
        "region does not have: a second node with its keys ran, or a lost disk had the change. "
        "Download it from {region} first, which may have the only copy of that write. Then "
        "upload the one that you want here; that replaces the other."
    ),
    LOST_THERE: (
        "{region} lacks changes that no rule sends there, such as {key} of {bucket}. If it has "
        "lost data, run `rs3gw mirror invite` in the main region, and the command that it prints "
        "in {region}. Otherwise write those objects again, or delete them."
    ),
    BUCKET_LOST_THERE: (
        "{region} has lost its bucket {bucket}. Run `rs3gw mirror invite` in the main region, and "
        "the command that it prints in {region}."
    ),
    UNREADABLE_THERE: (
        "{region} has lost the data of some objects, such as {key} of {bucket}. Wait for the "
        "repair, which its overview shows. If it shows none, one of its nodes lacks them: run "
        "`rs3gw compare --repair` there."
    ),
    RULE_PAUSED: "{region} lacks {key} of {bucket}, whose rule is paused. Resume the rule.",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyRange:
    """A range of one bucket's keys, at a point in time.

    Attributes:
        after: Only keys after this one; "" for no bound.
        until: Only keys up to this one; "" for no bound.
        through_hlc: Later writes are left out.
        has_same_keys: False if a rule renames keys; the copy then answers only about named items.
        since_hlc: When the bucket was created. Older objects are copies from an earlier bucket of
            that name, and stay.
        refills: Whether the objects that were deleted with the copy's bucket count as missing.
        keys: Only these keys of the range; none for all.
    """

    after: str = ""
    until: str = ""
    through_hlc: int
    has_same_keys: bool = True
    since_hlc: int = 0
    refills: bool = False
    keys: Sequence[str] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class ComparisonResponse:
    """The destination's response about a key range.

    Attributes:
        until: Last key that the answer covers; "" for the end of the range.
        lacking: The named items that the copy lacks.
        others: The asking region's other writes in the copy.
        written_hlc: When those were written.
        shown: The named items that are the current versions of their keys there.
        retained_until_ms: By key, when the first retention ends that keeps a write out of `others`.
        unnamed: How many objects were read there besides the named ones.
    """

    until: str = ""
    lacking: frozenset[Item] = frozenset()
    others: tuple[Item, ...] = ()
    written_hlc: Mapping[Item, int] = field(default_factory=dict)
    shown: frozenset[Item] = frozenset()
    retained_until_ms: Mapping[str, int] = field(default_factory=dict)
    unnamed: int = 0


def item_to_json(item: Item) -> list[str | int]:
    return [item.key, item.version_id, item.actor, item.seq, item.kind, item.detail]


def item_from_json(values: object) -> Item:
    """Parse the output of `item_to_json`; raises `ValueError` or `TypeError`."""
    if not isinstance(values, list) or len(values) != 6:
        raise ValueError("an item has six values")
    key, version_id, actor, seq, kind, detail = values
    return Item(str(key), str(version_id), int(actor), int(seq), str(kind), str(detail))


def checksum_of(items: Iterable[Item]) -> Leaf:
    """Return the checksum and the number of items; it does not depend on their order."""
    total = count = 0
    for item in items:
        total ^= item.hash()
        count += 1
    return total, count


def split_into_requests(items: Iterable[Item]) -> list[list[Item]]:
    """Return one list or more. Attributes follow their version, as the answer needs it."""
    versions: dict[tuple[int, int], list[Item]] = {}
    for item in sorted(items, key=lambda one: one.kind == ATTRIBUTE):
        versions.setdefault((item.actor, item.seq), []).append(item)
    requests: list[list[Item]] = [[]]
    for together in versions.values():
        if len(requests[-1]) + len(together) > ITEMS_MAX:
            requests.append([])
        requests[-1] += together
    return requests


def encode_attribute_change(name: str, stamp: tuple[int, int, int]) -> str:
    """Return the detail of a changed attribute; `stamp` is (hlc, actor, seq)."""
    return " ".join([name, *map(str, stamp)])


def is_older_change(detail: str, stored: Collection[str]) -> bool:
    """Return whether `stored` has this attribute change or a newer one; may raise `ValueError`."""
    name, *stamp = detail.split(" ")
    wanted = [int(number) for number in stamp]
    for other in stored:
        other_name, *other_stamp = other.split(" ")
        if other_name == name and [int(number) for number in other_stamp] >= wanted:
            return True
    return False


def find_differences(
    named: Iterable[Item],
    answer: ComparisonResponse,
    *,
    known: Collection[tuple[str, str]],
    written: Mapping[int, int],
    unseen: Collection[Item] = (),
) -> list[Difference]:
    """Return how a copy differs, by key.

    Args:
        named: The items that were sent for comparison.
        known: Key and version id of all local entries in the range, selected by a rule or not.
        written: The last applied change of each writer of this region.
        unseen: Writes that must not count as deleted, although `written` covers their numbers.
    """
    lacking: dict[str, list[Item]] = {}
    for item in sorted(answer.lacking & set(named)):
        lacking.setdefault(item.key, []).append(item)
    deleted: dict[str, list[Item]] = {}
    for item in answer.others:
        is_live = item.kind not in {"tombstone", ATTRIBUTE}
        was_here = item.seq <= written.get(item.actor, 0) and item not in unseen
        if is_live and was_here and (item.key, item.version_id) not in known:
            deleted.setdefault(item.key, []).append(item)
    old_keys = {item.key for item in answer.others if item.kind != ATTRIBUTE}
    result = [
        Difference(key, _difference_cause(items, has_older=key in old_keys), tuple(items), ())
        for key, items in lacking.items()
    ]
    result += [
        Difference(key, Cause.DELETED_HERE, (), tuple(items)) for key, items in deleted.items()
    ]
    return sorted(result, key=lambda difference: (difference.key, difference.cause))


def unknown_writes(
    named: Iterable[Item], answer: ComparisonResponse, *, is_known: Callable[[int, int], bool]
) -> list[Difference]:
    """Return the keys that a write in this region's name, unknown here, has changed in the copy.

    Args:
        is_known: Whether this region has, or will get, the change with an actor and a number.
    """
    live = {(item.key, item.version_id) for item in named if item.kind == "live"}
    hidden = {key for key, _ in live} - {item.key for item in answer.shown}
    keys = {
        item.key
        for item in answer.others
        if item.kind != ATTRIBUTE and not is_known(item.actor, item.seq)
        if item.key in hidden
        or (item.version_id != NULL_VERSION and (item.key, item.version_id) in live)
    }
    return [Difference(key, UNKNOWN_WRITE, (), ()) for key in sorted(keys)]


def _difference_cause(items: Sequence[Item], *, has_older: bool) -> str:
    if all(item.kind == ATTRIBUTE for item in items):
        return Cause.ATTRIBUTE
    return Cause.OLDER_THERE if has_older else Cause.MISSING_THERE
