"""Chooses the blocks whose rows a backup writes again, so that blocks stay few and full."""

from collections.abc import Iterable, Iterator

# So many old rows are written again for each changed one, and for each that is merged already.
GROWTH_MAX = 2


def to_merge(sparse: Iterable[tuple[int, int]], changed_rows: int, full_rows: int) -> Iterator[int]:
    """Yield IDs, given the rows in use and the ID of each block that is less than half full.

    A row only moves into a block that is half as large again, so it moves a few times in its life.
    """
    merged_rows = 0
    for row_count, block_id in sorted(sparse):
        is_too_large = row_count > GROWTH_MAX * (changed_rows + merged_rows)
        if is_too_large or merged_rows >= max(full_rows, GROWTH_MAX * changed_rows):
            return
        merged_rows += row_count
        yield block_id
