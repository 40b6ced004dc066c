"""Remembers which bodies were deleted, so that other nodes can tell garbage from lost data.

A body is the stored bytes of an object, named by their SHA-256. When a node with a new index takes
over the disks of a dead node, it finds files that no object refers to. Such a file may belong to a
deleted object, and can go. Or it may be the only copy of an object whose index entry was lost, and
must stay. The node therefore asks the other members of its region (`DELETED_BODIES`).

The census, which counts the files of each body, has a row for a deleted body only while some node
lists a file of that body. When the census removes the row, this module records the time of the
deletion in the table `DeletedBody`. It does so only while disks with unlisted files may turn up.

The rows of the census are `RegionBody`. To count, each node keeps a copy of every other member's
list of files, that member's *table*.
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

# For how many milliseconds after a node was removed from the region deletions are recorded. During
# this day somebody may still give the node's disks to another node.
AFTER_REMOVAL_MS = 86_400_000
# For how many milliseconds the record of a deletion is kept: 14 days.
KEPT_MS = 14 * 86_400_000
# Takes the place of the time of deletion in an answer, for a body that is still in use.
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
    """Record when these bodies lost their last object, if disks with unlisted files may turn up.

    Call this in the transaction in which the census removes the rows of these bodies.

    Args:
        deleted_ms: The time of deletion in Unix milliseconds, by the body's hash.
    """
    if deleted_ms and _may_disks_come():
        database.execute_many(_SAVE, list(deleted_ms.items()))


def _may_disks_come() -> bool:
    """Return whether disks may turn up with files that this node's census does not know.

    That is possible for a day after a node was removed, and while this node lacks the complete and
    current table of files of any other member.
    """
    snapshot = cluster.snapshot()
    if any(clock.now_ms() - one.at_ms < AFTER_REMOVAL_MS for one in snapshot.removals):
        return True
    tables = member_tables.all_tables() if snapshot.peers else ()
    whole = {table.node_id: table for table in tables if table.is_whole}
    return not all(member_tables.is_trusted(whole.get(n.node_id), n) for n in snapshot.peers)


def forget_old() -> None:
    """Delete the records of deletions that are older than `KEPT_MS`."""
    old = DeletedBody.objects.filter(deleted_ms__lt=clock.now_ms() - KEPT_MS)
    if old.exists():
        short_transactions.delete_in_batches(old)


def times_of(hashes: list[str]) -> dict[str, int]:
    """Return when each of these bodies lost its last object, in Unix milliseconds.

    A body that is still needed gets `IN_USE`. A body about which this node knows nothing is left
    out.
    """
    rows = list(RegionBody.objects.filter(pk__in=hashes))
    times = dict(DeletedBody.objects.filter(pk__in=hashes).values_list("pk", "deleted_ms"))
    # A body that the census still lists has its time there. `had_object` means that an object once
    # referred to the body, and the census has found the body in its present state at `since_ms`.
    times |= {row.sha256: row.since_ms for row in rows if row.had_object}
    unused = {name: time_ms for name, time_ms in times.items() if not is_referenced(name)}
    return unused | {row.sha256: IN_USE for row in rows if row.is_needed}


@serve(DELETED_BODIES)
def handle_deletion_request(_: Caller, hashes: list[str]) -> dict[str, int]:
    """Answer another member's question about when some bodies were deleted."""
    return times_of(list(filter(is_hash, hashes[: body_queue.BATCH_ROWS])))
