"""What the census has counted. The cost of these answers does not grow with the bodies."""

from collections.abc import Sequence
from dataclasses import dataclass

from cluster import selectors as cluster_selectors
from replication.bodies.body_queue import batches
from replication.bodies.census import member_tables
from replication.bodies.core.body_placement import Load
from replication.models import CopyGroup
from rs3gw.common import database

_NODES = "SELECT sha256, nodes FROM replication_regionbody WHERE sha256 IN"
_BACKLOG = (
    "SELECT (SELECT MAX(id) FROM replication_bodychange) "
    "- (SELECT MIN(id) FROM replication_bodychange) + 1"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Coverage:
    """How far `groups` can be believed.

    Attributes:
        trusted: The members whose copies count while they are up.
        incomplete: Those whose tables are still being filled or read, or whose release has none.
        unreported: Copies on failed disks that `groups` may still count.
        unread: Other changes that were announced or noted, and are not counted yet.
    """

    trusted: frozenset[str]
    incomplete: tuple[str, ...]
    unreported: int
    unread: int


def groups() -> dict[frozenset[str], Load]:
    """Return the needed bodies by the set of nodes that have them, whether up or not."""
    rows = CopyGroup.objects.values_list("nodes", "bodies", "size_bytes")
    return {frozenset(nodes.split()): Load(bodies, size) for nodes, bodies, size in rows}


def total() -> Load:
    """Return the needed bodies of the region, each counted once."""
    loads = groups().values()
    return Load(sum(load.bodies for load in loads), sum(load.size_bytes for load in loads))


def nodes_with(names: Sequence[str]) -> dict[str, frozenset[str]]:
    """Return the nodes that have each of these bodies; one that is not counted is left out."""
    rows = (row for some in batches(names) for row in database.fetch_where_in(_NODES, (), some))
    return {name: frozenset(nodes.split()) for name, nodes in rows}


def coverage() -> Coverage:
    own, status = cluster_selectors.self_info().node_id, member_tables.own_status()
    tables = {table.node_id: table for table in member_tables.all_tables()}
    trusted, incomplete = {own}, [] if status["is_whole"] else [own]
    unreported, unread = status["unreported"], database.fetch_all(_BACKLOG, ())[0][0] or 0
    for node in cluster_selectors.registered_peers():
        table = tables.get(node.node_id)
        if table is not None and member_tables.is_trusted(table, node):
            trusted.add(node.node_id)
            if node.is_routable:
                unreported += table.announced.get("unreported", 0)
                unread += abs(table.announced.get("position", 0) - table.position)
        if table is None or node.node_id not in trusted or not table.is_whole:
            incomplete.append(node.node_id)
    return Coverage(
        trusted=frozenset(trusted),
        incomplete=tuple(sorted(incomplete)),
        unreported=unreported,
        unread=unread,
    )
