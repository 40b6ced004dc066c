"""Sends this node's news to all peers at once."""

from collections.abc import Mapping

from cluster import selectors
from cluster.core.gossip import GossipMessage
from cluster.core.membership import MemberRecord
from cluster.services import member_table, removal
from cluster.services.worker_memory import worker_memory

ANSWER_SECONDS_MAX = 1.0
PATH_GOSSIP = "/_cluster/gossip"


def announce(node_id: str = "") -> None:
    """Send a node's record, by default this node's own, to all peers; failures do not matter."""
    now = selectors.read()
    record = now.table.get(node_id or now.own.node_id)
    assert record is not None
    _gossip([record], {removal.SECTION: removal.produce()} if len(now.removals) else {})


def share(section: str, value: object) -> None:
    """Send a section of the gossip now. Peers that are down get it in a later round."""
    _gossip([], {section: value})


def _gossip(records: list[MemberRecord], sections: Mapping[str, object]) -> None:
    now = selectors.read()
    message = GossipMessage(
        incarnation=now.own.incarnation, records=tuple(records), sections=sections
    )
    addresses = [node.address for node in now.members if not node.is_self]
    post(PATH_GOSSIP, dict.fromkeys(addresses, message.to_json()))


def tell(path: str, addresses: list[str] | None = None) -> list[str]:
    """POST this node's own record; return the addresses that accepted it."""
    if addresses is None:
        addresses = [node.address for node in selectors.read().members if not node.is_self]
    body = {"record": member_table.own_record().to_json()}
    return list(post(path, dict.fromkeys(addresses, body)))


def post(
    path: str, bodies: Mapping[str, object], timeout_seconds: float = ANSWER_SECONDS_MAX
) -> dict[str, object]:
    """POST a JSON value to each address; return the answers that arrive in time."""
    answers, _ = worker_memory().announcements.ask(path, bodies, timeout_seconds=timeout_seconds)
    return answers
