"""Verifies that a body is safely stored where it belongs, before this node gives up its own files.

A *body* is the stored bytes of an object, given here as a pair of its SHA-256 and its size. Its
files are whole copies, or pieces of an erasure code of which any `k` restore it. A `Piece` names a
file of either kind; a whole copy has `k` = 1. All files with the same `k` are one *form* of the
body. A body has several forms while it is being converted, for example from copies to pieces.

Background repair makes a `Decision` for each body, which lists the *wanted* files: those that each
node should have. The repair calls two functions here:

- `confirm` verifies the wanted files, before this node deletes spare files or leaves the cluster.
- `is_miscoded` tests whether a piece that is suspected of damage was encoded wrongly.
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

    Normally each node reads its own files to confirm them. That is not enough if this node is about
    to delete an older form of the body, because the new pieces might be encoded wrongly. In that
    case the nodes only check that their pieces exist, and this node *reads them back*: it fetches
    all pieces and verifies that they restore the body. The read-back is skipped if some node has
    recently verified the pieces.

    A body is left out of the result if a wanted file is missing or damaged, and equally if a node
    does not answer. The caller then keeps its own files of that body.
    """
    # `gives_up_form` means that this node has files of an older form, which the pieces replace.
    recoded = {body: decision for body, decision in decisions.items() if decision.gives_up_form}
    not_recoded = {body: decision for body, decision in decisions.items() if body not in recoded}
    confirmed = _ask_holders(not_recoded, reads=True)
    existing = _ask_holders(recoded, reads=False)
    # By the body's hash, the `k` of the pieces that some node has recently verified.
    verified_k = checked_codes.among([sha256 for sha256, _ in existing]) if existing else {}
    read_back = {}
    for body, files in existing.items():
        sha256, _ = body
        decision = recoded[body]
        if verified_k.get(sha256) == _wanted_k(decision):
            confirmed[body] = files
        elif _read_back_and_verify(body, decision):
            confirmed[body] = files
            read_back[sha256] = decision
    _tell_of_read_back(read_back)
    return confirmed


def _ask_holders(decisions: Mapping[Body, Decision], *, reads: bool) -> dict[Body, Confirmed]:
    """Ask each node to confirm its wanted files; return the bodies for which all are confirmed.

    Args:
        reads: Whether the nodes read their files, or only look whether the files exist.
    """
    own_id = identity.load().node_id
    # For each file, given as its name and size, the nodes that should have it.
    nodes_by_file = defaultdict(list)
    for (sha256, size_bytes), decision in decisions.items():
        for node, files in decision.wanted.files.items():
            for piece in files:
                file_bytes = Stripes(piece.k, size_bytes).file_bytes
                nodes_by_file[piece.file_name(sha256), file_bytes].append(node)
    peer_answers = copy_proofs.ask_targets(nodes_by_file, reads=reads)
    # For each node that has answered, the names of the files that it confirms. A peer's `held` is
    # its "needed" list (see below), so the peers and this node pass the same test.
    proven_names = {node: answer.held for node, answer in peer_answers.items()}
    own_sizes = {name: size for (name, size), nodes in nodes_by_file.items() if own_id in nodes}
    if own_sizes:
        # "needed" lists the files that are intact, and to which something still refers. A node
        # confirms no file that it is about to delete, and none at all while it leaves the cluster.
        proven_names[own_id] = frozenset(copy_proofs.prove(own_sizes, reads=reads)["needed"])
    confirmed = {}
    for body, decision in decisions.items():
        sha256, _ = body
        found = {
            node: {
                piece for piece in files if piece.file_name(sha256) in proven_names.get(node, ())
            }
            for node, files in decision.wanted.files.items()
        }
        # All wanted files must be found, and they alone must give the body its full protection.
        if decision.is_proven_by(found):
            confirmed[body] = found
    return confirmed


def _wanted_k(decision: Decision) -> int:
    """Return the `k` of a body's wanted pieces, which is the same for all of them."""
    pieces_of_any_node = next(iter(decision.wanted.files.values()))
    return pieces_of_any_node[0].k


def _tell_of_read_back(decisions: Mapping[str, Decision]) -> None:
    """Tell the nodes with an older form of these bodies that the new pieces have been verified.

    This spares those nodes a read-back of their own. No answer is awaited: a node that misses the
    notice reads the pieces back itself. `decisions` is keyed by the body's hash.
    """
    notices: dict[str, dict[str, int]] = defaultdict(dict)
    for sha256, decision in decisions.items():
        k = _wanted_k(decision)
        for node in decision.present.nodes_with_other_form(k):
            notices[node][sha256] = k
    peers = body_requests.reachable_peers()
    calls = [(node, notices[node.node_id]) for node in peers if node.node_id in notices]
    start_calls(checked_codes.PIECES_CHECKED, calls)


def _read_back_and_verify(body: Body, decision: Decision) -> bool:
    """Read all wanted pieces of a body from their nodes, and return whether they restore it.

    The answer is also False if a piece cannot be reached or read. If the pieces give wrong bytes,
    it is unknown which piece is at fault, so this node and all reachable nodes check their pieces.
    """
    wanted = decision.wanted
    # `wanted.own` are this node's wanted files. `decision.body` is not a `Body` pair, but what this
    # node knows about the body, such as the disk of each of its files.
    disk_by_own_piece = {piece: decision.body.files[piece].disk for piece in wanted.own}
    # Where each wanted piece can be read: on this node's readable disks, or on another node that is
    # up. Pieces that cannot be reached are left out.
    stored = piece_places.in_folders(disk_by_own_piece)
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

    A body is encoded in consecutive *stripes*, and each piece has one *block* of each stripe.

    Returns:
        True if all is right; False if a piece cannot be read or this process is stopping.

    Raises:
        BodyMismatch: A piece has wrong bytes.
    """
    sha256, size_bytes = body
    layout = Stripes(stored[0].piece.k, size_bytes)
    digest = hashlib.sha256()
    stripes_done = 0
    for blocks in piece_reads.read_each(body, stored):
        # The first k blocks are the data, and the others are parity. The slice cuts off padding.
        padded_stripe = b"".join(blocks[number] for number in range(layout.k))
        stripe = padded_stripe[: layout.stripe_bytes(stripes_done)]
        digest.update(stripe)
        expected_blocks = erasure_code.encode(layout.k, stripe, blocks.keys())
        if _different(blocks, expected_blocks):
            raise BodyMismatch
        if stopping.is_stopping():
            return False
        stripes_done += 1
    # `read_each` ends early, without an error, if a piece cannot be read.
    stripe_count = len(layout.all)
    is_complete = stripes_done == stripe_count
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
    False if no other form exists, or if the comparison cannot be completed. So False does not prove
    the piece right, but the caller then trusts the checksums and keeps the piece.
    """
    sha256, size_bytes = body
    own_files = piece_places.in_folders(body_locations.search_pieces(sha256))
    # `by_census` gives the files of other nodes, according to the last inventory of their files.
    all_files = own_files + piece_places.by_census(sha256)
    other_form = [file for file in all_files if file.piece.k != piece.k]
    suspect = [file for file in own_files if file.piece == piece]
    if not other_form or not suspect:
        return False
    whole_body = Span(sha256, size_bytes, start=0, length=size_bytes)
    expected_blocks = _compute(body, piece, piece_reads.read(whole_body, other_form))
    # `BodyMismatch` means that the other form is wrong itself. `zip` raises `ValueError` if one of
    # the two reads ends early.
    with suppress(BodyMismatch, ValueError):
        pairs = zip(expected_blocks, piece_reads.read_each(body, suspect), strict=True)
        # `any` would stop at the first difference. `sum` reads to the end, where the other form's
        # hash is checked. Without that check, a damaged other form would condemn a good piece.
        return sum(_different(*pair) for pair in pairs) > 0
    return False


def _compute(body: Body, piece: Piece, chunks: Iterable[bytes]) -> Iterator[Mapping[int, Block]]:
    """Encode a body, and yield one piece's block of each stripe, keyed by the piece's number.

    At the end it raises `BodyMismatch` if the chunks did not have the body's hash.
    """
    sha256, _ = body
    digest = hashlib.sha256()
    # The buffer regroups the chunks into stripes. `is_last` makes it yield a short last stripe too.
    for stripe in StripeBuffer(piece.k).take(chunks, is_last=True):
        digest.update(stripe)
        yield erasure_code.encode(piece.k, stripe, [piece.number])
    if digest.hexdigest() != sha256:
        raise BodyMismatch


def _report_own_pieces(body: Body) -> bool:
    """Queue a check of this node's pieces of a body; return whether this node has any piece."""
    sha256, size_bytes = body
    names = body_locations.file_names([sha256]).get(sha256, ())
    # Reporting one piece is enough, because the check covers all of this node's files of the body.
    first_piece_name = next(filter(pieces.is_coded, names), "")
    if first_piece_name:
        body_queue.report_damage(first_piece_name, size_bytes, "its pieces do not give the body")
    return bool(first_piece_name)


@serve(CHECK_PIECES)
def handle_check_request(_: Caller, body: Body) -> bool:
    """Queue a check of this node's pieces, because another node could not restore their body."""
    sha256, _size_bytes = body
    return is_hash(sha256) and _report_own_pieces(body)
