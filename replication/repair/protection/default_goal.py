"""The protection that a region gets if nobody chooses one: it survives one dead drive.

Where other nodes keep a copy of each object, the replication factor gives that already. So the
default is only needed while the region keeps one copy, and a node has several drives.
`first_goal` stores it.
"""

from dataclasses import replace

from django.conf import settings
from django.db import connection

from cluster import selectors as cluster
from replication.models import CopyJob, CopyKind
from replication.repair.placement import plan_room, scheme_changes
from replication.repair.protection import goal_status, protection_goal
from rs3gw.bodies import body_holders
from rs3gw.bodies.core.schemes import Goal
from rs3gw.common.environment import env
from rs3gw.common.releases import Level
from rs3gw.storage.disks import disk_reserve


def is_declined_by_settings() -> bool:
    """Return whether this node's settings say that no disk needs to be survived."""
    return env.is_set("RS3GW_INIT_PROTECTION_DISKS") and not settings.RS3GW_INIT_PROTECTION_DISKS


def needed() -> Goal | None:
    """Return the default goal; None if the region does not need it, or somebody has chosen."""
    if protection_goal.current() or is_declined_by_settings():
        return None
    plan = goal_status.current_plan()
    has_several_drives = any(len(machine.disks) > 1 for machine in plan.machines)
    if plan.copies > 1 or not has_several_drives or protection_goal.is_default_declined():
        return None
    return with_disks(1)


def after_growth() -> Goal | None:
    """Return the default with whole copies, once the region keeps copies on several nodes.

    The region then stores objects as if it had begun with those nodes. None if nothing changes.
    """
    goal = protection_goal.current()
    if goal is None or goal.copies_only or protection_goal.is_chosen():
        return None
    return replace(goal, copies_only=True) if goal_status.current_plan().node_copies > 1 else None


def with_disks(disks: int) -> Goal:
    """Return the goal that lets so many disks fail, in the form that the settings ask for."""
    nodes = 0 if settings.RS3GW_INIT_PROTECTION_NODES == 0 else None
    return Goal(disks=disks, nodes=nodes, copies_only=settings.RS3GW_INIT_PROTECTION_COPIES_ONLY)


def why_not_unasked(goal: Goal) -> str:
    """Return why a goal is not set by default now, though a person could set it; "" if it is."""
    if old := cluster.nodes_below(Level.V0_7_0):
        return f"Upgrade {', '.join(old)} first."
    # The room that their objects will take is not counted yet.
    takeovers = CopyJob.objects.filter(kind=CopyKind.IMPORT, region="")
    if settings.RS3GW_MINIO_DRIVES and any(job.is_open for job in takeovers):
        return "The objects from MinIO are still being copied."
    return plan_room.lack_of_room(
        scheme_changes.for_goal(goal),
        before=body_holders.current_inputs(),
        index_bytes=disk_reserve.index_bytes() if connection.vendor == "sqlite" else 0,
    )
