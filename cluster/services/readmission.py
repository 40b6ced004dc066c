"""Lets the members of a region confirm a node that was restored or copied.

The node only asks: it tells the members nothing of itself, or it would displace the original. It
uses requests that every release answers. Unconfirmed members refuse them.
"""

import json
from concurrent.futures import ThreadPoolExecutor

from cluster import selectors
from cluster.core.gossip import GossipMessage, reply_from_json
from cluster.core.membership import MalformedMessage, MemberRecord, Membership, Status
from cluster.core.node import Lifecycle
from cluster.core.readmission import Occupant, Verdict, decide
from cluster.services.broadcast import PATH_GOSSIP
from cluster.services.joining import other_seeds
from cluster.services.probing import PATH_PING, PING_TIMEOUT_SECONDS
from cluster.transport import PeerClient, PeerError, PeerRefused
from rs3gw.common import confirmation, identity
from rs3gw.common.database import release_connections

ASK_SECONDS = 2.0
ASKERS_MAX = 16
# No table has this digest, so the answer holds the whole table. Incarnation 0 is no sign of life.
_QUESTION = json.dumps(GossipMessage(incarnation=0, digest="?").to_json()).encode()
OBSTACLES = {
    Verdict.ORIGINAL_RUNS: "The original was running when this node asked, so the other nodes do "
    "not confirm it.",
    Verdict.NO_ANSWER: "No confirmed node of its region answers. If all were restored, confirm "
    "one of them: the others follow.",
    Verdict.NOT_A_MEMBER: "The other nodes of its region do not have it as a member.",
    Verdict.WAITING: "",
}


def ask_members() -> None:
    """Confirm this node if its region accepts it; else record why not."""
    mark, snapshot = confirmation.current_mark(), selectors.read()
    rows = [row for row in snapshot.rows.values() if not row.is_self]
    addresses = {row.address for row in rows if row.state != Lifecycle.LEFT}
    addresses.update(other_seeds(snapshot))
    if mark is None or not addresses:
        return
    if refusal := confirmation.why_not_confirmable():
        confirmation.note_obstacle(refusal, needs_person=mark.needs_person)
        return
    verdict = Verdict.ORIGINAL_RUNS if mark.needs_person else _verdict(addresses, mark)
    if verdict == Verdict.ACCEPTED:
        confirmation.confirm(by="the other nodes of its region")
    else:
        # Once the original was seen, a restart of it must not let this node take its place.
        needs_person = verdict == Verdict.ORIGINAL_RUNS
        confirmation.note_obstacle(OBSTACLES[verdict], needs_person=needs_person)


def _verdict(addresses: set[str], mark: confirmation.Mark) -> Verdict:
    own_id = identity.load().node_id
    with ThreadPoolExecutor(min(ASKERS_MAX, len(addresses))) as pool:
        tables = [table for table in pool.map(_table_at, addresses) if table is not None]
    records: list[MemberRecord | None] = [table.get(own_id) for table in tables]
    former = {record.facts.address for record in records if record} | {mark.original_address}
    return decide(records, {address: occupant_of(address) for address in former if address})


def _table_at(address: str) -> Membership | None:
    """Return the membership table of the confirmed member at an address; None if there is none."""
    try:
        client = PeerClient(address, is_harmless=True)
        answer = client.request("POST", PATH_GOSSIP, body=_QUESTION, timeout_seconds=ASK_SECONDS)
        reply = reply_from_json(json.loads(answer.body))
    except (PeerError, MalformedMessage, ValueError):
        return None
    finally:
        release_connections()
    table = Membership(reply.records)
    theirs = table.get(reply.node_id)
    return None if theirs is None or theirs.status == Status.LEFT else table


def occupant_of(address: str) -> Occupant:
    """Return whether this node, or another one of its name, answers at a cluster address."""
    try:
        answer = json.loads(_ping(address))
    except (PeerError, ValueError):
        return Occupant.NONE
    if not isinstance(answer, dict) or answer.get("node_id") != identity.load().node_id:
        return Occupant.NONE
    mark = confirmation.current_mark()
    is_own = mark is not None and answer.get("unconfirmed") == mark.token
    return Occupant.THIS_NODE if is_own else Occupant.ORIGINAL


def _ping(address: str) -> bytes:
    try:
        client = PeerClient(address)
        return client.request("GET", PATH_PING, timeout_seconds=PING_TIMEOUT_SECONDS).body
    except PeerRefused as refusal:
        # An unconfirmed node names itself in its refusal.
        return refusal.body
