"""Makes the missing pieces and further copies of a stored body, all in one pass.

A piece that a member has is copied. Any other is computed from the body, wherever that can be
read, and is stored only if the body had its hash.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress

from rs3gw.bodies.core.body_steps import Decision
from rs3gw.bodies.core.file_sets import Files
from rs3gw.bodies.core.node_room import CLIENT_SHARE
from rs3gw.bodies.placing import own_files
from rs3gw.bodies.placing.file_endpoints import SegmentWrite
from rs3gw.bodies.placing.file_stream import FileStream
from rs3gw.bodies.placing.own_files import Result
from rs3gw.bodies.placing.placer import read_checked
from rs3gw.bodies.sources import piece_places, piece_reads
from rs3gw.bodies.sources.piece_places import StoredPiece
from rs3gw.bodies.transfers.body_transfers import Paced
from rs3gw.common import identity
from rs3gw.storage.core import pieces
from rs3gw.storage.core.file_segments import Ending, Segment
from rs3gw.storage.core.pieces import Block, Piece, Stripes
from rs3gw.storage.disks import segment_writes
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.disks.segment_writes import Purpose, Terms
from rs3gw.storage.errors import BodyMissing, StorageFull

NO_DISK = "too few disks of this node have room for its pieces. Add a disk, or delete objects."


def make(body: Body, decision: Decision, paced: Paced) -> None:
    """Raises `OSError` or `StorageError`."""
    own, missing, k = identity.load().node_id, decision.to_make, decision.to_make[0].k
    # The disk of a spare piece is used only where there are too few others.
    has_enough_free = len(decision.devices_for(missing[0])[0]) >= len(missing)
    staying = [p for p in decision.present.here if has_enough_free or p in decision.wanted.own]
    terms = {own: _terms(body, k, staying, decision.room.kept_share(k))}
    at_members = {one.piece: one for one in piece_places.by_census(body[0])} if k > 1 else {}
    if at_members.keys() >= set(missing):
        with suppress(BodyMissing):
            return _copy(body, [at_members[piece] for piece in missing], terms[own], paced)
    for_others = decision.to_make_for_others
    for node, theirs in for_others.items():
        staying = [piece for piece in decision.wanted.files[node] if piece not in theirs]
        terms[node] = _terms(body, k, staying, CLIENT_SHARE)
    return _compute(body, {own: missing, **for_others}, terms, paced)


def rewrite(body: Body, piece: Piece) -> None:
    """Replace a damaged piece whose other blocks may be needed for that; raises as `make` does."""
    own = identity.load().node_id
    _compute(body, {own: [piece]}, {own: _terms(body, piece.k, (), 0.0)}, iter)


def _terms(body: Body, k: int, apart_from: Iterable[Piece], kept_share: float) -> Terms:
    return Terms(
        name=body[0],
        file_bytes=Stripes(k, body[1]).file_bytes,
        purpose=Purpose.REPAIR,
        apart_from=tuple(piece for piece in apart_from if piece.k == k),
        kept_share=kept_share,
    )


def _compute(body: Body, files: Files, terms: Mapping[str, Terms], paced: Paced) -> None:
    """The first node of `files` is this one. Another that fails makes its pieces itself later."""
    stream = FileStream(
        files, terms, expected_bytes=body[1], is_named=True, may_give_up=lambda _: False
    )
    stream.send_all(paced(read_checked(body)), body[0])
    _record(stream.shares[0].result)


def _copy(body: Body, sources: Sequence[StoredPiece], terms: Terms, paced: Paced) -> None:
    result = Result()
    try:
        for segment in _copied_segments(body, sources, paced):
            result = own_files.write(SegmentWrite(segment, result.files or None, terms))
            if not result.files:
                break
    finally:
        segment_writes.discard(result.files.values())
    _record(result)


def _copied_segments(body: Body, sources: Sequence[StoredPiece], paced: Paced) -> Iterator[Segment]:
    """Yield a segment for each stripe, and an empty one with the ending."""
    seeds = {one.piece: pieces.seed_of(one.piece.file_name(body[0]), body[1]) for one in sources}
    offset = 0
    for stripe, blocks in enumerate(piece_reads.read_each(body, sources)):
        header = [] if stripe else [pieces.HEADER.pack(pieces.MAGIC, body[1])]
        data: dict[Piece, list[Block]] = {}
        for piece, seed in seeds.items():
            block = b"".join(paced(iter([bytes(blocks[piece.number])])))
            data[piece] = [*header, block, pieces.block_sum(seed, stripe, block)]
        size_bytes = sum(map(len, data[sources[0].piece]))
        yield Segment(offset, size_bytes, data, None)
        offset += size_bytes
    if offset != Stripes(sources[0].piece.k, body[1]).file_bytes:
        raise BodyMissing("its source ended early")
    yield Segment(offset, 0, dict.fromkeys(seeds, ()), Ending(body[0]))


def _record(result: Result) -> None:
    """Record this node's new files; raise an error if it has got none."""
    if result.new_files and result.new_files.folders:
        result.new_files.record()
    elif result.error and not result.full_disks:
        raise result.error
    else:
        raise StorageFull(NO_DISK)
