"""Gives a region without a protection the one of the settings, and logs if disks have none."""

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
CATCH_UP_SECONDS_MAX = 5.0
WARNINGS_MAX = 20
DEFAULT_DISKS_MAX = 4
_warnings: set[str] = process_state.resettable(set())
# The numbers of folders and of drives for which the lack of a protection was logged.
_logged_disks: set[tuple[int, int]] = process_state.resettable(set())


def awaited() -> Goal | None:
    """Return the goal of this node's settings, while the region has recorded none."""
    disks, nodes = settings.RS3GW_INIT_PROTECTION_DISKS, settings.RS3GW_INIT_PROTECTION_NODES
    if not (disks or nodes) or protection_goal.current():
        return None
    copies_only = settings.RS3GW_INIT_PROTECTION_COPIES_ONLY
    return Goal(disks=disks or nodes or 0, nodes=nodes, copies_only=copies_only)


def why_it_waits(goal: Goal) -> str:
    """Return "" if the goal of the settings can be recorded now."""
    if _awaits_other_nodes():
        return "This node has not joined the other nodes yet."
    if absent := [node.node_id for node in cluster.absent_peers()]:
        return f"Start {', '.join(absent)}, which may know of another protection."
    if copy_counts.coverage().incomplete:
        return "The files on the disks are not counted yet."
    found = goal_changes.preview(goal)
    if goal_status.has_pieces_without_goal() or (found.is_lowering and found.before.used_bytes):
        return "It may delete copies or pieces, so a person must set it."
    return found.obstacle


def record_if_possible() -> bool:
    """Return whether to try again although nothing changes on this node."""
    if (goal := awaited()) is None:
        _warn_of_unprotected_disks()
    elif reason := why_it_waits(goal):
        _warn_once(f"the protection of RS3GW_INIT_PROTECTION_* is not set yet. {reason}")
    elif missing_events.catch_up_with_members(CATCH_UP_SECONDS_MAX, clock.sleep):
        return True
    elif awaited():
        protection_goal.store_from_settings(goal)
        expected = region_answers.expected_text()
        logger.info("the settings have set the protection. Once objects have it, %s", expected)
    return False


def record_for_new_drives(disks: int | None = None) -> Goal | None:
    """Protect a lone node without buckets at once.

    Its settings say how many disks may fail; or else `disks`, or else MinIO's default.
    """
    has_others = _awaits_other_nodes() or cluster.registered_peers()
    if protection_goal.current() or has_others or Bucket.objects.exists():
        return None
    goal = awaited()
    if not env.is_set("RS3GW_INIT_PROTECTION_DISKS") and goal is None:
        drives = len(by_drive([disk for disk in disk_list.all_disks() if disk.is_working]))
        copies_only = settings.RS3GW_INIT_PROTECTION_COPIES_ONLY
        usual = min(drives // 2, DEFAULT_DISKS_MAX)
        goal = Goal(disks=usual if disks is None else disks, copies_only=copies_only)
    if goal is None or not goal.disks or goal_changes.preview(goal).obstacle:
        return None
    protection_goal.store_from_settings(goal)
    return goal


def own_disk_count() -> int:
    return sum(bool(disk.path) for disk in disk_list.all_disks())


def _awaits_other_nodes() -> bool:
    has_seeds = conf.is_enabled() and bool(
        conf.cluster_config().other_seeds() or last_members.addresses()
    )
    return cluster.is_copying() or (has_seeds and not cluster.registered_peers())


def _warn_of_unprotected_disks() -> None:
    if (count := own_disk_count()) < 2 or protection_goal.current() or _awaits_other_nodes():
        return
    if cluster.registered_peers() and settings.RS3GW_REPLICATION_FACTOR != 1:
        return
    if (disks := (count, len(by_drive(disk_list.all_disks())))) in _logged_disks:
        return
    _logged_disks.add(disks)
    advice = goal_advice.for_unprotected_disks()
    logger.warning(
        "the %d disks of this node have no protection: a disk that dies takes its objects with "
        "it. %s",
        count,
        advice.obstacle or f"Run `{advice.command}`.",
    )


def _warn_once(text: str) -> None:
    # A reason that names sizes changes with each write.
    if text not in _warnings and len(_warnings) < WARNINGS_MAX:
        _warnings.add(text)
        logger.warning("%s", text)
