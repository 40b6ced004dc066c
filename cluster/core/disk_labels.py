"""The label in which a node announces its disks, such as `3x1.6e+13 1x-1.6e+13`.

The size of a failed disk is negative. Sizes have two digits, so that they rarely change.
"""

import re
from collections import Counter
from collections.abc import Iterable

SIZES_MAX = 18
_WORD = re.compile(r"(\d{1,3})x(-?[1-9]\.\de\+(?:0\d|1[0-5]))", re.ASCII)


def to_label(sizes: Iterable[int]) -> str:
    counts = Counter(f"{min(size, 9e15):.1e}" for size in sorted(sizes, reverse=True) if size)
    return " ".join(f"{count}x{size}" for size, count in counts.most_common(SIZES_MAX))


def parse(label: str) -> tuple[int, ...]:
    words = filter(None, map(_WORD.fullmatch, label.split()))
    return tuple(int(float(word[2])) for word in words for _ in range(int(word[1])))
