"""The arithmetic of index sums. Nodes exchange these numbers, so none of it may change.

A span is 256 consecutive sequence numbers of one writer, and a section is 1024 spans. The sum of
either is the sum of its entries' hashes, so entries can be added and removed in any order.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from hashlib import blake2b
from typing import Any

SPAN_ENTRIES = 256
SECTION_SPANS = 1024
# The sums of a whole section add up within a 64-bit integer of SQL.
MODULUS = 2**52
# A writer, and the number of a span or of a section.
Range = tuple[int, int]
# In place of a bucket id: the sums that members compare.
WHOLE_INDEX = 0
# A bucket id, a writer, and the number of a span.
BucketSpan = tuple[int, int, int]


@dataclass(frozen=True, slots=True)
class Addend:
    """What an entry or an attribute adds to the sums of its bucket; `key` is "" if it is secret."""

    actor: int
    seq: int
    amount: int
    key: str = field(compare=False)
    is_attribute: bool = field(compare=False, default=False)

    @property
    def span(self) -> Range:
        return self.actor, self.seq // SPAN_ENTRIES


def entry_hash(incarnation: str, seq: int, text: str) -> int:
    data = f"{incarnation} {seq} {text}".encode(errors="surrogatepass")
    return int.from_bytes(blake2b(data, digest_size=8).digest()) % MODULUS


def sum_by_span(
    changes: Iterable[Sequence[Any]], buckets: Mapping[int, str]
) -> dict[BucketSpan, int]:
    """Return what changes add to the sum of each span, in the whole index and in their buckets.

    Args:
        changes: Sign, bucket id, writer, sequence number and text of each change. With the id 0
            it counts only for the whole index, and with a negated id only for that bucket.
        buckets: The incarnation of each bucket id, which is the same on all nodes.
    """
    totals: dict[BucketSpan, int] = defaultdict(int)
    for sign, bucket_id, actor, seq, text in changes:
        span = seq // SPAN_ENTRIES
        if bucket_id >= 0:
            incarnation = buckets.get(bucket_id, "")
            totals[WHOLE_INDEX, actor, span] += sign * entry_hash(incarnation, seq, text)
        if bucket_id:
            totals[abs(bucket_id), actor, span] += sign * entry_hash("", seq, text)
    return {span: total % MODULUS for span, total in totals.items()}


def with_sections(amounts: Mapping[BucketSpan, int]) -> list[tuple[int, bool, int, int, int]]:
    """Return (bucket id, is a section, writer, number, amount) for spans and their sections."""
    totals: dict[tuple[int, bool, int, int], int] = defaultdict(int)
    for (bucket_id, actor, span), amount in amounts.items():
        totals[bucket_id, False, actor, span] += amount
        totals[bucket_id, True, actor, span // SECTION_SPANS] += amount
    return [(*place, total % MODULUS) for place, total in totals.items() if total % MODULUS]


def differing_ranges(here: Iterable[Sequence[int]], there: Iterable[Sequence[int]]) -> list[Range]:
    """Return the ranges whose sums differ; each side gives them in parts (writer, number, sum)."""
    balance: dict[Range, int] = defaultdict(int)
    for sign, sums in ((1, here), (-1, there)):
        for actor, number, total in sums:
            balance[actor, number] += sign * total
    return sorted(place for place, total in balance.items() if total % MODULUS)


def consecutive_runs(numbers: Iterable[int]) -> list[list[int]]:
    """Return ascending numbers as [first, last] of each run without a gap."""
    ranges: list[list[int]] = []
    for number in numbers:
        if ranges and ranges[-1][1] == number - 1:
            ranges[-1][1] = number
        else:
            ranges.append([number, number])
    return ranges
