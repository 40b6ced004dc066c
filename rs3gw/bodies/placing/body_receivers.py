"""Chooses which nodes of this region receive the object data that another region replicates to it.

A region is a cluster, and its nodes are its *members*. Before another region sends *bodies* (the
bytes of objects), it makes an *offer*: it sends their hashes and sizes to one member, this node.
If this node then received every body itself, its own disks would limit what the whole region can
receive. So an offer is answered like this:

1. The view `blobs_wanted` works out which of the bodies the region lacks.
2. `share_out` leaves that answer as it is if this node has ample room. Otherwise it passes the
   offer on to the other *takers*, the members that accept new bodies. From their answers, it
   chooses for each body the member to which the body is to be sent, its *receiver*.
3. `add_stored_bodies` adds the bodies that are stored here already, but for which the other region
   must still prove that it has them.

For example, this answer (`WantedBodies`) asks for the bodies with the hashes "a" and "b". Body "a"
is to come to this node, and "b" is to go to node2. Both transfers were interrupted before, so only
some byte ranges are still missing:

    wanted:     ["a", "b"]
    missing:    {"a": ranges}
    receivers:  {"b": "node2"}
    missing_at: {"node2": {"b": ranges}}

Bodies may also come without an offer, inside the request that carries a *batch* (a group of changes
that are replicated together). `batch_receiver` chooses the member for such a request.
"""

from collections.abc import Mapping, Sequence

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster.core.node import NodeInfo
from cluster.peer.relaying import SKIP_SECONDS
from cluster.rpc import call_many, recent_failures
from rs3gw.bodies import body_holders, write_room
from rs3gw.bodies.body_endpoints import WANTED_BODIES, OfferedBodies, WantedBodies
from rs3gw.bodies.core.file_sets import spread_over_zones
from rs3gw.common import database, identity
from rs3gw.storage.disks import partial_bodies

# A node has ample room if it has this many times the offered bytes free. The factor is large
# because many offers are under way at once, and surplus copies are deleted only after a while.
AMPLE_FACTOR = 10
# The seconds that are added to the timeout of an offer for each body, which may cost a disk seek.
SEEK_SECONDS = 0.015


def share_out(
    sizes: Mapping[str, int], own_answer: WantedBodies, other_bytes: tuple[int, int], sent_by: str
) -> WantedBodies:
    """Distribute the wanted bodies of an offer over the members, and return the region's answer.

    Args:
        sizes: The size of each offered body, by its hash.
        own_answer: The answer that this node would give if it received all wanted bodies itself.
        other_bytes: A large batch is split into several offers. This pair has the total size of the
            bodies in the offers before this one, and the total size in the offers after it.
        sent_by: The name of the offering region.

    Raises:
        RegionFull: The region has no room for all the copies of these bodies.
    """
    this_node = identity.load().node_id
    earlier_offers_bytes, later_offers_bytes = other_bytes
    total_bytes = sum(sizes.values()) + earlier_offers_bytes + later_offers_bytes
    if not own_answer["wanted"] or takes_bodies_itself(total_bytes):
        return own_answer
    answers = _offer_to_members(_other_reachable_takers(), sizes, sent_by) | {this_node: own_answer}
    receivers = _choose_receivers(
        sizes, answers, _free_bytes_for_offer(earlier_offers_bytes, later_offers_bytes)
    )
    other_receiving_nodes = set(receivers.values()) - {this_node}
    return WantedBodies(
        wanted=list(receivers),
        missing=own_answer.get("missing", {}),
        receivers={sha256: node for sha256, node in receivers.items() if node != this_node},
        missing_at={node: answers[node].get("missing", {}) for node in other_receiving_nodes},
    )


def add_stored_bodies(sizes: Mapping[str, int], answer: WantedBodies, sent_by: str) -> WantedBodies:
    """Return a copy of `answer` that also asks for some bodies that this region stores already.

    Knowing a hash must not give the offering region access to stored data. So that region has to
    show that it has each body: it sends a *proof* (an HMAC of the bytes), or else the bytes.

    `RegionFull` is never raised, because a proof needs no room.

    Args:
        sizes: The size of each body that needs a proof, by its hash.
        sent_by: The name of the offering region.
    """
    this_node = identity.load().node_id
    # 1. Find the possible receivers, each with the missing ranges of its partly received bodies.
    missing_by_node = {this_node: partial_bodies.missing_ranges(sizes.items(), sent_by)}
    if not takes_bodies_itself(sum(sizes.values())):
        members = _other_reachable_takers()
        for node, reply in _offer_to_members(members, sizes, sent_by).items():
            missing_by_node[node] = reply.get("missing", {})

    # 2. Choose each body's receiver: a member that has a part of the body already, or else the
    # member with the most room. `receivers` and `missing_at` list only members other than this one.
    free_bytes = {node: write_room.free_bytes(node) for node in missing_by_node}
    receivers, missing_at = dict(answer.get("receivers", {})), dict(answer.get("missing_at", {}))
    for sha256, size_bytes in sizes.items():
        receiver = max(
            missing_by_node, key=lambda node: (sha256 in missing_by_node[node], free_bytes[node])
        )
        free_bytes[receiver] -= size_bytes
        if receiver != this_node:
            receivers[sha256] = receiver
            missing_at[receiver] = missing_at.get(receiver, {}) | missing_by_node[receiver]

    # 3. Add the bodies and their receivers to the answer.
    extended = answer.copy()
    extended["wanted"] = [*answer["wanted"], *sizes]
    extended["missing"] = answer.get("missing", {}) | missing_by_node[this_node]
    if receivers:
        extended["receivers"], extended["missing_at"] = receivers, missing_at
    return extended


def takes_bodies_itself(total_bytes: int) -> bool:
    """Return whether this node receives bodies of this total size without asking other members."""
    # A node with less than `MARGIN_BYTES` free counts as nearly full, however small the offer is.
    ample_bytes = max(write_room.MARGIN_BYTES, AMPLE_FACTOR * total_bytes)
    return (
        not _other_reachable_takers()
        or write_room.free_bytes(identity.load().node_id) >= ample_bytes
    )


def _free_bytes_for_offer(earlier_offers_bytes: int, later_offers_bytes: int) -> dict[str, int]:
    """Return each taker's free bytes, less the room that the rest of the batch will need.

    The bodies of the batch's earlier offers have one copy in this region already, and need room
    only for their other copies. The bodies of its later offers need room for all copies. For
    example, with 3 copies, 10 GB offered earlier and 5 GB to come, 2 * 10 + 3 * 5 GB are reserved.
    The reserved room is divided among the takers in proportion to their free bytes.
    """
    free_bytes = {node: write_room.free_bytes(node) for node in write_room.taker_ids()}
    copies = write_room.copies_needed(takers=free_bytes.keys())
    reserved_bytes = copies * (earlier_offers_bytes + later_offers_bytes) - earlier_offers_bytes
    total_free_bytes = max(1, sum(free_bytes.values()))
    return {
        node: free - reserved_bytes * free // total_free_bytes for node, free in free_bytes.items()
    }


def _choose_receivers(
    sizes: Mapping[str, int], answers: Mapping[str, WantedBodies], free_bytes: dict[str, int]
) -> dict[str, str]:
    """Return the receiving member for each body that no member has yet, by the body's hash.

    The function simulates the storing of all offered bodies, one after another, so that each body
    sees only the room that the bodies before it have left. A body that a member has already gets no
    receiver, but its other copies still take room.

    Args:
        answers: Each member's answer to the offer, by node ID.
        free_bytes: The free bytes of each taker. The room for each body's copies is subtracted from
            this dictionary in place.

    Raises:
        RegionFull: Too few takers have room for the copies of a body.
    """
    this_node = identity.load().node_id
    placement = body_holders.current_plan()
    takers = list(free_bytes)
    # A zone is a group of nodes that fail together.
    zone_by_node = {member.node_id: member.failure_domain for member in placement.members}
    wanted_by_node = {node: set(answer["wanted"]) for node, answer in answers.items()}
    # A member's answer lists under `full` the bodies that the member lacks and has no room for.
    refused_by_node = {node: set(answer.get("full", ())) for node, answer in answers.items()}
    # A replication factor of 0 means a copy on every node.
    copy_count = body_holders.replication_factor() or len(takers)
    receivers = {}
    for sha256, size_bytes in sizes.items():
        # 1. Find the takers that are too full for the body. A taker that has not answered the offer
        # counts as lacking the body.
        nodes_with_body = {node for node in answers if sha256 not in wanted_by_node[node]}
        nodes_with_part = [node for node in answers if sha256 in answers[node].get("missing", ())]
        takers_short_of_space = {
            node
            for node in takers
            if free_bytes[node] < size_bytes or sha256 in refused_by_node.get(node, ())
        }
        # A member that has the body or a part of it needs no further room.
        full_takers = takers_short_of_space.difference(nodes_with_body, nodes_with_part)

        # 2. Choose the nodes that will store the body's copies, and deduct the room for them.
        # With 0 as the number of copies, `holders` ranks all members for this body.
        ranked_members = placement.holders(sha256, 0)
        takers_with_room = [
            node for node in ranked_members if node in free_bytes and node not in full_takers
        ]
        copy_nodes = spread_over_zones(takers_with_room, zone_by_node, copy_count)
        for node in set(copy_nodes).difference(nodes_with_body, nodes_with_part):
            free_bytes[node] -= size_bytes

        # 3. Choose the receiver.
        if not nodes_with_body:
            # This raises `RegionFull` if the remaining takers are too few for the body's copies.
            write_room.require_enough(takers, full_takers)
            this_node_if_copy_node = [this_node] if this_node in copy_nodes else []
            # The candidates are in order of preference, and the first that has answered the offer
            # is chosen. This node is always in `answers`.
            candidates = (
                *nodes_with_part,
                *this_node_if_copy_node,
                *copy_nodes,
                *takers_with_room,
                this_node,
            )
            receivers[sha256] = next(node for node in candidates if node in answers)
    return receivers


def _offer_to_members(
    members: Sequence[NodeInfo], sizes: Mapping[str, int], sent_by: str
) -> dict[str, WantedBodies]:
    """Pass an offer on to other members, and return their answers by node ID.

    A member that does not answer is left out.

    As a side effect, each member resets the age of the files that it already has of these bodies.
    No object refers to those files yet, so the garbage collector would otherwise delete them.
    """
    # `take` makes a member answer for every body, and not only for those that the placement assigns
    # to that member.
    offer = OfferedBodies(bodies=list(sizes.items()), take=list(sizes), sent_by=sent_by)
    seconds = WANTED_BODIES.timeout_seconds + SEEK_SECONDS * len(sizes)
    # Hold no database connection while waiting for the other members.
    database.release_connections()
    return dict(call_many(members, WANTED_BODIES, offer, timeout_seconds=seconds).answers)


def _other_reachable_takers() -> list[NodeInfo]:
    """Return the takers, except this node, that are up and have not just failed a request."""
    return [node for node in _reachable_takers() if not node.is_self]


def _reachable_takers() -> list[NodeInfo]:
    """Return the takers, including this node, that are up and have not just failed a request."""
    takers = write_room.taker_ids()
    return [
        node
        for node in cluster_selectors.routable()
        if node.node_id in takers
        if not recent_failures.is_failing(node.node_id, within_seconds=SKIP_SECONDS)
    ]


def batch_receiver(size_bytes: int, node_id: str) -> NodeInfo | None:
    """Return the member that should receive a batch in place of `node_id`, or None for no change.

    `cluster.peer.relaying` asks this for each request with a batch of changes, which may carry
    bodies. If `node_id` lacks room for twice the request's size, the result is the reachable taker
    with the most room. That may still be `node_id`.

    Args:
        size_bytes: The size of the request's content.
        node_id: The member that would normally handle the request.
    """
    # Any body in so small a request is stored in the database, and needs no room on a disk.
    if size_bytes <= settings.RS3GW_INLINE_BODY_MAX_BYTES or not cluster_selectors.peers():
        return None
    if write_room.free_bytes(node_id) >= 2 * size_bytes:
        return None
    return max(
        _reachable_takers(), key=lambda node: write_room.free_bytes(node.node_id), default=None
    )
