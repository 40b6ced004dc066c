"""Sends this node's news to all peers at once."""

from collections.abc import Iterable, Mapping

from cluster import selectors
from cluster.core.gossip import GossipMessage
from cluster.core.membership import MemberRecord
from cluster.core.node import NodeInfo
from cluster.services import removal
from cluster.services.worker_memory import worker_memory

ANSWER_SECONDS_MAX = 1.0
PATH_GOSSIP = "/_cluster/gossip"


def announce(node_id: str = "") -> None:
    """Send a node's record, by default this node's own, to all peers; failures do not matter."""
    snapshot = selectors.read()
    record = snapshot.table.get(node_id or snapshot.own.node_id)
    assert record is not None
    _gossip((record,), {removal.SECTION: removal.produce()} if len(snapshot.removals) else {})


def share(section: str, value: object) -> None:
    """Send a section of the gossip now. Peers that are down get it in a later round."""
    _gossip((), {section: value})


def _gossip(records: tuple[MemberRecord, ...], sections: Mapping[str, object]) -> None:
    snapshot = selectors.read()
    message = GossipMessage(
        incarnation=snapshot.own.incarnation, records=records, sections=sections
    )
    post(snapshot.peers, PATH_GOSSIP, message.to_json())


def post(
    nodes: Iterable[NodeInfo], path: str, body: object, timeout_seconds: float = ANSWER_SECONDS_MAX
) -> dict[str, object]:
    """POST a JSON value to each node; return the answers that arrive in time, by node id."""
    node_ids = {node.address: node.node_id for node in nodes}
    bodies = dict.fromkeys(node_ids, body)
    answers, _ = worker_memory().announcements.ask(path, bodies, timeout_seconds=timeout_seconds)
    return {node_ids[address]: answer for address, answer in answers.items()}
