"""The one order in which reads and repairs ask for a body, and the loop that reads it."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum, auto

from django.conf import settings
from django.db import DatabaseError

from replication.models import ItemKind
from rs3gw.bodies import backup_bodies, body_holders, body_queue, region_bodies, tiered_bodies
from rs3gw.bodies.core.body_spans import Span
from rs3gw.bodies.sources import member_copies, own_copies, piece_places, piece_reads
from rs3gw.storage.core.disk_states import DiskUse
from rs3gw.storage.core.pieces import WHOLE, are_enough
from rs3gw.storage.disks import body_locations
from rs3gw.storage.disks.body_folders import Wait
from rs3gw.storage.errors import (
    BodyLost,
    BodyMissing,
    BodyStoreDown,
    DiskUnavailable,
    StorageError,
)


class Source(Enum):
    """The places that may have a body, in the order in which they are asked."""

    FILE = auto()
    DATABASE = auto()
    BODY_STORE = auto()
    PIECES = auto()
    MEMBERS = auto()
    # Pieces again, wherever they are now: the body may have been coded or moved during the read.
    ANY_PIECES = auto()
    STORAGE_CLASSES = auto()
    BACKUPS = auto()
    REGIONS = auto()
    # This node's disks again: one may be waking up, or have a file that the table lacks.
    ANY_DISK = auto()


@dataclass(slots=True)
class _Search:
    """What one read has found out so far; its client gets `error` if no source has the rest."""

    asks_regions: bool
    error: BodyMissing | BodyStoreDown | None = None
    is_disk_down: bool = False
    is_file_damaged: bool = False
    has_unchecked_bytes: bool = False


def read(span: Span, *, asks_regions: bool) -> Iterator[bytes]:
    """Yield a span. Where one source ends or fails, the next one continues.

    Raises:
        BodyMissing, BodyStoreDown: A source that may have it does not answer.
        BodyLost: None has it.
    """
    search, start, end = _Search(asks_regions), span.start, span.start + span.length
    for reader in _READERS_IN_ORDER:
        try:
            for chunk in reader(span, search):
                start += len(chunk)
                yield chunk
        except (BodyMissing, BodyStoreDown) as error:
            search.error = error
        if start >= end:
            return
        if start != span.start:
            span = Span(*span.body, start, end - start)
    raise search.error or BodyMissing


def _from_file(span: Span, search: _Search) -> Iterator[bytes]:
    try:
        search.is_file_damaged = yield from own_copies.read_file(span, Wait.BRIEFLY)
    except DiskUnavailable:
        search.is_disk_down = True


def _from_database(span: Span, _: _Search) -> Iterable[bytes]:
    """The limit for small bodies may have been higher once. Callers have tried those below it."""
    is_large = span.size_bytes > settings.RS3GW_INLINE_BODY_MAX_BYTES
    data = own_copies.read_inline(*span.body) if is_large else None
    return () if data is None else (data[span.start : span.start + span.length],)


def _from_pieces(span: Span, _: _Search) -> Iterable[bytes]:
    if body_holders.current_plan().protection is None:
        return ()
    own = body_locations.files_of([span.sha256]).get(span.sha256, {})
    own.pop(WHOLE, None)
    found = piece_places.in_folders(own) + piece_places.by_census(span.sha256)
    has_pieces = any(one.piece.k > 1 for one in found)
    if has_pieces and not are_enough(one.piece for one in found):
        # The members report the pieces of a new body a moment after its write.
        found = list({*found, *piece_places.by_asking(span.sha256)})
    return piece_reads.read(span, found)


def _from_any_pieces(span: Span, search: _Search) -> Iterator[bytes]:
    """An index from before the protection was set must still read this node's pieces."""
    own = body_locations.search_pieces(span.sha256)
    has_goal = body_holders.current_plan().protection is not None
    if not has_goal and own.keys() <= {WHOLE}:
        return
    found = piece_places.in_folders(own) + piece_places.by_asking(span.sha256)
    yield from piece_reads.read(span, found)
    known = {one.piece for one in [*found, *piece_places.by_census(span.sha256)]}
    known.update(piece for piece, disk in own.items() if _may_return(disk))
    if type(search.error) is BodyLost and are_enough(known - {WHOLE}):
        raise BodyMissing("Too few pieces of this object can be read now. Retry later.")


def _may_return(disk_id: str) -> bool:
    folder = body_locations.folder_of(disk_id)
    return folder is not None and (folder.disk is None or folder.disk.use != DiskUse.REPLACED)


def _from_members(span: Span, search: _Search) -> Iterator[bytes]:
    try:
        yield from member_copies.read(*span)
    except BodyMissing:
        # Nothing is lost while this node's own endpoint does not answer.
        if search.error is None:
            raise


def _from_backups(span: Span, search: _Search) -> Iterable[bytes]:
    if not backup_bodies.find([span.sha256]):
        return ()
    if type(search.error) is BodyLost and not search.is_disk_down:
        _queue_fetch(*span.body)
    search.error = BodyMissing(
        "No node can read this object, and its backup cannot be read now. Retry later."
    )
    return backup_bodies.read(span)


def _from_regions(span: Span, search: _Search) -> Iterator[bytes]:
    if not search.asks_regions:
        return
    regions = region_bodies.sources(span.body)
    # A failed disk has a job of its own, and an endpoint that is down has lost nothing.
    if regions and not search.is_disk_down and type(search.error) in (BodyMissing, BodyLost):
        _report_missing(*span.body)
    for chunk in region_bodies.read(regions, span):
        # Only the end shows whether they are right, so no other source may finish them.
        search.has_unchecked_bytes = True
        yield chunk


def _from_any_disk(span: Span, search: _Search) -> Iterable[bytes]:
    if (
        search.is_file_damaged
        or search.has_unchecked_bytes
        or isinstance(search.error, BodyStoreDown)
    ):
        return ()
    is_here = search.is_disk_down
    with suppress(DatabaseError, OSError, StorageError):
        is_here = is_here or body_locations.confirm(span.sha256) == span.size_bytes
    return own_copies.read_file(span, Wait.IF_FEW) if is_here else ()


def _queue_fetch(sha256: str, size_bytes: int) -> None:
    """Like `report_damage`, but no error is logged: after a restore, every body is missing."""
    with suppress(DatabaseError, OSError, StorageError):
        if not body_queue.suspects().filter(sha256=sha256).exists():
            why = "only a backup has it"
            body_queue.request(ItemKind.FETCH, [(sha256, size_bytes)], why=why)


def _report_missing(sha256: str, size_bytes: int) -> None:
    if not body_queue.suspects().filter(sha256=sha256).exists():
        body_queue.report_damage(sha256, size_bytes, "no reachable node of this region can read it")


_READERS: Mapping[Source, Callable[[Span, _Search], Iterable[bytes]]] = {
    Source.FILE: _from_file,
    Source.DATABASE: _from_database,
    Source.BODY_STORE: lambda span, _: own_copies.read_at_endpoint(span),
    Source.PIECES: _from_pieces,
    Source.MEMBERS: _from_members,
    Source.ANY_PIECES: _from_any_pieces,
    Source.STORAGE_CLASSES: lambda span, _: tiered_bodies.read(*span),
    Source.BACKUPS: _from_backups,
    Source.REGIONS: _from_regions,
    Source.ANY_DISK: _from_any_disk,
}
_READERS_IN_ORDER = tuple(_READERS[source] for source in Source)
