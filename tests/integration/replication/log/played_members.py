"""A region of three in which a test plays the two other members."""

import json

from cluster import selectors as cluster_selectors
from cluster.core.voting_sets import Electorate
from cluster.rpc import peer_threads
from replication.log.core.batch_encoding import ItemResult
from replication.log.core.consistency_and_quorum_sizes import make_consistency
from replication.log.member_endpoints import CLAIM_KEY, PROMISE, READ_CHANGES, READ_REGISTERS
from replication.log.writes import bucket_writes, object_writes, write_modes
from rs3gw.common import identity
from rs3gw.storage import clock_shards, selectors
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from tests.helpers.answers import members_answer
from tests.integration.replication.member_nodes import node

PEERS = ("east-2", "east-3")


class PlayedMembers:
    """What the other members do.

    Attributes:
        on_push: Called with each pushed write and each member.
        answers: What each member answers about a key or a claim; None if the member is down.
        registers: What the members that are up have of a bucket's settings.
        promises: What each member answers when it is asked for a promise.
        log: What the members that are up answer when they are asked for changes.
        pushed: The events of all pushed writes.
        asked: The paths of all other requests.
    """

    def __init__(self, monkeypatch):
        self.on_push = lambda write, peer: write.confirm(peer)
        self.answers = dict.fromkeys(PEERS, b"")
        self.promises = {peer: {"term": 1, "writers": []} for peer in PEERS}
        self.log = b""
        self.registers, self.pushed, self.asked = [], [], []
        identity.ensure()
        clock_shards.init_clock()
        peers, here = [node(name) for name in PEERS], node(identity.load().node_id)
        everybody = Electorate(frozenset({here.node_id, *PEERS}))
        monkeypatch.setattr(cluster_selectors, "registered_peers", lambda: peers)
        monkeypatch.setattr(cluster_selectors, "routable", lambda: [*peers, here])
        monkeypatch.setattr(cluster_selectors, "quorum_size", lambda: 3)
        monkeypatch.setattr(cluster_selectors, "electorate", lambda: everybody)
        monkeypatch.setattr(write_modes.pusher, "push", self.push)
        members_answer(monkeypatch, self.ask)
        # Without threads, no answer is late on a busy machine.
        monkeypatch.setattr(peer_threads.threads, "submit", lambda _, work: work() or True)

    def create_quorum_bucket(self):
        made = bucket_writes.create_bucket(name="photos")
        bucket_writes.save_consistency(bucket=made, wanted=make_consistency("quorum"))
        self.pushed.clear()
        return selectors.get_bucket("photos")

    def push(self, write, peers):
        self.pushed.append(write.event)
        for peer in peers:
            self.on_push(write, peer)

    def ask(self, node_id, path, _):
        self.asked.append(path)
        answer = self.answers[node_id]
        if answer is not None and path.startswith(READ_REGISTERS.path):
            return json.dumps({"registers": self.registers}).encode()
        if answer is not None and path == PROMISE.path:
            return json.dumps(self.promises[node_id]).encode()
        if answer is not None and path == READ_CHANGES.path:
            return self.log
        is_about_claims = answer in (b"granted", b"held")
        return b"" if is_about_claims and path != CLAIM_KEY.path else answer


def answer_with(write, peer, winner):
    """Let a member confirm a write, and report the value that it serves instead."""
    event = write.event
    result = ItemResult(actor=event.actor, seq=event.seq, code="applied", newer=winner)
    write.record_result(peer, result)


def put(bucket, key="k", text="text", **options):
    body = blobs.stage([text.encode()])
    return object_writes.put_object(
        bucket=bucket, key=key, body=body, headers=ObjectHeaders(), **options
    )
