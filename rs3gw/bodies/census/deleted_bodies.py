"""Remembers which bodies have lost their last object, for a member whose index is new.

That member finds their files on the disks that it takes over, and cannot tell them from those of
lost objects. The census knows a deleted body only while a table lists a file of it. So its rows are
noted here when they go, as long as disks may come whose files no table lists.
"""

from collections.abc import Mapping

from cluster import selectors as cluster
from cluster.peer.serving import Caller, serve
from cluster.rpc import Endpoint, json_of
from replication.models import DeletedBody, RegionBody
from rs3gw.bodies import body_queue
from rs3gw.bodies.census import member_tables
from rs3gw.common import clock, database
from rs3gw.storage import short_transactions
from rs3gw.storage.core.checksums import is_hash
from rs3gw.storage.disks.body_references import is_referenced

AFTER_REMOVAL_MS = 86_400_000
KEPT_MS = 14 * 86_400_000
IN_USE = 0
_SAVE = (
    "INSERT INTO replication_deletedbody (sha256, deleted_ms) VALUES (%s, %s) "
    "ON CONFLICT (sha256) DO UPDATE SET deleted_ms = excluded.deleted_ms"
)
#: Answers, for up to 400 bodies, by when each had lost its last object here: Unix milliseconds, or
#: 0 if it is still in use. Those that this node does not remember are left out.
DELETED_BODIES = Endpoint(
    "POST",
    "/_cluster/blobs/deleted",
    request=json_of(list[str]),
    answer=json_of(dict[str, int]),
    timeout_seconds=10.0,
)


def remember(deleted_ms: Mapping[str, int]) -> None:
    """Call this in the transaction in which the census forgets these bodies."""
    if deleted_ms and _may_disks_come():
        database.execute_many(_SAVE, list(deleted_ms.items()))


def _may_disks_come() -> bool:
    snapshot = cluster.snapshot()
    if any(clock.now_ms() - one.at_ms < AFTER_REMOVAL_MS for one in snapshot.removals):
        return True
    tables = member_tables.all_tables() if snapshot.peers else ()
    whole = {table.node_id: table for table in tables if table.is_whole}
    return not all(member_tables.is_trusted(whole.get(n.node_id), n) for n in snapshot.peers)


def forget_old() -> None:
    old = DeletedBody.objects.filter(deleted_ms__lt=clock.now_ms() - KEPT_MS)
    if old.exists():
        short_transactions.delete_in_batches(old)


def times_of(hashes: list[str]) -> dict[str, int]:
    """Return what `DELETED_BODIES` answers."""
    rows = list(RegionBody.objects.filter(pk__in=hashes))
    times = dict(DeletedBody.objects.filter(pk__in=hashes).values_list("pk", "deleted_ms"))
    times |= {row.sha256: row.since_ms for row in rows if row.had_object}
    unused = {name: time_ms for name, time_ms in times.items() if not is_referenced(name)}
    return unused | {row.sha256: IN_USE for row in rows if row.is_needed}


@serve(DELETED_BODIES)
def handle_deletion_request(_: Caller, hashes: list[str]) -> dict[str, int]:
    return times_of(list(filter(is_hash, hashes[: body_queue.BATCH_ROWS])))
