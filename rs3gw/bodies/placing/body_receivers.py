"""Chooses which nodes of this region receive the bodies that another region offers.

A body is the bytes of an object, named by its SHA-256. Before it sends bodies, a region offers
their names and sizes to one node here. A region is a cluster, and a member is a node of this one.
The answer (`WantedBodies`) has these fields:

- `wanted`: the names of all bodies to send.
- `missing`: for each body that the answering node has in part, the byte ranges that it still lacks.
- `receivers`: for each body that should go to another member, that member's ID.
- `missing_at`: for each of those members, its own `missing`.
- `full`: in a member's answer, the bodies that it lacks and has no room for.

The node that gets the offer takes the bodies itself while it has ample room. Otherwise each body
goes directly to a member that will keep it, so an object may be larger than any node. A taker is a
member that accepts new bodies.

A batch is a group of changes that a region replicates together. The bodies of one batch may come in
several offers.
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
        own_answer: This node's answer for itself alone.
        other_bytes: The bytes of the same batch's other offers: those sent, and those not yet sent.
        sent_by: The offering region.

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
    """Add to an answer the bodies that are here already, but that the sender must prove to have.

    Without a proof, a region could get at stored bytes by merely knowing their hash. So the region
    `sent_by` sends a proof or the bytes. Each body is assigned to the member that has received a
    part of it, or else to the member with the most room. A full region refuses nothing here,
    because a proof needs no room.

    `sizes` has the size of each such body, by its hash. The result is an extended copy of `answer`.
    """
    this_node = identity.load().node_id
    # For each member that can be chosen, the missing ranges of the bodies that it has in part.
    missing_by_node = {this_node: partial_bodies.missing_ranges(sizes.items(), sent_by)}
    if not takes_bodies_itself(sum(sizes.values())):
        # A member that runs release 0.5.0 would not record that the sender has given its proof.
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

    Bytes that were sent already have one copy, and need room only for the others. The needed room
    is divided among the takers in proportion to their free bytes.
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

    A member that has begun to receive the body is preferred, and then one that will keep it. The
    room for each body's copies is subtracted from `free_bytes`, which is changed in place.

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
        # Find the members that have the body, that have a part of it, and that lack room for it.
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
            # Take the first choice that has answered the offer. This node always has.
            choices = (*begun, *this_node_if_keeper, *keepers, *with_room, this_node)
            receivers[name] = next(node for node in choices if node in answers)
    return receivers


def _offer_to_members(
    members: Sequence[NodeInfo], sizes: Mapping[str, int], sent_by: str
) -> dict[str, WantedBodies]:
    """Pass an offer on to other members, and return their answers by node ID.

    A member that does not answer is left out.

    The offer also renews the age of the files that they have of these bodies. Nothing refers to
    those files yet, so they would otherwise be deleted as unused.
    """
    # `take` names the bodies that the member is asked to keep, which here are all of them.
    offer = OfferedBodies(bodies=list(sizes.items()), take=list(sizes), sent_by=sent_by)
    seconds = WANTED_BODIES.timeout_seconds + SEEK_SECONDS * len(sizes)
    # Hold no database connection while waiting for the other members.
    database.release_connections()
    return dict(call_many(members, WANTED_BODIES, offer, timeout_seconds=seconds).answers)


def _other_takers() -> list[NodeInfo]:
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
    """Return the member that should take a batch because `node_id` lacks room for its bodies.

    That is the answering taker with the most room, which may still be `node_id`. The result is None
    if `node_id` has room for twice the batch's `size_bytes`, or if there is no other choice.
    """
    # A body that small is stored in the database, and needs no room on a disk.
    if size_bytes <= settings.RS3GW_INLINE_BODY_MAX_BYTES or not cluster_selectors.peers():
        return None
    if write_room.free_bytes(node_id) >= 2 * size_bytes:
        return None
    return max(
        _answering_takers(), key=lambda node: write_room.free_bytes(node.node_id), default=None
    )
