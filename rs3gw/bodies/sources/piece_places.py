"""Finds the pieces of a body on this node and on the members, and reads checked blocks of one."""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field

from cluster import selectors as cluster_selectors
from cluster import transport
from cluster.core.node import NodeInfo
from cluster.peer.serving import Caller, RequestRefused, serve
from cluster.rpc import call, call_many, peer_threads, recent_failures
from rs3gw.bodies import body_queue
from rs3gw.bodies.body_endpoints import LIST_PIECES, READ_PIECE, BlockQuery
from rs3gw.bodies.core import holdings
from rs3gw.common import database
from rs3gw.storage.core import pieces
from rs3gw.storage.core.checksums import is_hash
from rs3gw.storage.core.disk_states import DiskState
from rs3gw.storage.core.pieces import Block, Piece
from rs3gw.storage.disks import body_locations, disk_priority, piece_files
from rs3gw.storage.disks.body_folders import Folder, Wait
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.disks.disk_threads import DiskTimeout

_COUNTED = "SELECT holdings FROM replication_regionbody WHERE sha256 = %s"


@dataclass(frozen=True, slots=True)
class StoredPiece:
    """A piece in a folder of this node, or at a member; `key` is the ID of either."""

    piece: Piece
    key: str
    where: Folder | NodeInfo = field(compare=False)

    @property
    def is_here(self) -> bool:
        return isinstance(self.where, Folder)

    @property
    def is_slow(self) -> bool:
        if isinstance(self.where, NodeInfo):
            return recent_failures.has_failed(self.key)
        disk = self.where.disk
        return disk is not None and disk.state not in (DiskState.OK, DiskState.FULL)

    def read(self, body: Body, stripes: range) -> list[Block]:
        """Return its blocks of a few stripes; none if it is gone, damaged or does not answer."""
        name = self.piece.file_name(body[0])
        if isinstance(self.where, Folder):
            return _read_here(self.where, name, body[1], stripes, Wait.FULLY)
        client = transport.PeerClient(
            self.where.address, node_id=self.key, waits_for_sync=False, level=self.where.level
        )
        query = BlockQuery(
            name=name,
            body_bytes=body[1],
            stripes=(stripes.start, stripes.stop),
            is_background=disk_priority.is_background.get(),
        )
        peer_threads.release_database()
        with suppress(transport.PeerError, pieces.PieceDamaged):
            return pieces.split_blocks(name, body[1], stripes, call(client, READ_PIECE, query))
        return []


def _read_here(
    folder: Folder, name: str, body_bytes: int, stripes: range, wait: Wait
) -> list[Block]:
    """Read blocks of a piece from a local disk; return no blocks if the file is gone or damaged."""
    try:
        return piece_files.read_blocks(folder, name, body_bytes, stripes, wait)
    except FileNotFoundError:
        with body_locations.if_possible():
            body_locations.confirm(name, searches=False)
    except pieces.PieceDamaged as error:
        body_queue.report_damage(name, body_bytes, str(error))
    except OSError as error:
        folder.report_read_error(name, error)
        if not isinstance(error, DiskTimeout) and folder.id in body_locations.working_ids():
            body_queue.report_damage(name, body_bytes, f"it cannot be read: {error.strerror}")
    return []


def in_folders(disks: Mapping[Piece, str]) -> list[StoredPiece]:
    folders = ((piece, body_locations.folder_of(disk)) for piece, disk in disks.items())
    return [StoredPiece(piece, one.id, one) for piece, one in folders if one and one.is_readable]


def _peers() -> list[NodeInfo]:
    return [node for node in cluster_selectors.routable() if not node.is_self]


def at_members(files: Mapping[str, Iterable[Piece]]) -> list[StoredPiece]:
    """Return those of these pieces that are on other members that are up."""
    return [
        StoredPiece(piece, node.node_id, node)
        for node in _peers()
        for piece in files.get(node.node_id, ())
    ]


def by_census(sha256: str) -> list[StoredPiece]:
    row = database.fetch_one(_COUNTED, (sha256,)) if cluster_selectors.snapshot().peers else None
    held = holdings.from_row("", row[0]) if row else {}
    return at_members({node: holdings.pieces_in(own) for node, own in held.items()})


def by_asking(sha256: str) -> list[StoredPiece]:
    """The census is seconds behind, and a new node has none."""
    answers = call_many(_peers(), LIST_PIECES, sha256).answers
    names = {node: filter(pieces.is_file_name, own) for node, own in answers.items()}
    return at_members({node: map(pieces.piece_of, own) for node, own in names.items()})


@serve(LIST_PIECES)
def handle_list_request(_: Caller, sha256: str) -> list[str]:
    found = in_folders(body_locations.search_pieces(sha256)) if is_hash(sha256) else []
    return [one.piece.file_name(sha256) for one in found]


@serve(READ_PIECE)
def handle_read_request(_: Caller, query: BlockQuery) -> bytes:
    name, body_bytes, stripes = query["name"], query["body_bytes"], range(*query["stripes"])
    is_valid = pieces.is_file_name(name) and 0 < len(stripes) <= piece_files.BLOCKS_PER_READ
    if not is_valid or stripes[-1] not in pieces.stripes_of(name, body_bytes).all:
        raise RequestRefused("Name a piece, and up to four of its blocks.")
    folder = body_locations.locate(name)
    database.release_connections()
    if not folder.is_readable:
        return b""
    with disk_priority.behind_clients(applies=query["is_background"]):
        blocks = _read_here(folder, name, body_bytes, stripes, Wait.IF_FEW)
    database.answer_without_sync()
    return pieces.with_plain_sums(name, body_bytes, stripes, blocks) if blocks else b""
