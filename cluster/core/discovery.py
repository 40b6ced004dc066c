"""Decides the next step of a node that has started and is not active yet.

A node with seeds that has never met one does not become active: on its first start it cannot know
whether it is alone or cut off, and two such nodes would form two clusters.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from cluster.core.copy_sources import PendingSources
from cluster.core.node import Lifecycle, Liveness, NodeInfo


class StartupStep(StrEnum):
    CONTACT_SEEDS = "contact_seeds"
    JOIN = "join"
    COMPARE = "compare"
    COPY = "copy"
    ACTIVATE = "activate"
    NOTHING = "nothing"


@dataclass(frozen=True, slots=True, kw_only=True)
class StartupState:
    """The inputs of `next_step`.

    Attributes:
        is_member: Whether it has been active with this data directory before.
        has_tried: Whether it has contacted the seeds since the start, answered or not.
        has_compared: Whether it has asked the others if they have more of its own writes.
        has_copied: Whether it has copied all writes that may have been confirmed.
    """

    lifecycle: Lifecycle
    is_member: bool
    has_seeds: bool
    has_met_seed: bool
    has_tried: bool = False
    has_compared: bool = False
    has_copied: bool = False
    peers: Sequence[NodeInfo] = ()


def next_step(node: StartupState) -> StartupStep:
    if node.lifecycle == Lifecycle.STARTING:
        if not node.has_seeds and not node.peers:
            return StartupStep.ACTIVATE
        if node.has_met_seed or (node.is_member and node.has_tried):
            return StartupStep.JOIN
        return StartupStep.CONTACT_SEEDS
    if node.lifecycle != Lifecycle.JOINING:
        return StartupStep.NOTHING
    # A restarted member still has its data and gets missed changes through the lanes, unless it was
    # restored from an old copy. If no node has been active yet, there is nothing to copy.
    if node.peers and not node.has_compared:
        return StartupStep.COMPARE
    if node.is_member or node.has_copied or not any(peer.is_member for peer in node.peers):
        return StartupStep.ACTIVATE
    return StartupStep.COPY


def copy_sources(peers: Sequence[NodeInfo]) -> tuple[NodeInfo, ...]:
    """Return the members that a joining node may copy from, leaving ones last."""
    routable = [peer for peer in peers if peer.is_routable]
    return tuple(sorted(routable, key=lambda peer: peer.lifecycle == Lifecycle.LEAVING))


def waiting_sources(
    peers: Sequence[NodeInfo], missing: PendingSources | None
) -> tuple[NodeInfo, ...]:
    """Return the nodes that a joining one waits for, if all of them are up and wait themselves.

    Once it has copied these too, no node is left that could have more.
    """
    names = missing.nodes if missing else ()
    waiting = tuple(
        peer
        for peer in peers
        if peer.node_id in names and peer.awaits and peer.liveness == Liveness.ALIVE
    )
    return waiting if len(waiting) == len(names) else ()
