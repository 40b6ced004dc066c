"""Sums over index rows that can be added and subtracted, and the usage that follows from them."""

from collections.abc import Iterable
from typing import NamedTuple

from rs3gw.storage.core.quotas import Amount

# The bits of a row's kind. `COVERED` is a null version that is not the latest of its key.
CURRENT_OBJECT, HAS_VERSION_ID, COVERED, IS_STAND_IN = 1, 2, 4, 8
# A kind of its own, without other bits.
TOMBSTONE = 16
# A damaged row may have any size, and the sums of all buckets must still fit into 64 bits.
FIGURE_MAX = 2**58


class Group(NamedTuple):
    """The rows of one region of origin and one kind; the oldest may have been deleted since."""

    origin: str
    kind: int
    versions: int
    size_bytes: int
    first_hlc: int


Tally = list[Group]


class Contents(NamedTuple):
    """What a bucket holds, in the fields of `BucketUsage`. Delete markers count as versions."""

    object_count: int = 0
    version_count: int = 0
    size_bytes: int = 0
    local_version_count: int = 0
    source_region: str = ""

    @property
    def amount(self) -> Amount:
        return Amount(self.object_count, self.size_bytes)


def add_up(groups: Iterable[Group]) -> Tally:
    """Return one group for each origin and kind that has rows, in order."""
    sums: dict[tuple[str, int], tuple[int, int, int]] = {}
    for origin, kind, versions, size_bytes, hlc in groups:
        count, size, first = sums.get((origin, kind), (0, 0, hlc))
        sums[origin, kind] = count + versions, size + size_bytes, min(first, hlc)
    totals = (Group(*name, *values) for name, values in sums.items())
    return sorted(group for group in totals if group.versions or group.size_bytes)


def negated(tally: Tally) -> Tally:
    return [one._replace(versions=-one.versions, size_bytes=-one.size_bytes) for one in tally]


def is_possible(tally: Tally) -> bool:
    return all(one.versions > 0 and one.size_bytes >= 0 for one in tally)


def have_same_sums(first: Tally, second: Tally) -> bool:
    """Return whether two tallies are equal, apart from the times of their oldest rows."""

    def sums(tally: Tally) -> list[tuple[str, int, int, int]]:
        return [(group.origin, group.kind, group.versions, group.size_bytes) for group in tally]

    return sums(first) == sums(second)


def contents_of(tally: Tally, region: str) -> Contents:
    """Return what a bucket with these rows holds, as this region sees it."""
    tally = [one for one in tally if one.kind != TOMBSTONE]
    if not any(one.kind & HAS_VERSION_ID for one in tally):
        # Without versions, only a concurrent write that lost is covered. No client sees it.
        tally = [one for one in tally if not one.kind & COVERED]
    # A stand-in has this region as its origin, but represents another region's write.
    local = [one for one in tally if one.origin == region and not one.kind & IS_STAND_IN]
    remote = [one for one in tally if one.origin not in (region, "")]
    oldest = min(local + remote, key=lambda one: one.first_hlc, default=None)
    return Contents(
        _figure(one.versions for one in tally if one.kind & CURRENT_OBJECT),
        _figure(one.versions for one in tally),
        _figure(one.size_bytes for one in tally),
        _figure(one.versions for one in local),
        oldest.origin if oldest and oldest.origin != region else "",
    )


def estimate(contents: Contents, region: str) -> Tally:
    """Return a tally that has these contents, for use until the rows have been counted."""
    objects, versions, size_bytes, local, source = contents
    remote = versions if source else 0
    groups = [
        Group("", CURRENT_OBJECT, objects, size_bytes, 0),
        Group("", HAS_VERSION_ID, versions - objects, 0, 0),
        # These only say where the versions above were written, and add up to nothing.
        Group(source, 0, remote, 0, 0),
        Group(region, 0, local, 0, 1),
        Group("", 0, -remote - local, 0, 0),
    ]
    return add_up(groups)


def _figure(numbers: Iterable[int]) -> int:
    return min(max(0, sum(numbers)), FIGURE_MAX)
