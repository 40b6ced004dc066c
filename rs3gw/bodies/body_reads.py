"""Reads the bytes of an object: joins its parts, and decrypts them if they are encrypted.

An object has one *body*, or one for each part of a multipart upload. A body is stored bytes, named
by their SHA-256. The package `sources` finds each body on this node or elsewhere. An `Entry` is one
version of an object in the index.
"""

import logging
from collections.abc import Callable, Collection, Iterator, Mapping
from functools import partial

from django.conf import settings

from rs3gw.bodies import body_holders
from rs3gw.bodies.body_endpoints import MODEST_BYTES_MAX
from rs3gw.bodies.core.body_spans import Span
from rs3gw.bodies.hot_bodies import hot_bodies
from rs3gw.bodies.sources import member_copies, own_copies, source_order
from rs3gw.common import crowd
from rs3gw.common.crypto import named_keys
from rs3gw.storage import commit, rows
from rs3gw.storage.core import encrypted_bodies
from rs3gw.storage.core.checksums import md5_of
from rs3gw.storage.core.objects import WRONG_BYTES, Entry
from rs3gw.storage.core.pieces import CODED_BYTES_MIN
from rs3gw.storage.disks import blobs, body_locations
from rs3gw.storage.disks.body_folders import BodyFile, Wait
from rs3gw.storage.errors import (
    BodyUndecryptable,
    DiskUnavailable,
    EncryptionKeyRequired,
    WrongBytes,
)

logger = logging.getLogger(__name__)
# So many bytes can be checked before the response begins.
VERIFY_UPFRONT_BYTES_MAX = 64 * 2**20
# A function that yields a range of a body. Its arguments are the body's SHA-256, the body's size,
# the offset of the first byte, and the number of bytes.
_ReadRange = Callable[[str, int, int, int], Iterator[bytes]]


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
    require_right_bytes(entry)
    is_one = entry.sha256 and not entry.parts and not entry.headers.encryption
    if not is_one or is_inline(entry.size_bytes) or length > VERIFY_UPFRONT_BYTES_MAX:
        return None
    if not body_holders.is_holder(entry.sha256) and not body_locations.row_of(entry.sha256)[0]:
        return None
    try:
        return own_copies.open_file(entry.sha256, entry.size_bytes, start, Wait.BRIEFLY, length)
    except DiskUnavailable:
        return None


def modest_remote_body(entry: Entry, start: int, length: int) -> bytes | None:
    """Return a range of a modest object that is no local file, from memory or with one frame.

    None means that `open_body` has to read it, which also knows what to do after a failure.
    """
    require_right_bytes(entry)
    sha256, size_bytes = entry.sha256, entry.size_bytes
    is_one = sha256 and not entry.parts and not entry.headers.encryption
    # In a crowd, each slow client would keep a whole body in memory.
    if not is_one or is_inline(size_bytes) or size_bytes > MODEST_BYTES_MAX or crowd.is_present():
        return None
    data = hot_bodies.find(sha256)
    is_worth_it = 2 * length > size_bytes and settings.RS3GW_BODY_ENDPOINT is None
    if size_bytes >= CODED_BYTES_MIN and (plan := body_holders.current_plan().protection):
        is_worth_it &= plan.scheme is None
    if data is None and is_worth_it and (data := member_copies.read_modest(sha256, size_bytes)):
        hot_bodies.offer(sha256, data)
    return data and data[start : start + length]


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
        WrongBytes: The object is known to have other bytes than were written.
    """
    require_right_bytes(entry)
    wanted = entry.size_bytes - start if length is None else length
    chunks = _open_bodies(entry, start, wanted, _data_key(entry, key), read_body_range)
    return prepend_chunk(next(chunks, b""), chunks)


def require_right_bytes(entry: Entry) -> None:
    """Raise `WrongBytes` if a version is marked as having other bytes than its client wrote.

    The check of a takeover from MinIO sets the mark on a wrong copy that it cannot repair.
    """
    if WRONG_BYTES in entry.headers.imported:
        raise WrongBytes


def stored_md5s(
    entry: Entry,
    *,
    pace: Callable[[Iterator[bytes]], Iterator[bytes]] = iter,
    arriving: Mapping[str, bytes] | None = None,
) -> list[str]:
    """Read and decrypt an object, and return the MD5s from which its entity tag is computed.

    The result has the MD5 of each part if the entity tag is a multipart tag, and otherwise the MD5
    of the whole object. This raises the errors of `open_body`, except `WrongBytes`: an object that
    is marked as wrong is read like any other.

    Args:
        pace: Wraps the stream of chunks, and may raise to abort the read.
        arriving: Bodies that are not stored yet, by their SHA-256.
    """

    def read(sha256: str, size_bytes: int, start: int, length: int) -> Iterator[bytes]:
        if arriving and sha256 in arriving:
            return iter([arriving[sha256][start : start + length]])
        return read_body_range(sha256, size_bytes, start, length)

    has_parts = entry.parts and "-" in entry.etag
    sizes = [part.size_bytes for part in entry.parts] if has_parts else [entry.size_bytes]
    key, start, md5s = _data_key(entry, None), 0, []
    for size_bytes in sizes:
        md5s.append(md5_of(pace(_open_bodies(entry, start, size_bytes, key, read))))
        start += size_bytes
    return md5s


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


def _open_bodies(
    entry: Entry, start: int, length: int, key: bytes | None, read: _ReadRange
) -> Iterator[bytes]:
    for sha256, size_bytes in entry.contents():
        if length <= 0:
            return
        if start >= size_bytes:
            start -= size_bytes
            continue
        piece = min(length, size_bytes - start)
        if key is None:
            yield from read(sha256, size_bytes, start, piece)
        else:
            yield from _decrypt_range(sha256, size_bytes, start, piece, key, read)
        start, length = 0, length - piece


def _decrypt_range(
    sha256: str, size_bytes: int, start: int, length: int, key: bytes, read: _ReadRange
) -> Iterator[bytes]:
    """Decrypt a range of a body, reading only the frames that it needs.

    Raises:
        BodyBroken: The bytes are damaged, or encrypted with another key.
    """
    stored_bytes = encrypted_bodies.encrypted_size(size_bytes)
    span = encrypted_bodies.frame_span(start, length, size_bytes)
    try:
        salt = encrypted_bodies.salt_of(
            b"".join(read(sha256, stored_bytes, 0, encrypted_bodies.HEAD_BYTES))
        )
        stored = read(sha256, stored_bytes, span.offset, span.length)
        yield from encrypted_bodies.decrypt_range(
            stored, key, salt, start=start, length=length, size_bytes=size_bytes
        )
    except encrypted_bodies.DecryptionFailed:
        logger.exception("the body %s cannot be decrypted", sha256)
        raise BodyUndecryptable from None


def read_body_range(
    sha256: str, size_bytes: int, start: int, length: int, *, asks_regions: bool = True
) -> Iterator[bytes]:
    """Yield `length` bytes from `start` of a body, from the first sources that have them.

    Raises:
        BodyMissing: No reachable node has it.
    """
    if length == 0:
        return
    if is_inline(size_bytes) and (data := own_copies.read_inline(sha256, size_bytes)) is not None:
        yield data[start : start + length]
    else:
        yield from source_order.read(
            Span(sha256, size_bytes, start, length), asks_regions=asks_regions
        )


def fetch_tiered_bodies(entry: Entry, skipped: Collection[str] = ()) -> None:
    """Put the files of a moved version on this node's disk, before a new version shares them."""
    for sha256, size_bytes in entry.bodies():
        blobs.reset_age(sha256)
        if not is_inline(size_bytes) and sha256 not in skipped and not has_body(sha256):
            blobs.stage_raw(read_body_range(sha256, size_bytes, 0, size_bytes)).install()
