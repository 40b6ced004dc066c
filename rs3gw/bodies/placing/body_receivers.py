"""Chooses which nodes of this region receive the object data that another region replicates to it.

A *region* is a cluster, and a *member* is a node of this region. A *body* is the bytes of an
object, and its *name* is its SHA-256. Before another region sends bodies, it makes an *offer*: it
sends their names and sizes to one member, which answers with the bodies that it wants.

That member receives the bodies itself while it has ample room. Otherwise its answer directs each
body straight to a member that will keep the body, so that the answering node's own disks do not
limit what the region can receive. The members that accept new bodies are called *takers*.

The view for offers builds its answer with `share_out` and `add_stored_bodies`. The answer
(`WantedBodies`) has these fields:

- `wanted`: the names of all bodies to send.
- `missing`: for each body that the answering node has in part, the byte ranges that it still lacks.
- `receivers`: for each body that should go to another member, that member's ID.
- `missing_at`: for each of those members, its own `missing`.
- `full`: if an offer was passed on to a member, the bodies that it lacks and has no room for.

A *batch* is a group of changes that a region replicates together. Its bodies may come in several
offers, or inside the request with the changes. `batch_receiver` chooses the member for the latter.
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
from rs3gw.common.releases import Level
from rs3gw.storage.disks import partial_bodies

# A node has ample room if it has this many times the offered bytes free. The factor is large
# because many offers are under way at once, and spare copies stay for a while.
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
        other_bytes: If a batch needs several offers, the total size of the bodies in its earlier
            offers, and of those in its later offers.
        sent_by: The name of the offering region.

    Raises:
        RegionFull: The copies of these bodies do not fit together.
    """
    this_node = identity.load().node_id
    sent_bytes, unsent_bytes = other_bytes
    total_bytes = sum(sizes.values()) + sent_bytes + unsent_bytes
    if not own_answer["wanted"] or takes_bodies_itself(total_bytes):
        return own_answer
    answers = _offer_to_members(_other_takers(), sizes, sent_by) | {this_node: own_answer}
    receivers = _choose_receivers(sizes, answers, _room_beside(sent_bytes, unsent_bytes))
    other_receiving_nodes = set(receivers.values()) - {this_node}
    return WantedBodies(
        wanted=list(receivers),
        missing=own_answer.get("missing", {}),
        receivers={name: node for name, node in receivers.items() if node != this_node},
        missing_at={node: answers[node].get("missing", {}) for node in other_receiving_nodes},
    )


def add_stored_bodies(sizes: Mapping[str, int], answer: WantedBodies, sent_by: str) -> WantedBodies:
    """Return a copy of `answer` that also asks for some bodies that this region stores already.

    The offering region must prove that it has these bodies, or else send their bytes. Otherwise it
    could get at stored data by merely knowing a hash. This function chooses the member that is to
    receive each proof or body: a member that has already received a part of the body, or else the
    member with the most room. A full region refuses nothing here, because a proof needs no room.

    Args:
        sizes: The size of each body that needs a proof, by its hash.
        sent_by: The name of the offering region.
    """
    this_node = identity.load().node_id
    # For each member that can be chosen, the missing ranges of the bodies that it has in part.
    missing_by_node = {this_node: partial_bodies.missing_ranges(sizes.items(), sent_by)}
    if not takes_bodies_itself(sum(sizes.values())):
        # `level` stands for a node's release. A member that runs 0.5.0 would not record that the
        # sender has given its proof.
        members = [node for node in _other_takers() if node.level >= Level.V0_6_0]
        for node, reply in _offer_to_members(members, sizes, sent_by).items():
            missing_by_node[node] = reply.get("missing", {})
    free_bytes = {node: write_room.free_bytes(node) for node in missing_by_node}
    receivers, missing_at = dict(answer.get("receivers", {})), dict(answer.get("missing_at", {}))
    for name, size_bytes in sizes.items():
        receiver = max(
            missing_by_node, key=lambda node: (name in missing_by_node[node], free_bytes[node])
        )
        free_bytes[receiver] -= size_bytes
        if receiver != this_node:
            receivers[name] = receiver
            missing_at[receiver] = missing_at.get(receiver, {}) | missing_by_node[receiver]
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
    return not _other_takers() or write_room.free_bytes(identity.load().node_id) >= ample_bytes


def _room_beside(sent_bytes: int, unsent_bytes: int) -> dict[str, int]:
    """Return each taker's free bytes, less the room that the rest of the batch will need.

    The bodies of the batch's earlier offers (`sent_bytes`) have one copy here already, and need
    room only for their other copies. Those of its later offers (`unsent_bytes`) need room for all
    copies. The needed room is divided among the takers in proportion to their free bytes.
    """
    free_bytes = {node: write_room.free_bytes(node) for node in write_room.taker_ids()}
    copies = write_room.copies_needed(takers=free_bytes.keys())
    due_bytes = copies * (sent_bytes + unsent_bytes) - sent_bytes
    total_free_bytes = max(1, sum(free_bytes.values()))
    return {node: free - due_bytes * free // total_free_bytes for node, free in free_bytes.items()}


def _choose_receivers(
    sizes: Mapping[str, int], answers: Mapping[str, WantedBodies], free_bytes: dict[str, int]
) -> dict[str, str]:
    """Return the receiving member for each body that no member has yet, by the body's hash.

    The *receiver* is the one member to which the other region sends a body. The *keepers* are the
    members that are to store the body's copies. As receiver, a member that has begun to receive the
    body is preferred, then a keeper (this node first), then a taker with room, and last this node.

    A body that any member has already is left out of the result, and so is not sent. The room for
    its missing copies is deducted all the same.

    Args:
        answers: Each member's answer to the offer, by node ID.
        free_bytes: The free bytes of each taker. The room for each body's copies is subtracted from
            this dictionary in place.

    Raises:
        RegionFull: Too few takers have room for the copies of a body.
    """
    this_node = identity.load().node_id
    # The plan says which members are to keep a body. A zone is a group of nodes that fail together.
    plan = body_holders.current_plan()
    takers = list(free_bytes)
    zones = {member.node_id: member.failure_domain for member in plan.members}
    wanted = {node: set(answer["wanted"]) for node, answer in answers.items()}
    refused = {node: set(answer.get("full", ())) for node, answer in answers.items()}
    # A replication factor of 0 means a copy on every node.
    copies = body_holders.replication_factor() or len(takers)
    receivers = {}
    for name, size_bytes in sizes.items():
        # Find the members that have the body, that have a part of it, and that lack room for it. A
        # taker that has not answered counts as lacking the body. It can be a keeper, but never the
        # receiver.
        having = {node for node in answers if name not in wanted[node]}
        begun = [node for node in answers if name in answers[node].get("missing", ())]
        lacking_room = {
            node
            for node in takers
            if free_bytes[node] < size_bytes or name in refused.get(node, ())
        }
        # A member that has the body or a part of it needs no further room.
        full = lacking_room.difference(having, begun)
        # Choose the keepers, the members that will store the copies, and deduct their room. With
        # the factor 0, `holders` lists all members in their order of preference for this body.
        by_preference = plan.holders(name, 0)
        with_room = [node for node in by_preference if node in free_bytes and node not in full]
        keepers = spread_over_zones(with_room, zones, copies)
        for node in set(keepers).difference(having, begun):
            free_bytes[node] -= size_bytes
        if not having:
            write_room.require_enough(takers, full)
            this_node_if_keeper = [this_node] if this_node in keepers else []
            # Take the first choice that has answered the offer. This node is always in `answers`.
            choices = (*begun, *this_node_if_keeper, *keepers, *with_room, this_node)
            receivers[name] = next(node for node in choices if node in answers)
    return receivers


def _offer_to_members(
    members: Sequence[NodeInfo], sizes: Mapping[str, int], sent_by: str
) -> dict[str, WantedBodies]:
    """Pass an offer on to other members, and return their answers by node ID.

    A member that does not answer is left out.

    As a side effect, each member resets the age of the files that it already has of these bodies.
    No object refers to those files yet, so the garbage collector would otherwise delete them.
    """
    # `take` names the bodies that the member is asked to keep, which here are all of them.
    offer = OfferedBodies(bodies=list(sizes.items()), take=list(sizes), sent_by=sent_by)
    seconds = WANTED_BODIES.timeout_seconds + SEEK_SECONDS * len(sizes)
    # Hold no database connection while waiting for the other members.
    database.release_connections()
    return dict(call_many(members, WANTED_BODIES, offer, timeout_seconds=seconds).answers)


def _other_takers() -> list[NodeInfo]:
    """Return the result of `_answering_takers` without this node."""
    return [node for node in _answering_takers() if not node.is_self]


def _answering_takers() -> list[NodeInfo]:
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
    bodies. If `node_id` lacks room for twice the request's size, the result is the answering taker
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
        _answering_takers(), key=lambda node: write_room.free_bytes(node.node_id), default=None
    )
