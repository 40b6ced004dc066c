"""Asks other members to reach a peer that this node does not hear."""

import random
from collections.abc import Sequence

from cluster.core.node import NodeInfo
from cluster.core.probing import choose_helpers
from cluster.services.fanout import FanOut
from cluster.transport import PeerClient, PeerError

PATH_PROBE = "/_cluster/probe"
PATH_PING = "/_cluster/ping"
PING_TIMEOUT_SECONDS = 1.0
_rng = random.Random()


def reached_by_others(
    fanout: FanOut, silent: Sequence[NodeInfo], peers: Sequence[NodeInfo], timeout_seconds: float
) -> set[str]:
    """Return the silent peers that another member reaches now."""
    asked: dict[str, list[str]] = {}
    for peer in silent:
        for helper in choose_helpers(peers, peer.node_id, _rng):
            asked.setdefault(helper.address, []).append(peer.node_id)
    bodies = {address: {"nodes": names} for address, names in asked.items()}
    answers, _ = fanout.ask(PATH_PROBE, bodies, timeout_seconds=timeout_seconds)
    reached: set[str] = set()
    for address, answer in answers.items():
        if isinstance(answer, dict) and isinstance(answer.get("heard"), list):
            reached.update(name for name in asked[address] if name in answer["heard"])
    return reached


def reaches(node: NodeInfo) -> bool:
    try:
        PeerClient(node.address).request("GET", PATH_PING, timeout_seconds=PING_TIMEOUT_SECONDS)
    except PeerError:
        return False
    return True
