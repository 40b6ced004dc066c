"""The nodes and their disks, with an example of how one large object lies on them."""

from dataclasses import dataclass
from itertools import zip_longest

from cluster import selectors as cluster
from replication.bodies import body_holders
from replication.bodies.core.piece_plans import PiecePlan
from replication.repair.core.goal_costs import large_form


@dataclass(slots=True)
class DrawnDisk:
    """`size_bytes` is 0 for a store of unknown size; `holds` is "copy", "data", "parity" or ""."""

    size_bytes: int
    is_working: bool
    holds: str = ""


@dataclass(frozen=True, slots=True)
class DrawnNode:
    node_id: str
    zone: str
    is_up: bool
    takes_objects: bool
    disks: list[DrawnDisk]


def draw(plan: PiecePlan) -> list[DrawnNode]:
    up = {node.node_id for node in (cluster.self_info(), *cluster.routable())}
    nodes = [
        DrawnNode(
            node.node_id,
            node.zone,
            node.node_id in up,
            node.node_id in plan.working_disks,
            [DrawnDisk(abs(size), size >= 0) for size in node.disks or (0,)],
        )
        for node in body_holders.current_inputs().nodes
    ]
    form = large_form(plan)
    files = ["data"] * form.k + ["parity"] * form.parity if plan.scheme else ["copy"] * form.pieces
    usable = (
        [disk for disk in node.disks if disk.size_bytes or form.k == 1][: form.per_node]
        for node in nodes
        if node.takes_objects
    )
    in_turns = (disk for turn in zip_longest(*usable) for disk in turn if disk)
    for disk, file in zip(in_turns, files, strict=False):
        disk.holds = file
    return nodes
