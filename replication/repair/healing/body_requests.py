"""Queries which bodies other nodes have, and sends and fetches bodies."""

import contextlib
import hashlib
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import lru_cache

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster import transport
from cluster.core.node import NodeInfo
from cluster.rpc import call, recent_failures
from replication.jobs.job_throttling import RateLimiter
from replication.log.bodies import BLOB_PATH, blob_path
from replication.log.member_endpoints import HELD_BODIES, OfferedBodies
from replication.log.sending.throttling import TransferInterrupted
from replication.models import HealingJob
from rs3gw.common import clock, process_state
from rs3gw.storage import blobs
from rs3gw.storage.blobs import open_local
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.errors import DiskUnavailable

HELD_MAX = 500
READ_TIMEOUT_SECONDS = 10.0
# Passes chunks on within a job's limit.
Paced = Callable[[Iterable[bytes]], Iterable[bytes]]


# All transfers of this process share the limit.
pace = RateLimiter(lambda: settings.RS3GW_HEAL_BYTES_PER_SECOND)


@dataclass(frozen=True, slots=True)
class BodyInventory:
    """Which of the queried bodies a node has.

    Attributes:
        held: It has them durably, needs them, and is not about to drop them.
        present: They are on its disk, perhaps without an object that needs them.
    """

    held: frozenset[str]
    present: frozenset[str]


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
    """Return which of these bodies a node has; none if it does not respond."""
    wanted = list(bodies)
    held: set[str] = set()
    present: set[str] = set()
    for start in range(0, len(wanted), HELD_MAX):
        try:
            answer = call(node, HELD_BODIES, OfferedBodies(bodies=wanted[start : start + HELD_MAX]))
        except transport.PeerError:
            return EMPTY_INVENTORY
        held.update(answer["held"])
        present.update(answer["present"])
    return BodyInventory(frozenset(held), frozenset(present))


def fetch_inventories(
    nodes: Sequence[NodeInfo], bodies: Sequence[Body]
) -> dict[str, BodyInventory]:
    return {
        node.node_id: fetch_inventory(node, bodies) if bodies else EMPTY_INVENTORY for node in nodes
    }


def fetch(node: NodeInfo, sha256: str, size_bytes: int, paced: Paced) -> blobs.StagedBody | None:
    """Read a body from a node; return None when the bytes do not match the hash.

    Raises:
        PeerError: The node does not respond, or does not have it.
        StorageFull: There is no room for it.
        Halted: The job was paused or cancelled.
    """
    asked_at = clock.monotonic()
    with transport.client(node).open_stream(
        blob_path(sha256, size_bytes), timeout_seconds=READ_TIMEOUT_SECONDS
    ) as chunks:
        recent_failures.record_response(node.node_id, clock.monotonic() - asked_at)
        staged = blobs.stage_raw(paced(chunks), expected_bytes=size_bytes)
    if staged.sha256_hex == sha256:
        return staged
    staged.discard()
    return None


def has_intact_copy(node: NodeInfo, body: Body, is_halted: Callable[[], bool]) -> bool:
    """Read a node's copy of a body; return whether all of it arrived and matches its hash."""
    digest = hashlib.sha256()
    with (
        contextlib.suppress(transport.PeerError, TransferInterrupted),
        transport.client(node).open_stream(
            blob_path(*body), timeout_seconds=READ_TIMEOUT_SECONDS
        ) as chunks,
    ):
        for chunk in pace.paced(chunks, is_halted):
            digest.update(chunk)
    return digest.hexdigest() == body[0]


def send(node: NodeInfo, sha256: str, size_bytes: int, is_halted: Callable[[], bool]) -> bool:
    """Send a body of this node to another one; return False when it is not here any more.

    Raises:
        PeerError: The node does not respond, or refuses it.
        Halted: The job was paused or cancelled.
    """
    try:
        held = open_local(sha256)
    except DiskUnavailable:
        return False
    if held is None:
        return False
    with contextlib.closing(held):
        if held.size_bytes != size_bytes:
            return False
        chunks = pace.paced(held.read(0, size_bytes), is_halted)
        transport.client(node).send_stream("PUT", BLOB_PATH + sha256, chunks, size_bytes)
    return True
