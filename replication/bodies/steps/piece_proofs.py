"""Makes sure of a body's wanted files, before a node lets any other go."""

import hashlib
from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import suppress

from cluster.peer.serving import Caller, serve
from cluster.rpc import Endpoint, call_many, json_of
from replication.bodies import body_queue, body_requests, copy_proofs
from replication.bodies.core.body_spans import Span
from replication.bodies.core.piece_steps import PieceWork
from replication.bodies.sources import piece_places, piece_reads
from replication.bodies.sources.piece_places import StoredPiece
from replication.bodies.steps import piece_making
from rs3gw.common import identity, stopping
from rs3gw.common.json_codec import Count
from rs3gw.storage.core import erasure_code, pieces
from rs3gw.storage.core.checksums import is_hash
from rs3gw.storage.core.pieces import Piece, Stripes
from rs3gw.storage.disks import body_locations
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.errors import BodyMismatch

Confirmed = dict[str, set[Piece]]
#: Has this node check its pieces of the body with this SHA-256 and size: they did not give it.
CHECK_PIECES = Endpoint(
    "POST", "/_cluster/pieces/check", request=json_of(tuple[str, Count]), answer=json_of(bool)
)


def confirm(works: Mapping[Body, PieceWork]) -> dict[Body, Confirmed]:
    """Return the wanted files of each body that their nodes have read and will keep.

    If this node is about to give up a whole copy or another code, they must also give the body.
    """
    asked, own = defaultdict(list), identity.load().node_id
    for (sha256, size_bytes), work in works.items():
        for node, files in work.wanted.items():
            for piece in files:
                asked[piece.file_name(sha256), Stripes(piece.k, size_bytes).file_bytes].append(node)
    held = {node: answer.held for node, answer in copy_proofs.ask_targets(asked).items()}
    here = copy_proofs.prove(dict(file for file, nodes in asked.items() if own in nodes))
    held[own] = frozenset(here["needed"])
    confirmed: dict[Body, Confirmed] = {}
    for body, work in works.items():
        found = {
            node: {piece for piece in files if piece.file_name(body[0]) in held.get(node, ())}
            for node, files in work.wanted.items()
        }
        confirmed[body] = found if work.is_proven_by(found) and _is_read_back(body, work) else {}
    return confirmed


def _is_read_back(body: Body, work: PieceWork) -> bool:
    wanted = [piece for files in work.wanted.values() for piece in files]
    if wanted[0].k == 1 or all(piece.k == wanted[0].k for piece in work.files):
        return True
    own = work.wanted.get(identity.load().node_id, ())
    stored = piece_places.in_folders({piece: work.files[piece].disk for piece in own})
    stored += piece_places.at_members(work.wanted)
    try:
        return len(stored) == len(wanted) and _give_body(body, stored)
    except BodyMismatch:
        _report_own_pieces(body)
        call_many(body_requests.reachable_peers(), CHECK_PIECES, body)
        return False


def _give_body(body: Body, stored: Sequence[StoredPiece]) -> bool:
    """Return whether all pieces could be read; raises `BodyMismatch` if any is wrong."""
    layout, digest, done = Stripes(stored[0].piece.k, body[1]), hashlib.sha256(), 0
    for blocks in piece_reads.read_each(body, stored):
        stripe = b"".join(blocks[n] for n in range(layout.k))[: layout.stripe_bytes(done)]
        digest.update(stripe)
        if _different(blocks, erasure_code.encode(layout.k, stripe, blocks.keys())):
            raise BodyMismatch
        if stopping.is_stopping():
            return False
        done += 1
    if done == len(layout.all) and digest.hexdigest() != body[0]:
        raise BodyMismatch
    return done == len(layout.all)


def _different(some: Mapping[int, pieces.Block], others: Mapping[int, pieces.Block]) -> bool:
    # Views are compared byte by byte, which is far slower than copying them.
    return any(bytes(block) != bytes(others[number]) for number, block in some.items())


def is_miscoded(body: Body, piece: Piece) -> bool:
    """Return whether a piece here is not what another form of its body gives, despite its sums."""
    own = piece_places.in_folders(body_locations.search_pieces(body[0]))
    others = [one for one in own + piece_places.by_census(body[0]) if one.piece.k != piece.k]
    if not others or not (checked := [one for one in own if one.piece == piece]):
        return False
    right = piece_making.compute(body, [piece], piece_reads.read(Span(*body, 0, body[1]), others))
    with suppress(BodyMismatch, ValueError):
        pairs = zip(right, piece_reads.read_each(body, checked), strict=True)
        # To the end, where the hash of the other form is checked.
        return sum(_different(*pair) for pair in pairs) > 0
    return False


def _report_own_pieces(body: Body) -> bool:
    names = body_locations.file_names([body[0]]).get(body[0], ())
    if name := next(filter(pieces.is_coded, names), ""):
        body_queue.report_damage(name, body[1], "its pieces do not give the body")
    return bool(name)


@serve(CHECK_PIECES)
def handle_check_request(_: Caller, body: Body) -> bool:
    return is_hash(body[0]) and _report_own_pieces(body)
