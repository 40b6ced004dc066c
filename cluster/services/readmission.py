"""Lets the members of a region confirm a node that was restored or copied.

The node only reads: it does not announce itself, or it would displace the original. It
uses requests that every release answers. Unconfirmed members refuse them.
"""

from collections.abc import Iterable

from cluster import selectors
from cluster.core.gossip import GossipMessage, GossipReply
from cluster.core.membership import MemberRecord, Membership, Status
from cluster.core.node import Lifecycle
from cluster.core.readmission_votes import Occupant, Verdict, readmission_verdict
from cluster.rpc import call, call_many
from cluster.rpc.body_formats import PARSE_ERRORS
from cluster.rpc.membership_endpoints import GOSSIP, PING, NodeIdentity
from cluster.services.joining import other_seeds
from cluster.services.probing import PING_TIMEOUT_SECONDS
from cluster.transport import PeerClient, PeerError, PeerRefused
from rs3gw.common import identity, node_confirmation

TIMEOUT_SECONDS = 2.0
# No table has this digest, so the response holds the whole table. Incarnation 0 is no sign of life.
_TABLE_REQUEST = GossipMessage(incarnation=0, digest="?")
OBSTACLES = {
    Verdict.ORIGINAL_RUNS: "The original was running when this node asked, so the other nodes do "
    "not confirm it.",
    Verdict.NO_ANSWER: "No confirmed node of its region answers. If all were restored, confirm "
    "one of them: the others follow.",
    Verdict.NOT_A_MEMBER: "The other nodes of its region do not have it as a member.",
    Verdict.WAITING: "",
}


def request_confirmation() -> None:
    """Confirm this node if its region accepts it; else record why not."""
    mark, snapshot = node_confirmation.unconfirmed_mark(), selectors.read_fresh_snapshot()
    rows = [row for row in snapshot.rows.values() if not row.is_self]
    addresses = {row.address for row in rows if row.state != Lifecycle.LEFT}
    addresses.update(other_seeds(snapshot))
    if mark is None or not addresses:
        return
    if refusal := node_confirmation.why_not_confirmable():
        node_confirmation.record_blocking_reason(refusal, needs_person=mark.needs_person)
        return
    verdict = Verdict.ORIGINAL_RUNS if mark.needs_person else _poll_for_verdict(addresses, mark)
    if verdict == Verdict.ACCEPTED:
        node_confirmation.confirm(by="the other nodes of its region")
    else:
        # Once the original was seen, a restart of it must not let this node take its place.
        needs_person = verdict == Verdict.ORIGINAL_RUNS
        node_confirmation.record_blocking_reason(OBSTACLES[verdict], needs_person=needs_person)


def _poll_for_verdict(addresses: set[str], mark: node_confirmation.Mark) -> Verdict:
    own_id = identity.load().node_id
    clients = [PeerClient(address, is_harmless=True) for address in addresses]
    replies = call_many(
        clients, GOSSIP, _TABLE_REQUEST, timeout_seconds=TIMEOUT_SECONDS
    ).answers.values()
    tables = [table for table in map(_member_table, replies) if table is not None]
    records: list[MemberRecord | None] = [table.get(own_id) for table in tables]
    former = {record.facts.address for record in records if record} | {mark.original_address}
    return readmission_verdict(
        records, {address: identify_node_at(address) for address in former if address}
    )


def _member_table(reply: GossipReply) -> Membership | None:
    """Return the membership table in a reply; None if its sender is no member."""
    table = Membership(reply.records)
    theirs = table.get(reply.node_id)
    return None if theirs is None or theirs.status == Status.LEFT else table


def identify_node_at(address: str) -> Occupant:
    """Return whether this node, or another one of its name, answers at a cluster address."""
    try:
        answer = _ping(address)
    except (PeerError, *PARSE_ERRORS):
        return Occupant.NONE
    if answer.get("node_id") != identity.load().node_id:
        return Occupant.NONE
    mark = node_confirmation.unconfirmed_mark()
    is_own = mark is not None and answer.get("unconfirmed") == mark.token
    return Occupant.THIS_NODE if is_own else Occupant.ORIGINAL


def answering_nodes(addresses: Iterable[str]) -> list[str]:
    """Return the addresses at which a confirmed node of this region answers."""
    clients = [PeerClient(address, is_harmless=True) for address in addresses]
    return sorted(call_many(clients, PING, None, timeout_seconds=PING_TIMEOUT_SECONDS).answers)


def _ping(address: str) -> NodeIdentity:
    try:
        return call(PeerClient(address), PING, None, timeout_seconds=PING_TIMEOUT_SECONDS)
    except PeerRefused as refusal:
        # An unconfirmed node names itself in its refusal.
        return PING.answer.decode(refusal.body)
