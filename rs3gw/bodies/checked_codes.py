"""Remembers the bodies whose erasure-coded pieces were just verified, to avoid a second read.

A body is the stored bytes of an object. With an erasure code it is kept as pieces, of which any `k`
restore it. Before a node deletes its whole copy of a body, or its pieces of another code, it must
know that the new pieces really restore the body. Reading all pieces back for that is costly, so it
happens at most once in the region:

- The pieces of a new write are verified in memory while they are made.
- The pieces of a stored body are read back by the first node that deletes another form of the
  body. That node then tells the other nodes (`PIECES_CHECKED`).

The table `CheckedCode` has the hash, the `k` and the time of each such verification.
"""

from collections.abc import Collection, Mapping

from cluster.peer.serving import Caller, serve
from cluster.rpc import Endpoint, json_of
from cluster.rpc.body_formats import ACKNOWLEDGED
from replication.models import CheckedCode, HealingItem, ItemKind
from rs3gw.bodies import body_queue
from rs3gw.common import clock, database
from rs3gw.storage import commit
from rs3gw.storage.core.checksums import is_hash

# For how many milliseconds a verification is trusted. After these ten minutes, a disk may have
# damaged a piece.
VALID_MS = 600_000
_SAVE = (
    "INSERT INTO replication_checkedcode (sha256, k, checked_ms) VALUES (%s, %s, %s) "
    "ON CONFLICT (sha256) DO UPDATE SET k = excluded.k, checked_ms = excluded.checked_ms"
)
_RECENT = (
    "SELECT sha256, k FROM replication_checkedcode WHERE checked_ms BETWEEN %s AND %s AND sha256 IN"
)
_DELETE_OLD = "DELETE FROM replication_checkedcode WHERE checked_ms < %s OR checked_ms > %s"
#: Tells that the sender has just read back the pieces of up to 400 bodies, each with its k. This
#: node then drops its other files of them without reading those pieces again.
PIECES_CHECKED = Endpoint(
    "POST", "/_cluster/pieces/checked", request=json_of(dict[str, int]), answer=ACKNOWLEDGED
)


def record(codes: Mapping[str, int]) -> None:
    """Record that the pieces of these bodies were verified just now, and delete expired records.

    Args:
        codes: The `k` of the verified pieces, by the body's hash.
    """
    now_ms = clock.now_ms()

    def save() -> None:
        database.execute(_DELETE_OLD, (now_ms - VALID_MS, now_ms + VALID_MS))
        database.execute_many(_SAVE, [(name, k, now_ms) for name, k in sorted(codes.items())])

    if codes:
        commit.run(save)


def among(hashes: Collection[str]) -> dict[str, int]:
    """Return those of these bodies that were verified lately, each with the `k` of its pieces.

    Pass no more than a few hundred hashes, because they go into one query.
    """
    times = clock.now_ms() - VALID_MS, clock.now_ms()
    return {row[0]: row[1] for row in database.fetch_where_in(_RECENT, times, list(hashes))}


def forget(hashes: Collection[str]) -> None:
    """Delete the records of these bodies, after their other forms were deleted.

    A verification justifies only one deletion.
    """
    if hashes:
        commit.run(CheckedCode.objects.filter(pk__in=hashes).delete)


@serve(PIECES_CHECKED)
def handle_checked_notice(_: Caller, codes: dict[str, int]) -> None:
    """Record that another node has verified the pieces of some bodies.

    This node's repair queue (`HealingItem`) may have items that wait to delete other files of these
    bodies. Those items are scheduled to run now.
    """
    names = list(filter(is_hash, codes))[: body_queue.BATCH_ROWS]
    waiting = HealingItem.objects.filter(sha256__in=names, kind=ItemKind.DROP)

    def save() -> None:
        # Ignore a `k` that is not plausible for an erasure code. 1 would mean whole copies.
        record({name: codes[name] for name in names if 1 < codes[name] < 100})
        waiting.update(next_attempt_at=clock.utcnow())

    commit.run(save)
