"""Encodes ranges of bodies as the stream of a request, and stores the ranges of such a stream.

A *body* is the stored bytes of an object, named by their SHA-256. A *span* is a range of a body, or
all of it. In the stream, each span is a run of frames of its own. If the sender cannot read a span,
that run ends early, so one lost body does not hold up the others.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass

from rs3gw.bodies import body_queue, body_reads
from rs3gw.bodies.body_endpoints import SpanResults
from rs3gw.bodies.core import encrypted_streams
from rs3gw.bodies.core.body_spans import Span
from rs3gw.bodies.core.encrypted_streams import BrokenStream, LinkKey
from rs3gw.bodies.transfers.stream_encoding import StreamEncoding
from rs3gw.storage import commit, rows
from rs3gw.storage.disks import blobs, disk_totals, partial_bodies, shown_bodies
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.errors import BodyBusy, BodyMismatch, BodyMissing, BodyStoreDown

# A body up to this size is checked by the request with its last piece, which saves a round trip.
CHECKED_AT_ONCE_BYTES_MAX = 64 * 2**20
UNREADABLE = "cannot read it"
WRONG_BYTES = "sent bytes that do not match the hash"
ReadSpan = Callable[[Span], Iterable[bytes]]


@dataclass(frozen=True, slots=True)
class FinalForm:
    """Stores arriving bodies as all their copies or pieces in the region, not as one copy here.

    Attributes:
        applies: Returns whether a body is to be stored in this way.
        stage: Reads a body, and returns it ready to be installed.
        is_stored: Returns whether the region has a body already.
    """

    applies: Callable[[Body], bool]
    stage: Callable[[Body, Iterable[bytes]], blobs.StagedBody]
    is_stored: Callable[[Body], bool]

    def store(self, body: Body, chunks: Iterable[bytes]) -> None:
        """Store a body; raise `BodyMismatch` if its bytes have another hash."""
        checked(body[0], self.stage(body, chunks)).install()


def read_anywhere(span: Span) -> Iterator[bytes]:
    """Yield a span from this node or its members, as far as any of them has it."""
    with suppress(BodyMissing):
        yield from body_reads.read_body_range(*span)


def read_locally(span: Span) -> Iterator[bytes]:
    """Yield a span from this node, as far as its copy is intact."""
    with suppress(BodyMissing, BodyStoreDown):
        if not span.length or (held := blobs.open_local(span.sha256)) is None:
            return
        with closing(held):
            if held.size_bytes != span.size_bytes:
                problem = f"it has {held.size_bytes} bytes instead of {span.size_bytes}"
                body_queue.report_damage(*span.body, problem)
                return
            try:
                yield from held.read(span.start, span.length)
            except OSError as error:
                body_queue.report_damage(*span.body, f"its file cannot be read: {error.strerror}")


def encode(spans: Sequence[Span], read: ReadSpan, coding: StreamEncoding | None) -> Iterator[bytes]:
    for span in spans:
        frames = (coding or StreamEncoding()).encode(read(span), span.name)
        # The header alone is not worth a packet.
        yield next(frames) + next(frames)
        yield from frames


def store(
    spans: Sequence[Span],
    stream: Iterable[bytes],
    keys: Sequence[LinkKey],
    final: FinalForm | None = None,
    sent_by: str = "",
) -> SpanResults:
    """Store what `encode` wrote. If the stream fails, what has arrived is kept.

    Args:
        final: How to store the bodies that are not to become one whole copy on this node.
        sent_by: The paired region that pushes the spans. For each complete body, `shown_bodies`
            records that this region has shown that it has the bytes.

    Raises:
        BrokenStream: It was changed or cut off.
        StorageError: This node cannot store bodies now.
    """
    results = SpanResults(stored=[], failed={})
    arrived: list[blobs.StagedBody] = []
    runs = encrypted_streams.decode_each(stream, [span.name for span in spans], keys)
    try:
        for span, frames in zip(spans, runs, strict=True):
            chunks = _exactly(span.length, frames)
            try:
                if _store_span(span, chunks, arrived, final, sent_by):
                    results["stored"].append(span.sha256)
                    if sent_by and span.is_whole:
                        shown_bodies.add(sent_by, span.sha256)
                deque(chunks, maxlen=0)
            except EOFError:
                results["failed"][span.sha256] = UNREADABLE
            except BodyMismatch:
                deque(chunks, maxlen=0)
                results["failed"][span.sha256] = WRONG_BYTES
        _save_rows(arrived)
    finally:
        for body in arrived:
            body.ensure_recorded()
    return results


def _exactly(length: int, chunks: Iterable[bytes]) -> Iterator[bytes]:
    for chunk in chunks:
        length -= len(chunk)
        if length < 0:
            raise BrokenStream("a span is longer than the request says")
        yield chunk
    if length:
        raise EOFError


def _store_span(
    span: Span,
    chunks: Iterable[bytes],
    arrived: list[blobs.StagedBody],
    final: FinalForm | None,
    sent_by: str,
) -> bool:
    """Store one span, and return whether its body is complete now.

    A body that still needs its row in the table of files is added to `arrived`.
    """
    final = final if final and final.applies(span.body) else None
    if span.is_whole and final:
        final.store(span.body, chunks)
        return True
    if span.is_whole:
        staged = checked(span.sha256, blobs.stage_raw(chunks, expected_bytes=span.size_bytes))
        # On one of several disks, a file is not found without its row.
        records_later = staged.folder is None or staged.folder.disk is None
        staged.install(records_later=records_later)
        if records_later:
            arrived.append(staged)
        return True
    if not span.length:
        return partial_bodies.finish(span.body, final, sent_by)
    partial_bodies.write_span(span.body, span.start, chunks, final, sent_by)
    with suppress(BodyBusy):
        is_quick = span.size_bytes <= CHECKED_AT_ONCE_BYTES_MAX
        return is_quick and partial_bodies.finish(span.body, final, sent_by, waits=False)
    return False


def store_whole(sha256: str, chunks: Iterable[bytes]) -> int:
    """Store a body and return its size; raise `BodyMismatch` if it has another hash."""
    staged = blobs.stage_raw(chunks)
    install(checked(sha256, staged))
    return staged.size_bytes


def checked(sha256: str, staged: blobs.StagedBody) -> blobs.StagedBody:
    """Return a staged body if it has this hash; otherwise discard it and raise `BodyMismatch`."""
    if staged.sha256_hex != sha256:
        staged.discard()
        raise BodyMismatch
    return staged


def install(staged: blobs.StagedBody) -> None:
    _save_rows([] if staged.inline is None else [staged])
    staged.install()


def _save_rows(bodies: Sequence[blobs.StagedBody]) -> None:
    """Store the small bodies, and record the files of the others, in one commit."""

    def save() -> None:
        # In one order, so that two transfers cannot deadlock.
        for body in sorted(bodies, key=lambda one: one.sha256_hex):
            if body.inline is not None:
                rows.upsert_inline(body.sha256_hex, body.inline)
            body.record_disk()
        # No trigger notes a small body, or a file that replaces a damaged one.
        body_queue.note_changes(body.sha256_hex for body in bodies)
        if any(body.folder for body in bodies):
            disk_totals.note_change(DATA_DIRECTORY_ID)

    if bodies:
        commit.run(save)


def read_whole_bodies(wanted: Iterable[Body]) -> dict[str, bytes]:
    """Return the bytes of bodies by their hash; a body without an intact copy here is left out."""
    found = {}
    for sha256, size_bytes in wanted:
        data = b"".join(read_locally(Span(sha256, size_bytes, 0, size_bytes)))
        if len(data) == size_bytes:
            found[sha256] = data
    return found
