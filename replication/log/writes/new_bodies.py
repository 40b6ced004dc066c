"""Stores the bytes of a new object with the redundancy that its bucket's write mode requires.

A body is the bytes of an object or of one part of a multipart upload. The write mode says how many
nodes must have a write before the client is answered: one (`async`), a majority (`quorum`) or all
(`sync`). This module translates the mode into a `Need`, the requirements for the package
`rs3gw.bodies.placing`, which writes the body's files onto the nodes.

A body is stored in two steps. `receive` "stages" it, which means that the bytes are held
temporarily. `place`, or the body's own `install`, then stores it for good.
"""

from collections.abc import Collection, Iterable
from functools import partial

from cluster.core.config import ReplicationMode
from replication.log.writes import bucket_consistency, write_modes
from rs3gw.bodies.core import holdings
from rs3gw.bodies.placing import arriving_bodies, async_writes, planners
from rs3gw.bodies.placing.arriving_bodies import NewBody
from rs3gw.bodies.placing.planners import Need
from rs3gw.common import identity
from rs3gw.storage.disks.blobs import StagedBody
from rs3gw.storage.models import Bucket


def receive(
    chunks: Iterable[bytes],
    bucket: Bucket | None,
    *,
    algorithms: Collection[str] = (),
    key: bytes | None = None,
    expected_bytes: int = 0,
    expected_sha256: str = "",
) -> StagedBody:
    """Read a body from `chunks` and stage it; `arriving_bodies.receive` explains the arguments.

    The bucket's write mode decides on how many nodes the body must be stored. If `bucket` is None,
    one copy is enough.
    """
    return arriving_bodies.receive(
        chunks,
        partial(_need_of, bucket),
        algorithms=algorithms,
        key=key,
        expected_bytes=expected_bytes,
        expected_sha256=expected_sha256,
    )


def _need_of(bucket: Bucket | None) -> Need:
    """Return the redundancy that a bucket's write mode requires; that of `async` for None."""
    mode = bucket_consistency.write_mode(bucket) if bucket else ReplicationMode.ASYNCHRONOUS
    return write_modes.need_of(mode)


def place(body: StagedBody) -> frozenset[str]:
    """Store a staged body for good, and return the IDs of the nodes that have files of it.

    Use this for a body that has no event in the replication log yet, such as an uploaded part.
    Replication does not copy such a body to other nodes. So if the only copy is on this node, this
    function starts to make further files in the background.

    A body that is small enough to be kept in the database has no files, and the result is empty.

    Raises:
        RegionFull: The region has no room for the body.
        TooFewHolders: Too few nodes can be reached.
    """
    body.install()
    own_id = identity.load().node_id
    if not isinstance(body, NewBody):
        # Only a `NewBody` can be on other nodes. Any other is in a file here or in the database.
        has_file = body.inline is None
        return frozenset([own_id] if has_file else [])
    is_only_here = body.stored == {own_id: holdings.ONE_COPY}
    if is_only_here:
        # The body should reach at least two nodes. `is_accepted` says that it is stored already,
        # and so must not be refused for lack of room.
        need = planners.need_without_client(is_accepted=True, copies=2)
        async_writes.start_spreading((body.sha256_hex, body.stored_bytes), need)
    return frozenset(body.stored)
