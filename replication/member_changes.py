"""How replication reacts when members come, go or report their progress."""

from cluster import selectors as cluster_selectors
from cluster.core.node import NodeState
from cluster.reports import Section
from cluster.services import joining
from replication.log.sending import lanes, link_breakers
from replication.log.sending.lane_routes import PUSH_HEAD_START_SECONDS
from replication.log.status import selectors
from replication.log.status.member_progress import Frontiers
from replication.regions.sending import lane_progress
from replication.repair import eviction, read_repair, writer_ids
from rs3gw.common.commit_detection import cached_while_quiet


def renew_writer_id() -> None:
    lane_progress.store_own_progress()
    writer_ids.renew_writer_id()


def on_state_changed(node_id: str, new: str) -> None:
    eviction.evict_self_if_removed(node_id)
    lanes.ensure_lanes()
    if new == NodeState.ACTIVE:
        link_breakers.on_member_recovered(node_id)
        lanes.wake_lanes(node_id)
    elif new == NodeState.FAILED:
        link_breakers.on_member_failed(node_id)


@cached_while_quiet
def _own_frontiers() -> Frontiers:
    """Return the sequence number up to which this node has applied each writer's changes."""
    return {str(actor): seq for actor, seq in selectors.frontiers().items()}


@cached_while_quiet
def _is_any_member_behind() -> bool:
    """Return whether this node's changes have waited a while for some member.

    The frontiers are then gossiped urgently, because they tell that member to ask other nodes for
    the latest state of keys.
    """
    return lanes.is_any_member_behind(PUSH_HEAD_START_SECONDS)


def _receive_frontiers(node_id: str, section: Frontiers) -> None:
    """Move the lanes to a member up to what it reports to have applied.

    If it has applied more of this node's changes than this node has, an old copy of this node's
    data was restored while no other node could be asked.
    """
    link_breakers.on_member_message(node_id)
    node = cluster_selectors.member(node_id)
    # If this disk's writer is missing, the report is about an earlier disk.
    if node is None or str(node.actor) not in section:
        return
    frontiers = {int(actor): seq for actor, seq in section.items()}
    read_repair.record_frontiers(node_id, frontiers)
    _apply_frontiers(node_id, tuple(frontiers.items()))


@cached_while_quiet
def _apply_frontiers(node_id: str, items: tuple[tuple[int, int], ...]) -> None:
    frontiers = dict(items)
    if writer_ids.has_lost_own_changes(frontiers):
        joining.rejoin_as_new()
    lanes.confirm_frontiers(node_id, frontiers)


# The section of the node's status report in which gossip carries its frontiers.
FRONTIERS_SECTION = Section(
    "frontiers",
    Frontiers,
    for_members=_own_frontiers,
    on_arrival=_receive_frontiers,
    is_urgent=_is_any_member_behind,
)
