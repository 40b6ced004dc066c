"""Remembers which bodies were deleted, so that other nodes can tell garbage from lost data.

A *body* is the stored bytes of an object, named by their SHA-256. When a node with a new database
takes over the disks of a dead node, it finds files of bodies that no object refers to. Such a file
may belong to a deleted object, and can go. Or it may be the only copy of an object whose database
entry was lost, and must stay. So the node (in `outdated_files`) asks the other nodes of the cluster
(its *members*) whether and when the body was deleted. `times_of` gives the answer.

The time of a deletion is kept in two places, one after the other:

1. The *census* is this node's count of each body's files on all members, with one `RegionBody` row
   for each body. When a body's last object is deleted, the row notes the time.
2. When the body's last known file is gone too, the census removes the row and calls `remember`,
   which keeps the time in a `DeletedBody` row. A background task removes that row after 14 days
   (`forget_old`).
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

# Deletions are recorded for this long (one day) after a node was removed from the cluster, because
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

# The request with which a node asks another member for the result of `times_of`.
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
    """Record when each of these bodies was deleted, that is, when it lost its last object.

    Call this in the transaction in which the census removes the rows of these bodies. All known
    files of the bodies are gone by then. A record is therefore only of use, and only written, if a
    disk with unknown files may still turn up.

    Args:
        deleted_ms: The time of deletion in Unix milliseconds, by the body's hash.
    """
    if deleted_ms and _may_unknown_disks_appear():
        database.execute_many(_SAVE, list(deleted_ms.items()))


def _may_unknown_disks_appear() -> bool:
    """Return whether disks may turn up with files that this node's census does not know.

    That is possible in two cases:

    - A node was removed from the cluster less than a day ago.
    - This node lacks a complete and current copy of another member's *table* (its list of files).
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
    """Return when each of these bodies was deleted, in Unix milliseconds, by the body's hash.

    The first rule that applies decides:

    1. The census counts the body as needed by an object or an upload: the answer is `IN_USE`.
    2. Anything else in this node's database refers to the body: the body is left out.
    3. A time of deletion is known: the answer is that time.
    4. Otherwise the body is left out.
    """
    census_rows = list(RegionBody.objects.filter(pk__in=hashes))
    deleted_ms = dict(DeletedBody.objects.filter(pk__in=hashes).values_list("pk", "deleted_ms"))
    # The rules are applied in reverse order, so that each overrides the ones after it in the list.
    # Rule 3: a time in the census wins over the time in a `DeletedBody` row.
    for row in census_rows:
        if row.had_object:
            # An object once referred to the body. If the body is unneeded now, `since_ms` says
            # since when. If it is still needed, rule 1 overwrites this time.
            deleted_ms[row.sha256] = row.since_ms
    # Rule 2: drop the bodies that are still referred to.
    answer = {sha256: at_ms for sha256, at_ms in deleted_ms.items() if not is_referenced(sha256)}
    # Rule 1: mark the bodies that are needed.
    for row in census_rows:
        if row.is_needed:
            answer[row.sha256] = IN_USE
    return answer


@serve(DELETED_BODIES)
def handle_deletion_request(_: Caller, hashes: list[str]) -> dict[str, int]:
    """Answer another member's question about when some bodies were deleted.

    Entries after the first `BATCH_ROWS` (400) are ignored, and so is any invalid hash.
    """
    valid_hashes = [text for text in hashes[: body_queue.BATCH_ROWS] if is_hash(text)]
    return times_of(valid_hashes)
