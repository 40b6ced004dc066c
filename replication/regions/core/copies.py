"""Compares a range of a bucket's keys with its copy in another region.

The source sends a sum of its own writes and, if that differs, the items. The copy answers which of
them it lacks, and which other writes of the source it holds. An item that a later write replaced is
not missing. A key that the source knows never counts as deleted.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from replication.core.digest import Cause, Difference, Item, Leaf

ATTRIBUTE = "attribute"


@dataclass(frozen=True, slots=True, kw_only=True)
class Span:
    """A range of the keys of one bucket, as it was at a moment.

    Attributes:
        after: Only keys after this one; "" for the first.
        until: Only keys up to this one; "" for the last.
        through_hlc: What is younger is left out.
        has_same_keys: Whether the copy has the same keys; else it can only answer about what is
            named.
        since_hlc: When the bucket was made. What is older was copied from an earlier bucket of its
            name, and stays.
    """

    after: str = ""
    until: str = ""
    through_hlc: int
    has_same_keys: bool = True
    since_hlc: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Answer:
    """The destination's answer about a key range.

    Attributes:
        until: Last key that the answer covers; "" for the end of the range.
        lacking: Which of the named items the copy lacks.
        others: What else it holds of the asking region's writes.
    """

    until: str = ""
    lacking: frozenset[Item] = frozenset()
    others: tuple[Item, ...] = ()


def sum_of(items: Iterable[Item]) -> Leaf:
    """Return the sum and the number of items; it does not depend on their order."""
    total = count = 0
    for item in items:
        total ^= item.hash()
        count += 1
    return total, count


def change_detail(name: str, stamp: tuple[int, int, int]) -> str:
    """Return the detail of a changed attribute; `stamp` is (hlc, actor, seq)."""
    return " ".join([name, *map(str, stamp)])


def is_older_change(detail: str, held: Collection[str]) -> bool:
    """Return whether a changed attribute is there already, or a newer value of it.

    Raises:
        ValueError: The detail is not that of a change.
    """
    name, *stamp = detail.split(" ")
    wanted = [int(number) for number in stamp]
    for other in held:
        other_name, *other_stamp = other.split(" ")
        if other_name == name and [int(number) for number in other_stamp] >= wanted:
            return True
    return False


def judge(
    named: Iterable[Item],
    answer: Answer,
    *,
    known: Collection[tuple[str, str]],
    written: Mapping[int, int],
) -> list[Difference]:
    """Return how a copy differs, by key.

    Args:
        named: The items that were sent for comparison.
        answer: The destination's answer.
        known: Key and version of all that this side holds in the range, meant for the copy or not.
        written: The last change of each of our region's writers that was applied here.
    """
    lacking: dict[str, list[Item]] = {}
    for item in sorted(answer.lacking & set(named)):
        lacking.setdefault(item.key, []).append(item)
    gone: dict[str, list[Item]] = {}
    for item in answer.others:
        is_live = item.kind not in {"tombstone", ATTRIBUTE}
        was_here = item.seq <= written.get(item.actor, 0)
        if is_live and was_here and (item.key, item.version_id) not in known:
            gone.setdefault(item.key, []).append(item)
    old_keys = {item.key for item in answer.others if item.kind != ATTRIBUTE}
    found = [
        Difference(key, _cause(items, has_older=key in old_keys), tuple(items), ())
        for key, items in lacking.items()
    ]
    found += [Difference(key, Cause.DELETED_HERE, (), tuple(items)) for key, items in gone.items()]
    return sorted(found, key=lambda difference: (difference.key, difference.cause))


def _cause(items: Sequence[Item], *, has_older: bool) -> str:
    if all(item.kind == ATTRIBUTE for item in items):
        return Cause.ATTRIBUTE
    return Cause.OLDER_THERE if has_older else Cause.MISSING_THERE


def may_delete_there(*, live_here: int, to_delete: int) -> bool:
    """Return whether objects that were deleted here may be deleted from the copy as well.

    A bucket that suddenly shows nothing has more likely lost its index than been emptied.
    """
    return to_delete == 0 or live_here > 0
