"""Has the body of a write stored as safely as the write mode of its bucket asks."""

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
    """Receive a body; see `arriving_bodies.receive`. Without a bucket, one copy will do."""
    return arriving_bodies.receive(
        chunks,
        partial(_need_of, bucket),
        algorithms=algorithms,
        key=key,
        expected_bytes=expected_bytes,
        expected_sha256=expected_sha256,
    )


def _need_of(bucket: Bucket | None) -> Need:
    mode = bucket_consistency.write_mode(bucket) if bucket else ReplicationMode.ASYNCHRONOUS
    return write_modes.need_of(mode)


def place(body: StagedBody) -> frozenset[str]:
    """Store a body that no event will bring to its holders; return the nodes that have files of it.

    Raises:
        RegionFull: The region has no room for it.
        TooFewHolders: Too few nodes can be reached.
    """
    body.install()
    own = identity.load().node_id
    if not isinstance(body, NewBody):
        return frozenset([own] if body.inline is None else [])
    if body.stored == {own: holdings.ONE_COPY}:
        need = planners.need_without_client(is_accepted=True, copies=2)
        async_writes.start_spreading((body.sha256_hex, body.stored_bytes), need)
    return frozenset(body.stored)
