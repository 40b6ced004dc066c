"""Collects the data for the admin's drawing of the region's nodes and their disks.

The drawing also shows, as an example, how one large object could lie on the disks: as whole copies,
or as the data and parity pieces of an erasure code. Each node is asked for the paths and drives of
its disks. A node that does not answer is drawn from the sizes that it has announced by gossip.

A `Disk` of a node is a folder for objects, and a drive is the hardware beneath it. The drawing
shows all folders that share a drive as one disk.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import zip_longest
from typing import TypedDict

from cluster import selectors as cluster
from cluster.peer.serving import Caller, serve
from cluster.rpc import EMPTY, Endpoint, call_many, json_of
from replication.repair.core.disk_advice import DiskProblem
from replication.repair.core.goal_costs import large_form
from replication.repair.healing import disk_reports
from rs3gw.bodies import body_holders, body_requests
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.storage.core.disk_states import Disk, DiskUse, by_drive, space_of
from rs3gw.storage.disks import disk_list


class NamedDisk(TypedDict):
    """A node's description of one disk. Folders that share a drive are described as one disk.

    Attributes:
        paths: The paths of these folders, separated by commas.
        drive: The device names, models and serial numbers of the drives, in words.
    """

    size_bytes: int
    is_working: bool
    paths: str
    drive: str


#: Answers the `paths`, `drive` and size of each of this node's disks, and whether it works.
NAMED_DISKS = Endpoint(
    "GET",
    "/_cluster/protection/disks",
    request=EMPTY,
    answer=json_of(list[NamedDisk]),
    timeout_seconds=1.0,
)


@dataclass(slots=True)
class DrawnDisk:
    """One disk in the drawing.

    Attributes:
        size_bytes: The disk's size; 0 if it is unknown, as for an S3 endpoint.
        holds: What the disk has of the example object: "copy", "data", "parity", or "" for nothing.
    """

    size_bytes: int
    is_working: bool
    paths: str = ""
    drive: str = ""
    holds: str = ""


@dataclass(frozen=True, slots=True)
class DrawnNode:
    """One node in the drawing, with its disks."""

    node_id: str
    zone: str
    is_up: bool
    takes_objects: bool
    disks: list[DrawnDisk]


def draw(plan: PiecePlan) -> list[DrawnNode]:
    """Return all nodes with their disks, and with the files of an example object dealt to them.

    Args:
        plan: How the region stores objects: as how many copies, or with which erasure code.
    """
    up_ids = {node.node_id for node in (cluster.self_info(), *cluster.routable())}
    disks_by_node = _ask_nodes_for_disks()
    problems_by_node = disk_reports.problems_by_node()
    nodes = []
    # These are the members as the placement of objects sees them, including those that are down.
    for node in body_holders.current_inputs().nodes:
        node_id, announced_sizes = node.node_id, node.disks
        disks = disks_by_node.get(node_id)
        # A node that keeps its objects at an S3 endpoint announces no sizes. Its local folders do
        # not hold the objects, so it is drawn with one disk of unknown size, whatever it answers.
        if not disks or not announced_sizes:
            disks = _from_gossip(announced_sizes, problems_by_node.get(node_id, ()))
        nodes.append(
            DrawnNode(
                node_id=node_id,
                zone=node.zone,
                is_up=node_id in up_ids,
                # `working_disks` has a count of disks for each node that takes objects.
                takes_objects=node_id in plan.working_disks,
                disks=disks,
            )
        )
    _deal_example_files(plan, nodes)
    return nodes


def _deal_example_files(plan: PiecePlan, nodes: Sequence[DrawnNode]) -> None:
    """Set `holds` on the disks that get a file of the example object.

    The nodes get the files in turn: first each node's first disk, then each node's second disk, and
    so on. The example does not follow the placement of real objects, and may use a failed disk.
    """
    # A large object has `form.pieces` files, of which any `form.k` restore it. With k = 1, the
    # files are whole copies, which is so exactly if the plan has no `scheme`. One node gets at most
    # `form.per_node` of them.
    form = large_form(plan)
    is_erasure_coded = bool(plan.scheme)
    coded_files = ["data"] * form.k + ["parity"] * form.parity
    files = coded_files if is_erasure_coded else ["copy"] * form.pieces
    # A disk of unknown size, such as an S3 endpoint, gets only whole copies.
    disks_of_nodes = (
        [disk for disk in node.disks if disk.size_bytes or form.k == 1][: form.per_node]
        for node in nodes
        if node.takes_objects
    )
    in_turns = (disk for turn in zip_longest(*disks_of_nodes) for disk in turn if disk is not None)
    for disk, file in zip(in_turns, files, strict=False):
        disk.holds = file


def _ask_nodes_for_disks() -> dict[str, list[DrawnDisk]]:
    """Ask all reachable nodes for their disks, and return the answers together with this node's."""
    peers = body_requests.reachable_peers()
    answers = dict(call_many(peers, NAMED_DISKS, None).answers)
    answers[cluster.self_info().node_id] = _describe_own_disks()
    return {
        node_id: [
            DrawnDisk(disk["size_bytes"], disk["is_working"], disk["paths"], disk["drive"])
            for disk in disks
        ]
        for node_id, disks in answers.items()
    }


def _from_gossip(sizes: Sequence[int], problems: Sequence[DiskProblem]) -> list[DrawnDisk]:
    """Return the disks of a node that has not answered, from what it has announced by gossip.

    Args:
        sizes: The size of each disk, negative for a failed disk.
        problems: The node's reported problems, which give the paths of the failed disks only.
    """
    # A node that has announced no disks is drawn with one disk of unknown size.
    working_sizes = [size for size in sizes if size >= 0] if sizes else [0]
    working = [DrawnDisk(size, is_working=True) for size in working_sizes]
    failed_sizes = [-size for size in sizes if size < 0]
    # Nothing says which size belongs to which failed disk, so a size is shown only if all agree.
    size_bytes = failed_sizes[0] if len(set(failed_sizes)) == 1 else 0
    # A problem's `kind` is normally the disk's state. For a disk that the operator has given up, it
    # is `DiskUse.REPLACED` instead, and such a disk is not drawn.
    failed = [
        DrawnDisk(
            size_bytes, is_working=False, paths=problem["path"], drive=problem.get("drive", "")
        )
        for problem in problems
        if problem["has_failed"] and problem["kind"] != DiskUse.REPLACED
    ]
    return working + failed


@serve(NAMED_DISKS)
def handle_disks_request(_: Caller, __: None) -> list[NamedDisk]:
    """Answer another node's request for a description of this node's disks."""
    return _describe_own_disks()


def _describe_own_disks() -> list[NamedDisk]:
    """Describe this node's disks that are in use, sorted by their paths."""
    in_use = [disk for disk in disk_list.all_disks() if disk.use == DiskUse.IN_USE]
    # Sorting by path draws a new disk at the place of the one that it replaces. The length comes
    # first so that /mnt/10 follows /mnt/9.
    in_use.sort(key=lambda disk: (len(disk.path), disk.path))
    return [_describe(group) for group in by_drive(in_use)]


def _describe(group: Sequence[Disk]) -> NamedDisk:
    """Describe a group of folders that share a drive as one disk."""
    _, total_bytes = space_of(group)
    drive_texts = [drive.describe() for disk in group for drive in disk.drives]
    return NamedDisk(
        size_bytes=total_bytes,
        is_working=not any(map(disk_reports.has_failed, group)),
        paths=", ".join(disk.path for disk in group),
        # `fromkeys` removes the duplicates, and keeps the order.
        drive=", ".join(dict.fromkeys(drive_texts)),
    )
