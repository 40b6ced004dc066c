"""Receives the body of a write, and decides where it is stored before the write is committed."""

from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from functools import partial

from cluster import round_trips, transport
from cluster import selectors as cluster_selectors
from cluster.core.config import ReplicationMode
from cluster.core.node import NodeInfo
from cluster.rpc import peer_threads
from replication.bodies import body_holders, body_reads, member_room, write_pacing, write_room
from replication.bodies.body_endpoints import MODEST_BYTES_MAX
from replication.bodies.transfers import body_offers
from replication.bodies.write_room import MARGIN_BYTES, MARGIN_FRACTION
from replication.log.errors import WriteRefused
from replication.log.writes import bucket_consistency, write_modes
from replication.log.writes.body_forwarding import Forwarding
from replication.log.writes.body_handover import Handover
from replication.log.writes.body_spool import Spool, SpooledBody
from rs3gw.common import identity
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.disks import blobs, two_disk_writes
from rs3gw.storage.disks.blobs import StagedBody
from rs3gw.storage.errors import StorageError, StorageFull
from rs3gw.storage.models import Bucket

# Over a longer line, a spare copy here costs less than a further round trip.
NEAR_SECONDS_MAX = 0.015


def receive(
    chunks: Iterable[bytes],
    *,
    algorithms: Collection[str] = (),
    key: bytes | None = None,
    expected_bytes: int = 0,
    forwarding: Forwarding | None = None,
) -> StagedBody:
    """Like `blobs.stage`, but it needs no room on this node.

    Raises:
        RegionFull: Too few members have room for its copies.
    """
    is_small = expected_bytes and body_reads.is_inline(expected_bytes) and key is None
    chunks = chunks if is_small else write_pacing.paced(chunks, expected_bytes)
    if is_small or write_room.taker_ids() in ([], [identity.load().node_id]):
        stage = blobs.stage if is_small else _local_stage()
        return stage(chunks, algorithms=algorithms, key=key, expected_bytes=expected_bytes)
    if expected_bytes > MODEST_BYTES_MAX:
        write_room.require_room(expected_bytes)
    spool = Spool(expected_bytes, forwarding)
    try:
        staged = blobs.stage(
            chunks, algorithms=algorithms, key=key, expected_bytes=expected_bytes, sink=spool.fill
        )
    except BaseException:
        spool.close()
        raise
    if staged.inline is not None:
        return staged
    body = SpooledBody(staged, spool)
    if spool.member is not None:
        with suppress(transport.PeerError):
            if not body_offers.lacks_body(transport.client(spool.member), body.sha256_hex, 0):
                body.keepers.add(spool.member.node_id)
        if not body.keepers:
            raise WriteRefused("This node is full, and no other has confirmed the body.", "Retry.")
    return body


def _local_stage() -> Callable[..., StagedBody]:
    """A protected lone node needs two disks, unless the failures that it survives leave one."""
    plan, own = body_holders.current_plan().pieces, identity.load().node_id
    disks = sum(len(one.disks) for one in plan.machines if one.node_id == own) if plan else 0
    if plan is None or min(plan.copies, disks) < 2:
        return blobs.stage
    return partial(two_disk_writes.stage, needs_both=disks > plan.copies)


def place(bucket: Bucket, body: StagedBody) -> frozenset[str]:
    """Store a body as safely as the bucket's write mode says; return the members that have it.

    This node may not be among them. They keep the body only if a row there soon refers to it.

    Raises:
        RegionFull: Too few members have room for its copies.
        WriteRefused: Too few of those can be reached.
    """
    mode = bucket_consistency.write_mode(bucket)
    if not isinstance(body, SpooledBody):
        body.install()
        return frozenset([identity.load().node_id] if body.inline is None else [])
    try:
        if mode != ReplicationMode.ASYNCHRONOUS or not _stays_here(body, mode):
            Handover(body, mode).run()
        else:
            _start_sending(body.sha256_hex, body.spool.size_bytes)
    finally:
        body.discard()
    return frozenset(body.keepers)


def _start_sending(sha256: str, size_bytes: int) -> None:
    """Send a body to the holders that are near. The others fetch it, as do all after a failure."""

    def send(node: NodeInfo) -> None:
        with suppress(transport.PeerError, StorageError):
            body_offers.send_for_write(transport.client(node), [(sha256, size_bytes)], [sha256])

    holders = write_modes.reachable_member_ids().intersection(body_holders.holder_ids(sha256))
    for node in cluster_selectors.routable():
        if node.node_id in holders and not node.is_self and _is_near(node.node_id):
            peer_threads.threads.submit((node.node_id, "PUT", "part"), partial(send, node))


def keep_anywhere(body: StagedBody) -> None:
    """Store a body that can be made again: on this node, or on others if it is full."""
    try:
        if not isinstance(body, SpooledBody):
            body.install()
        elif not body.keepers and not try_to_keep(body):
            Handover(body, ReplicationMode.ASYNCHRONOUS).run()
    finally:
        body.discard()


def prepare_commit(body: SpooledBody, mode: ReplicationMode) -> None:
    """Store an object's body here, to travel with its event, or else like `place`."""
    if not _stays_here(body, mode, records_later=True):
        Handover(body, mode).run()


def try_to_keep(body: SpooledBody, *, records_later: bool = False) -> bool:
    with suppress(StorageFull):
        body.keep_here(records_later=records_later)
    return body.is_here


def fetch_tiered_bodies(entry: Entry) -> None:
    """Put the files of a moved version on the region's disks, before a new version shares them."""
    try:
        body_reads.fetch_tiered_bodies(entry)
    except StorageFull:
        for sha256, size_bytes in entry.bodies():
            if not body_reads.is_inline(size_bytes) and not blobs.is_on_disk(sha256):
                chunks = body_reads.read_body_range(sha256, size_bytes, 0, size_bytes)
                keep_anywhere(receive(chunks, expected_bytes=size_bytes))


def _stays_here(body: SpooledBody, mode: ReplicationMode, *, records_later: bool = False) -> bool:
    """Store a body on this node, unless it has to go to the others first."""
    return not _goes_first(body, mode) and try_to_keep(body, records_later=records_later)


def _goes_first(body: SpooledBody, mode: ReplicationMode) -> bool:
    own, holders = identity.load().node_id, body_holders.holder_ids(body.sha256_hex)
    others = [node_id for node_id in holders if node_id != own]
    is_near = all(map(_is_near, others))

    def has_ample_room(node_id: str) -> bool:
        total_bytes = member_room.room_of(node_id).total_bytes
        margin_bytes = max(MARGIN_FRACTION * total_bytes, MARGIN_BYTES if is_near else 0)
        return write_room.free_bytes(node_id) >= body.spool.size_bytes + margin_bytes

    is_spare = is_near and own not in holders
    if mode != ReplicationMode.ASYNCHRONOUS:
        return is_spare or not all(map(has_ample_room, others))
    if is_spare and not has_ample_room(own):
        return True
    if all(map(has_ample_room, others)):
        return False
    # This node's own copy shows that it has room.
    takers = write_room.taker_ids()
    with_room = sum(node_id == own or has_ample_room(node_id) for node_id in takers)
    return with_room < write_room.copies_needed(takers)


def _is_near(node_id: str) -> bool:
    node = cluster_selectors.member(node_id)
    return node is None or round_trips.least_seconds_to(node.address) <= NEAR_SECONDS_MAX
