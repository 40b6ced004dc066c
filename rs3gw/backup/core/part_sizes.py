"""The sizes of the parts in which a backup goes to an S3 endpoint."""

from collections.abc import Iterator
from itertools import count
from urllib.parse import urlsplit

MIB = 1024 * 1024
PART_BYTES_MIN, PART_BYTES_MAX = 8 * MIB, 5 * 1024 * MIB
# A part is in memory, so it is larger than this only if it must be.
MODEST_PART_BYTES = 64 * MIB
USUAL_PARTS_MAX, FEW_PARTS_MAX = 10_000, 1000
_HOSTS_WITH_FEW_PARTS = (".scw.cloud",)


def part_sizes(endpoint: str, expected_bytes: int) -> Iterator[int]:
    """Yield the size of each part.

    They are equal, as some providers require. Only the last fifth of those that the provider takes
    grow, in case the backup is larger than expected.
    """
    takes_few = (urlsplit(endpoint).hostname or "").endswith(_HOSTS_WITH_FEW_PARTS)
    parts_max = FEW_PARTS_MAX if takes_few else USUAL_PARTS_MAX
    planned, parts_per_doubling = parts_max * 4 // 5, parts_max // 40
    # Other providers may take few parts too.
    modest_bytes = min(MODEST_PART_BYTES, 2 * expected_bytes // FEW_PARTS_MAX)
    size_bytes = max(PART_BYTES_MIN, modest_bytes, expected_bytes // planned)
    for number in count():
        yield min(PART_BYTES_MAX, size_bytes << (max(0, number - planned) // parts_per_doubling))
