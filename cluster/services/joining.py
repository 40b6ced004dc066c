"""Starts this node, and takes it step by step to an active member."""

import logging
import threading
from collections.abc import Iterable

from django.db import connection

from cluster import conf, selectors
from cluster.core.announced_levels import describe_too_old, upgrade_advice
from cluster.core.discovery import StartupState, StartupStep, next_step
from cluster.core.membership import Status
from cluster.core.node import (
    LABEL_COUNTED,
    LABEL_REFUSES_WRITES,
    LABEL_SET,
    LABEL_STOPPING,
    SAME_DISK,
    Lifecycle,
    NodeInfo,
)
from cluster.models import LeaveState, Node
from cluster.rpc import call_many
from cluster.rpc.membership_endpoints import JOIN, MemberTable
from cluster.selectors import Snapshot
from cluster.services import (
    foreign_seeds,
    former_members,
    hooks,
    leave_progress,
    member_table,
    reachability,
    removal,
)
from cluster.services.broadcast import broadcast_record
from cluster.services.errors import ClusterConflict, require_enabled
from cluster.services.initial_copy import catch_up
from cluster.services.worker_memory import WorkerMemory, worker_memory
from cluster.transport import PeerClient, PeerError, PeerRefused
from rs3gw.common import identity

logger = logging.getLogger(__name__)
STEPS_MAX = 8


def start() -> NodeInfo:
    """Start this node after its processes have started; return it.

    It sends nothing: the ticks find the seeds and make the node active. A node without others is
    active when this returns. A node that had left joins again.
    """
    identity.ensure()
    reachability.delete_departed_views()
    row = member_table.own_row()
    if not conf.is_enabled():
        if row is None:
            member_table.create_own_row(Lifecycle.ACTIVE, is_member=True)
        else:
            member_table.update_own_state(Lifecycle.STARTING, is_member=True, reason="started")
            member_table.update_own_state(
                Lifecycle.ACTIVE, is_member=True, reason="clustering is off"
            )
        return selectors.read_fresh_snapshot().own
    if leave := leave_progress.unfinished_run():
        leave_progress.finish(
            leave, LeaveState.FAILED, error="The node was restarted in the meantime."
        )
    if removal.fence_if_removed():
        return selectors.read_fresh_snapshot().own
    if row is None:
        member_table.create_own_row(Lifecycle.STARTING, is_member=False)
    else:
        has_same_disk = row.actor == identity.load().actor
        stays = (
            selectors.node_info_from_row(row).has_all_writes
            and has_same_disk
            and row.state != Lifecycle.LEFT
        )
        labels = _own_labels(row, is_member=stays)
        member_table.update_own_state(
            Lifecycle.STARTING, is_member=stays, reason="started", labels=labels
        )
    snapshot = selectors.read_fresh_snapshot()
    for node in selectors.too_old_members():
        found, advice = describe_too_old(node.level), upgrade_advice()
        logger.warning("unless it has been upgraded too, %s %s. %s", node.node_id, found, advice)
    if not other_seeds(snapshot) and len(snapshot.members) == 1 and not snapshot.is_apart:
        member_table.update_own_state(
            Lifecycle.ACTIVE, is_member=True, reason="there are no other nodes"
        )
    return selectors.read_fresh_snapshot().own


def announce_stop() -> None:
    """Notify the other nodes that this process is about to stop, so that they avoid it."""
    row = member_table.own_row()
    if not conf.is_enabled() or row is None or row.state == Lifecycle.LEFT:
        return
    labels = _own_labels(row, is_member=row.is_member) | {LABEL_STOPPING: LABEL_SET}
    if LABEL_REFUSES_WRITES in row.metadata:
        labels[LABEL_REFUSES_WRITES] = LABEL_SET
    member_table.update_own_state(
        Lifecycle(row.state), is_member=row.is_member, reason="is stopping", labels=labels
    )
    broadcast_record()


def _own_labels(row: Node, *, is_member: bool) -> dict[str, str]:
    """Return the label that keeps a restarted or joining node counted for majorities."""
    was_counted = row.is_member or LABEL_COUNTED in row.metadata
    if not was_counted or is_member or row.state == Lifecycle.LEFT:
        return {}
    has_all = (
        selectors.node_info_from_row(row).has_all_writes
        or row.metadata.get(LABEL_COUNTED) == SAME_DISK
    )
    is_same_disk = row.actor == identity.load().actor
    return {LABEL_COUNTED: SAME_DISK if has_all and is_same_disk else LABEL_SET}


def join() -> NodeInfo:
    """Join again, also after having left; return this node. The ticks copy what the region has."""
    require_enabled()
    row = member_table.own_row()
    if row is None:
        return start()
    reason = "asked to join"
    if selectors.read_fresh_snapshot().own_removal is not None:
        removal.fence_if_removed()
        reason = member_table.REMOVED_WHILE_DOWN
        hooks.renew_writer_id()
        if identity.load().actor == row.actor:
            raise ClusterConflict("This node was removed, and could not get a new writer id.")
    labels = _own_labels(row, is_member=False)
    member_table.update_own_state(Lifecycle.STARTING, is_member=False, reason=reason, labels=labels)
    return selectors.read_fresh_snapshot().own


def advance_startup() -> None:
    """Take as many steps towards an active member as are possible now."""
    memory = worker_memory()
    if not memory.advancing.acquire(blocking=False):
        return
    try:
        for _ in range(STEPS_MAX):
            if not _run_startup_step(memory, selectors.read_fresh_snapshot()):
                return
    finally:
        memory.advancing.release()


def _run_startup_step(memory: WorkerMemory, snapshot: Snapshot) -> bool:
    """Take one step; return whether another one may follow at once."""
    own = snapshot.own
    memory.reset_if_restarted(own.lifecycle)
    step = next_step(
        StartupState(
            lifecycle=own.lifecycle,
            is_member=own.has_all_writes,
            has_seeds=bool(other_seeds(snapshot)),
            has_met_seed=memory.has_met_seed,
            has_tried=memory.has_tried,
            has_compared=memory.has_compared,
            has_copied=memory.has_copied,
            peers=snapshot.peers,
        )
    )
    if step == StartupStep.CONTACT_SEEDS:
        return _contact_seeds(memory, snapshot)
    if step == StartupStep.COMPARE:
        if hooks.is_old_copy(snapshot.peers):
            rejoin_as_new()
        memory.has_compared = True
        return True
    if step == StartupStep.JOIN:
        leave_progress.record_return()
        member_table.update_own_state(
            Lifecycle.JOINING, is_member=own.is_member, reason="found the region"
        )
        return True
    if step == StartupStep.ACTIVATE:
        member_table.update_own_state(Lifecycle.ACTIVE, is_member=True, reason="has joined")
        broadcast_record()
    if step == StartupStep.COPY:
        _start_copying(memory)
    return False


def _contact_seeds(memory: WorkerMemory, snapshot: Snapshot) -> bool:
    """Introduce this node to the seeds and known members; return whether to go on."""
    seeds = other_seeds(snapshot)
    peers = [node.address for node in snapshot.peers]
    replies = call_many(map(PeerClient, [*seeds, *peers]), JOIN, member_table.own_record())
    for failure in replies.errors.values():
        logger.info("cannot join yet: %s", failure)
    foreign_seeds.record_refusals(replies.errors)
    if not replies.answers.keys() & peers:
        rejoin_if_secret_ended(replies.errors.values())
    for address, table in replies.answers.items():
        if _merge_seed_response(address, table, is_seed=address in seeds):
            memory.has_met_seed = True
    is_first_try, memory.has_tried = not memory.has_tried, True
    return memory.has_met_seed or is_first_try


def _merge_seed_response(address: str, table: MemberTable, *, is_seed: bool) -> bool:
    """Handle the response of a seed; return whether it is another node that is in the cluster."""
    node_id, records = table
    if is_seed:
        member_table.record_seed_contact(address, node_id)
    if not former_members.merge_records(node_id, records):
        return False
    theirs = next((r for r in records if r.node_id == node_id), None)
    is_self = node_id == identity.load().node_id
    return not is_self and theirs is not None and theirs.status != Status.LEFT


def rejoin_as_new() -> None:
    """Join as with a new disk, because this node has lost its own writes.

    It gets a new writer id: peers know other changes under the numbers that it would use again. It
    copies everything, its own lost changes too, before it becomes active.
    """
    row = member_table.own_row()
    if row is None or row.state == Lifecycle.LEFT:
        return
    logger.error(
        "this node's data was restored from an old copy: it rejoins as if it had a new disk"
    )
    hooks.renew_writer_id()
    member_table.update_own_state(
        Lifecycle.STARTING,
        is_member=False,
        reason=member_table.RESTORED_FROM_OLD_COPY,
        labels={LABEL_COUNTED: LABEL_SET},
        always_in_history=True,
    )


def rejoin_if_secret_ended(errors: Iterable[PeerError]) -> None:
    """Stop serving if the members, none of which has answered, have replaced this node's secret.

    They end a secret only when all have the next one, so this node's data is from the past.
    """
    refusals = [e for e in errors if isinstance(e, PeerRefused) and e.peer_code == "SecretReplaced"]
    row = member_table.own_row() if refusals else None
    if row is None or not row.is_member:
        return
    logger.error("this node serves no clients until it has joined again: %s", refusals[0])
    member_table.update_own_state(
        Lifecycle.STARTING,
        is_member=False,
        reason="has a cluster secret that was replaced",
        labels={LABEL_COUNTED: LABEL_SET},
        always_in_history=True,
    )


def _start_copying(memory: WorkerMemory) -> None:
    """Copy in a thread: it may take long, and the ticks must go on."""
    if memory.copying is not None and memory.copying.is_alive():
        return
    memory.copying = threading.Thread(
        target=_run_initial_copy, args=(memory,), name="join", daemon=True
    )
    memory.copying.start()


def _run_initial_copy(memory: WorkerMemory) -> None:
    try:
        if catch_up(memory):
            memory.has_copied = True
            with memory.advancing:
                advance_startup()
    except PeerError as error:
        logger.warning("copying from a member was interrupted and will resume shortly: %s", error)
    except Exception:
        logger.exception("copying from a member failed and will be retried shortly")
    finally:
        connection.close()


def wait_for_copy(timeout_seconds: float) -> None:
    copying = worker_memory().copying
    if copying is not None:
        copying.join(timeout_seconds)


def other_seeds(snapshot: Snapshot) -> list[str]:
    """Return the seed addresses of other nodes that have not left."""
    gone = {row.node_id for row in snapshot.rows.values() if row.state == Lifecycle.LEFT}
    nodes = selectors.seed_nodes(snapshot.rows.values())
    return [seed for seed, node_id in nodes.items() if node_id not in {snapshot.own.node_id, *gone}]
