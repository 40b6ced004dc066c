"""Gives a node a new writer id after it was restored from an old copy of its data.

Otherwise it would reuse sequence numbers, and its peers would ignore those changes. It would also
lack changes that it had confirmed. So a starting node asks its peers how many of its changes they
have, and which frontiers it last reported. If it has less than that, it takes a new id. Events
under the old id keep their dots and are sent as before.
"""

import json
import logging
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, wait

from cluster import transport as cluster_transport
from cluster.core.node import NodeInfo
from replication.log import selectors
from replication.log.transport import FRONTIER_PATH
from replication.repair.eviction import close_gap
from rs3gw.common import identity, ids
from rs3gw.common.database import release_connections
from rs3gw.common.identity import Identity
from rs3gw.storage import clock_shards, commit
from rs3gw.storage.models import ClockShard

logger = logging.getLogger(__name__)
ASK_SECONDS = 2.0
ASKERS_MAX = 16


def is_behind(highest: Mapping[int, int]) -> bool:
    """Return whether a peer has more of this node's changes than this node itself."""
    own = ClockShard.objects.values_list("actor", "seq")
    return any(highest.get(actor, 0) > seq for actor, seq in own)


def has_forgotten(reported: Mapping[int, int]) -> bool:
    """Return whether one of this node's frontiers is lower than it once reported."""
    own = selectors.frontiers()
    return any(seq > own.get(actor, 0) for actor, seq in reported.items())


def is_old_copy(peers: Sequence[NodeInfo]) -> bool:
    """Ask all peers at once whether this node's data is older than what they know of it.

    Each has `ASK_SECONDS` at most; those that do not answer are left out.
    """
    if not peers:
        return False
    pool = ThreadPoolExecutor(min(ASKERS_MAX, len(peers)), thread_name_prefix="compare")
    asked = [pool.submit(_ask, peer) for peer in peers]
    done, _ = wait(asked, timeout=2 * ASK_SECONDS)
    pool.shutdown(wait=False, cancel_futures=True)
    answers = [future.result() for future in done]
    return any(is_behind(highest) or has_forgotten(reported) for highest, reported in answers)


def _ask(peer: NodeInfo) -> tuple[dict[int, int], dict[int, int]]:
    """Return a peer's frontiers, and those that this node last reported to it."""
    client = cluster_transport.client(peer)
    path = f"{FRONTIER_PATH}?highest=1&told={identity.load().actor}"
    try:
        answer = json.loads(client.request("GET", path, timeout_seconds=ASK_SECONDS).body)
        reported = answer.pop("told", {})
        return _numbers(answer), _numbers(reported)
    except (cluster_transport.PeerError, ValueError, TypeError, AttributeError) as error:
        logger.info("%s did not report its progress: %s", peer.node_id, error)
        return {}, {}
    finally:
        release_connections()


def _numbers(frontiers: Mapping[str, object]) -> dict[int, int]:
    return {int(actor): int(str(seq)) for actor, seq in frontiers.items()}


def renew_actor() -> int:
    """Write under a new writer id from now on; return it.

    The new identity is written beside the old one before the database changes, and replaces it
    afterwards. The next start completes what a crash in between has left.
    """
    node = Identity(node_id=identity.load().node_id, actor=ids.new_actor())
    identity.propose(node)
    commit.run(lambda: take_actor(node.actor))
    identity.adopt_proposed()
    logger.warning("%s uses the writer id %s from now on", node.node_id, node.actor)
    return node.actor


def take_actor(actor: int) -> None:
    """Change this node's writer id in the database, inside the caller's transaction."""
    for old_actor, seq in clock_shards.change_actor(actor):
        if seq:
            # Count its own changes as applied, or its peers would send them back.
            close_gap(old_actor, 1, seq)
