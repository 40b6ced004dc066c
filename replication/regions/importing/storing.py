"""Storing what an import fetches, as the bucket's owner would have written it here."""

import hashlib
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from django.conf import settings

from replication.jobs.pace import Pace
from replication.log import multipart_uploads, object_writes
from replication.log.errors import EventRefused
from replication.regions.core.imports import Found, Held, Listed, is_md5, parts_in, piece_bytes
from rs3gw.common import keyring
from rs3gw.common.errors import Rs3gwError
from rs3gw.storage import blobs, rows, selectors, uploads
from rs3gw.storage.core.checksums import multipart_etag
from rs3gw.storage.core.objects import MODIFIED_MS, Entry, ObjectHeaders
from rs3gw.storage.models import Bucket, MultipartUpload, UploadPart
from rs3gw.storage.uploads import upload_headers

if TYPE_CHECKING:
    from replication.regions.importing.source import Source


class Overtaken(Rs3gwError):
    """The key was written or deleted here while it was fetched; that stays."""

    code = "PreconditionFailed"
    default_message = "The key was changed here in the meantime."


# The S3 endpoint registers functions here that apply the settings of a bucket to new objects.
bucket_defaults: list[Callable[[Bucket, ObjectHeaders], ObjectHeaders]] = []


def with_bucket_defaults(bucket: Bucket, headers: ObjectHeaders) -> ObjectHeaders:
    """Return headers with the owner, lock and encryption that a bucket gives its objects."""
    made = replace(headers, owner=bucket.owner)
    for apply in bucket_defaults:
        made = apply(bucket, made)
    return made


# Stores the entry of a fetched object, with its small body, in place of a client's write.
Save = Callable[[Found, Entry, bytes | None], None]


def _headers_of(bucket: Bucket, found: Found, save: Save | None) -> ObjectHeaders:
    """Return the headers to store; an exact import encrypts what its source encrypted."""
    wish = {"alg": "AES256"} if save and found.is_encrypted else {}
    return with_bucket_defaults(bucket, replace(found.headers, encryption=wish))


def _key_of(headers: ObjectHeaders) -> bytes | None:
    """Return the key that encrypts the bytes of a new object, None when they are not encrypted."""
    wrapped = headers.encryption
    return keyring.unwrap(wrapped["key_id"], wrapped["key"]) if wrapped else None


class Transfer(Pace):
    """A limit that an import's threads share, and whether they are to give up."""

    def __init__(self, bytes_per_second: int = 0) -> None:
        super().__init__(lambda: bytes_per_second)
        self.halted = threading.Event()

    def read(self, chunks: Iterable[bytes]) -> Iterator[bytes]:
        """Yield chunks no faster than allowed.

        Raises:
            Halted: The transfer is to be given up.
        """
        return self.paced(chunks, self.halted.is_set)


def held_of(entry: Entry | None) -> Held | None:
    """Return the local state of a key for an import; None if it has no version."""
    if entry is None:
        return None
    return Held(
        tag=entry.etag,
        is_deleted=entry.is_tombstone or entry.is_delete_marker,
        mark={name: text for name, text in entry.headers.imported.items() if name != MODIFIED_MS},
    )


def bring(
    source: "Source", bucket: Bucket, listed: Listed, transfer: Transfer, save: Save | None = None
) -> int:
    """Fetch a version and store it, unless its key was written here; return its bytes.

    Raises:
        PeerError: The source stopped answering.
        EventRefused: The source does not give this object, or not as it says that it is.
        Overtaken: The key was changed here in the meantime.
        Halted: The transfer was given up; parts that have come are kept.
        Rs3gwError: It cannot be stored.
    """
    if listed.is_delete:
        object_writes.delete_object(
            bucket=bucket, key=listed.key, condition=_free(bucket, listed.key), imported=listed.mark
        )
        return 0
    first_bytes = source.first_part_bytes(listed)
    size_bytes_max = settings.RS3GW_OBJECT_SIZE_MAX_BYTES
    piece = piece_bytes(listed.size_bytes, listed.tag, first_bytes, size_bytes_max)
    if piece:
        return _bring_pieces(source, bucket, listed, piece, transfer, save=save)
    found, chunks = source.open(listed.key, listed.version_id)
    return store(
        bucket,
        found,
        transfer.read(chunks),
        lambda: source.open(listed.key, listed.version_id)[1],
        save,
    ).size_bytes


def store(
    bucket: Bucket,
    found: Found,
    chunks: Iterable[bytes],
    again: Callable[[], Iterable[bytes]],
    save: Save | None,
) -> Entry:
    """Store an object that comes in one piece.

    If its bytes do not match the entity tag, `again` reads them once more: some servers have tags
    that are no MD5, and two readings that agree are as good.

    Raises:
        EventRefused: The bytes are not what the source says.
        Overtaken: The key was changed here in the meantime.
    """
    listed, headers = found.listed, _headers_of(bucket, found, save)
    body = blobs.stage(chunks, key=_key_of(headers))
    try:
        if body.size_bytes != listed.size_bytes:
            raise EventRefused(
                f"{listed.key}: {body.size_bytes} of {listed.size_bytes} bytes arrived"
            )
        is_checked = not found.has_md5 or not is_md5(listed.tag) or body.md5_hex == listed.tag
        if not is_checked and _md5_of(again()) != body.md5_hex:
            raise EventRefused(f"{listed.key}: its bytes arrived damaged")
        # Keep the entity tag, so that clients find the object unchanged.
        body.md5_hex = listed.tag or body.md5_hex
        if save:
            body.install()
            entry = Entry(bucket_id=bucket.pk, key=listed.key, headers=headers, etag=body.md5_hex)
            entry.sha256, entry.size_bytes = body.sha256_hex, body.size_bytes
            save(found, entry, body.inline)
            return entry
        return object_writes.put_object(
            bucket=bucket,
            key=listed.key,
            body=body,
            headers=headers,
            condition=_free(bucket, listed.key),
        )
    finally:
        body.discard()


def _md5_of(chunks: Iterable[bytes]) -> str:
    digest = hashlib.md5(usedforsecurity=False)
    for chunk in chunks:
        digest.update(chunk)
    return digest.hexdigest()


def _free(bucket: Bucket, key: str) -> Callable[[Entry | None], None]:
    """Return a condition that refuses to replace what was written or deleted here."""

    def check(_: Entry | None) -> None:
        held = held_of(selectors.newest_entries(bucket, [key]).get(key))
        is_there = held is not None or bool(rows.read_siblings(bucket.pk, key))
        if is_there and (held is None or not held.mark):
            raise Overtaken

    return check


def _bring_pieces(
    source: "Source",
    bucket: Bucket,
    listed: Listed,
    piece: int,
    transfer: Transfer,
    *,
    save: Save | None,
) -> int:
    """Fetch a large object in parts; those that came before a break are not fetched again."""
    found = source.head(listed.key, listed.version_id)
    if found is None or found.listed != listed:
        raise EventRefused(f"{listed.key} was changed at its source; the import tries it again")
    upload = _upload_of(bucket, listed) or uploads.create_upload(
        bucket=bucket,
        new=uploads.NewUpload(
            key=listed.key, headers=_headers_of(bucket, found, save), owner=bucket.owner
        ),
    )
    key = _key_of(upload_headers(upload))
    sizes = dict(UploadPart.objects.filter(upload=upload).values_list("number", "size_bytes"))
    starts = range(0, listed.size_bytes, piece) or range(1)
    for number, start in enumerate(starts, start=1):
        length = min(piece, listed.size_bytes - start)
        if sizes.get(number) == length:
            continue
        body = blobs.stage(transfer.read(source.read(listed, start, length)), key=key)
        uploads.put_part(upload=upload, number=number, body=body)
    parts = list(UploadPart.objects.filter(upload=upload).order_by("number"))
    if found.has_md5 and not _came_whole(source, listed, parts, transfer):
        multipart_uploads.abort_upload(upload=upload)
        raise EventRefused(f"{listed.key}: its bytes arrived damaged")
    named = [(part.number, part.etag) for part in parts]
    if save:
        gathered = multipart_uploads.gather_parts(upload.upload_id)
        chosen = multipart_uploads.choose_parts(gathered, named)
        save(found, uploads.multipart_entry(upload, chosen), None)
        multipart_uploads.abort_upload(upload=upload)
        return listed.size_bytes
    completion = multipart_uploads.Completion(
        parts=named,
        checksums=lambda _: ({}, ""),
        condition=_free(bucket, listed.key),
    )
    try:
        multipart_uploads.complete_upload(upload=upload, completion=completion)
    except Overtaken:
        multipart_uploads.abort_upload(upload=upload)
        raise
    return listed.size_bytes


def _came_whole(
    source: "Source", listed: Listed, parts: Sequence[UploadPart], transfer: Transfer
) -> bool:
    """Return whether parts are what the source has, as far as its entity tag tells.

    Some servers make their tags in another way: then a second reading must agree.
    """
    has_same_parts = parts_in(listed.tag) == len(parts)
    if not has_same_parts or multipart_etag([part.etag for part in parts]) == listed.tag:
        return True
    start = 0
    for part in parts:
        if _md5_of(transfer.read(source.read(listed, start, part.size_bytes))) != part.etag:
            return False
        start += part.size_bytes
    return True


def _upload_of(bucket: Bucket, listed: Listed) -> MultipartUpload | None:
    """Return the upload that was begun for this very version, None for a new one."""
    begun = MultipartUpload.objects.filter(bucket=bucket, key=listed.key)
    return next((one for one in begun if upload_headers(one).imported == listed.mark), None)
