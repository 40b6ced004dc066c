"""Gives a node a new writer id after it was restored from an old copy of its data.

Otherwise it would reuse sequence numbers, and its peers would ignore those changes. It would also
lack changes that it had confirmed. So a starting node asks its peers how many of its changes they
have, and which frontiers it last reported. If it has less than that, it takes a new id. Events
under the old id keep their dots and are sent as before.

A node that cannot ask keeps its id, and skips every number that it may have used.
"""

import logging
from collections.abc import Mapping, Sequence
from typing import Any

from cluster.core.node import NodeInfo
from cluster.rpc import call_many
from replication.log.member_endpoints import FRONTIER, FrontierQuery
from replication.log.receiving.applied_events import close_gap
from replication.log.sending.event_transport import parse_frontiers
from replication.log.status import selectors
from replication.models import SkippedEvent
from replication.repair import absent_changes
from rs3gw.common import clock, identity, ids, shared_state
from rs3gw.common.identity import Identity
from rs3gw.common.prepared_query import prepared
from rs3gw.storage import clock_shards, commit
from rs3gw.storage.models import ClockShard

logger = logging.getLogger(__name__)
REQUEST_TIMEOUT_SECONDS = 2.0
# More than a shard can write. The numbers stay exact in JSON, whose limit is 2**53.
NUMBERS_PER_MS = 100
_own_numbers = prepared(ClockShard.objects.values_list("actor", "seq"))


def has_lost_own_changes(highest: Mapping[int, int]) -> bool:
    """Return whether a peer has more of this node's changes than this node itself."""
    numbers = dict(_own_numbers())
    if any(highest.get(actor, 0) > seq for actor, seq in numbers.items()):
        return True
    behind = {actor: seq for actor, seq in highest.items() if seq < numbers.get(actor, 0)}
    return bool(behind and absent_changes.last_before_skips(behind))


def last_kept_changes(writer: int, highest: Mapping[int, int]) -> dict[int, int]:
    """Return the last change before the lost ones, for each shard of which a peer has more."""
    own = selectors.frontiers()
    theirs = {actor: seq for actor, seq in highest.items() if ids.is_shard_of_actor(actor, writer)}
    beyond = {actor: own.get(actor, 0) for actor, seq in theirs.items() if seq > own.get(actor, 0)}
    return beyond | absent_changes.last_before_skips(theirs)


def skip_numbers_of_the_past() -> None:
    """Go on with sequence numbers that are derived from the clock, which no lost change can have.

    The skipped numbers are recorded as absent, so that no comparison takes them for deleted writes.
    """
    last = clock.now_ms() * NUMBERS_PER_MS

    def skip() -> None:
        for row in ClockShard.objects.select_for_update().filter(seq__lt=last).order_by("shard"):
            skipped = {"actor": row.actor, "low": row.seq + 1, "high": last}
            absent_changes.record(row.actor, row.seq + 1, last)
            SkippedEvent.objects.create(**skipped, destination="", created_at=clock.utcnow())
            ClockShard.objects.filter(shard=row.shard).update(seq=last)

    commit.run(skip)


def has_frontier_regressed(reported: Mapping[int, int]) -> bool:
    """Return whether one of this node's frontiers is lower than it once reported."""
    own = selectors.frontiers()
    return any(seq > own.get(actor, 0) for actor, seq in reported.items())


def is_local_data_rolled_back(peers: Sequence[NodeInfo]) -> bool:
    """Ask all peers at once whether this node's data is older than what they know of it.

    Each has `REQUEST_TIMEOUT_SECONDS` at most; those that do not respond are left out.
    """
    query = FrontierQuery(highest="1", told=identity.load().actor)
    replies = call_many(
        peers, FRONTIER.parsed_by(_parse_progress), query, timeout_seconds=REQUEST_TIMEOUT_SECONDS
    )
    for node_id, error in replies.errors.items():
        logger.info("%s did not report its progress: %s", node_id, error)
    answers = replies.answers.values()
    return any(
        has_lost_own_changes(highest) or has_frontier_regressed(reported)
        for highest, reported in answers
    )


def _parse_progress(answer: dict[str, Any]) -> tuple[dict[int, int], dict[int, int]]:
    """Return a peer's frontiers, and those that this node last reported to it."""
    reported = answer.pop("told", {})
    return parse_frontiers(answer), parse_frontiers(reported)


def renew_writer_id() -> int:
    """Write under a new writer id from now on; return it.

    The new identity is written beside the old one before the database changes, and replaces it
    afterwards. The next start completes what a crash in between has left.
    """
    outdated = identity.load()
    with shared_state.locked(identity.path().with_suffix(".lock")):
        identity.load.cache_clear()
        # Several messages from peers may ask for a new ID at once. Only the first one gets it.
        if identity.load() != outdated:
            return identity.load().actor
        node = Identity(node_id=outdated.node_id, actor=ids.new_actor())
        identity.record_former_actor(outdated.actor)
        identity.propose(node)
        commit.run(lambda: switch_writer_id(node.actor))
        identity.adopt_proposed()
    logger.warning("%s uses the writer id %s from now on", node.node_id, node.actor)
    return node.actor


def switch_writer_id(actor: int) -> None:
    """Change this node's writer id in the database, inside the caller's transaction."""
    for old_actor, seq in clock_shards.change_actor(actor):
        if seq:
            # Count its own changes as applied, or its peers would send them back.
            close_gap(old_actor, 1, seq)
