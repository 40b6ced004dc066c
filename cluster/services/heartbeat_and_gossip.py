"""Runs the worker's two periodic membership steps: heartbeats to all peers, and gossip with a few.

A peer is another node of the region, and a tick is one run of a step. Heartbeats feed the failure
detector. Gossip spreads the membership table, and the sections of this node's status report
(`cluster.reports`). The electorate is the set of nodes among which majorities are counted; while
nodes join or leave, both the former and the current set count.

A tick reads the table only after a commit, and writes only changes. While nothing changes, a peer
gets gossip only every `SECTION_RESEND_SECONDS`, and while only objects change, every
`PROGRESS_TICKS`. The argument `now` is in seconds of the monotonic clock.
"""

import json
import logging
import random
from collections.abc import Iterable, Mapping, Sequence

from django.conf import settings
from django.db import DatabaseError, transaction

from cluster import conf, last_members, reports, selectors
from cluster.core.gossip import GossipReply, build_follow_up, build_request, choose_peers
from cluster.core.node import NOT_ACTIVE_YET, Lifecycle, NodeInfo
from cluster.core.voting_sets import Electorate, is_change_acknowledged
from cluster.models import Node
from cluster.rpc import call_many, start_calls
from cluster.rpc.membership_endpoints import GOSSIP, HEARTBEAT, Heartbeat, HeartbeatAnswer
from cluster.selectors import Snapshot
from cluster.services import (
    disk_space,
    foreign_seeds,
    former_members,
    hooks,
    last_seen,
    leaving,
    member_failures,
    member_table,
    probing,
    reachability,
    readmission,
    secret_rotation,
    shutting_out,
)
from cluster.services.joining import (
    advance_startup,
    join,
    other_seeds,
    rejoin_if_secret_ended,
    start,
)
from cluster.services.worker_memory import WorkerMemory, worker_memory
from cluster.transport import PeerClient
from rs3gw.common import commit_detection, node_confirmation
from rs3gw.common.commit_detection import Marks

logger = logging.getLogger(__name__)
# The longest waits, in seconds, for the answers to heartbeats and to gossip.
HEARTBEAT_WAIT_SECONDS_MAX = 2.0
GOSSIP_WAIT_SECONDS_MAX = 1.0
# After how many seconds an unchanged section is sent to a peer again.
SECTION_RESEND_SECONDS = 10.0
# While only objects change, a peer gets gossip after this many ticks.
PROGRESS_TICKS = 10


def heartbeat_tick(now: float) -> None:
    """Send a heartbeat to every peer, and update liveness and membership from the answers."""
    if not conf.is_enabled():
        return
    memory, before = worker_memory(), selectors.read_fresh_snapshot()
    memory.begin_tick(now, before.rows)
    peers = before.peers
    if before.own.is_member:
        last_members.remember(peer.address for peer in peers)
    if not peers or before.own.lifecycle == Lifecycle.LEFT:
        _finish_membership_change(before, {}, [])
        return
    interval = conf.cluster_config().heartbeat_interval.total_seconds()
    replies = call_many(
        [PeerClient(peer.address) for peer in peers],
        HEARTBEAT,
        Heartbeat(incarnation=before.own.incarnation),
        timeout_seconds=min(HEARTBEAT_WAIT_SECONDS_MAX, 0.8 * interval),
    )
    member_failures.record(peers, replies.errors)
    answers = replies.answers
    if not answers:
        rejoin_if_secret_ended(replies.errors.values())
    seen = [peer for peer in peers if peer.address in answers]
    behind = [
        p.address
        for p in seen
        if not _handle_heartbeat_response(memory, p, answers[p.address], before, now)
    ]
    if behind:
        _gossip_with(memory, behind, now)
    _finish_membership_change(before, answers, seen)
    _probe_silent_peers(memory, peers, now)
    memory.store_liveness(selectors.read_fresh_snapshot().rows, now)
    reachability.store_local_reachability(selectors.peers(), replies.round_trip_seconds)


def _probe_silent_peers(memory: WorkerMemory, peers: list[NodeInfo], now: float) -> None:
    """Probe silent peers through other members before marking them as failed."""
    silent = [peer for peer in peers if memory.is_silent(peer.node_id, now)]
    if silent:
        interval = conf.cluster_config().heartbeat_interval.total_seconds()
        wait_seconds = min(HEARTBEAT_WAIT_SECONDS_MAX, 0.5 * interval)
        for node_id in probing.probe_indirectly(silent, peers, wait_seconds):
            memory.record_indirect_ack(node_id, now)


def _handle_heartbeat_response(
    memory: WorkerMemory, peer: NodeInfo, answer: HeartbeatAnswer, before: Snapshot, now: float
) -> bool:
    """Record a peer's answer to a heartbeat; return False if the two nodes need to gossip."""
    if answer["node_id"] != peer.node_id:
        logger.warning("%s answers as %s, not as %s", peer.address, answer["node_id"], peer.node_id)
        return False
    incarnation = answer.get("incarnation", 0)
    last_seen.record_contact(peer.node_id, incarnation, before.rows.get(peer.node_id))
    _record_answer(memory, peer.node_id, now)
    return bool(answer.get("agrees")) and incarnation == peer.incarnation


def _record_answer(memory: WorkerMemory, node_id: str, now: float) -> None:
    """Tell the failure detector, and code that avoids silent peers, that a peer has answered."""
    memory.observe(node_id, now)
    try:
        hooks.member_answered(node_id)
    except DatabaseError as error:
        # Heartbeats go on when the database is busy or full. The next answer repeats the call.
        logger.debug("the answer of %s was not recorded: %s", node_id, error)


def _finish_membership_change(
    before: Snapshot, answers: Mapping[str, HeartbeatAnswer], seen: Sequence[NodeInfo]
) -> None:
    """Stop counting former members, once a majority of them knows the current ones.

    If nodes are gone, those that stay must first have every write that was confirmed with them.
    """
    electorate = before.electorate
    if electorate.settled == electorate.current or electorate.unmet:
        return
    agreeing = [before.own.node_id]
    for node in seen:
        if answers[node.address].get("digest") == before.table.digest():
            agreeing.append(node.node_id)
    # A node that left on its own knows that, and confirms nothing any more.
    for row in before.rows.values():
        if row.state == Lifecycle.LEFT and before.removals.find(row.node_id, row.actor) is None:
            agreeing.append(row.node_id)
    if not is_change_acknowledged(electorate, agreeing):
        return
    is_smaller = bool(electorate.settled - electorate.current)
    if not is_smaller or hooks.may_shrink(electorate):
        _commit_electorate(electorate)


def _commit_electorate(electorate: Electorate) -> None:
    """Count majorities over the current members only, unless they have changed since."""
    with transaction.atomic():
        rows = list(Node.objects.select_for_update())
        members = {row.node_id for row in rows if row.is_member and row.state != Lifecycle.LEFT}
        if members != electorate.current:
            return
        Node.objects.filter(node_id__in=members, was_counted=False).update(was_counted=True)
        Node.objects.exclude(node_id__in=members).filter(was_counted=True).update(was_counted=False)
    selectors.invalidate_cache()


def gossip_tick(now: float, rng: random.Random) -> None:
    """Continue joining, gossip with a few peers, and update the liveness of silent ones."""
    if not conf.is_enabled():
        return
    if not node_confirmation.is_confirmed():
        readmission.request_confirmation()
        return
    memory, before = worker_memory(), selectors.read_fresh_snapshot()
    if before.own.node_id not in before.rows:
        start()
        before = selectors.read_fresh_snapshot()
    memory.begin_tick(now, before.rows)
    if before.own.lifecycle == Lifecycle.LEFT:
        if before.own_removal is not None and settings.RS3GW_REJOIN_REMOVED:
            join()
        return
    leaving.resume(memory)
    shutting_out.follow_leaves()
    secret_rotation.run_rotation_step()
    if before.own.lifecycle in NOT_ACTIVE_YET:
        advance_startup()
        before = selectors.read_fresh_snapshot()
    if before.peers and before.own.lifecycle != Lifecycle.STARTING:
        _gossip_if_needed(memory, before, _peers_of_tick(before, rng), now)
    memory.store_liveness(selectors.read_fresh_snapshot().rows, now)


def _peers_of_tick(snapshot: Snapshot, rng: random.Random) -> list[str]:
    """Return the addresses to gossip with: a few random peers, or all if a section requires it."""
    addresses = list(choose_peers(snapshot.peers, other_seeds(snapshot), rng))
    if reports.is_any_for_all(hooks.member_sections()):
        addresses += [peer.address for peer in snapshot.peers if peer.is_routable]
    return list(dict.fromkeys(addresses))


def _gossip_if_needed(
    memory: WorkerMemory, snapshot: Snapshot, addresses: Sequence[str], now: float
) -> None:
    """Gossip with the peers that may lack news, or that have missed a heartbeat."""
    disk_space.store_own_space()
    marks = commit_detection.quiet_marks()
    urgent = reports.produce_all(one for one in hooks.member_sections() if one.is_urgent())
    progress_seconds = PROGRESS_TICKS * conf.cluster_config().gossip_interval.total_seconds()
    overdue = {peer.address for peer in snapshot.peers if memory.is_overdue(peer.node_id, now)}

    def is_up_to_date(address: str) -> bool:
        agreed, agreed_urgent, agreed_at = memory.agreed.get(address, (Marks(), None, now))
        if urgent != agreed_urgent or now - agreed_at >= progress_seconds:
            agreed = Marks(agreed.everything)
        is_recent = now - agreed_at < SECTION_RESEND_SECONDS
        return agreed.is_unchanged_at(marks) and is_recent and address not in overdue

    if due := [address for address in addresses if not is_up_to_date(address)]:
        replies = _gossip_with(memory, due, now)
        for address in due:
            is_same = address in replies and replies[address].digest == snapshot.table.digest()
            memory.agreed[address] = (marks if is_same else Marks(), urgent, now)


def _gossip_with(
    memory: WorkerMemory, addresses: Iterable[str], now: float
) -> Mapping[str, GossipReply]:
    """Send each address the table's digest and the due sections; merge and return the replies."""
    snapshot = selectors.snapshot()
    sections = reports.produce_all(hooks.member_sections())
    texts = {name: json.dumps(value, sort_keys=True) for name, value in sections.items()}
    due = {address: _due_sections(memory, address, texts, now) for address in addresses}
    messages = []
    for address, names in due.items():
        news = {name: sections[name] for name in names}
        messages.append(
            (PeerClient(address), build_request(snapshot.own.node_id, snapshot.table, news))
        )
    replies = start_calls(GOSSIP, messages, timeout_seconds=_gossip_wait_seconds()).wait()
    foreign_seeds.record_refusals(replies.errors)
    for address, reply in replies.answers.items():
        for name in due[address]:
            memory.sections_sent[address, name] = (texts[name], now)
        _merge_reply(memory, address, reply, now)
    _send_missing_records(replies.answers)
    return replies.answers


def _due_sections(
    memory: WorkerMemory, address: str, texts: Mapping[str, str], now: float
) -> list[str]:
    """Return the names of the sections that have changed or are due to be repeated for a peer."""
    due = []
    for name, text in texts.items():
        sent_text, sent_at = memory.sections_sent.get((address, name), ("", 0.0))
        if sent_text != text or now - sent_at >= SECTION_RESEND_SECONDS:
            due.append(name)
    return due


def _merge_reply(memory: WorkerMemory, address: str, reply: GossipReply, now: float) -> None:
    """Merge the membership records in a peer's reply, and record that the peer has answered."""
    is_known = any(node.address == address for node in selectors.members())
    if not is_known and address in conf.cluster_config().other_seeds():
        member_table.record_seed_contact(address, reply.node_id)
    if reply.records:
        if not former_members.merge_records(reply.node_id, reply.records):
            return
        selectors.invalidate_cache()
    snapshot = selectors.snapshot()
    if reply.node_id != snapshot.own.node_id:
        last_seen.record_contact(reply.node_id, reply.incarnation, snapshot.rows.get(reply.node_id))
        _record_answer(memory, reply.node_id, now)


def _send_missing_records(replies: Mapping[str, GossipReply]) -> None:
    """Send peers the records that their response showed to be missing."""
    digest = selectors.snapshot().table.digest()
    if all(reply.digest == digest for reply in replies.values()):
        return
    snapshot = selectors.read_fresh_snapshot()
    lacking = [
        (PeerClient(address), message)
        for address, reply in replies.items()
        if (message := build_follow_up(snapshot.own.node_id, snapshot.table, reply)) is not None
    ]
    start_calls(GOSSIP, lacking, timeout_seconds=_gossip_wait_seconds()).wait()


def _gossip_wait_seconds() -> float:
    """Return the timeout of a gossip request: the interval of gossip, within fixed bounds."""
    interval = conf.cluster_config().gossip_interval.total_seconds()
    return max(0.5, min(GOSSIP_WAIT_SECONDS_MAX, interval))
