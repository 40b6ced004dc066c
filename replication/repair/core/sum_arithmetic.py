"""The arithmetic of index sums. Nodes exchange these numbers, so none of it may change.

A span is 256 consecutive sequence numbers of one writer, and a section is 1024 spans. The sum of
either is the sum of its entries' hashes, so entries can be added and removed in any order.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from hashlib import blake2b
from typing import Any

SPAN_ENTRIES = 256
SECTION_SPANS = 1024
# The sums of a whole section add up within a 64-bit integer of SQL.
MODULUS = 2**52
# A writer, and the number of a span or of a section.
Range = tuple[int, int]


def sum_by_span(changes: Iterable[Sequence[Any]], buckets: Mapping[int, str]) -> dict[Range, int]:
    """Return what changes add to the sum of each span.

    Args:
        changes: Sign, bucket id, writer, sequence number and text of each change.
        buckets: The incarnation of each bucket id, which is the same on all nodes.
    """
    totals: dict[Range, int] = defaultdict(int)
    for sign, bucket_id, actor, seq, text in changes:
        data = f"{buckets.get(bucket_id, '')} {seq} {text}".encode(errors="surrogatepass")
        hashed = int.from_bytes(blake2b(data, digest_size=8).digest())
        totals[actor, seq // SPAN_ENTRIES] += sign * hashed
    return {span: total % MODULUS for span, total in totals.items()}


def differing_ranges(here: Iterable[Sequence[int]], there: Iterable[Sequence[int]]) -> list[Range]:
    """Return the ranges whose sums differ, given as (writer, number, sum) by each node."""
    unequal = set(map(tuple, here)) ^ set(map(tuple, there))
    return sorted({(actor, number) for actor, number, _ in unequal})


def consecutive_runs(numbers: Iterable[int]) -> list[list[int]]:
    """Return ascending numbers as [first, last] of each run without a gap."""
    ranges: list[list[int]] = []
    for number in numbers:
        if ranges and ranges[-1][1] == number - 1:
            ranges[-1][1] = number
        else:
            ranges.append([number, number])
    return ranges
