"""Reads a body from the other members."""

from collections import deque
from collections.abc import Iterable, Iterator

from django.db import DatabaseError

from cluster import selectors as cluster_selectors
from cluster import transport
from cluster.core.node import NodeInfo
from cluster.core.peer_health import order_for_reading
from cluster.rpc import call, member_streams, recent_failures
from rs3gw.bodies import body_holders, copy_counts
from rs3gw.bodies.body_endpoints import BLOB_PATH, READ_BODY, READ_TIMEOUT_SECONDS
from rs3gw.common import clock
from rs3gw.storage.errors import (
    BodyLost,
    BodyMissing,
)

# The longest search for a member that sends a body.
FIND_SECONDS_MAX = 20.0
NOT_FOUND = 404


def read_modest(sha256: str, size_bytes: int) -> bytes | None:
    """Return a whole body from the best member, in one frame; None if that fails."""
    node = next(iter(_holders_first(sha256)), None)
    if node is None or recent_failures.has_failed(node.node_id):
        return None
    client = transport.PeerClient(
        node.address, node_id=node.node_id, waits_for_sync=False, level=node.level
    )
    if not member_streams.is_supported(client):
        return None
    asked_at = clock.monotonic()
    try:
        data = call(client, READ_BODY, (sha256, size_bytes))
    except transport.PeerError:
        return None
    if len(data) != size_bytes:
        return None
    recent_failures.record_response(node.node_id, clock.monotonic() - asked_at)
    return data


def _blob_path(sha256: str, size_bytes: int) -> str:
    """Return the path of a body at a peer, which checks the size of its copy."""
    return f"{BLOB_PATH}{sha256}?size={size_bytes}"


def read(sha256: str, size_bytes: int, start: int, length: int) -> Iterator[bytes]:
    """Yield a range from the members. If a transfer fails, the next member continues it.

    Raises:
        BodyMissing: No member was found that sends it within `FIND_SECONDS_MAX`.
        BodyLost: Every member answered that it does not have the body.
    """
    sent, searching_since = 0, clock.monotonic()
    without: set[str] = set()
    nodes = deque(_holders_first(sha256))
    while nodes:
        node, sent_before = nodes.popleft(), sent
        left_seconds = FIND_SECONDS_MAX - (clock.monotonic() - searching_since)
        if left_seconds <= 0:
            break
        source = _PeerReader(node, min(READ_TIMEOUT_SECONDS, left_seconds))
        for chunk in source.read(_blob_path(sha256, size_bytes), start + sent, length - sent):
            sent += len(chunk)
            yield chunk
            searching_since = clock.monotonic()
        if sent == length:
            return
        if len(nodes) > 1:
            # Only now, so that a read from a holder costs no query.
            nodes = _counted_first(sha256, nodes)
        if source.has_none:
            without.add(node.node_id)
        elif sent > sent_before:
            # It ends a response that is not read for a while, as happens with a very slow client.
            nodes.append(node)
    if body_holders.covers_all_members(without):
        raise BodyLost
    raise BodyMissing


class _PeerReader:
    def __init__(self, node: NodeInfo, timeout_seconds: float) -> None:
        self._node = node
        self._timeout_seconds = timeout_seconds
        self.has_none = False

    def read(self, path: str, start: int, length: int) -> Iterator[bytes]:
        """Yield the member's response, and record its latency or failure."""
        asked_at, is_first = clock.monotonic(), True
        try:
            with transport.client(self._node).open_stream(
                path, start=start, length=length, timeout_seconds=self._timeout_seconds
            ) as chunks:
                for chunk in chunks:
                    if is_first:
                        recent_failures.record_response(
                            self._node.node_id, clock.monotonic() - asked_at
                        )
                        is_first = False
                    yield chunk
        except transport.PeerError as error:
            self.has_none = isinstance(error, transport.PeerRefused) and error.status == NOT_FOUND
            if not self.has_none:
                # Only this copy may be damaged, so the member is asked last but not skipped.
                recent_failures.record_failure(self._node.node_id, timeout_seconds=0.0)


def _holders_first(sha256: str) -> list[NodeInfo]:
    """Return the other routable members in the order in which to ask them for a body."""
    peers = {node.node_id: node for node in cluster_selectors.routable() if not node.is_self}
    order = order_for_reading(
        peers,
        preferred=body_holders.holder_ids(sha256),
        known=recent_failures.snapshot(),
        now=clock.monotonic(),
    )
    return [peers[node_id] for node_id in order]


def _counted_first(sha256: str, nodes: Iterable[NodeInfo]) -> deque[NodeInfo]:
    """Put those first that have a body by the census. It may be wrong, so none is left out."""
    try:
        counted = copy_counts.nodes_with([sha256]).get(sha256, ())
    except DatabaseError:
        return deque(nodes)

    def rank(node: NodeInfo) -> tuple[bool, bool]:
        return recent_failures.has_failed(node.node_id), node.node_id not in counted

    return deque(sorted(nodes, key=rank))
