"""Indirect probes: other members ping a peer that this node cannot reach."""

import random
from collections.abc import Sequence

from cluster.core.node import NodeInfo
from cluster.core.probe_helpers import choose_indirect_probers
from cluster.rpc import call_many, start_calls
from cluster.rpc.membership_endpoints import PING, PROBE, ProbeRequest
from cluster.transport import PeerClient

PING_TIMEOUT_SECONDS = 1.0
_rng = random.Random()


def probe_indirectly(
    silent: Sequence[NodeInfo], peers: Sequence[NodeInfo], timeout_seconds: float
) -> set[str]:
    """Return the silent peers that another member reaches now."""
    asked: dict[str, list[str]] = {}
    for peer in silent:
        for helper in choose_indirect_probers(peers, peer.node_id, _rng):
            asked.setdefault(helper.address, []).append(peer.node_id)
    requests = [(PeerClient(address), ProbeRequest(nodes=asked[address])) for address in asked]
    answers = start_calls(PROBE, requests, timeout_seconds=timeout_seconds).wait().answers
    return {
        name
        for address, answer in answers.items()
        for name in asked[address]
        if name in answer["heard"]
    }


def probe_directly(nodes: Sequence[NodeInfo]) -> list[str]:
    """Return the ids of the nodes that answer a ping."""
    clients = [PeerClient(node.address) for node in nodes]
    answers = call_many(clients, PING, None, timeout_seconds=PING_TIMEOUT_SECONDS).answers
    return [node.node_id for node in nodes if node.address in answers]
