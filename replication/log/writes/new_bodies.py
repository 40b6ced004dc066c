"""Stores the bytes of a new object with the redundancy that its bucket's write mode requires.

A body is the bytes of an object or of one part of a multipart upload. The write mode says how many
nodes must have a write before the client is answered: one (`async`), a majority (`quorum`) or all
(`sync`). This module translates the mode into a `Need`, the requirements for the package
`rs3gw.bodies.placing`, which writes the body's files onto the nodes of the region (the cluster).
The files of a body are whole copies or erasure-coded pieces.

A body is stored in two steps. `receive` "stages" it, which means that the bytes are held
temporarily. The staged body's method `install` then stores it for good. `place` is a wrapper around
`install` for bodies that replication will not copy to other nodes.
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
    """Read a body from `chunks` and stage it.

    Args:
        bucket: Its write mode says how many nodes must store the body. With None, one is enough.
        algorithms: The checksums to compute besides MD5 and SHA-256.
        key: The key with which the body is encrypted, if any.
        expected_bytes: The size that the sender has announced; 0 if it is not known.
        expected_sha256: The hash that the sender has announced, or "". The caller must compare it
            with the real hash before it installs the body.
    """
    return arriving_bodies.receive(
        chunks,
        # This is a function because the need is computed again at the end of a long upload.
        partial(_need_of, bucket),
        algorithms=algorithms,
        key=key,
        expected_bytes=expected_bytes,
        expected_sha256=expected_sha256,
    )


def _need_of(bucket: Bucket | None) -> Need:
    """Return the redundancy that a bucket's write mode requires. None counts as `async`."""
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
        # A `NewBody` is a staged body that may have gone to other nodes. Any other staged body is
        # in a file on this node, or is `inline`, which means that its bytes go into the database.
        has_file = body.inline is None
        return frozenset([own_id] if has_file else [])
    files_by_node = body.stored
    is_only_here = files_by_node == {own_id: holdings.ONE_COPY}
    if is_only_here:
        # No client waits for the further files, which should reach at least two nodes in all.
        # `is_accepted` says that the body is stored already, so lack of room must not refuse it.
        need = planners.need_without_client(is_accepted=True, copies=2)
        async_writes.start_spreading((body.sha256_hex, body.stored_bytes), need)
    return frozenset(body.stored.keys())
