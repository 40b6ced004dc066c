"""How complete the tables of this node and of the other members are."""

from typing import TypedDict

from cluster.core.node import NodeInfo
from replication.models import BodyReport, BodySweep, MemberTable
from rs3gw.common.prepared_query import prepared
from rs3gw.storage.disks import body_locations, disk_list

# The names of two sweeps, and the basis of that of a failed disk.
INDEX = "index"
DISK_PREFIX = "disk:"
FAILED = "failed"


class TableStatus(TypedDict):
    """What a node announces: its last report, and how many lost copies no report names yet."""

    position: int
    token: str
    is_whole: bool
    unreported: int
    loss_position: int


all_tables = prepared(MemberTable.objects.order_by("node_id"))
all_sweeps = prepared(
    BodySweep.objects.order_by("name").values_list("name", "basis", "is_open", "job")
)
_newest = prepared(
    BodyReport.objects.order_by("-position").values_list("position", "token", "loss_position")[:1]
)


def newest_report() -> tuple[int, str, int]:
    return next(iter(_newest()), (0, "", 0))


def own_status() -> TableStatus:
    position, token, loss_position = newest_report()
    swept = {name: basis for name, basis, is_open, _ in all_sweeps() if not is_open}
    unswept = [disk for disk in failed_disks() if swept.get(DISK_PREFIX + disk) != FAILED]
    return TableStatus(
        position=position,
        token=token,
        loss_position=loss_position,
        is_whole=INDEX in swept and body_locations.is_whole(),
        unreported=sum(body_locations.contents_of(disk).bodies for disk in unswept),
    )


def failed_disks() -> tuple[str, ...]:
    return tuple(d.id for d in disk_list.all_disks() if d.has_marker and not d.is_working)


def is_trusted(table: MemberTable | None, node: NodeInfo) -> bool:
    """Return whether the copies that the census has for a member are from its present table."""
    if table is None or table.read_to is not None or table.actor != node.actor or node.is_too_old:
        return False
    position, token = table.announced.get("position", 0), table.announced.get("token", "")
    return bool(position != table.position or token == table.token)
