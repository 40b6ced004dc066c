"""Makes the missing pieces of a body on this node, all in one pass.

A piece that a member has is copied. Any other is computed from the body, wherever that can be
read, and is stored only if the body had its hash.
"""

import hashlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice

from replication.bodies import body_reads, member_room
from replication.bodies.core.node_room import Room
from replication.bodies.core.piece_steps import PieceWork
from replication.bodies.sources import piece_places, piece_reads
from replication.bodies.transfers.body_transfers import Paced
from rs3gw.storage.core import erasure_code, pieces
from rs3gw.storage.core.disk_choice import always_needed
from rs3gw.storage.core.file_segments import StripeBuffer
from rs3gw.storage.core.pieces import Block, Piece, Stripes
from rs3gw.storage.disks import blobs, disk_devices, disk_reserve
from rs3gw.storage.disks.body_folders import Folder, Wait
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.disks.incoming_files import IncomingFile, folders_for_writing
from rs3gw.storage.errors import BodyMismatch, BodyMissing, StorageFull

NO_DISK = "too few disks of this node have room for its pieces. Add a disk, or delete objects."
# For each stripe, the blocks by the numbers of their pieces.
Blocks = Iterable[Mapping[int, Block]]


def make(body: Body, work: PieceWork, paced: Paced) -> None:
    """Raises `OSError` or `StorageError`."""
    k = work.to_make[0].k
    with_room = _folders_for(work, work.to_make[0], Stripes(k, body[1]).file_bytes)
    if not (folders := dict(zip(work.to_make, with_room, strict=False))):
        raise StorageFull(NO_DISK)
    others = {one.piece: one for one in piece_places.by_census(body[0])} if k > 1 else {}
    if folders.keys() <= others.keys():
        with suppress(BodyMissing):
            copied = piece_reads.read_each(body, [others[piece] for piece in folders])
            return _store(body, folders, _paced_blocks(copied, paced))
    chunks = paced(body_reads.read_body_range(*body, 0, body[1]))
    return _store(body, folders, compute(body, list(folders), chunks))


def rewrite(body: Body, piece: Piece, folder: Folder) -> None:
    """Replace a damaged piece whose other blocks may be needed for that; raises as `make` does."""
    _store(
        body, {piece: folder}, compute(body, [piece], body_reads.read_body_range(*body, 0, body[1]))
    )


def _folders_for(work: PieceWork, piece: Piece, size_bytes: int) -> Iterator[Folder]:
    """Yield a folder on each device that may take a piece and has room now, the best first."""
    folders = disk_devices.grouped(folders_for_writing())

    def has_room(folder: Folder) -> bool:
        total_bytes = (folder.disk or member_room.own_room()).total_bytes
        kept_bytes = total_bytes - work.room_bytes(piece.k, Room(total_bytes, total_bytes))
        check = partial(disk_reserve.require_space, folder.root, size_bytes + kept_bytes)
        with suppress(OSError):
            folder.run(check, wait=Wait.IF_FEW)
            return True
        return False

    for devices in work.devices_for(piece):
        allowed = [own for device, own in folders.items() if device in devices]
        for own in _needed_first(allowed, len(work.to_make)):
            yield from islice(filter(has_room, own), 1)


def _needed_first(devices: Sequence[list[Folder]], count: int) -> list[list[Folder]]:
    """Sizes come first: while copies wait to be dropped, a disk has more room than it shows."""
    rooms = {
        own[0].id: member_room.room_on_all([folder.disk for folder in own if folder.disk])
        for own in devices
    }
    by_room = always_needed({name: room.free_bytes for name, room in rooms.items()}, count)
    by_size = always_needed({name: room.total_bytes for name, room in rooms.items()}, count)
    return sorted(devices, key=lambda own: (own[0].id not in by_size, own[0].id not in by_room))


def compute(body: Body, wanted: Sequence[Piece], chunks: Iterable[bytes]) -> Blocks:
    """Yield the blocks of some pieces; raise `BodyMismatch` at the end if the body was wrong."""
    k, numbers, digest = wanted[0].k, [piece.number for piece in wanted], hashlib.sha256()
    for stripe in _stripes(k, chunks):
        digest.update(stripe)
        yield erasure_code.encode(k, stripe, numbers)
    if digest.hexdigest() != body[0]:
        raise BodyMismatch("the bytes that were read do not match its hash")


def _stripes(k: int, chunks: Iterable[bytes]) -> Iterator[bytes]:
    buffer = StripeBuffer(k)
    yield from buffer.take(chunks, is_last=True)


def _paced_blocks(stripes: Blocks, paced: Paced) -> Blocks:
    for blocks in stripes:
        yield {n: b"".join(paced(iter([bytes(block)]))) for n, block in blocks.items()}


def _store(body: Body, folders: Mapping[Piece, Folder], stripes: Blocks) -> None:
    sha256, layout = body[0], Stripes(min(folders).k, body[1])
    is_coded = layout.k > 1
    files = {
        piece: IncomingFile([folder], layout.file_bytes, stays_cached=False, is_coded=is_coded)
        for piece, folder in folders.items()
    }
    try:
        for file in files.values() if is_coded else ():
            file.write(pieces.HEADER.pack(pieces.MAGIC, body[1]))
        for stripe, blocks in enumerate(stripes):
            for piece, file in files.items():
                file.write(block := blocks[piece.number])
                if is_coded:
                    seed = pieces.seed_of(piece.file_name(sha256), body[1])
                    file.write(pieces.block_sum(seed, stripe, block))
        if any(file.size_bytes != layout.file_bytes for file in files.values()):
            raise BodyMissing("its source ended early")
        synced = {piece: file.finish() for piece, file in files.items()}
        for piece, (folder, temporary) in synced.items():
            install = blobs.install_file if piece == pieces.WHOLE else blobs.install_on_disk
            install(folder, temporary, piece.file_name(sha256))
    except BaseException:
        for file in files.values():
            file.discard()
        raise
