"""Broadcasts this node's updates to all peers."""

from collections.abc import Iterable, Mapping

from cluster import selectors
from cluster.core.gossip import GossipMessage
from cluster.core.membership import MemberRecord
from cluster.core.node import NodeInfo
from cluster.reports import Section
from cluster.rpc import Endpoint, call_many
from cluster.rpc.membership_endpoints import GOSSIP
from cluster.services import removal
from cluster.transport import PeerClient

TIMEOUT_SECONDS = 1.0


def broadcast_record(node_id: str = "") -> None:
    """Send a node's record, by default this node's own, to all peers; failures do not matter."""
    snapshot = selectors.read_fresh_snapshot()
    record = snapshot.table.get(node_id or snapshot.own.node_id)
    assert record is not None
    removals = {removal.SECTION.wire_name: snapshot.removals.to_json()}
    _gossip_to_all((record,), removals if len(snapshot.removals) else {})


def send_gossip_section[Value](section: Section[Value], value: Value) -> None:
    """Send a section of the gossip now. Peers that are down get it in a later round."""
    _gossip_to_all((), {section.wire_name: section.codec.encode(value)})


def _gossip_to_all(records: tuple[MemberRecord, ...], sections: Mapping[str, object]) -> None:
    snapshot = selectors.read_fresh_snapshot()
    message = GossipMessage(
        incarnation=snapshot.own.incarnation, records=records, sections=sections
    )
    call_nodes(snapshot.peers, GOSSIP, message)


def call_nodes[Request, Answer](
    nodes: Iterable[NodeInfo],
    endpoint: Endpoint[Request, Answer],
    request: Request,
    timeout_seconds: float = TIMEOUT_SECONDS,
) -> dict[str, Answer]:
    """Call whichever node is at each node's address; return the responses by node id."""
    node_ids = {node.address: node.node_id for node in nodes}
    clients = map(PeerClient, node_ids)
    answers = call_many(clients, endpoint, request, timeout_seconds=timeout_seconds).answers
    return {node_ids[address]: answer for address, answer in answers.items()}
