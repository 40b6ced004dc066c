"""Queries which bodies other nodes have, and holds the bandwidth limit of repairs."""

import contextlib
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import lru_cache

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster import transport
from cluster.core.node import NodeInfo
from cluster.rpc import call, peer_threads
from replication.models import HealingJob
from rs3gw.bodies.body_endpoints import HELD_BODIES, OfferedBodies, WantedBodies
from rs3gw.bodies.core.transfer_window import REQUEST_BYTES_MAX
from rs3gw.bodies.transfers import body_offers
from rs3gw.bodies.transfers.body_transfers import Push
from rs3gw.bodies.transfers.rate_limiter import RateLimiter
from rs3gw.common import process_state
from rs3gw.storage.disks.body_locations import Body

HELD_MAX = 500
# All transfers of this process share the limit.
pace = RateLimiter(lambda: settings.RS3GW_HEAL_BYTES_PER_SECOND)


@dataclass(frozen=True, slots=True)
class BodyInventory:
    """Which of the queried bodies a node has.

    Attributes:
        held: It has them durably, needs them, and is not about to drop them.
        present: They are on its disk, perhaps without an object that needs them.
        pieces: The names of their other files there.
    """

    held: frozenset[str]
    present: frozenset[str]
    pieces: frozenset[str] = frozenset()


EMPTY_INVENTORY = BodyInventory(frozenset(), frozenset())


def pace_of(job: HealingJob) -> RateLimiter:
    return _own_pace(job.pk, job.limit_bytes_per_second) if job.limit_bytes_per_second else pace


@process_state.resettable
@lru_cache(maxsize=16)
def _own_pace(_job_id: int, limit_bytes_per_second: int) -> RateLimiter:
    return RateLimiter(lambda: limit_bytes_per_second)


def reachable_peers() -> list[NodeInfo]:
    return [node for node in cluster_selectors.routable() if not node.is_self]


def fetch_inventory(node: NodeInfo, bodies: Iterable[Body]) -> BodyInventory:
    """Return which of these bodies a node has; `EMPTY_INVENTORY` if it does not respond."""
    wanted = list(bodies)
    held: set[str] = set()
    present: set[str] = set()
    pieces: set[str] = set()
    for start in range(0, len(wanted), HELD_MAX):
        peer_threads.release_database()
        try:
            answer = call(node, HELD_BODIES, OfferedBodies(bodies=wanted[start : start + HELD_MAX]))
        except transport.PeerError:
            return EMPTY_INVENTORY
        held.update(answer["held"])
        present.update(answer["present"])
        pieces.update(answer.get("pieces", ()))
    return BodyInventory(frozenset(held), frozenset(present), frozenset(pieces))


def fetch_inventories(
    nodes: Sequence[NodeInfo], bodies: Sequence[Body]
) -> dict[str, BodyInventory]:
    return {
        node.node_id: fetch_inventory(node, bodies) if bodies else EMPTY_INVENTORY for node in nodes
    }


def push_to(node: NodeInfo, lacking: Sequence[Body]) -> Push:
    """Return the transfer of bodies to a node."""
    client, answer = transport.client(node), WantedBodies(wanted=[])
    if large := [body for body in lacking if body[1] > REQUEST_BYTES_MAX]:
        # Only to resume: a file of the wrong size is not wanted, but has to be replaced.
        with contextlib.suppress(transport.PeerError):
            answer = body_offers.offer(client, large, dict(large))
    return Push(client, lacking, answer)
