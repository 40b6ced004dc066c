"""A network of pretended peers behind the transport; what they say is decided by the real core."""

import http.client
import json
import threading

from cluster.core.gossip import build_reply, message_from_json
from cluster.core.membership import Membership, Status, record_from_json
from cluster.core.node import Lifecycle
from cluster.core.paxos import Ballot, Vote
from cluster.core.token_states import merge, token_from_json
from cluster.peer.serving import Caller
from cluster.transport import PeerRefused, PeerResponse, PeerUnreachable
from tests.unit.cluster.nodes import address_of, record

HANG_SECONDS_MAX = 20


class Peer:
    """One pretended node."""

    def __init__(self, node_id, incarnation=1, **facts):
        self.node_id = node_id
        self.address = facts.get("address", address_of(node_id))
        self.table = Membership([record(node_id, incarnation, **facts)])
        self.is_down = False
        self.hang = None
        self.refusal = None
        self.received = []
        self.reaches = set()
        self.members = ""
        self.tokens = {}
        self.votes = {}

    @property
    def own(self):
        return self.table.get(self.node_id)

    def learn(self, *records):
        self.table = self.table.merge(Membership(records))

    def handle(self, path, data):
        name = path.rpartition("/")[2]
        self.received.append((name, data))
        return getattr(self, f"on_{name}")(data)

    def on_join(self, data):
        self.learn(record_from_json(data["record"]))
        return {"node_id": self.node_id, "records": self.table.to_json()}

    on_leave = on_join

    def on_gossip(self, data):
        message = message_from_json(data)
        self.learn(*message.records)
        return build_reply(self.node_id, self.table, message).to_json()

    def on_heartbeat(self, data):
        known = [r for r in self.table if r.incarnation == data["incarnation"]]
        agrees = any(r.node_id != self.node_id and r.status != Status.LEFT for r in known)
        return {
            "node_id": self.node_id,
            "incarnation": self.own.incarnation,
            "agrees": agrees,
            "digest": self.table.digest(),
            **({"members": self.members} if self.members else {}),
        }

    def on_ping(self, data):
        return {"node_id": self.node_id}

    def on_probe(self, data):
        return {"heard": [name for name in data["nodes"] if name in self.reaches]}

    def on_vote(self, data):
        told = token_from_json(data["token"])
        known = merge(self.tokens.get(told.token_id, told), told)
        self.tokens[told.token_id] = known
        vote = self.votes.get(told.token_id, Vote())
        ballot = Ballot(data["number"], "node-1")
        after = vote.accept(ballot, data["value"]) if data["value"] else vote.promise(ballot)
        self.votes[told.token_id] = shown = after or vote
        return {
            "is_granted": after is not None,
            "promised": [shown.promised.number, shown.promised.node_id],
            "accepted": [shown.accepted.number, shown.accepted.node_id],
            "value": shown.value,
            "token": known.to_json(),
        }

    def accept_vote(self, token_id, ballot, value):
        """Let this peer have accepted a value when another member led the decision."""
        self.votes[token_id] = Vote().accept(ballot, value)

    def knows(self, node_id):
        """Return what this peer knows of a node: its state, or None."""
        known = self.table.get(node_id)
        if known is None:
            return None
        return Lifecycle.LEFT if known.status == Status.LEFT else known.facts.lifecycle


class Network:
    """Delivers requests to pretended peers."""

    def __init__(self):
        self.peers = {}
        self.requests = 0
        self._lock = threading.Lock()

    def add(self, node_id, **facts):
        peer = Peer(node_id, **facts)
        self.peers[peer.address] = peer
        return peer

    def introduce(self):
        """Let all pretended peers know each other."""
        everyone = [peer.own for peer in self.peers.values()]
        for peer in self.peers.values():
            peer.learn(*everyone)

    def request(self, client, method, path, *, body=b"", **_):
        with self._lock:
            self.requests += 1
        peer = self.peers.get(client.address)
        if peer is None or peer.is_down:
            raise PeerUnreachable(f"{client.address} does not answer")
        if peer.hang is not None:
            peer.hang.wait(HANG_SECONDS_MAX)
            raise PeerUnreachable(f"{client.address} does not answer in time")
        if peer.refusal is not None:
            raise PeerRefused(client.address, *peer.refusal)
        with self._lock:
            reply = peer.handle(path, json.loads(body or "{}"))
        return PeerResponse(200, http.client.HTTPMessage(), json.dumps(reply).encode())


def deliver(handler, sender, data):
    """Pass a JSON message of a member to this node's handler; return the answer as JSON."""
    request = handler.endpoint.request.decode(json.dumps(data).encode())
    return json.loads(handler.endpoint.answer.encode(handler.function(Caller(sender), request)))
