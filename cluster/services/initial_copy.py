"""Copies the members' data into a joining node.

One member may lack writes that the others confirmed. So the node copies from several, until it
cannot lack a confirmed write. Meanwhile it shows which nodes it waits for. Nodes that
would only wait for each other take what the others have, and go on.
"""

import logging
from collections.abc import Collection, Mapping

from django.conf import settings

from cluster import selectors
from cluster.core.copy_sources import PendingSources, pending_sources
from cluster.core.discovery import copy_sources, waiting_sources
from cluster.core.node import LABEL_AWAITS, LABEL_COUNTED, LABEL_SET, SAME_DISK, Lifecycle, NodeInfo
from cluster.core.voting_sets import joining_ids_from_header, member_sets_from_header
from cluster.rpc.membership_endpoints import HEARTBEAT, Heartbeat
from cluster.selectors import Snapshot
from cluster.services import broadcast, hooks, member_table
from cluster.services.worker_memory import WorkerMemory
from cluster.transport import PeerError
from rs3gw.common import clock

logger = logging.getLogger(__name__)
HEARTBEAT_TIMEOUT_SECONDS = 3.0


def catch_up(memory: WorkerMemory, before: Collection[frozenset[str]] = ()) -> bool:
    """Copy from members until no confirmed write can be missing; return whether that is so.

    `before` are members over which majorities were counted before this node was one of them. Raises
    `PeerError` if a member stops responding; the next call continues with another one.
    """
    # Members that know this node's current state no longer count confirmations by its old disk, and
    # wait for the members that it counts. So a copy made after this announcement is complete.
    broadcast.broadcast_record()
    snapshot = selectors.read_fresh_snapshot()
    own, headers = snapshot.own, _fetch_peer_electorates(snapshot)
    member_sets = _quorum_member_sets(snapshot, headers).union(before)
    if own.is_member:
        # This node has just begun to count. Other nodes have the writes confirmed before.
        member_sets = {members for members in member_sets if own.node_id not in members}
    own_disk = {own.node_id} if own.metadata.get(LABEL_COUNTED) == SAME_DISK else set[str]()

    def pending() -> PendingSources | None:
        return pending_sources(own.node_id, member_sets, own_disk.union(memory.copied))

    for source in _copy_sources(memory, snapshot, headers):
        # With its old disk it asks all: one may have evicted it over changes that the others lack.
        if own_disk or not memory.copied or pending() is not None:
            _copy_from_member(memory, source)
    for source in waiting_sources(snapshot.peers, pending()) if memory.copied else ():
        logger.warning("%s waits too, so this node takes what it has and goes on", source.node_id)
        _copy_from_member(memory, source)
    missing = pending()
    if missing is not None:
        _publish_pending_sources(own, missing)
    if missing is not None or not memory.copied:
        return False
    if own.metadata.get(LABEL_COUNTED) == LABEL_SET and _may_old_disk_acks_count(
        memory, member_sets
    ):
        return False
    if not own.is_counted:
        # While it copied, writes were confirmed without it; from now on it is asked too.
        _join_electorate(memory, member_sets)
        return catch_up(memory, member_sets)
    _review_old_data(memory)
    return True


def _review_old_data(memory: WorkerMemory) -> None:
    assert memory.source is not None
    try:
        hooks.review_old_data(memory.source)
    except PeerError:
        if all(node.node_id != memory.source.node_id for node in selectors.routable()):
            # Only the member that was copied first can answer, so begin again with another one.
            memory.source, memory.copied = None, set()
        raise


def _may_old_disk_acks_count(memory: WorkerMemory, member_sets: Collection[frozenset[str]]) -> bool:
    """Return whether a write may still count confirmations of this node's old disk.

    Members that confirm it now report this node as joining, so its old confirmation does not count;
    they do so for as long as a write waits. With three members, two confirmations end the wait at
    once.
    """
    waited_seconds = clock.monotonic() - memory.began_at
    is_large = any(len(members) > 3 for members in member_sets)
    return is_large and waited_seconds < settings.RS3GW_WRITE_TIMEOUT_SECONDS


def _join_electorate(memory: WorkerMemory, member_sets: Collection[frozenset[str]]) -> None:
    """Count for majorities from now on, and copy once more what the members have."""
    memory.copied = set()
    missing = pending_sources(member_table.own_record().node_id, member_sets, ())
    labels = {LABEL_AWAITS: "" if missing is None else missing.to_label()}
    reason = "now counts towards a majority"
    member_table.update_own_state(Lifecycle.JOINING, is_member=True, reason=reason, labels=labels)


def _fetch_peer_electorates(snapshot: Snapshot) -> dict[str, str]:
    """Return which members each peer counts, by node id, of peers that know this node's state."""
    question = Heartbeat(incarnation=snapshot.own.incarnation)
    answers = broadcast.call_nodes(snapshot.peers, HEARTBEAT, question, HEARTBEAT_TIMEOUT_SECONDS)
    headers = {}
    for node_id, answer in answers.items():
        if answer.get("agrees") and answer["node_id"] == node_id:
            members = answer.get("members", "")
            if node_id not in joining_ids_from_header(members):
                headers[node_id] = members
    return headers


def _quorum_member_sets(snapshot: Snapshot, headers: Mapping[str, str]) -> set[frozenset[str]]:
    """Return the sets of members over which this node and the others count majorities."""
    counted = frozenset(node.node_id for node in snapshot.members if node.is_counted)
    sets = {counted, snapshot.electorate.settled}
    for members in headers.values():
        sets.update(member_sets_from_header(members))
    return sets - {frozenset()}


def _copy_sources(
    memory: WorkerMemory, snapshot: Snapshot, headers: Mapping[str, str]
) -> list[NodeInfo]:
    """Return the members to copy from, starting with another one after each failure."""
    sources = [
        node
        for node in copy_sources(snapshot.peers)
        if node.node_id in headers and node.node_id not in memory.copied
    ]
    first = memory.copy_failures % max(1, len(sources))
    return sources[first:] + sources[:first]


def _copy_from_member(memory: WorkerMemory, source: NodeInfo) -> None:
    """Copy everything from the first member; from further ones, what this node still lacks."""
    memory.copy_failures += 1
    if memory.source is None:
        hooks.copy_from(source)
    else:
        hooks.catch_up_from(source)
    memory.copy_failures -= 1
    memory.source = memory.source or source
    memory.copied.add(source.node_id)


def _publish_pending_sources(own: NodeInfo, missing: PendingSources) -> None:
    """Publish which nodes this one waits for."""
    row, label = member_table.own_row(), missing.to_label()
    if row is None or row.state != Lifecycle.JOINING or row.metadata.get(LABEL_AWAITS) == label:
        return
    logger.warning("this node is not a member yet. %s", missing.to_sentence())
    labels = member_table.retained_labels(row, Lifecycle.JOINING, is_member=own.is_member)
    member_table.update_own_state(
        Lifecycle.JOINING,
        is_member=own.is_member,
        reason=f"waits for {', '.join(missing.nodes)}",
        labels={**labels, LABEL_AWAITS: label},
        always_in_history=True,
    )
