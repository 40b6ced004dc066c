"""Remembers which bodies were deleted, so that other nodes can tell garbage from lost data.

A body is the stored bytes of an object, named by their SHA-256. The nodes of a cluster are the
*members* of a *region*, and a node's *index* is its database of objects. When a node with a new
index takes over the disks of a dead node, it finds files that no object refers to. Such a file may
belong to a deleted object, and can go. Or it may be the only copy of an object whose index entry
was lost, and must stay. The node therefore asks the other members (`DELETED_BODIES`).

The *census* counts the files of each body in the region. For that, each node keeps a copy of every
other member's list of files, which is called that member's *table*. The census has a `RegionBody`
row for a deleted body only while some node lists a file of that body. When the census removes the
row, this module records the time of the deletion in a `DeletedBody` row. It does so only while
disks may still turn up whose files are in no table.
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

# Deletions are recorded for this long (one day) after a node was removed from the region, because
# somebody may still give that node's disks to another node.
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
    if deleted_ms and _may_unknown_disks_appear():
        database.execute_many(_SAVE, list(deleted_ms.items()))


def _may_unknown_disks_appear() -> bool:
    """Return whether disks may turn up with files that this node's census does not know.

    That is possible for a day after a node was removed, and whenever there is a member whose
    complete and current table this node does not have.
    """
    snapshot = cluster.snapshot()
    if any(clock.now_ms() - removal.at_ms < AFTER_REMOVAL_MS for removal in snapshot.removals):
        return True
    if not snapshot.peers:
        return False
    complete_tables = {
        table.node_id: table for table in member_tables.all_tables() if table.is_whole
    }
    # `is_trusted` says whether this node's copy of a table is current, and is False for None.
    has_all_tables = all(
        member_tables.is_trusted(complete_tables.get(peer.node_id), peer) for peer in snapshot.peers
    )
    return not has_all_tables


def forget_old() -> None:
    """Delete the records of deletions that are older than `KEPT_MS`."""
    old = DeletedBody.objects.filter(deleted_ms__lt=clock.now_ms() - KEPT_MS)
    if old.exists():
        short_transactions.delete_in_batches(old)


def times_of(hashes: list[str]) -> dict[str, int]:
    """Return when each of these bodies lost its last object, in Unix milliseconds.

    A body that the census counts as needed gets `IN_USE`. Any other body is left out if this node
    knows no time for it, or if something on this node still refers to it.
    """
    census_rows = list(RegionBody.objects.filter(pk__in=hashes))
    deleted_ms = dict(DeletedBody.objects.filter(pk__in=hashes).values_list("pk", "deleted_ms"))
    # If the census still lists a body that an object once referred to, its time wins over a record.
    # `since_ms` is when the census found the body in its present state.
    for row in census_rows:
        if row.had_object:
            deleted_ms[row.sha256] = row.since_ms
    answer = {sha256: at_ms for sha256, at_ms in deleted_ms.items() if not is_referenced(sha256)}
    for row in census_rows:
        if row.is_needed:
            answer[row.sha256] = IN_USE
    return answer


@serve(DELETED_BODIES)
def handle_deletion_request(_: Caller, hashes: list[str]) -> dict[str, int]:
    """Answer another member's question about when some bodies were deleted.

    Entries after the first `BATCH_ROWS` (400) are ignored, and so are texts that are no hashes.
    """
    valid_hashes = [text for text in hashes[: body_queue.BATCH_ROWS] if is_hash(text)]
    return times_of(valid_hashes)
