"""Membership endpoints for other nodes: heartbeats, gossip, probes, joins and leaves.

If both tables are equal, which is the usual case, the response needs no database.
"""

from django.conf import settings
from django.http import HttpResponse, JsonResponse
from django.views.decorators.http import require_GET

from cluster import conf, reports, selectors
from cluster.core.gossip import GossipMessage, GossipReply, build_reply
from cluster.core.membership import INCARNATION_MAX, MalformedMessage, MemberRecord, parse_int_field
from cluster.core.node import Lifecycle
from cluster.models import Node
from cluster.peer.auth import UNCONFIRMED, SignedRequest, require_open_to_regions, signed
from cluster.peer.serving import Caller, serve
from cluster.rpc.membership_endpoints import (
    GOSSIP,
    HANG,
    HEARTBEAT,
    JOIN,
    LEAVE,
    PING,
    PROBE,
    HangNotice,
    Heartbeat,
    HeartbeatAnswer,
    MemberTable,
    NodeIdentity,
    ProbeAnswer,
    ProbeRequest,
)
from cluster.services import (
    former_members,
    hooks,
    last_seen,
    member_failures,
    member_table,
    probing,
    token_votes,
    worker_signs,
)
from cluster.services.errors import ClusterConflict, NodeIdTaken, require_enabled
from cluster.services.token_votes import VOTE, VoteAnswer, VoteRequest
from rs3gw.common import identity, node_confirmation
from rs3gw.common.errors import Rs3gwError

PROBED_MAX = 8
STATUSES: dict[type[Rs3gwError], int] = {ClusterConflict: 409}


@serve(HEARTBEAT, STATUSES, malformed=MalformedMessage)
def receive_heartbeat(caller: Caller, heartbeat: Heartbeat) -> HeartbeatAnswer:
    """Record that a peer is up; respond with this node's state and a digest of its table."""
    require_enabled()
    sender = caller.node_id
    incarnation = parse_int_field(heartbeat, "incarnation", INCARNATION_MAX)
    snapshot = selectors.snapshot()
    row = snapshot.rows.get(sender)
    last_seen.record_contact(sender, incarnation, row)
    if row is not None:
        worker_signs.record_heartbeat(sender)
    agrees = row is not None and row.incarnation == incarnation and row.state != Lifecycle.LEFT
    return {
        "node_id": snapshot.own.node_id,
        "incarnation": snapshot.own.incarnation,
        "agrees": agrees,
        "digest": snapshot.table.digest(),
        "members": snapshot.electorate.to_header(),
    }


@serve(HANG)
def receive_hang(caller: Caller, notice: HangNotice) -> None:
    """Remember why a member has fallen silent."""
    member_failures.record_hang(caller.node_id, notice["part"], notice["text"])


@serve(GOSSIP, STATUSES, malformed=MalformedMessage)
def receive_gossip(caller: Caller, message: GossipMessage) -> GossipReply:
    """Merge a peer's updates, and respond with this node's table if they differ."""
    require_enabled()
    sender = caller.node_id
    # A new member sends its sections again.
    sections = {} if selectors.is_stranger(sender, caller.actor) else message.sections
    # Do this first, so that this node does not refute a true report of its own removal.
    reports.receive_all(hooks.member_sections(), sender, sections)
    if message.records:
        former_members.merge_records(sender, message.records)
    snapshot = selectors.read_fresh_snapshot() if message.records else selectors.snapshot()
    last_seen.record_contact(sender, message.incarnation, snapshot.rows.get(sender))
    reply = build_reply(snapshot.own.node_id, snapshot.table, message)
    if reply.records:
        # The snapshot may be half a second old: read it again before sending the whole table.
        snapshot = selectors.read_fresh_snapshot()
        reply = build_reply(snapshot.own.node_id, snapshot.table, message)
    return reply


@serve(JOIN, STATUSES, malformed=MalformedMessage)
def receive_join(caller: Caller, record: MemberRecord) -> MemberTable:
    """Add a joining node; respond with the whole table."""
    require_enabled()
    snapshot = selectors.read_fresh_snapshot()
    if snapshot.own.lifecycle == Lifecycle.LEFT:
        raise ClusterConflict(f"{snapshot.own.node_id} has left the cluster.")
    sender = caller.node_id
    _check_sender(sender, record)
    row = snapshot.rows.get(sender)
    if row is not None and _is_name_conflict(row, record):
        raise NodeIdTaken(
            f"{sender} is the name of a node that is up at {row.address}. Give the node at "
            f"{record.facts.address} another RS3GW_CLUSTER_NODE_ID."
        )
    return _merge_record(record)


def _is_name_conflict(row: Node, record: MemberRecord) -> bool:
    """Return whether a record comes from another machine than the node of that name."""
    is_alike = row.actor == record.facts.actor or row.address == record.facts.address
    return not is_alike and (
        row.is_self or (row.state != Lifecycle.LEFT and member_table.was_seen_recently(row))
    )


@serve(PROBE, STATUSES, malformed=MalformedMessage)
def receive_probe(caller: Caller, request: ProbeRequest) -> ProbeAnswer:
    """Probe nodes that a peer cannot reach; return those that respond."""
    require_enabled()
    known = {node.node_id: node for node in selectors.peers() if node.node_id != caller.node_id}
    asked = [known[name] for name in request["nodes"][:PROBED_MAX] if name in known]
    return {"heard": probing.probe_directly(asked)}


@serve(LEAVE, STATUSES, malformed=MalformedMessage)
def receive_leave(caller: Caller, record: MemberRecord) -> MemberTable:
    """Record that a node is leaving or has left."""
    require_enabled()
    _check_sender(caller.node_id, record)
    return _merge_record(record)


def _check_sender(sender: str, record: MemberRecord) -> None:
    if record.node_id != sender:
        raise MalformedMessage(f"{sender} sent the record of another node, {record.node_id}.")
    if record.facts.region != settings.RS3GW_REGION:
        raise MalformedMessage(f"{sender} belongs to the region {record.facts.region}.")
    if former_members.refuse_if_former(record):
        raise ClusterConflict(
            f"{sender} is from before the restore of this region. Run `rs3gw join` on that node to "
            "make it a member again."
        )


def _merge_record(record: MemberRecord) -> MemberTable:
    if record.node_id != identity.load().node_id:
        member_table.merge_peer_records([record])
    snapshot = selectors.read_fresh_snapshot()
    last_seen.record_contact(record.node_id, record.incarnation, snapshot.rows.get(record.node_id))
    return snapshot.own.node_id, tuple(selectors.read_fresh_snapshot().table)


@serve(VOTE, STATUSES, malformed=MalformedMessage)
def receive_vote(caller: Caller, request: VoteRequest) -> VoteAnswer:
    return token_votes.receive_vote(caller.node_id, request)


@signed(scopes=PING.scopes, needs_confirmation=False)
@require_GET
def ping(request: SignedRequest) -> HttpResponse:
    """Return this node's identity; paired regions also use it to test an endpoint."""
    answer, mark = (
        NodeIdentity(node_id=identity.load().node_id),
        node_confirmation.unconfirmed_mark(),
    )
    if mark is None:
        if request.peer.scope != conf.cluster_id():
            require_open_to_regions()
        return JsonResponse(answer)
    # Senders must choose another endpoint, and members must not consider the original alive.
    refusal = {"code": node_confirmation.NodeUnconfirmed.code, "message": UNCONFIRMED}
    return JsonResponse({**answer, "unconfirmed": mark.token, **refusal}, status=503)
