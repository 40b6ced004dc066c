"""Remembers the bodies whose erasure-coded pieces were just verified, to avoid a second read.

A *body* is the stored bytes of an object. With an erasure code it is stored as pieces, of which any
`k` restore it. In this module, a *code* is just that number `k`.

When a body is converted to a code, nodes still have its *other forms*: whole copies, or pieces with
another `k`. Before a node deletes such a form, the node must know that the new pieces really
restore the body. Reading all pieces back for that is costly, so `file_proofs` first asks `among`
whether the pieces were verified lately. A verification is recorded in two cases:

- This node has made the pieces of a new write, and has verified them in memory.
- Another node has read the pieces back before it deleted its own other form, and has told this node
  (`PIECES_CHECKED`).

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
# The values of `k` that are plausible for an erasure code. 1 would mean whole copies.
_PLAUSIBLE_KS = range(2, 100)
_SAVE = (
    "INSERT INTO replication_checkedcode (sha256, k, checked_ms) VALUES (%s, %s, %s) "
    "ON CONFLICT (sha256) DO UPDATE SET k = excluded.k, checked_ms = excluded.checked_ms"
)
# `database.fetch_where_in` appends the list of hashes to this query.
_RECENT = (
    "SELECT sha256, k FROM replication_checkedcode WHERE checked_ms BETWEEN %s AND %s AND sha256 IN"
)
# Deletes expired records, and those from far in the future, which a clock that was set back leaves.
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
        database.execute_many(_SAVE, [(sha256, k, now_ms) for sha256, k in sorted(codes.items())])

    if codes:
        # `commit.run` calls a function in a transaction, or in the one that is already open.
        commit.run(save)


def among(hashes: Collection[str]) -> dict[str, int]:
    """Return the `k` of each given body whose pieces were verified lately, by the body's hash.

    Pass no more than a few hundred hashes, because they go into one query.
    """
    since_ms, until_ms = clock.now_ms() - VALID_MS, clock.now_ms()
    hashes_with_k = database.fetch_where_in(_RECENT, (since_ms, until_ms), list(hashes))
    return dict(hashes_with_k)


def forget(hashes: Collection[str]) -> None:
    """Delete the records of these bodies, once this node has tried to delete their other forms.

    A verification is thus used for one attempt only, and a later attempt needs a new verification.
    """
    if hashes:
        commit.run(CheckedCode.objects.filter(pk__in=hashes).delete)


@serve(PIECES_CHECKED)
def handle_checked_notice(_: Caller, codes: dict[str, int]) -> None:
    """Record that another node has verified the pieces of some bodies.

    This node's repair queue (`HealingItem`) may have items that wait to delete other files of these
    bodies. Those items are scheduled to run now.

    Args:
        codes: The `k` of the verified pieces, by the body's hash. Keys that are no hashes are
            ignored, and so is everything beyond the limit of 400 bodies (`BATCH_ROWS`). An
            implausible `k` is not recorded.
    """
    hashes = list(filter(is_hash, codes))[: body_queue.BATCH_ROWS]
    waiting_deletions = HealingItem.objects.filter(sha256__in=hashes, kind=ItemKind.DROP)

    def save() -> None:
        record({sha256: codes[sha256] for sha256 in hashes if codes[sha256] in _PLAUSIBLE_KS})
        waiting_deletions.update(next_attempt_at=clock.utcnow())

    commit.run(save)
