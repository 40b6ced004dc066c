"""Reads an object's bytes from the database, the disk, an S3 endpoint, a member or a region."""

import logging
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from functools import partial

from django.conf import settings
from django.db import DatabaseError

from cluster import selectors as cluster_selectors
from cluster import transport
from cluster.core.node import NodeInfo
from cluster.core.peer_health import order_for_reading
from cluster.rpc import call, member_streams, recent_failures
from replication.bodies import backup_bodies, body_holders, body_queue, region_bodies, tiered_bodies
from replication.bodies.body_endpoints import MODEST_BYTES_MAX, READ_BODY
from replication.bodies.core.body_spans import Span
from replication.bodies.hot_bodies import hot_bodies
from replication.models import ItemKind
from rs3gw.common import clock, crowd
from rs3gw.common.crypto import named_keys
from rs3gw.storage import commit, rows
from rs3gw.storage.core import encrypted_bodies
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.disks import blobs, body_locations, file_sums, s3_bodies
from rs3gw.storage.disks.body_folders import BodyFile, Wait
from rs3gw.storage.disks.disk_threads import DiskTimeout
from rs3gw.storage.errors import (
    BodyLost,
    BodyMissing,
    BodyStoreDown,
    BodyUndecryptable,
    DiskUnavailable,
    EncryptionKeyRequired,
    StorageError,
)

logger = logging.getLogger(__name__)
BLOB_PATH = "/_cluster/blob/"
# Longest search for a member that sends a body, and longest wait for one of them.
FIND_SECONDS_MAX = 20.0
READ_TIMEOUT_SECONDS = 10.0
# So many bytes can be checked before the response begins.
VERIFY_UPFRONT_BYTES_MAX = 64 * 2**20
NOT_FOUND = 404


def is_inline(size_bytes: int) -> bool:
    """Return whether a body of this size is inlined in its event."""
    return size_bytes <= settings.RS3GW_INLINE_BODY_MAX_BYTES


def has_body(sha256: str) -> bool:
    """Return whether this node has a body by its tables; `blobs.is_on_disk` asks the disk."""
    return (
        sha256 == blobs.EMPTY_SHA256
        or rows.read_inline(sha256) is not None
        or body_locations.recorded_size(sha256) is not None
    )


def fetch_body(sha256: str, size_bytes: int) -> bool:
    """Copy a body from a member to this node; return False if it arrived damaged.

    Raises:
        BodyMissing: No reachable node has it.
        StorageFull: This node's disk is full.
    """
    body = blobs.stage_raw(read_body_range(sha256, size_bytes, 0, size_bytes), stays_cached=True)
    if body.sha256_hex != sha256:
        body.discard()
        return False
    if body.inline is not None:
        commit.run(partial(rows.upsert_inline, sha256, body.inline))
    body.install()
    return True


def local_file(entry: Entry, start: int, length: int) -> BodyFile | None:
    """Return the open file of an object that is one local file, so that it can be sent fast.

    Args:
        length: Number of bytes. All are checked now, so very long ranges return None.
    """
    is_one = entry.sha256 and not entry.parts and not entry.headers.encryption
    if not is_one or is_inline(entry.size_bytes) or length > VERIFY_UPFRONT_BYTES_MAX:
        return None
    try:
        return _open_intact_file(entry.sha256, entry.size_bytes, start, Wait.BRIEFLY, length)
    except DiskUnavailable:
        return None


def modest_remote_body(entry: Entry, start: int, length: int) -> bytes | None:
    """Return a range of a modest object that is no local file, from memory or with one frame.

    None means that `open_body` has to read it, which also knows what to do after a failure.
    """
    sha256, size_bytes = entry.sha256, entry.size_bytes
    is_one = sha256 and not entry.parts and not entry.headers.encryption
    # In a crowd, each slow client would keep a whole body in memory.
    if not is_one or is_inline(size_bytes) or size_bytes > MODEST_BYTES_MAX or crowd.is_present():
        return None
    data = hot_bodies.find(sha256)
    is_worth_it = 2 * length > size_bytes and settings.RS3GW_BODY_ENDPOINT is None
    if data is None and is_worth_it and (data := _read_from_best_member(sha256, size_bytes)):
        hot_bodies.offer(sha256, data)
    return data and data[start : start + length]


def _read_from_best_member(sha256: str, size_bytes: int) -> bytes | None:
    node = next(iter(body_sources(sha256)), None)
    if node is None or recent_failures.has_failed(node.node_id):
        return None
    client = transport.PeerClient(
        node.address, node_id=node.node_id, waits_for_sync=False, level=node.level
    )
    if not member_streams.is_supported(client):
        return None
    asked_at = clock.monotonic()
    try:
        data = call(client, READ_BODY, (sha256, size_bytes))
    except transport.PeerError:
        return None
    if len(data) != size_bytes:
        return None
    recent_failures.record_response(node.node_id, clock.monotonic() - asked_at)
    return data


def _open_intact_file(
    sha256: str, size_bytes: int, start: int, wait: Wait, verify_bytes: int = 0
) -> BodyFile | None:
    """Return the open file of a body; report a damaged one instead."""
    file, problem = blobs.open_checked(
        sha256, size_bytes, start, verify_bytes=verify_bytes, wait=wait
    )
    if problem:
        body_queue.report_damage(sha256, size_bytes, problem)
    return file


def _read_intact_inline(sha256: str, size_bytes: int) -> bytes | None:
    """Return a small body that is stored here; report a damaged one instead."""
    data = rows.read_inline_unchecked(sha256)
    if data is None or rows.matches_hash(sha256, data):
        return data
    body_queue.report_damage(
        sha256, size_bytes, "the bytes in its database row do not match its hash"
    )
    return None


def open_body(
    entry: Entry, start: int = 0, length: int | None = None, *, key: bytes | None = None
) -> Iterator[bytes]:
    """Return the bytes of an object, or a range of them, from this node or from a member.

    The first chunk is read before this returns, so a missing body raises an error instead of
    truncating the response.

    Args:
        start: First byte, from 0.
        length: Number of bytes; None for the rest.
        key: The writer's own key, if the object was encrypted with one.

    Raises:
        BodyMissing: No reachable node has the bytes.
        BodyStoreDown: They are at this node's S3 endpoint, which does not answer.
        BodySealed: The writer's own key is missing.
        BodyBroken: The encrypted bytes are damaged.
        SealError: This node cannot decrypt the object's key.
    """
    wanted = entry.size_bytes - start if length is None else length
    chunks = _open_bodies(entry, start, wanted, _data_key(entry, key))
    return prepend_chunk(next(chunks, b""), chunks)


def prepend_chunk(first: bytes, rest: Iterator[bytes]) -> Iterator[bytes]:
    if first:
        yield first
    # The rest may take long to send.
    del first
    yield from rest


def _data_key(entry: Entry, key: bytes | None) -> bytes | None:
    """Return the key that encrypts the bodies of an object, None if they are not encrypted."""
    encryption = entry.headers.encryption
    if not encryption:
        return None
    key = named_keys.stored_data_key(encryption) or key
    if key is None:
        raise EncryptionKeyRequired
    return key


def _open_bodies(entry: Entry, start: int, length: int, key: bytes | None) -> Iterator[bytes]:
    for sha256, size_bytes in entry.contents():
        if length <= 0:
            return
        if start >= size_bytes:
            start -= size_bytes
            continue
        piece = min(length, size_bytes - start)
        if key is None:
            yield from read_body_range(sha256, size_bytes, start, piece)
        else:
            yield from _decrypt_range(sha256, size_bytes, start, piece, key)
        start, length = 0, length - piece


def _decrypt_range(
    sha256: str, size_bytes: int, start: int, length: int, key: bytes
) -> Iterator[bytes]:
    """Decrypt a range of a body, reading only the frames that it needs.

    Raises:
        BodyBroken: The bytes are damaged, or encrypted with another key.
    """
    stored_bytes = encrypted_bodies.encrypted_size(size_bytes)
    span = encrypted_bodies.frame_span(start, length, size_bytes)
    try:
        salt = encrypted_bodies.salt_of(
            b"".join(read_body_range(sha256, stored_bytes, 0, encrypted_bodies.HEAD_BYTES))
        )
        stored = read_body_range(sha256, stored_bytes, span.offset, span.length)
        yield from encrypted_bodies.decrypt_range(
            stored, key, salt, start=start, length=length, size_bytes=size_bytes
        )
    except encrypted_bodies.DecryptionFailed:
        logger.exception("the body %s cannot be decrypted", sha256)
        raise BodyUndecryptable from None


def read_body_range(
    sha256: str, size_bytes: int, start: int, length: int, *, asks_regions: bool = True
) -> Iterator[bytes]:
    """Yield `length` bytes from `start` of a body, from a node, a backup or a paired region.

    Raises:
        BodyMissing: No reachable node has it.
    """
    if length == 0:
        return
    if is_inline(size_bytes):
        data = _read_intact_inline(sha256, size_bytes)
        if data is not None:
            yield data[start : start + length]
            return
    end, is_disk_down = start + length, False
    try:
        for chunk in _read_file(sha256, size_bytes, start, length, Wait.BRIEFLY):
            start += len(chunk)
            yield chunk
    except DiskUnavailable:
        is_disk_down = True
    if start < end:
        rest = Span(sha256, size_bytes, start, end - start)
        yield from _read_other_copy(rest, is_disk_down=is_disk_down, asks_regions=asks_regions)


def _read_other_copy(span: Span, *, is_disk_down: bool, asks_regions: bool) -> Iterator[bytes]:
    """Yield the bytes that this node's file did not give."""
    (sha256, size_bytes), start, end = span.body, span.start, span.start + span.length
    data = None if is_inline(size_bytes) else _read_intact_inline(sha256, size_bytes)
    if data is not None:
        yield data[start:end]
        return
    chunks = _continue_from_backups(_read_remote(*span), span, is_disk_down=is_disk_down)
    if asks_regions:
        chunks = _continue_from_regions(chunks, span, is_disk_down=is_disk_down)
    try:
        for chunk in chunks:
            start += len(chunk)
            yield chunk
    except BodyMissing:
        if not is_disk_down:
            raise
        # No other node has it, so wait for the disk: it may only be waking up.
        for chunk in _read_file(sha256, size_bytes, start, end - start, Wait.IF_FEW):
            start += len(chunk)
            yield chunk
        if start < end:
            raise


def _continue_from_backups(
    chunks: Iterator[bytes], span: Span, *, is_disk_down: bool
) -> Iterator[bytes]:
    """Yield the chunks of a span; if no node can read them, the rest from a backup."""
    start, end = span.start, span.start + span.length
    try:
        for chunk in chunks:
            start += len(chunk)
            yield chunk
    except (BodyMissing, BodyStoreDown) as error:
        if not backup_bodies.find([span.sha256]):
            raise
        if type(error) is BodyLost and not is_disk_down:
            _queue_fetch(*span.body)
        for chunk in backup_bodies.read(Span(*span.body, start, end - start)):
            start += len(chunk)
            yield chunk
        if start < end:
            raise BodyMissing(
                "No node can read this object, and its backup cannot be read now. Retry later."
            ) from None


def _queue_fetch(sha256: str, size_bytes: int) -> None:
    """Like `report_damage`, but no error is logged: after a restore, every body is missing."""
    with suppress(DatabaseError, OSError, StorageError):
        if not body_queue.suspects().filter(sha256=sha256).exists():
            why = "only a backup has it"
            body_queue.request(ItemKind.FETCH, [(sha256, size_bytes)], why=why)


def _continue_from_regions(
    chunks: Iterator[bytes], span: Span, *, is_disk_down: bool
) -> Iterator[bytes]:
    """Yield the chunks of a span; if this region cannot read them, the rest from a paired one."""
    start, end = span.start, span.start + span.length
    try:
        for chunk in chunks:
            start += len(chunk)
            yield chunk
    except (BodyMissing, BodyStoreDown) as error:
        regions = region_bodies.sources(span.body)
        # A failed disk has a job of its own, and an endpoint that is down has lost nothing.
        if regions and not is_disk_down and type(error) in (BodyMissing, BodyLost):
            _report_missing(*span.body)
        for chunk in region_bodies.read(regions, Span(*span.body, start, end - start)):
            start += len(chunk)
            yield chunk
        if start < end:
            raise


def _report_missing(sha256: str, size_bytes: int) -> None:
    if not body_queue.suspects().filter(sha256=sha256).exists():
        body_queue.report_damage(sha256, size_bytes, "no reachable node of this region can read it")


def _read_file(
    sha256: str, size_bytes: int, start: int, length: int, wait: Wait
) -> Iterator[bytes]:
    """Yield a range from this node's file, as far as there is one and it is intact.

    Raises:
        DiskUnavailable: Its disk is slow, hangs or is missing.
    """
    file = _open_intact_file(sha256, size_bytes, start, wait)
    if file is None:
        return
    try:
        yield from file_sums.read_range(file, sha256, start, length)
    except DiskTimeout as error:
        raise DiskUnavailable from error
    except OSError as error:
        file.folder.report_read_error(sha256, error)
        body_queue.report_damage(sha256, size_bytes, f"its file cannot be read: {error.strerror}")


def _read_remote(sha256: str, size_bytes: int, start: int, length: int) -> Iterator[bytes]:
    """Yield a range from this node's S3 endpoint, from members, or from a storage class.

    Raises:
        BodyStoreDown: The endpoint does not answer, and no reachable member has the body.
        BodyMissing: No reachable member has it.
    """
    sent, away = 0, None
    try:
        chunks, problem = s3_bodies.open_range(sha256, size_bytes, start, length)
        if problem:
            body_queue.report_damage(sha256, size_bytes, problem)
        for chunk in chunks:
            sent += len(chunk)
            yield chunk
    except BodyStoreDown as error:
        away = error
    if sent == length:
        return
    try:
        for chunk in _fetch_from_members(sha256, size_bytes, start + sent, length - sent):
            sent += len(chunk)
            yield chunk
    except BodyMissing:
        for chunk in tiered_bodies.read(sha256, size_bytes, start + sent, length - sent):
            sent += len(chunk)
            yield chunk
        if sent == length:
            return
        if away is None:
            raise
        raise away from None


def fetch_tiered_bodies(entry: Entry) -> None:
    """Put the files of a moved version on this node's disk, before a new version shares them."""
    for sha256, size_bytes in entry.bodies():
        blobs.reset_age(sha256)
        if not is_inline(size_bytes) and not has_body(sha256):
            blobs.stage_raw(read_body_range(sha256, size_bytes, 0, size_bytes)).install()


def blob_path(sha256: str, size_bytes: int) -> str:
    """Return the path of a body at a peer, which checks the size of its copy."""
    return f"{BLOB_PATH}{sha256}?size={size_bytes}"


def _fetch_from_members(sha256: str, size_bytes: int, start: int, length: int) -> Iterator[bytes]:
    """Yield a range from the members. If a transfer fails, the next member continues it.

    Raises:
        BodyMissing: No member was found that sends it within `FIND_SECONDS_MAX`.
        BodyLost: Every member answered that it does not have the body.
    """
    sent, searching_since = 0, clock.monotonic()
    without: set[str] = set()
    nodes = deque(body_sources(sha256))
    while nodes:
        node, sent_before = nodes.popleft(), sent
        left_seconds = FIND_SECONDS_MAX - (clock.monotonic() - searching_since)
        if left_seconds <= 0:
            break
        source = _PeerReader(node, min(READ_TIMEOUT_SECONDS, left_seconds))
        for chunk in source.read(blob_path(sha256, size_bytes), start + sent, length - sent):
            sent += len(chunk)
            yield chunk
            searching_since = clock.monotonic()
        if sent == length:
            return
        if source.has_none:
            without.add(node.node_id)
        elif sent > sent_before:
            # It ends a response that is not read for a while, as happens with a very slow client.
            nodes.append(node)
    if covers_all_members(without):
        raise BodyLost
    raise BodyMissing


class _PeerReader:
    def __init__(self, node: NodeInfo, timeout_seconds: float) -> None:
        self._node = node
        self._timeout_seconds = timeout_seconds
        self.has_none = False

    def read(self, path: str, start: int, length: int) -> Iterator[bytes]:
        """Yield the member's response, and record its latency or failure."""
        asked_at, is_first = clock.monotonic(), True
        try:
            with transport.client(self._node).open_stream(
                path, start=start, length=length, timeout_seconds=self._timeout_seconds
            ) as chunks:
                for chunk in chunks:
                    if is_first:
                        recent_failures.record_response(
                            self._node.node_id, clock.monotonic() - asked_at
                        )
                        is_first = False
                    yield chunk
        except transport.PeerError as error:
            self.has_none = isinstance(error, transport.PeerRefused) and error.status == NOT_FOUND
            if not self.has_none:
                # Only this copy may be damaged, so the member is asked last but not skipped.
                recent_failures.record_failure(self._node.node_id, timeout_seconds=0.0)


def body_sources(sha256: str) -> list[NodeInfo]:
    """Return the other routable members in the order in which to ask them for a body."""
    peers = {node.node_id: node for node in cluster_selectors.routable() if not node.is_self}
    order = order_for_reading(
        peers,
        preferred=body_holders.holder_ids(sha256),
        known=recent_failures.snapshot(),
        now=clock.monotonic(),
    )
    return [peers[node_id] for node_id in order]


def covers_all_members(node_ids: set[str]) -> bool:
    """Return whether these nodes and this one are all that could have a body."""
    own = cluster_selectors.self_info().node_id
    return len(node_ids | {own}) >= cluster_selectors.quorum_size()
