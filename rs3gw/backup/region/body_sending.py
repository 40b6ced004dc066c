"""Reads the bodies that no pack has, several at a time, and packs them."""

import hashlib
import heapq
import os
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from itertools import accumulate, chain, groupby, pairwise
from operator import attrgetter, itemgetter

from django.conf import settings
from django.db import connection

from rs3gw.backup.core import stream_batches
from rs3gw.backup.core.pack_format import PIECE_BYTES, in_pieces
from rs3gw.backup.packs.pack_set import PackSet
from rs3gw.backup.packs.packer import Lane
from rs3gw.backup.region import read_ahead
from rs3gw.bodies import body_reads
from rs3gw.bodies.core.body_spans import Span
from rs3gw.common import database
from rs3gw.storage.disks import blobs, body_references
from rs3gw.storage.disks.body_folders import BodyFile, Wait
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.errors import StorageError

READERS = 4
SPAN_BYTES = 8 * 2**20
BATCH_BYTES = 4 * 2**20
LARGE_PER_BATCH, SMALL_PER_BATCH = 16, 512
_SMALL = "SELECT sha256, data FROM storage_inlinebody WHERE sha256 IN"
# One row for all: Python's driver gives up the interpreter's lock for each row.
_SMALL_JOINED = (
    "SELECT group_concat(sha256), group_concat(length(data)), CAST(group_concat(data, '') AS BLOB) "
    "FROM storage_inlinebody WHERE sha256 IN"
)
Read = tuple[Span, list[bytes]]


def send_wanted(packs: PackSet) -> None:
    """Those that cannot be read, or were deleted meanwhile, stay wanted."""
    uses, limit = packs.catalog.uses, settings.RS3GW_INLINE_BODY_MAX_BYTES
    with ThreadPoolExecutor(READERS, "backup-reads") as readers:
        small = _send_small(packs, readers, uses.wanted(0, limit))
        large = _send_large(packs, _read_ahead(readers, uses.wanted(limit + 1)))
        # In step by their hashes: the first kind keeps the processor busy, the second the disks.
        for _ in heapq.merge(small, large):
            packs.go_on()
    packs.settle()


def send_rest(packs: PackSet) -> None:
    """Ask all sources for each body that is still wanted, also if its object was deleted."""
    for body in packs.catalog.uses.wanted():
        _send_one(packs, *body)
    packs.settle()


def _send_one(packs: PackSet, sha256: str, size_bytes: int) -> None:
    packs.go_on()
    lane = Lane.SMALL if body_reads.is_inline(size_bytes) else Lane.LARGE
    with suppress(StorageError):
        chunks = body_reads.read_body_range(sha256, size_bytes, 0, size_bytes)
        packs.packer.add_body(lane, sha256, size_bytes, _counted(packs, chunks))


def _send_small(
    packs: PackSet, readers: ThreadPoolExecutor, bodies: Iterable[Body]
) -> Iterator[str]:
    batches = stream_batches.by_size(bodies, itemgetter(1), BATCH_BYTES, SMALL_PER_BATCH)
    for batch, found in read_ahead.results(readers, lambda one: (one, _read_small(one)), batches):
        packed = packs.packer.add_small(found)
        for sha256, size_bytes in batch:
            if sha256 not in packed and _may_exist(sha256):
                _send_one(packs, sha256, size_bytes)
        packs.go_on(sum(map(itemgetter(1), batch)))
        yield batch[-1][0]


def _read_small(bodies: list[Body]) -> Iterable[tuple[str, bytes]]:
    """Return what the database has under these hashes, unchecked."""
    wanted = [sha256 for sha256, _ in bodies]
    if connection.vendor != "sqlite":
        return sorted(database.fetch_where_in(_SMALL, (), wanted))
    [(names, sizes, data)] = database.fetch_where_in(_SMALL_JOINED, (), wanted)
    if not data:
        return ()
    spans = pairwise(accumulate(map(int, sizes.split(",")), initial=0))
    return zip(names.split(","), [data[start:end] for start, end in spans], strict=True)


def _send_large(packs: PackSet, reads: Iterable[Read]) -> Iterator[str]:
    for (sha256, size_bytes), spans in groupby(reads, lambda read: read[0].body):
        chunks = (chunk for _, some in spans for chunk in some)
        if size_bytes <= SPAN_BYTES:
            packs.packer.add_checked(Lane.LARGE, sha256, list(in_pieces(_counted(packs, chunks))))
        else:
            packs.packer.add_body(Lane.LARGE, sha256, size_bytes, _counted(packs, chunks))
        yield sha256


def _read_ahead(readers: ThreadPoolExecutor, bodies: Iterable[Body]) -> Iterator[Read]:
    """Yield the spans of the bodies in their order; those of a body end where one has failed."""
    failed = ""

    def spans() -> Iterator[Span]:
        for sha256, size_bytes in bodies:
            for start in range(0, size_bytes, SPAN_BYTES):
                if sha256 != failed:
                    yield Span(sha256, size_bytes, start, min(SPAN_BYTES, size_bytes - start))

    batches = stream_batches.by_size(spans(), attrgetter("length"), BATCH_BYTES, LARGE_PER_BATCH)
    for span, chunks in chain.from_iterable(read_ahead.results(readers, _read_batch, batches)):
        failed = failed if chunks else span.sha256
        yield span, [] if span.sha256 == failed else chunks


def _read_batch(spans: list[Span]) -> list[Read]:
    return [
        (one, _read_whole(one) if one.size_bytes <= SPAN_BYTES else _read(one)) for one in spans
    ]


def _read_whole(span: Span) -> list[bytes]:
    """Return a body that is one span if it has its hash. `send_rest` reports the others."""
    chunks, found = _read_unchecked(span) or _read(span), hashlib.sha256()
    for chunk in chunks:
        found.update(chunk)
    return chunks if found.hexdigest() == span.sha256 else []


def _read_unchecked(span: Span) -> list[bytes]:
    """Return this node's file of a body. Checking its sums would read it twice."""
    with suppress(StorageError, OSError):
        if file := blobs.open_checked(*span.body, wait=Wait.BRIEFLY)[0]:
            with file:
                read = partial(_read_piece, file)
                return file.run(
                    lambda: list(map(read, range(0, span.length, PIECE_BYTES))), span.length
                )
    return []


def _read_piece(file: BodyFile, start: int) -> bytes:
    return os.pread(file.fileno(), min(PIECE_BYTES, file.size_bytes - start), start)


def _read(span: Span) -> list[bytes]:
    with suppress(StorageError):
        if _may_exist(span.sha256):
            return list(body_reads.read_body_range(*span))
    return []


def _may_exist(sha256: str) -> bool:
    """Asking for a body that was rightly deleted would report it as lost."""
    return body_references.is_referenced(sha256) or body_reads.has_body(sha256)


def _counted(packs: PackSet, chunks: Iterable[bytes]) -> Iterator[bytes]:
    for chunk in chunks:
        packs.go_on(len(chunk))
        yield chunk
