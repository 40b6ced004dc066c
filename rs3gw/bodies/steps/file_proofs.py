"""Verifies that a body is safely stored where it belongs, before this node gives up its own files.

A *body* is the stored bytes of an object, and a `Body` is the pair of its SHA-256 and its size. A
body is stored as whole copies, or as pieces of an erasure code of which any `k` restore it. A
`Piece` names a file of either kind; a whole copy has `k` = 1.

For example, background repair converts a body from three copies to six pieces with `k` = 4. For a
while the body has both *forms*; a form is all of its files with the same `k`. A node may delete its
copy only when it is sure that the six pieces exist and restore the body.

The repair calls two functions here:

- `confirm` verifies the files that each node should have (the *wanted* files), before this node
  deletes files of its own or leaves the cluster.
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

# If a body's pieces restore wrong bytes, this request asks the other nodes to check their pieces.
#: Has this node check its pieces of the body with this SHA-256 and size: they did not give it.
CHECK_PIECES = Endpoint(
    "POST", "/_cluster/pieces/check", request=json_of(tuple[str, Count]), answer=json_of(bool)
)


def confirm(decisions: Mapping[Body, Decision]) -> dict[Body, Confirmed]:
    """Ask the nodes for their wanted files, and return the bodies for which all are confirmed.

    There are two cases:

    - Normally each node reads its own wanted files, and checks their checksums.
    - If the wanted pieces replace another form on this node, checksums are not enough, because the
      pieces might be encoded wrongly. The nodes then only check that their pieces exist. This node
      *reads them back*: it fetches all pieces and verifies that they restore the body. The
      read-back is skipped if some node has recently verified the pieces.

    A body is left out of the result if a wanted file is missing or damaged, and equally if a node
    does not answer. The caller then keeps its own files of that body.

    Args:
        decisions: The repair's plan for each body. `wanted.files` has the wanted files by node.
    """
    changing_form = {
        body: decision for body, decision in decisions.items() if decision.gives_up_form
    }
    keeping_form = {
        body: decision for body, decision in decisions.items() if body not in changing_form
    }
    confirmed = _ask_holders(keeping_form, reads=True)
    # The second case: find the bodies whose new pieces all exist, and then verify those pieces.
    existing_pieces = _ask_holders(changing_form, reads=False)
    recently_verified_k_by_hash = (
        checked_codes.among([sha256 for sha256, _ in existing_pieces]) if existing_pieces else {}
    )
    read_back_by_hash = {}
    for body, files in existing_pieces.items():
        sha256, _ = body
        decision = changing_form[body]
        if recently_verified_k_by_hash.get(sha256) == _wanted_k(decision):
            confirmed[body] = files
        elif _read_back_and_verify(body, decision):
            confirmed[body] = files
            read_back_by_hash[sha256] = decision
    _announce_verified_pieces(read_back_by_hash)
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
    # A node confirms a file that is intact, is still in use, and is not about to be deleted. The
    # names of such files are `held` in a peer's answer, and "needed" in this node's own result.
    confirmed_names_by_node = {node: answer.held for node, answer in peer_answers.items()}
    own_file_sizes = {
        name: size for (name, size), nodes in nodes_by_file.items() if own_id in nodes
    }
    if own_file_sizes:
        confirmed_names_by_node[own_id] = frozenset(
            copy_proofs.prove(own_file_sizes, reads=reads)["needed"]
        )
    confirmed = {}
    for body, decision in decisions.items():
        sha256, _ = body
        found = {
            node: {
                piece
                for piece in files
                if piece.file_name(sha256) in confirmed_names_by_node.get(node, ())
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


def _announce_verified_pieces(decisions: Mapping[str, Decision]) -> None:
    """Tell the nodes with another form of these bodies that the new pieces have been verified.

    This spares those nodes a read-back of their own. No answer is awaited: a node that misses the
    notice reads the pieces back itself. `decisions` is keyed by the body's hash.
    """
    notices: dict[str, dict[str, int]] = defaultdict(dict)
    for sha256, decision in decisions.items():
        k = _wanted_k(decision)
        # `decision.present` describes the files that the nodes have now.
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
    # Find the disk of each piece that this node should have (`wanted.own`).
    disk_by_own_piece = {piece: decision.body.files[piece].disk for piece in wanted.own}
    # Collect the pieces on this node's readable disks, and then those on other nodes that are up.
    reachable_pieces = piece_places.in_folders(disk_by_own_piece)
    reachable_pieces += piece_places.at_members(wanted.files)
    try:
        are_all_reachable = len(reachable_pieces) == sum(map(len, wanted.files.values()))
        return are_all_reachable and _pieces_restore_body(body, reachable_pieces)
    except BodyMismatch:
        _queue_check_of_own_pieces(body)
        call_many(body_requests.reachable_peers(), CHECK_PIECES, body)
        return False


def _pieces_restore_body(body: Body, stored: Sequence[StoredPiece]) -> bool:
    """Return whether the data in these pieces has the body's hash, and their parity matches.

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
        if _blocks_differ(blocks, expected_blocks):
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


def _blocks_differ(some: Mapping[int, Block], others: Mapping[int, Block]) -> bool:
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
    expected_blocks = _encode_piece(body, piece, piece_reads.read(whole_body, other_form))
    # `BodyMismatch` means that the other form is wrong itself. `zip` raises `ValueError` if one of
    # the two reads ends early.
    with suppress(BodyMismatch, ValueError):
        pairs = zip(expected_blocks, piece_reads.read_each(body, suspect), strict=True)
        # `any` would stop at the first difference. `sum` reads to the end, where the other form's
        # hash is checked. Without that check, a damaged other form would condemn a good piece.
        return sum(_blocks_differ(*pair) for pair in pairs) > 0
    return False


def _encode_piece(
    body: Body, piece: Piece, chunks: Iterable[bytes]
) -> Iterator[Mapping[int, Block]]:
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


def _queue_check_of_own_pieces(body: Body) -> bool:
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
    return is_hash(sha256) and _queue_check_of_own_pieces(body)
