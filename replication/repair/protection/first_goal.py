"""Gives a region its protection goal until a person sets one.

The goal comes from the settings `RS3GW_INIT_PROTECTION_*`, or else from `default_goal`. A new
single node gets it when it starts. Any other region gets it in the background, once that is safe.
"""

import logging
from collections.abc import Callable

from django.conf import settings

from cluster import conf, last_members
from cluster import selectors as cluster
from replication.repair.anti_entropy import missing_events
from replication.repair.placement import map_versions
from replication.repair.protection import (
    default_goal,
    goal_changes,
    goal_status,
    protection_goal,
    region_answers,
)
from rs3gw.bodies import copy_counts
from rs3gw.bodies.core.schemes import Goal
from rs3gw.common import clock, node_confirmation, process_state
from rs3gw.storage.core.disk_states import by_drive
from rs3gw.storage.disks import disk_list
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import total_usage

logger = logging.getLogger(__name__)
# For how many seconds one attempt waits for the other nodes' changes to arrive by themselves,
# before it asks for them.
CATCH_UP_SECONDS_MAX = 5.0
# How many different warnings `_warn_once` logs in one process.
WARNINGS_MAX = 20
# The most disks that MinIO lets fail by default.
MINIO_DISKS_MAX = 4
# The warnings that this process has logged already.
_logged_warnings: set[str] = process_state.resettable(set())


def awaited() -> Goal | None:
    """Return the goal that this node's settings ask for, unless the region has a chosen one."""
    disks, nodes = settings.RS3GW_INIT_PROTECTION_DISKS, settings.RS3GW_INIT_PROTECTION_NODES
    if not (disks or nodes) or protection_goal.is_chosen():
        return None
    # With `copies_only`, objects are stored as whole copies, never as erasure-coded pieces.
    copies_only = settings.RS3GW_INIT_PROTECTION_COPIES_ONLY
    # If only a number of nodes is set, the same number of disks may fail. If `nodes` is None
    # (unset), the replication factor decides how many nodes may fail.
    return Goal(disks=disks or nodes or 0, nodes=nodes, copies_only=copies_only)


def why_it_waits(goal: Goal) -> str:
    """Return why the goal from the settings cannot be set yet, as a sentence; "" if it can."""
    if _is_still_joining():
        return "This node has not joined the other nodes yet."
    return _why_unsafe(goal)


def why_default_waits() -> str:
    """Return what the region lacks for the default goal; "" if nothing, or if it needs none."""
    goal = _due_default()
    return _why_not_by_default(goal) if goal else ""


def is_default_about_to_be_set() -> bool:
    """Return whether the default protection is due and possible, but not stored yet."""
    goal = _due_default()
    return goal is not None and not _why_not_by_default(goal)


def _why_not_by_default(goal: Goal) -> str:
    return _why_unsafe(goal) or default_goal.why_not_unasked(goal)


def _due_default() -> Goal | None:
    goal = default_goal.needed()
    # A node that stores objects while its seeds stay away is a single node for now.
    if goal and _is_still_joining() and (cluster.is_copying() or not total_usage()[0]):
        return None
    return goal


def _why_unsafe(goal: Goal) -> str:
    """Return why a goal cannot be set without a person now; "" if it can."""
    if absent_nodes := [node.node_id for node in cluster.absent_peers()]:
        return f"Start {', '.join(absent_nodes)}, which may know of another protection."
    # The check for pieces below needs to know the stored files of all nodes. `incomplete` names
    # the nodes whose lists of files this node has not fully read yet.
    uncounted_nodes = copy_counts.coverage().incomplete
    if uncounted_nodes:
        return "The files on the disks are not counted yet."
    # The preview tells what setting the goal would do, without changing anything. A region
    # without a goal keeps copies too, and `is_lowering` says that the goal would keep fewer.
    preview = goal_changes.preview(goal)
    has_objects = preview.before.used_bytes > 0
    lowers_protection_of_objects = preview.is_lowering and has_objects
    # Erasure-coded pieces exist without a goal if the database was restored from a backup that
    # was made before a goal was set.
    if goal_status.has_pieces_without_goal() or lowers_protection_of_objects:
        return "It may delete copies or pieces, so a person must set it."
    # The obstacle says why the region would refuse this goal; it is "" if there is none.
    return preview.obstacle


def record_if_possible() -> bool:
    """Set the goal from the settings, or else the default, if that is safe; otherwise log why not.

    Returns:
        Whether another node did not answer, so that the caller should try again soon.
    """
    _record_refusal_of_default()
    if goal := awaited():
        if not (reason := why_it_waits(goal)):
            return _record(goal, awaited, protection_goal.store_from_settings)
        _warn_once(f"the protection of RS3GW_INIT_PROTECTION_* is not set yet. {reason}")
    if goal := _due_default():
        if not (reason := why_default_waits()):
            return _record(goal, _due_default, protection_goal.store_default)
        _warn_once(f"the disks are not protected yet. {reason}")
    elif (goal := default_goal.after_growth()) and not _why_not_by_default(goal):
        return _record(goal, default_goal.after_growth, protection_goal.store_default)
    return False


def _record(goal: Goal, wanted: Callable[[], Goal | None], store: Callable[[Goal], None]) -> bool:
    """Fetch all members' changes, and store the goal unless they have brought another one."""
    if missing_events.catch_up_with_members(CATCH_UP_SECONDS_MAX, clock.sleep):
        return True
    if wanted() == goal:
        store(goal)
        logger.info(
            "the protection is set. Once objects have it, %s", region_answers.expected_text()
        )
    return False


def _record_refusal_of_default() -> None:
    """Let a refusal in this node's settings hold for the region, and outlast those settings."""
    if (
        default_goal.is_declined_by_settings()
        and not (protection_goal.current() or protection_goal.is_default_declined())
        and not (_is_still_joining() or map_versions.why_not_changeable())
    ):
        protection_goal.decline_default()


def record_for_new_node(disks: int | None = None) -> Goal | None:
    """Set the goal of a new single node before its first write; return None if none was set.

    The first goal that the drives can meet is taken: that of the settings, that of `disks`, or the
    default. A node that has a goal, buckets or other nodes is not new and single.
    """
    is_single = not (_is_still_joining() or cluster.registered_peers())
    if protection_goal.current() or not is_single or not node_confirmation.is_confirmed():
        return None
    default = default_goal.needed()
    options = (
        (awaited(), protection_goal.store_from_settings),
        (
            default_goal.with_disks(disks) if default and disks else None,
            protection_goal.store_from_settings,
        ),
        (default if disks is None else None, protection_goal.store_default),
    )
    for goal, store in options:
        if goal and not Bucket.objects.exists() and not goal_changes.preview(goal).obstacle:
            store(goal)
            return goal
    return None


def disks_as_in_minio() -> int:
    """Return how many of this node's drives MinIO would let fail: half of them, up to a limit."""
    working = [disk for disk in disk_list.all_disks() if disk.is_working]
    return min(len(by_drive(working)) // 2, MINIO_DISKS_MAX)


def own_disk_count() -> int:
    """Return the number of this node's disks, not counting replaced or removed disks."""
    # A disk that was replaced or removed stays in the list, with an empty path.
    return sum(bool(disk.path) for disk in disk_list.all_disks())


def _is_still_joining() -> bool:
    """Return whether this node has yet to join its region, or to copy the region's database."""
    # Seeds are the addresses through which a node joins: from its settings, or from its last run.
    has_seeds = conf.is_enabled() and bool(
        conf.cluster_config().other_seeds() or last_members.addresses()
    )
    return cluster.is_copying() or (has_seeds and not cluster.registered_peers())


def _warn_once(text: str) -> None:
    """Log a warning, unless this process has logged the same text or too many others."""
    # The limit is needed because a warning that mentions sizes has a new text after each write.
    if text not in _logged_warnings and len(_logged_warnings) < WARNINGS_MAX:
        _logged_warnings.add(text)
        logger.warning("%s", text)
