"""Reads bodies and blocks of rows out of packs."""

import json
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from rs3gw.backup.core import row_bits, unfinished_imports
from rs3gw.backup.core.backup_format import DamagedBackup, DamagedFile
from rs3gw.backup.core.pack_format import PIECE_BYTES, Place
from rs3gw.backup.core.region_format import (
    BUCKETS,
    IMPORTING,
    VERSIONS,
    Block,
    Head,
    Index,
    Row,
    Twins,
    bodies_of,
    decompress,
)
from rs3gw.backup.packs.pack_catalog import Catalog
from rs3gw.backup.packs.pack_store import Store

# Given a hash and a size, returns a body as far as it can be read.
ReadBody = Callable[[str, int], bytes]


def read_range(
    store: Store, copies: Sequence[Sequence[Place]], start: int, end: int
) -> Iterator[bytes]:
    """Yield a range of a body as far as it is intact. After damage, the next copy goes on."""
    for places in copies:
        if start >= end:
            return
        with suppress(DamagedFile):
            for data in store.read_pieces(places[start // PIECE_BYTES : -(-end // PIECE_BYTES)]):
                chunk = data[start % PIECE_BYTES :][: end - start]
                start += len(chunk)
                yield chunk


def body_reader(store: Store, catalog: Catalog) -> ReadBody:
    return lambda name, size: b"".join(read_range(store, catalog.copies(name), 0, size))


def read_twins(read: ReadBody, twins: Twins) -> bytes:
    for name in twins.names:
        if len(data := read(name, twins.size_bytes)) == twins.size_bytes:
            return data[1:]
    raise DamagedBackup("both copies of a part of its index cannot be read")


def read_block(read: ReadBody, block: Block) -> list[list[object]]:
    text = decompress(read_twins(read, block.base))
    if block.changes:
        text = decompress(read_twins(read, block.changes), text)
    return row_bits.without(json.loads(text), row_bits.from_text(block.dropped))


def listed_packs(read: ReadBody, block: Block) -> list[str]:
    return [str(name) for (name,) in read_block(read, block)]


def read_rows(read: ReadBody, index: Index, table: str) -> Iterator[Row]:
    for block in index.blocks:
        if block.table == table:
            for values in read_block(read, block):
                yield dict(zip(index.columns[table], values, strict=True))


def with_imports(read: ReadBody, head: Head) -> Head:
    """Return a copy of a head whose manifest names the unfinished imports found in its index.

    A head from a release before 0.6.0 needs this, because its manifest does not name the imports.

    Raises:
        DamagedBackup: The rows of the index cannot be read.
    """
    jobs = read_rows(read, head.index, unfinished_imports.JOBS)
    buckets = unfinished_imports.buckets_by_rows(jobs, read_rows(read, head.index, BUCKETS))
    return replace(head, manifest={**head.manifest, IMPORTING: buckets})


def versions(read: ReadBody, head: Head) -> Iterator[tuple[str, list[tuple[str, int]]]]:
    """Yield `bucket/key` and the bodies of each version."""
    buckets = {row["id"]: row["name"] for row in read_rows(read, head.index, BUCKETS)}
    for row in read_rows(read, head.index, VERSIONS):
        yield f"{buckets[row['bucket_id']]}/{row['key']}", bodies_of(row)
