"""Reads the bodies that no pack has, several at a time, and packs them."""

import heapq
from collections import deque
from collections.abc import Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from itertools import groupby
from operator import attrgetter

from django.conf import settings

from replication.bodies import body_reads
from replication.bodies.core.body_spans import Span
from rs3gw.backup.core import stream_batches
from rs3gw.backup.packs.pack_set import PackSet
from rs3gw.backup.packs.packer import Lane
from rs3gw.common import database
from rs3gw.storage.disks import body_references
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.errors import StorageError

READERS = 4
SPAN_BYTES = 8 * 2**20
BATCH_BYTES = 4 * 2**20
LARGE_PER_BATCH, SMALL_PER_BATCH = 16, 512
_SMALL = "SELECT sha256, data FROM storage_inlinebody WHERE sha256 IN"
Read = tuple[Span, list[bytes]]


def send_wanted(packs: PackSet) -> None:
    """Those that cannot be read, or were deleted meanwhile, stay wanted."""
    uses, limit = packs.catalog.uses, settings.RS3GW_INLINE_BODY_MAX_BYTES
    with ThreadPoolExecutor(READERS, "backup-reads") as readers:
        small = _send_small(packs, uses.wanted(0, limit))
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


def _send_small(packs: PackSet, bodies: Iterable[Body]) -> Iterator[str]:
    for batch in stream_batches.by_size(bodies, lambda body: body[1], BATCH_BYTES, SMALL_PER_BATCH):
        found = dict[str, object](
            database.fetch_where_in(_SMALL, (), [sha256 for sha256, _ in batch])
        )
        for sha256, size_bytes in batch:
            data = found.get(sha256)
            is_packed = isinstance(data, bytes) and packs.packer.add_small(sha256, data)
            if not is_packed and _may_exist(sha256):
                _send_one(packs, sha256, size_bytes)
        packs.go_on(sum(size_bytes for _, size_bytes in batch))
        yield batch[-1][0]


def _send_large(packs: PackSet, reads: Iterable[Read]) -> Iterator[str]:
    for (sha256, size_bytes), spans in groupby(reads, lambda read: read[0].body):
        chunks = (chunk for _, some in spans for chunk in some)
        packs.packer.add_body(Lane.LARGE, sha256, size_bytes, _counted(packs, chunks))
        yield sha256


def _read_ahead(readers: ThreadPoolExecutor, bodies: Iterable[Body]) -> Iterator[Read]:
    """Yield the spans of the bodies in their order; those of a body end where one has failed."""
    under_way: deque[Future[list[Read]]] = deque()
    failed = ""

    def spans() -> Iterator[Span]:
        for sha256, size_bytes in bodies:
            for start in range(0, size_bytes, SPAN_BYTES):
                if sha256 != failed:
                    yield Span(sha256, size_bytes, start, min(SPAN_BYTES, size_bytes - start))

    def results() -> Iterator[Read]:
        for batch in stream_batches.by_size(
            spans(), attrgetter("length"), BATCH_BYTES, LARGE_PER_BATCH
        ):
            under_way.append(readers.submit(_read_batch, batch))
            if len(under_way) > READERS:
                yield from under_way.popleft().result()
        while under_way:
            yield from under_way.popleft().result()

    for span, chunks in results():
        failed = failed if chunks else span.sha256
        yield span, [] if span.sha256 == failed else chunks


def _read_batch(spans: list[Span]) -> list[Read]:
    try:
        return [(span, _read(span)) for span in spans]
    finally:
        database.release_while_waiting()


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
