"""Makes the missing files of a stored body: its erasure-coded pieces, or its additional copies.

A *body* is the stored bytes of an object; the type `Body` is a pair of its SHA-256 and its size.
Its files are whole copies (`k` = 1), or pieces of an erasure code of which any `k` restore it. The
type `Piece` names a file of either kind. Each file goes to a separate disk.

The repair queue calls `make` after a disk was lost, and when a body is converted to another code.
It calls `rewrite` for a piece that is damaged.

There are two ways to make files. If other nodes have all the pieces that this node lacks, `_copy`
fetches them as they are. Otherwise `_compute` reads the body from wherever it is stored, and
encodes it. Computed files are stored only if the bytes that were read match the body's hash.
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

# The reason that the repair queue shows for a body if no disk has taken a file.
NO_DISK = "too few disks of this node have room for its pieces. Add a disk, or delete objects."


def make(body: Body, decision: Decision, paced: Paced) -> None:
    """Make the files that a repair decision finds missing on this node.

    When the body has to be encoded, the missing pieces of other nodes may be made in the same pass.

    The call succeeds if this node has stored at least one file, so files may still be missing.

    Args:
        decision: Says what repair the body needs. Its `to_make` has the files that this node lacks,
            and must not be empty. Its `to_make_for_others` has the files that other nodes lack.
        paced: Passes chunks on within the bandwidth limit for repairs.

    Raises:
        OSError, StorageError: The body cannot be read, or this node has stored no file.
    """
    sha256, _ = body
    own_node = identity.load().node_id
    missing = decision.to_make
    # All missing files have the same `k`.
    k = missing[0].k
    # `kept_share` is the fraction of each disk that the new files must leave free for clients.
    own_terms = _terms(body, k, _own_files_to_avoid(decision), decision.room.kept_share(k))
    # Copy the pieces if the census (the periodic count of all files) has seen them on other nodes.
    # Whole copies (`k` = 1) get no sources here, and so are always made by `_compute`.
    seen_elsewhere = piece_places.by_census(sha256) if k > 1 else []
    source_of = {source.piece: source for source in seen_elsewhere}
    if all(piece in source_of for piece in missing):
        with suppress(BodyMissing):
            _copy(body, [source_of[piece] for piece in missing], own_terms, paced)
            return
    # Otherwise, or if those nodes have not delivered the pieces, compute the files from the body.
    for_others = decision.to_make_for_others
    terms = {own_node: own_terms}
    for node, missing_there in for_others.items():
        # `wanted.files` has all files that each node should have, so these exist there already.
        staying = [piece for piece in decision.wanted.files[node] if piece not in missing_there]
        # `CLIENT_SHARE` is the usual fraction of a disk that repairs leave free for clients.
        terms[node] = _terms(body, k, apart_from=staying, kept_share=CLIENT_SHARE)
    _compute(body, {own_node: missing, **for_others}, terms, paced)


def _own_files_to_avoid(decision: Decision) -> list[Piece]:
    """Return this node's existing files whose disks must not get one of the new files.

    Of the existing files (`present.here`), this node should keep those in `wanted.own`. The others
    are *spare*, and will be deleted later. All existing files are avoided if enough disks have room
    and no file of this code yet. Otherwise a new file may share a disk with a spare file.
    """
    # A device is a group of disks that fail together, and counts as one disk.
    unused_devices, _devices_with_spare_files = decision.devices_for(decision.to_make[0])
    if len(unused_devices) >= len(decision.to_make):
        return list(decision.present.here)
    return [piece for piece in decision.present.here if piece in decision.wanted.own]


def rewrite(body: Body, piece: Piece) -> None:
    """Compute a damaged piece anew, and replace its file; raise the same errors as `make`.

    The damaged file stays in place until the new file is complete, because its intact blocks may be
    needed to restore the body.
    """
    own_node = identity.load().node_id
    # No disk is ruled out, and the new file may use the space that is kept free for clients.
    terms = _terms(body, piece.k, apart_from=(), kept_share=0.0)
    # `iter` passes the chunks on without a bandwidth limit.
    _compute(body, {own_node: [piece]}, {own_node: terms}, paced=iter)


def _terms(body: Body, k: int, apart_from: Iterable[Piece], kept_share: float) -> Terms:
    """Return the instructions by which a node chooses the disks for repaired files.

    Args:
        apart_from: The node's existing files, whose disks must not get a new file. Files of a code
            other than `k` are ignored.
        kept_share: The fraction of each disk that must stay free for the writes of clients.
    """
    sha256, body_bytes = body
    return Terms(
        name=sha256,
        file_bytes=Stripes(k, body_bytes).file_bytes,
        purpose=Purpose.REPAIR,
        apart_from=tuple(piece for piece in apart_from if piece.k == k),
        kept_share=kept_share,
    )


def _compute(body: Body, files: Files, terms: Mapping[str, Terms], paced: Paced) -> None:
    """Read the body, encode it, and write the given files on their nodes.

    The first node in `files` must be this node, and only its failure raises an error. Another node
    that fails makes its pieces itself later.
    """
    sha256, body_bytes = body
    # `is_named` says that the body's hash is known in advance. The stream calls `may_give_up` to
    # ask whether it may drop nodes for being slow, which a repair never allows.
    stream = FileStream(
        files, terms, expected_bytes=body_bytes, is_named=True, may_give_up=lambda _: False
    )
    # `read_checked` raises an error at the end if the bytes do not match the hash.
    stream.send_all(paced(read_checked(body)), sha256)
    # `shares` has each node's part of the write, this node's first; it has nothing to do with
    # `kept_share`. The other nodes record their new files themselves.
    _record(stream.shares[0].result)


def _copy(body: Body, sources: Sequence[StoredPiece], terms: Terms, paced: Paced) -> None:
    """Copy pieces from other nodes to this node's disks, without decoding the body."""
    result = Result()
    try:
        # A segment is the next bytes of each of the files.
        for segment in _copied_segments(body, sources, paced):
            # `result.files` are the temporary files to append to. For the first segment there are
            # none yet, and passing None creates them. `result.files` is empty again after the last
            # segment, or if all writes have failed.
            result = own_files.write(SegmentWrite(segment, result.files or None, terms))
            if not result.files:
                break
    finally:
        # Temporary files are left only if the copy was interrupted.
        segment_writes.discard(result.files.values())
    _record(result)


def _copied_segments(body: Body, sources: Sequence[StoredPiece], paced: Paced) -> Iterator[Segment]:
    """Read pieces from other nodes, and yield their bytes as segments that can be written.

    Each segment has one block of each piece, with the block's checksum. The first segment also has
    the files' header. A last, empty segment completes the files.

    Raises:
        BodyMissing: The sources have not delivered the complete pieces.
    """
    sha256, body_bytes = body
    # The checksums of a file's blocks start from a seed that depends on the file's name.
    seeds = {
        source.piece: pieces.seed_of(source.piece.file_name(sha256), body_bytes)
        for source in sources
    }
    offset = 0
    # Stripe number N consists of block number N of each piece.
    for stripe, blocks in enumerate(piece_reads.read_each(body, sources)):
        header = [pieces.HEADER.pack(pieces.MAGIC, body_bytes)] if stripe == 0 else []
        data: dict[Piece, list[Block]] = {}
        for piece, seed in seeds.items():
            # Pass the block through `paced` as a single chunk, to keep to the bandwidth limit.
            chunks = iter([bytes(blocks[piece.number])])
            block = b"".join(paced(chunks))
            data[piece] = [*header, block, pieces.block_sum(seed, stripe, block)]
        # Each file gets the same number of bytes, so measure the first.
        size_bytes = sum(map(len, data[sources[0].piece]))
        yield Segment(offset, size_bytes, data, ending=None)
        offset += size_bytes
    if offset != Stripes(sources[0].piece.k, body_bytes).file_bytes:
        raise BodyMissing("its source ended early")
    yield Segment(offset, 0, dict.fromkeys(seeds, ()), Ending(sha256))


def _record(result: Result) -> None:
    """Record this node's new files in the database; raise an error if it has stored none."""
    # `folders` has the disk of each file that was moved into place.
    if result.new_files and result.new_files.folders:
        result.new_files.record()
    elif result.error and not result.full_disks:
        # If any disk was full, the lack of room is reported instead of this error.
        raise result.error
    else:
        raise StorageFull(NO_DISK)
