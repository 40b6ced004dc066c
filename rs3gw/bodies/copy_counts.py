"""Reports how many copies the region's bodies have, from the totals of the census.

A *body* is the stored bytes of an object, named by their SHA-256. The *census* is this node's count
of the files that each member has of each body. It keeps totals for each *group*, which is all
bodies that have their files on the same nodes. So the cost of these answers does not grow with the
number of bodies.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from cluster import selectors as cluster_selectors
from replication.models import CopyGroup
from rs3gw.bodies import body_holders
from rs3gw.bodies.body_holders import current_plan
from rs3gw.bodies.body_queue import batches
from rs3gw.bodies.census import member_tables
from rs3gw.bodies.core import copy_tally, holdings, piece_room
from rs3gw.bodies.core.body_placement import Load
from rs3gw.bodies.core.copy_tally import Nodes, Tally
from rs3gw.common import clock, database, node_confirmation
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.prepared_query import prepared

# By then, a new body has got its copies, and their reports have been read.
UNDER_WAY_SECONDS = 30
# One that has the copies of its write may wait so long for its pieces, behind other writes.
CODING_SECONDS = 300
UNDER_WAY_ROWS_MAX = 20_000
CHANGES_READ_MAX = 4000

_NODES = "SELECT sha256, nodes FROM replication_regionbody WHERE sha256 IN"
# The changes that wait for the census, and the errors among them about copies that it still counts.
_BACKLOG = (
    "SELECT (SELECT MAX(id) FROM replication_bodychange) "
    "- (SELECT MIN(id) FROM replication_bodychange) + 1, COUNT(DISTINCT c.sha256) "
    "FROM (SELECT SUBSTR(sha256, 1, 64) AS sha256 FROM replication_bodychange "
    "ORDER BY id DESC LIMIT %s) c "
    "WHERE (SELECT is_requested AND kind IN ('check', 'fetch') FROM replication_healingitem "
    "WHERE sha256 = c.sha256) "
    "AND (SELECT is_needed AND ' ' || REPLACE(nodes, '/', ' ') || ' ' LIKE %s "
    "FROM replication_regionbody WHERE sha256 = c.sha256)"
)
# One statement, because the census may move thousands of bodies between two.
_GROUP_AND_NEW = (
    "SELECT (SELECT bodies FROM replication_copygroup WHERE nodes = %s), "
    "(SELECT size_bytes FROM replication_copygroup WHERE nodes = %s), COUNT(*), SUM(size_bytes) "
    "FROM (SELECT size_bytes, was_protected FROM replication_regionbody "
    "WHERE is_needed AND nodes = %s AND since_ms > %s LIMIT %s) recent WHERE NOT was_protected"
)
_large_groups = prepared(CopyGroup.objects.values_list("nodes", "large_bodies", "large_bytes"))
_groups = prepared(CopyGroup.objects.values_list("nodes", "bodies", "size_bytes"))


@dataclass(frozen=True, slots=True, kw_only=True)
class Coverage:
    """How far `groups` can be believed.

    Attributes:
        trusted: The members whose copies count while they are up.
        incomplete: Those whose tables are being filled or read, or whose release is too old.
        doubtful: How many lost or damaged copies of each member `groups` may still count.
        unread: Other changes that were announced or noted, and are not counted yet.
    """

    trusted: frozenset[str]
    incomplete: tuple[str, ...]
    doubtful: Mapping[str, int]
    unread: int


def groups() -> dict[frozenset[str], Load]:
    """Return the needed bodies by their `holdings.Group`, whether its nodes are up or not."""
    return {frozenset(nodes.split()): Load(bodies, size) for nodes, bodies, size in _groups()}


def has_pieces() -> bool:
    """Return whether any needed body has coded pieces."""
    return any(k > 1 for group in groups() for k in holdings.counts_in(group))


def large_groups() -> dict[frozenset[str], Load]:
    """Like `groups`, for the bodies that are large enough to be coded."""
    return {frozenset(nodes.split()): Load(n, size) for nodes, n, size in _large_groups() if n > 0}


@cached_while_quiet
def large_share(sample_bytes_min: int = 1) -> float:
    """Return the part of all bytes that can be coded. What a sample lacks counts as large."""
    large_bytes = copy_tally.total_of(large_groups().values()).size_bytes
    total_bytes = total().size_bytes
    return 1 - max(0, total_bytes - large_bytes) / max(sample_bytes_min, total_bytes)


def total() -> Load:
    """Return the needed bodies of the region, each counted once."""
    return copy_tally.total_of(groups().values())


def nodes_with(names: Sequence[str]) -> dict[str, frozenset[str]]:
    """Return the `holdings.Group` of each of these bodies; one that is not counted is left out."""
    rows = (row for some in batches(names) for row in database.fetch_where_in(_NODES, (), some))
    return {name: frozenset(nodes.split()) for name, nodes in rows}


def coverage() -> Coverage:
    own, status = cluster_selectors.self_info().node_id, member_tables.own_status()
    peers = cluster_selectors.registered_peers()
    tables = {table.node_id: table for table in member_tables.all_tables()} if peers else {}
    trusted, incomplete = {own}, [] if status["is_whole"] else [own]
    backlog, errors = database.fetch_all(_BACKLOG, (CHANGES_READ_MAX, f"% {own} %"))[0]
    doubtful, unread = {own: status["unreported"] + errors}, backlog or 0
    for node in peers:
        table = tables.get(node.node_id)
        if table is not None and member_tables.is_trusted(table, node):
            trusted.add(node.node_id)
            if node.is_routable:
                told = table.announced
                unread_losses = max(0, told.get("loss_position", 0) - table.position)
                doubtful[node.node_id] = told.get("unreported", 0) + unread_losses
                unread += abs(told.get("position", 0) - table.position)
        if table is None or node.node_id not in trusted or not table.is_whole:
            incomplete.append(node.node_id)
    return Coverage(
        trusted=frozenset(trusted),
        incomplete=tuple(sorted(incomplete)),
        doubtful={name: count for name, count in doubtful.items() if count},
        unread=unread,
    )


def tally() -> Tally:
    """Return the copies that the region's bodies have now."""
    snapshot = cluster_selectors.snapshot()
    own = snapshot.own.node_id
    up = frozenset({own, *(node.node_id for node in snapshot.routable)})
    plan = current_plan()
    down = frozenset(member.node_id for member in plan.members) - up
    copies = copy_tally.wanted_copies(plan, body_holders.replication_factor(plan))
    wanted = copies, plan.protection.node_copies if plan.protection else 0
    if plan.protection and any(piece_room.lack(plan.protection, is_coded=False)):
        # With too few disks, new bodies wait in vain too.
        down |= {own}
    found = _cached_tally(own, up, down, wanted, member_tables.failed_disks())
    if node_confirmation.is_confirmed() and (snapshot.own.is_routable or not snapshot.peers):
        return found
    # Its census does not run.
    return replace(found, unknown=found.unknown | {own})


def _read_tally(
    own: str, up: Nodes, down: Nodes, wanted: tuple[int, int], _failed_disks: object
) -> Tally:
    # Before the groups: a loss that the census records in between is then counted twice, not never.
    known = coverage()
    found = Tally(
        own=own,
        wanted_copies=wanted[0],
        node_copies=wanted[1],
        groups=groups(),
        live=up & known.trusted,
        unknown=up.intersection(known.incomplete),
        doubtful=known.doubtful,
        has_unread=bool(known.unread),
    )
    return found if own in found.unknown else _with_new_bodies_apart(found, down)


_cached_tally = cached_while_quiet(_read_tally, is_lasting=lambda found: not found.under_way)


def under_way_after_ms(found: Tally, group: Nodes = frozenset()) -> int:
    disks, nodes = holdings.failures_to_lose(group, found.live)
    awaits_coding = disks > 1 and 0 < found.node_copies <= nodes
    return clock.now_ms() - 1000 * (CODING_SECONDS if awaits_coding else UNDER_WAY_SECONDS)


def _with_new_bodies_apart(found: Tally, down: Nodes) -> Tally:
    """While a member is `down`, it may have the other copy: only a first one is waited for."""
    counted, new = dict(found.groups), {}
    for nodes in found.below(found.wanted_copies):
        may_grow = (
            holdings.nodes_in(nodes) <= found.live if found.node_copies else nodes < found.live
        )
        # After a recovery, the census has just met every body. But a write makes a whole copy, or
        # else pieces of which another member has not reported its own yet.
        may_be_new = holdings.has_whole_copy(nodes) or holdings.nodes_in(nodes) < found.live
        awaits_first_copy = not nodes and len(found.live | found.unknown | down) > 1
        if awaits_first_copy or (nodes and may_be_new and may_grow and not down):
            text = " ".join(sorted(nodes))
            asked = text, text, text, under_way_after_ms(found, nodes), UNDER_WAY_ROWS_MAX
            row = [int(value or 0) for value in database.fetch_all(_GROUP_AND_NEW, asked)[0]]
            all_bodies, all_bytes, new_bodies, new_bytes = row
            counted[nodes], new[nodes] = Load(all_bodies, all_bytes), Load(new_bodies, new_bytes)
    under_way = {nodes: load for nodes, load in new.items() if load.bodies}
    return replace(found, groups=copy_tally.minus(counted, new), under_way=under_way)
