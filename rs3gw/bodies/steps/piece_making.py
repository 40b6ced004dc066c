"""Makes the missing files of a stored body: its erasure-coded pieces, or its additional copies.

A *body* is the stored bytes of an object; the type `Body` is a pair of its SHA-256 and its size.
Its files are whole copies (`k` = 1), or pieces of an erasure code of which any `k` restore it. The
type `Piece` names a file of either kind. Each file goes to a separate disk.

The repair queue calls `make` when this node lacks files that it should have. There are two cases:

- Other nodes have the very pieces that are missing, for example because the pieces have been
  reassigned to this node. `_copy_from_peers` fetches them as they are.
- Otherwise, for example after a disk was lost or when a body changes to another code,
  `_encode_and_store` reads the body from wherever it is stored, and encodes it. The new files are
  stored only if the bytes that were read match the body's hash.

The repair queue calls `rewrite` for a piece that exists but is damaged.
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
    own_terms = _repair_terms(body, k, _own_files_to_avoid(decision), decision.room.kept_share(k))
    # Copy the pieces if the census (a background scan of all bodies) has seen them on other nodes.
    # Whole copies (`k` = 1) are never made this way.
    pieces_on_peers = piece_places.by_census(sha256) if k > 1 else []
    source_of = {source.piece: source for source in pieces_on_peers}
    if all(piece in source_of for piece in missing):
        with suppress(BodyMissing):
            _copy_from_peers(body, [source_of[piece] for piece in missing], own_terms, paced)
            return
    # Otherwise, or if those nodes have not delivered the pieces, compute the files from the body.
    missing_by_peer = decision.to_make_for_others
    terms = {own_node: own_terms}
    for node, missing_there in missing_by_peer.items():
        # `wanted.files` has all files that each node should have, so these exist there already.
        existing = [piece for piece in decision.wanted.files[node] if piece not in missing_there]
        # `CLIENT_SHARE` is the usual fraction of a disk that repairs leave free for clients.
        terms[node] = _repair_terms(body, k, apart_from=existing, kept_share=CLIENT_SHARE)
    _encode_and_store(body, {own_node: missing, **missing_by_peer}, terms, paced)


def _own_files_to_avoid(decision: Decision) -> list[Piece]:
    """Return this node's existing files whose disks must not get one of the new files.

    Two files on one disk would be lost together, so normally all existing files are avoided. If too
    few disks are left for that, a new file may join a surplus file, which will be deleted later.
    For example, a node has one disk, with piece 3, and should have piece 5 instead. Piece 5 then
    goes on that disk too.
    """
    # The free disks have room, and no file of the body with the same `k`. Disks that fail together
    # count as one. All missing files have the same `k`, so the first stands for all of them.
    free_disks, _disks_with_surplus_files = decision.devices_for(decision.to_make[0])
    if len(free_disks) >= len(decision.to_make):
        # Avoid all files that this node has.
        return list(decision.present.here)
    # Avoid only the files that this node should keep.
    return [piece for piece in decision.present.here if piece in decision.wanted.own]


def rewrite(body: Body, piece: Piece) -> None:
    """Compute a damaged piece anew, and replace its file; raise the same errors as `make`.

    The damaged file stays in place until the new file is complete, because its intact blocks may be
    needed to restore the body.
    """
    own_node = identity.load().node_id
    # No disk is ruled out, and the new file may use the space that is kept free for clients.
    terms = _repair_terms(body, piece.k, apart_from=(), kept_share=0.0)
    # `iter` passes the chunks on without a bandwidth limit.
    _encode_and_store(body, {own_node: [piece]}, {own_node: terms}, paced=iter)


def _repair_terms(body: Body, k: int, apart_from: Iterable[Piece], kept_share: float) -> Terms:
    """Return the instructions by which a node chooses the disks for repaired files.

    Args:
        apart_from: The node's existing files, whose disks must not get a new file. Files with a
            different `k` are ignored.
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


def _encode_and_store(body: Body, files: Files, terms: Mapping[str, Terms], paced: Paced) -> None:
    """Read the body, encode it, and write the given files on their nodes.

    The first node in `files` must be this node, and only its failure raises an error. Another node
    that fails makes its pieces itself later.
    """
    sha256, body_bytes = body
    # `is_named` says that the body's hash is known in advance. `may_give_up` always answers no, so
    # the stream waits for a slow node until the full write timeout, and drops the node only then.
    stream = FileStream(
        files, terms, expected_bytes=body_bytes, is_named=True, may_give_up=lambda _: False
    )
    # `read_checked` raises an error at the end if the bytes do not match the hash.
    stream.send_all(paced(read_checked(body)), sha256)
    # `stream.shares` has one entry for each node, in the order of `files`, so the first is this
    # node's. The other nodes record their new files themselves.
    _record_or_raise(stream.shares[0].result)


def _copy_from_peers(
    body: Body, sources: Sequence[StoredPiece], terms: Terms, paced: Paced
) -> None:
    """Copy pieces from other nodes to this node's disks, without decoding the body.

    The pieces are written together, in *segments*: each segment has the next bytes of every piece.
    The first segment creates a temporary file for each piece, the following segments append to
    those files, and the last segment moves the files into place.
    """
    result = Result()
    try:
        for segment in _segments_from_peers(body, sources, paced):
            # `result.files` are the temporary files so far. Passing None creates them.
            result = own_files.write(SegmentWrite(segment, result.files or None, terms))
            if not result.files:
                # The files are in place, or all of them have failed.
                break
    finally:
        # Temporary files are left only if the copy was interrupted.
        segment_writes.discard(result.files.values())
    _record_or_raise(result)


def _segments_from_peers(
    body: Body, sources: Sequence[StoredPiece], paced: Paced
) -> Iterator[Segment]:
    """Read pieces from other nodes, and yield their bytes as segments that can be written.

    The sources deliver only the blocks of data, so the header and the checksums are added here:

        file of a piece:  header, block 0, checksum | block 1, checksum | ... | (no bytes)
        segment:          first                     | second            | ... | last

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
        # Each file gets the same number of bytes, so measure the first file.
        size_bytes = sum(map(len, data[sources[0].piece]))
        yield Segment(offset, size_bytes, data, ending=None)
        offset += size_bytes
    # `file_bytes` is the size of a piece's complete file.
    if offset != Stripes(sources[0].piece.k, body_bytes).file_bytes:
        raise BodyMissing("its source ended early")
    # The `Ending` marks the last segment.
    yield Segment(offset, 0, dict.fromkeys(seeds, ()), Ending(sha256))


def _record_or_raise(result: Result) -> None:
    """Record this node's new files in the database; raise an error if no file was stored.

    Raises:
        OSError, StorageError: The write's own error, if it had one and no disk was full.
        StorageFull: A disk was full, or no disk could take a file.
    """
    # `folders` has one entry for each file that was moved into place.
    if result.new_files and result.new_files.folders:
        result.new_files.record()
    elif result.error and not result.full_disks:
        raise result.error
    else:
        raise StorageFull(NO_DISK)
