"""Keeps the names of a backup's packs in blocks, like the rows of a table.

The head itself names only the packs that have blocks. They stay in the table `unlisted`, which
otherwise has the packs whose use has begun or ended since the last backup.
"""

import json
from collections.abc import Iterator

from rs3gw.backup.core.region_format import PACKS
from rs3gw.backup.packs.catalog_file import CatalogFile
from rs3gw.backup.packs.index_blocks import IndexBlocks, IndexRow

_WITH_BLOCKS = """
SELECT DISTINCT pack FROM block CROSS JOIN piece ON digest IN (first, second) WHERE refs > 0
"""


def update(file: CatalogFile, blocks: IndexBlocks) -> None:
    with_blocks = {pack_id for (pack_id,) in file.execute(_WITH_BLOCKS)}
    with file.transaction():
        for page in file.pages("SELECT pack FROM unlisted WHERE pack > ?", 0):
            blocks.mark_stale(PACKS, (pack_id for (pack_id,) in page))
        file.empty("unlisted")
        file.executemany("INSERT INTO unlisted VALUES (?)", zip(with_blocks, strict=True))
    blocks.merge_sparse(PACKS, -len(with_blocks))
    for _ in blocks.add(PACKS, _stale_rows(file, blocks, with_blocks)):
        pass


def unlisted(file: CatalogFile) -> list[str]:
    """Return the packs that the head must name."""
    query = "SELECT name FROM unlisted CROSS JOIN pack ON id = pack WHERE used > 0"
    return sorted(name for (name,) in file.execute(query))


def _stale_rows(file: CatalogFile, blocks: IndexBlocks, left_out: set[int]) -> Iterator[IndexRow]:
    for ids in blocks.stale_ids(PACKS):
        for pack_id in ids:
            name = file.value("SELECT name FROM pack WHERE id = ? AND used > 0", pack_id)
            if name and pack_id not in left_out:
                yield pack_id, json.dumps([name]), b"", None
