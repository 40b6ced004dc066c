"""Members read each other's tables: once as a whole, and from then on by their reports.

Gossip only announces the newest report, so an idle region exchanges nothing.
"""

from collections.abc import Collection
from dataclasses import dataclass
from typing import TypedDict

from cluster import selectors as cluster_selectors
from cluster.core.node import NodeInfo
from cluster.peer.serving import Caller, serve
from cluster.reports import Section
from cluster.rpc import Endpoint, call, json_of
from replication.models import BodyReport, MemberTable
from rs3gw.bodies.census import member_tables
from rs3gw.bodies.census.member_tables import TableStatus
from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.holdings import Report
from rs3gw.common import clock, database, identity
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.storage.disks import body_locations

PAGE_ROWS = 4000
_LAST = "f" * 64
_PAGE = (
    "SELECT sha256, size_bytes, nodes, holdings FROM replication_regionbody "
    "WHERE sha256 > %s AND sha256 <= %s ORDER BY sha256 LIMIT %s"
)
OLDER_MS = 60_000
_BACKDATE = (
    "UPDATE replication_regionbody SET since_ms = %s, was_protected = TRUE "
    "WHERE sha256 = %s AND since_ms > %s AND NOT was_protected"
)
_SAVE = (
    "UPDATE replication_membertable "
    "SET actor = %s, position = %s, token = %s, read_to = %s, is_whole = %s WHERE node_id = %s"
)


class TableQuery(TypedDict):
    """The last report that was read, and a range of hashes: after the first, up to the second."""

    position: int
    token: str
    range: tuple[str, str] | None


class TableAnswer(TypedDict):
    """The reports up to `position`, and the table in the range up to `page_end`.

    `changes` is None if the report in the query is unknown; `position` is then the newest.
    """

    status: TableStatus
    position: int
    token: str
    changes: dict[str, Report] | None
    page: dict[str, Report]
    page_end: str


#: Answers the changes of this node's table of bodies after a report, each with its size or 0 if it
#: is gone, and a page of that table. With pieces, a text has the size and those of each disk.
READ_TABLE = Endpoint(
    "POST",
    "/_cluster/blobs/table",
    request=json_of(TableQuery),
    answer=json_of(TableAnswer),
    timeout_seconds=5.0,
)


@serve(READ_TABLE)
def handle_table_request(_: Caller, query: TableQuery) -> TableAnswer:
    status, (position, token) = member_tables.own_status(), (query["position"], query["token"])
    changes: dict[str, Report] = {}
    is_known = not position and not status["position"]
    following = BodyReport.objects.filter(position__range=(position, position + PAGE_ROWS))
    for report in following.order_by("position"):
        is_known |= report.token == token or (not position and report.position == len(report.sizes))
        if is_known and report.position > position:
            changes |= report.sizes
            position, token = report.position, report.token
    if not is_known:
        position, token = status["position"], status["token"]
    # After the reports, so that no change falls between the two.
    page, end = _page(identity.load().node_id, *query["range"]) if query["range"] else ({}, "")
    return TableAnswer(
        status=status,
        position=position,
        token=token,
        changes=changes if is_known else None,
        page=page,
        page_end=end,
    )


def _page(node_id: str, after: str, through: str = _LAST) -> tuple[dict[str, Report], str]:
    """Return a node's bodies in the next rows of the census, and the hash where those rows end."""
    rows = database.fetch_all(_PAGE, (after, through, PAGE_ROWS))
    held = ((name, size, holdings.from_row(*rest).get(node_id)) for name, size, *rest in rows)
    sizes = {name: holdings.to_report(size, own) for name, size, own in held if own}
    return sizes, rows[-1][0] if len(rows) == PAGE_ROWS else through


@dataclass(frozen=True, slots=True)
class Reading:
    """What was learnt about a member's bodies. `save` it when the census has recorded that."""

    table: MemberTable
    sizes: dict[str, Report]
    # None for a former member.
    status: TableStatus | None
    # Those from a page of its table. They are no new writes, even if this node has just met them.
    older: Collection[str] = ()

    def save(self) -> None:
        t, moment_ms = self.table, clock.now_ms() - OLDER_MS
        database.execute_many(_BACKDATE, [(moment_ms, name, moment_ms) for name in self.older])
        if self.status is None and t.read_to is None:
            MemberTable.objects.filter(pk=t.pk).delete()
            return
        database.execute(_SAVE, (t.actor, t.position, t.token, t.read_to, t.is_whole, t.node_id))
        if self.status not in (None, t.announced):
            MemberTable.objects.filter(pk=t.pk).update(announced=self.status)


def unread_tables(skipped: Collection[str] = ()) -> list[tuple[MemberTable, NodeInfo | None]]:
    """Return the tables that have news and can be read, with their members; None for a former."""
    snapshot = cluster_selectors.snapshot()
    tables = {table.node_id: table for table in member_tables.all_tables()}
    former = tables.keys() - {node.node_id for node in snapshot.registered}
    unread: list[tuple[MemberTable, NodeInfo | None]] = [(tables[name], None) for name in former]
    for node in snapshot.routable:
        if node.is_self or node.node_id in skipped:
            continue
        table = tables.get(node.node_id) or MemberTable.objects.create(node_id=node.node_id)
        told = table.announced.get("token"), table.announced.get("is_whole")
        if told != (table.token, table.is_whole) or not member_tables.is_trusted(table, node):
            unread.append((table, node))
    return unread


def read_next(table: MemberTable, node: NodeInfo | None) -> Reading:
    """Read the next reports and the next page of a table; raises `PeerError`."""
    actor = -1 if node is None else node.actor
    if table.actor != actor:
        table.actor, table.read_to = actor, ""
    after = table.read_to
    believed, end = ({}, "") if after is None else _page(table.node_id, after)
    if node is None:
        table.read_to = None if end == _LAST else end
        return Reading(table, dict.fromkeys(believed, 0), None)
    wanted = None if after is None else (after, end)
    query = TableQuery(position=table.position, token=table.token, range=wanted)
    answer = call(node, READ_TABLE, query)
    status, sizes, end = answer["status"], answer["changes"] or {}, answer["page_end"]
    table.position, table.token = answer["position"], answer["token"]
    table.is_whole = status["is_whole"] and (table.is_whole or table.position >= status["position"])
    if answer["changes"] is None and after != "":
        table.read_to = ""
    elif after is not None:
        gone = {name: 0 for name in believed if name <= end and name not in answer["page"]}
        new = {name: one for name, one in answer["page"].items() if believed.get(name) != one}
        sizes |= gone | new
        table.read_to = None if end == _LAST else end
    return Reading(table, sizes, status, older=answer["page"].keys() - believed.keys())


def _status_now() -> TableStatus:
    """Return the status of this node's table of files, which gossip sends to the members."""
    # The failed disks and the completeness can change without a commit, so they are read each time.
    return _own_status(member_tables.failed_disks(), body_locations.is_whole())


@cached_while_quiet
def _own_status(*_: object) -> TableStatus:
    return member_tables.own_status()


@cached_while_quiet
def _announced() -> dict[str, object]:
    return {table.node_id: table.announced for table in member_tables.all_tables()}


def _store_status(node_id: str, status: TableStatus) -> None:
    """Store the status that a member has announced by gossip, if the status has changed."""
    if _announced().get(node_id, status) != status:
        MemberTable.objects.filter(node_id=node_id).update(announced=status)


SECTION = Section("body-table", TableStatus, for_members=_status_now, on_arrival=_store_status)
