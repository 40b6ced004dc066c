"""Sets a region's first protection goal automatically, and warns of disks without protection.

The *goal* says how many disks and nodes of a region (a cluster) may fail without a loss of objects.
Normally a person sets it. While the region has no goal, this module can set one in two ways:

- `record_for_new_drives` runs when a node starts. A new single node has nothing to lose, so it gets
  a goal at once: the one that the settings `RS3GW_INIT_PROTECTION_*` ask for, or else a default.
- `record_if_possible` serves all other nodes, and the background task `update_map` calls it
  repeatedly. It sets the goal from the settings as soon as that is safe: no other node may know of
  a goal, and the new goal must not delete copies of objects. `why_it_waits` names what is missing.

A *disk* is a storage folder of a node, and a *drive* is the hardware beneath it, so several disks
may share one drive.
"""

import logging

from django.conf import settings

from cluster import conf, last_members
from cluster import selectors as cluster
from replication.repair.anti_entropy import missing_events
from replication.repair.protection import (
    goal_advice,
    goal_changes,
    goal_status,
    protection_goal,
    region_answers,
)
from rs3gw.bodies import copy_counts
from rs3gw.bodies.core.schemes import Goal
from rs3gw.common import clock, process_state
from rs3gw.common.environment import env
from rs3gw.storage.core.disk_states import by_drive
from rs3gw.storage.disks import disk_list
from rs3gw.storage.models import Bucket

logger = logging.getLogger(__name__)
# For how many seconds one attempt waits for the other nodes' changes to arrive by themselves,
# before it asks for them.
CATCH_UP_SECONDS_MAX = 5.0
# How many different warnings `_warn_once` logs in one process.
WARNINGS_MAX = 20
# The most disk failures that a new node's default goal tolerates, as with MinIO.
DEFAULT_DISKS_MAX = 4
# The warnings that this process has logged already.
_logged_warnings: set[str] = process_state.resettable(set())
# The pairs (number of disks, number of drives) for which `_warn_of_unprotected_disks` has warned.
_warned_counts: set[tuple[int, int]] = process_state.resettable(set())


def awaited() -> Goal | None:
    """Return the goal that this node's settings ask for, if the region has no goal yet.

    The result is None if the settings ask for no goal, or if the region already has a goal.
    """
    disks, nodes = settings.RS3GW_INIT_PROTECTION_DISKS, settings.RS3GW_INIT_PROTECTION_NODES
    if not (disks or nodes) or protection_goal.current():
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
    """Set the goal from the settings if that is safe now; otherwise log why it is not set.

    Before the goal is set, this node fetches the changes that it lacks from all other nodes,
    because one of those changes may be a goal. If there is no goal to set, this function only warns
    of disks that have no protection.

    Returns:
        True if another node did not answer that fetch, so that the caller should try again soon,
        even if nothing else changes. False in all other cases, whether or not the goal was set.
    """
    goal = awaited()
    if goal is None:
        _warn_of_unprotected_disks()
        return False
    if reason := why_it_waits(goal):
        _warn_once(f"the protection of RS3GW_INIT_PROTECTION_* is not set yet. {reason}")
        return False
    nodes_without_answer = missing_events.catch_up_with_members(CATCH_UP_SECONDS_MAX, clock.sleep)
    if nodes_without_answer:
        return True
    # Check again, because the changes that were just fetched may have brought a goal.
    if awaited():
        # This marks the goal as coming from the settings, so that an existing goal wins if it
        # reaches this node only later.
        protection_goal.store_from_settings(goal)
        may_fail = region_answers.expected_text()  # Such as "2 disks may fail".
        logger.info("the settings have set the protection. Once objects have it, %s", may_fail)
    return False


def record_for_new_drives(disks: int | None = None) -> Goal | None:
    """Set the goal of a new single node at once, and return the goal; None if none was set.

    The first of these that applies decides how many disks may fail:

    1. The settings `RS3GW_INIT_PROTECTION_*`.
    2. The argument `disks`, unless it is None.
    3. Half the number of drives, up to `DEFAULT_DISKS_MAX`. For example, 6 drives give 3.

    No goal is set if that number is 0, or if the drives cannot meet the goal. Nor is a goal set if
    the node is not new and single: if it already has a goal, buckets or other nodes.
    """
    has_other_nodes = _is_still_joining() or cluster.registered_peers()
    if protection_goal.current() or has_other_nodes or Bucket.objects.exists():
        return None
    goal = awaited()
    # `awaited` treats RS3GW_INIT_PROTECTION_DISKS=0 like an unset variable. But an explicit 0
    # switches the default goal off, so the default applies only if the variable is really unset.
    if goal is None and not env.is_set("RS3GW_INIT_PROTECTION_DISKS"):
        working_disks = [disk for disk in disk_list.all_disks() if disk.is_working]
        drive_count = len(by_drive(working_disks))
        copies_only = settings.RS3GW_INIT_PROTECTION_COPIES_ONLY
        default_disk_failures = min(drive_count // 2, DEFAULT_DISKS_MAX)
        goal = Goal(
            disks=default_disk_failures if disks is None else disks, copies_only=copies_only
        )
    if goal is None or not goal.disks or goal_changes.preview(goal).obstacle:
        return None
    protection_goal.store_from_settings(goal)
    return goal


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


def _warn_of_unprotected_disks() -> None:
    """Log a warning if this node has several disks, but keeps each object on only one disk.

    There is no warning if other nodes keep further copies. The warning is repeated only when the
    number of disks or drives changes.
    """
    disk_count = own_disk_count()
    if disk_count < 2 or protection_goal.current() or _is_still_joining():
        return
    # The factor is the number of nodes that keep each object, where 0 means all nodes.
    if cluster.registered_peers() and settings.RS3GW_REPLICATION_FACTOR != 1:
        return
    drive_count = len(by_drive(disk_list.all_disks()))
    if (disk_count, drive_count) in _warned_counts:
        return
    _warned_counts.add((disk_count, drive_count))
    advice = goal_advice.for_unprotected_disks()
    logger.warning(
        "the %d disks of this node have no protection: a disk that dies takes its objects with "
        "it. %s",
        disk_count,
        advice.obstacle or f"Run `{advice.command}`.",
    )


def _warn_once(text: str) -> None:
    """Log a warning, unless this process has logged the same text or too many others."""
    # The limit is needed because a warning that mentions sizes has a new text after each write.
    if text not in _logged_warnings and len(_logged_warnings) < WARNINGS_MAX:
        _logged_warnings.add(text)
        logger.warning("%s", text)
