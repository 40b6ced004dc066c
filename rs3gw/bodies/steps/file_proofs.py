"""Verifies that the wanted files of a body exist and are intact, before other files are deleted.

A body is the stored bytes of an object, given here as a pair of its SHA-256 and its size. Its files
are whole copies, or pieces of an erasure code of which any `k` restore it. A body is encoded in
*stripes*, and each piece has one *block* of each stripe. The *wanted* files are those that a repair
`Decision` says the nodes should have. A *form* of a body is its whole copies, or its pieces of one
code.

The repair queue calls `confirm` before this node drops spare files or leaves the region, and
`is_miscoded` when it checks a piece that is suspected of damage.
"""

import hashlib
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress

from cluster.peer.serving import Caller, serve
from cluster.rpc import Endpoint, call_many, json_of, start_calls
from rs3gw.bodies import body_queue, body_requests, checked_codes, copy_proofs
from rs3gw.bodies.core.body_spans import Span
from rs3gw.bodies.core.body_steps import Decision
from rs3gw.bodies.sources import piece_places, piece_reads
from rs3gw.bodies.sources.piece_places import StoredPiece
from rs3gw.common import identity, stopping
from rs3gw.common.json_codec import Count
from rs3gw.storage.core import erasure_code, pieces
from rs3gw.storage.core.checksums import is_hash
from rs3gw.storage.core.file_segments import StripeBuffer
from rs3gw.storage.core.pieces import Block, Piece, Stripes
from rs3gw.storage.disks import body_locations
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.errors import BodyMismatch

# The files that each node has confirmed, by the node's name.
Confirmed = dict[str, set[Piece]]
#: Has this node check its pieces of the body with this SHA-256 and size: they did not give it.
CHECK_PIECES = Endpoint(
    "POST", "/_cluster/pieces/check", request=json_of(tuple[str, Count]), answer=json_of(bool)
)


def confirm(decisions: Mapping[Body, Decision]) -> dict[Body, Confirmed]:
    """Ask the nodes for their wanted files, and return the bodies for which all are confirmed.

    Normally each node reads its own files to confirm them. But if this node is about to delete
    another form of the body, the pieces must also be proven to restore the body. In that case their
    nodes only look whether the files exist, and this node reads and decodes all pieces, unless some
    node has lately done that.
    """
    recoded = {body: one for body, one in decisions.items() if one.gives_up_form}
    others = {body: one for body, one in decisions.items() if body not in recoded}
    confirmed = _ask_holders(others, reads=True)
    existing = _ask_holders(recoded, reads=False)
    # By the body's hash, the `k` of the pieces that some node has lately verified.
    verified_k = checked_codes.among([sha256 for sha256, _ in existing]) if existing else {}
    read_back = {}
    for body, files in existing.items():
        sha256, decision = body[0], recoded[body]
        if verified_k.get(sha256) == _code_of(decision):
            confirmed[body] = files
        elif _is_read_back(body, decision):
            confirmed[body] = files
            read_back[sha256] = decision
    _tell_of_read_back(read_back)
    return confirmed


def _ask_holders(decisions: Mapping[Body, Decision], *, reads: bool) -> dict[Body, Confirmed]:
    """Ask each node to confirm its wanted files; return the bodies for which all are confirmed.

    Args:
        reads: Whether the nodes read their files, or only look whether the files exist.
    """
    own = identity.load().node_id
    # For each file, given as its name and size, the nodes that should have it.
    asked = defaultdict(list)
    for (sha256, size_bytes), decision in decisions.items():
        for node, files in decision.wanted.files.items():
            for piece in files:
                file_bytes = Stripes(piece.k, size_bytes).file_bytes
                asked[piece.file_name(sha256), file_bytes].append(node)
    # For each node, the names of the files that it confirms.
    held = {node: one.held for node, one in copy_proofs.ask_targets(asked, reads=reads).items()}
    if own_sizes := {name: size for (name, size), nodes in asked.items() if own in nodes}:
        # "needed" lists the files that are intact, and to which something still refers.
        held[own] = frozenset(copy_proofs.prove(own_sizes, reads=reads)["needed"])
    confirmed = {}
    for body, decision in decisions.items():
        found = {
            node: {piece for piece in files if piece.file_name(body[0]) in held.get(node, ())}
            for node, files in decision.wanted.files.items()
        }
        if decision.is_proven_by(found):
            confirmed[body] = found
    return confirmed


def _code_of(decision: Decision) -> int:
    """Return the `k` of a body's wanted files."""
    return next(iter(decision.wanted.files.values()))[0].k


def _tell_of_read_back(decisions: Mapping[str, Decision]) -> None:
    """Tell the nodes that still have another form of these bodies that the pieces are verified.

    No answer is awaited. A node that misses the notice reads the pieces back itself.
    """
    notices: dict[str, dict[str, int]] = defaultdict(dict)
    for sha256, decision in decisions.items():
        for node in decision.present.nodes_with_other_form(k := _code_of(decision)):
            notices[node][sha256] = k
    peers = body_requests.reachable_peers()
    calls = [(node, notices[node.node_id]) for node in peers if node.node_id in notices]
    start_calls(checked_codes.PIECES_CHECKED, calls)


def _is_read_back(body: Body, decision: Decision) -> bool:
    """Read all wanted pieces of a body from their nodes, and return whether they restore it.

    If the pieces give wrong bytes, all reachable nodes are asked to check their pieces.
    """
    wanted = decision.wanted
    stored = piece_places.in_folders({p: decision.body.files[p].disk for p in wanted.own})
    stored += piece_places.at_members(wanted.files)
    try:
        has_all = len(stored) == sum(map(len, wanted.files.values()))
        return has_all and _restore_correctly(body, stored)
    except BodyMismatch:
        _report_own_pieces(body)
        call_many(body_requests.reachable_peers(), CHECK_PIECES, body)
        return False


def _restore_correctly(body: Body, stored: Sequence[StoredPiece]) -> bool:
    """Read these pieces, and compare the data with the body's hash and the parity with the data.

    Return True if all is right, and False if the read has ended early.

    Raises:
        BodyMismatch: A piece has wrong bytes.
    """
    sha256, size_bytes = body
    layout = Stripes(stored[0].piece.k, size_bytes)
    digest = hashlib.sha256()
    stripes_done = 0
    for blocks in piece_reads.read_each(body, stored):
        # The first k blocks are the data, and the others are parity. The slice cuts off padding.
        stripe = b"".join(blocks[n] for n in range(layout.k))[: layout.stripe_bytes(stripes_done)]
        digest.update(stripe)
        if _different(blocks, erasure_code.encode(layout.k, stripe, blocks.keys())):
            raise BodyMismatch
        if stopping.is_stopping():
            return False
        stripes_done += 1
    is_complete = stripes_done == len(layout.all)
    if is_complete and digest.hexdigest() != sha256:
        raise BodyMismatch
    return is_complete


def _different(some: Mapping[int, Block], others: Mapping[int, Block]) -> bool:
    """Return whether any block of `some` differs from the block of that number in `others`."""
    # Python compares memoryviews byte by byte, which is far slower than copying them to `bytes`.
    return any(bytes(block) != bytes(others[number]) for number, block in some.items())


def is_miscoded(body: Body, piece: Piece) -> bool:
    """Return whether a piece on this node has wrong bytes, although its checksums match.

    The piece is compared with a piece that is computed from another form of the body. The answer is
    False if no other form exists, or if the comparison cannot be completed.
    """
    sha256, size_bytes = body
    own = piece_places.in_folders(body_locations.search_pieces(sha256))
    # `by_census` gives the files of other nodes, according to the region's last count of files.
    others = [one for one in own + piece_places.by_census(sha256) if one.piece.k != piece.k]
    checked = [one for one in own if one.piece == piece]
    if not others or not checked:
        return False
    whole_body = Span(sha256, size_bytes, 0, size_bytes)
    right = _compute(body, piece, piece_reads.read(whole_body, others))
    with suppress(BodyMismatch, ValueError):
        pairs = zip(right, piece_reads.read_each(body, checked), strict=True)
        # `sum` reads all stripes, unlike `any`. Only at the end is the other form's hash checked.
        return sum(_different(*pair) for pair in pairs) > 0
    return False


def _compute(body: Body, piece: Piece, chunks: Iterable[bytes]) -> Iterator[Mapping[int, Block]]:
    """Encode a body, and yield one piece's block of each stripe, keyed by the piece's number.

    At the end it raises `BodyMismatch` if the chunks did not have the body's hash.
    """
    digest = hashlib.sha256()
    for stripe in StripeBuffer(piece.k).take(chunks, is_last=True):
        digest.update(stripe)
        yield erasure_code.encode(piece.k, stripe, [piece.number])
    if digest.hexdigest() != body[0]:
        raise BodyMismatch


def _report_own_pieces(body: Body) -> bool:
    """Queue a check of this node's pieces of a body; return whether this node has any piece."""
    names = body_locations.file_names([body[0]]).get(body[0], ())
    if name := next(filter(pieces.is_coded, names), ""):
        body_queue.report_damage(name, body[1], "its pieces do not give the body")
    return bool(name)


@serve(CHECK_PIECES)
def handle_check_request(_: Caller, body: Body) -> bool:
    """Queue a check of this node's pieces, because another node could not restore their body."""
    return is_hash(body[0]) and _report_own_pieces(body)
