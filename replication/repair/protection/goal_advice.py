"""Tells an operator which command to run so that a dead disk no longer loses objects.

The admin's checklist shows this advice while objects have only one copy.
The remedy is a *protection goal*, the setting that says how many disks of the region (the cluster)
may fail without a loss. Each goal is tried in a preview first, so the advice never names a goal
that would be refused.

A *disk* is a folder in which a node stores objects, and a *drive* is the physical device beneath
it. Disks on one drive fail together, so a second disk on the same drive gives no protection.
"""

from typing import NamedTuple

from replication.repair.core import drive_sharing, drive_words
from replication.repair.protection import goal_changes, goal_status, member_drives, region_answers
from rs3gw.storage.disks import disk_list

# The command that is advised if the region has too few separate drives.
ADD_DISK = "rs3gw disks add PATH"
# From this many disks on, the advice is to survive two failed disks, and not just one.
DISKS_FOR_TWO_FAILURES = 4


class Advice(NamedTuple):
    """Advice on setting a protection goal.

    Attributes:
        obstacle: Why no goal can be set now, as sentences; "" if a goal can be set.
        command: The command to run next; "" if no command helps.
    """

    obstacle: str
    command: str


def for_unprotected_disks() -> Advice:
    """Return the next step towards surviving failed disks.

    There are three possible results:

    - The command that sets a goal of two failed disks, or else of one, and no obstacle.
    - `ADD_DISK` and an obstacle, if the region has too few separate drives for any goal.
    - Only an obstacle, if the goal would be refused for another reason.
    """
    # A plan is the layout of the objects' copies on disks, and its `machines` are the nodes. A node
    # that lists no disks counts as one disk.
    disk_count = sum(len(machine.disks) or 1 for machine in goal_status.current_plan().machines)
    # `goal_for` builds a goal that lets this many disks fail. It does not set the goal.
    weakest_plan = goal_status.plan_for(goal_changes.goal_for(disks=1))
    # The margin's `disks` is how many disks could really fail under that plan. It can be 0 despite
    # the goal, for example if all disks are on one drive.
    if disk_count < 2 or not region_answers.expected_margin(weakest_plan).disks:
        # Even the weakest goal would not help.
        sentences = [*_describe_shared_hardware(), "Add a working disk on another drive first."]
        return Advice(obstacle=" ".join(sentences), command=ADD_DISK)
    obstacle = ""
    failures_to_try = (2, 1) if disk_count >= DISKS_FOR_TWO_FAILURES else (1,)
    for disk_failures in failures_to_try:
        goal = goal_changes.goal_for(disks=disk_failures)
        obstacle = goal_changes.preview(goal).obstacle
        if not obstacle:
            return Advice(obstacle="", command=f"rs3gw protection set --disks {disk_failures}")
    # This is the obstacle of the weakest goal, which was tried last.
    return Advice(obstacle=obstacle, command="")


def _describe_shared_hardware() -> list[str]:
    """Return a sentence for each group of this node's disks, or of nodes, that fails together."""
    about_own_disks = list(drive_words.shared(disk_list.all_disks()))
    about_nodes = list(drive_sharing.remarks(member_drives.current()))
    return about_own_disks + about_nodes
