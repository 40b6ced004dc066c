"""What other nodes ask about the membership: heartbeats, gossip, probes, joins and leaves.

If both tables are equal, which is the usual case, the answer needs no database.
"""

import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from django.conf import settings
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.views.decorators.http import require_GET, require_POST

from cluster import selectors
from cluster.core.gossip import answer, message_from_json
from cluster.core.membership import (
    INCARNATION_MAX,
    MalformedMessage,
    MemberRecord,
    record_from_json,
    whole_number,
)
from cluster.core.node import Lifecycle
from cluster.models import Node
from cluster.peer.auth import UNCONFIRMED, PeerView, problem, signed
from cluster.services import hooks, last_seen, member_table, probing
from cluster.services.errors import ClusterConflict, NodeTaken, require_enabled
from rs3gw.common import confirmation, identity

PROBED_MAX = 8
Receiver = Callable[[str, object], dict[str, object]]


def receive_heartbeat(sender: str, data: object) -> dict[str, object]:
    """Note that a peer is up; answer with this node's state and a digest of its table."""
    require_enabled()
    if not isinstance(data, dict):
        raise MalformedMessage
    incarnation = whole_number(data, "incarnation", INCARNATION_MAX)
    snapshot = selectors.snapshot()
    row = snapshot.rows.get(sender)
    last_seen.record_contact(sender, incarnation, row)
    agrees = row is not None and row.incarnation == incarnation and row.state != Lifecycle.LEFT
    return {
        "node_id": snapshot.own.node_id,
        "incarnation": snapshot.own.incarnation,
        "agrees": agrees,
        "digest": snapshot.table.digest(),
        "members": snapshot.electorate.to_header(),
    }


def receive_gossip(sender: str, data: object) -> dict[str, object]:
    """Merge a peer's news, and answer with this node's table if they differ."""
    require_enabled()
    message = message_from_json(data)
    # Do this first, so that this node does not refute a true report of its own removal.
    for name, value in message.sections.items():
        if name in hooks.gossip_sections:
            _, consume = hooks.gossip_sections[name]
            consume(sender, value)
    if message.records:
        member_table.absorb(message.records)
    snapshot = selectors.read() if message.records else selectors.snapshot()
    last_seen.record_contact(sender, message.incarnation, snapshot.rows.get(sender))
    reply = answer(snapshot.own.node_id, snapshot.table, message)
    if reply.records:
        # The snapshot may be half a second old: read it again before sending the whole table.
        snapshot = selectors.read()
        reply = answer(snapshot.own.node_id, snapshot.table, message)
    return reply.to_json()


def receive_join(sender: str, data: object) -> dict[str, object]:
    """Add a node that introduces itself; answer with the whole table."""
    require_enabled()
    snapshot = selectors.read()
    if snapshot.own.lifecycle == Lifecycle.LEFT:
        raise ClusterConflict(f"{snapshot.own.node_id} has left the cluster.")
    record = _senders_record(sender, data)
    row = snapshot.rows.get(sender)
    if row is not None and _is_other_node(row, record):
        raise NodeTaken(
            f"{sender} is the name of a node that is up at {row.address}. Give the node at "
            f"{record.facts.address} another RS3GW_CLUSTER_NODE_ID."
        )
    return _merge_record(record)


def _is_other_node(row: Node, record: MemberRecord) -> bool:
    """Return whether a record comes from another machine than the node of that name."""
    is_alike = row.actor == record.facts.actor or row.address == record.facts.address
    return not is_alike and (
        row.is_self or (row.state != Lifecycle.LEFT and member_table.is_fresh(row))
    )


def receive_probe(sender: str, data: object) -> dict[str, object]:
    """Try to reach nodes that a peer does not hear; answer which of them respond."""
    require_enabled()
    names = data.get("nodes") if isinstance(data, dict) else None
    if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
        raise MalformedMessage("Send {'nodes': [names]}.")
    known = {node.node_id: node for node in selectors.peers()}
    asked = [known[name] for name in names[:PROBED_MAX] if name in known and name != sender]
    with ThreadPoolExecutor(max_workers=max(1, len(asked))) as pool:
        results = list(pool.map(probing.reaches, asked))
    return {"heard": [n.node_id for n, is_up in zip(asked, results, strict=True) if is_up]}


def receive_leave(sender: str, data: object) -> dict[str, object]:
    """Note that a node is leaving or has left."""
    require_enabled()
    return _merge_record(_senders_record(sender, data))


def _senders_record(sender: str, data: object) -> MemberRecord:
    """Return the record of a message; a node may send only its own."""
    if not isinstance(data, dict):
        raise MalformedMessage
    record = record_from_json(data.get("record"))
    if record.node_id != sender:
        raise MalformedMessage(f"{sender} sent the record of another node, {record.node_id}.")
    if record.facts.region != settings.RS3GW_REGION:
        raise MalformedMessage(f"{sender} belongs to the region {record.facts.region}.")
    return record


def _merge_record(record: MemberRecord) -> dict[str, object]:
    if record.node_id != identity.load().node_id:
        member_table.absorb([record])
    snapshot = selectors.read()
    last_seen.record_contact(record.node_id, record.incarnation, snapshot.rows.get(record.node_id))
    return {"node_id": snapshot.own.node_id, "records": selectors.read().table.to_json()}


def endpoint(receive: Receiver) -> PeerView:
    """Return a view that passes signed JSON of a member to a function, and answers its result."""

    @signed()
    @require_POST
    def view(request: HttpRequest) -> HttpResponse:
        return answer_json(request, receive)

    return view


def answer_json(request: HttpRequest, receive: Receiver) -> JsonResponse:
    """Call a function with the sender and the JSON of a signed request; answer its result."""
    try:
        data = json.loads(request.peer_body)  # type: ignore[attr-defined]
        return JsonResponse(receive(request.peer.node_id, data))  # type: ignore[attr-defined]
    except (ValueError, RecursionError):
        return problem(400, MalformedMessage("The body is not JSON."))
    except MalformedMessage as error:
        return problem(400, error)
    except ClusterConflict as error:
        return problem(503 if error.retryable else 409, error)


@signed(scopes=("cluster", "pair"), needs_confirmation=False)
@require_GET
def ping(request: HttpRequest) -> HttpResponse:
    """Return this node's identity; paired regions also use it to test an endpoint."""
    answer, mark = {"node_id": identity.load().node_id}, confirmation.current_mark()
    if mark is None:
        return JsonResponse(answer)
    # Senders must choose another endpoint, and members must not take the original for alive.
    refusal = {"code": confirmation.NodeUnconfirmed.code, "message": UNCONFIRMED}
    return JsonResponse({**answer, "unconfirmed": mark.token, **refusal}, status=503)
