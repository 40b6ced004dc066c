"""Uploads objects to an S3 region: in one request, or in parts that survive a restart.

The destination lists the parts that have arrived, and this node stores the upload id and each
part's ETag. So no part is sent twice, whichever side restarts.

An object counts as sent when the region's response, or a HEAD request, confirms its bytes,
and its encryption if it is encrypted here.
"""

import base64
import contextlib
import zlib
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from email.header import Header
from email.utils import parsedate_to_datetime
from typing import Any
from urllib.parse import urlencode

from botocore.exceptions import ClientError

from replication.core.failure_causes import Cause
from replication.core.rules import Rule
from replication.log.core.circuit_breaker import Outcome
from replication.log.errors import DestinationRefused, EventRefused, NotStored
from replication.models import ForeignPart, ForeignUpload
from replication.regions.s3_endpoints import copy_marks, part_limits
from replication.regions.s3_endpoints.copy_marks import CopyMark, response_etag
from replication.regions.s3_endpoints.core import Piece, SourceIdentity, parse_identity, plan_parts
from replication.regions.s3_endpoints.endpoint_connection import RemoteKey
from replication.regions.s3_endpoints.errors import UploadUnfinished
from replication.regions.s3_endpoints.feature_detection import (
    ASK_FOR_ENCRYPTION,
    PLAIN_ENCRYPTION,
    confirms_encryption,
)
from replication.regions.s3_endpoints.outgoing import OutgoingVersion
from replication.regions.s3_endpoints.reader import RangeReader, md5_of, sha256_of
from rs3gw.common.crypto import named_keys
from rs3gw.common.s3_client.error_responses import is_upload_missing
from rs3gw.common.s3_client.multipart_upload import MultipartUpload, Part, checksum_argument
from rs3gw.storage.core.checksums import multipart_etag
from rs3gw.storage.core.upload_check import Content, describe_mismatch, hashes_match

# Smaller bodies are read into memory once, for the signature and for sending.
WHOLE_BYTES_MAX = 2**20
DEFAULT_CLASS = "STANDARD"
# With these encryptions, the entity tag is the MD5 of what was sent.
PLAIN_ENCRYPTIONS = (None, "", PLAIN_ENCRYPTION)
_HEADERS = {
    "cache_control": "CacheControl",
    "content_disposition": "ContentDisposition",
    "content_encoding": "ContentEncoding",
    "content_language": "ContentLanguage",
    "content_type": "ContentType",
    "website_redirect": "WebsiteRedirectLocation",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class RemoteObject:
    """A remote object as HeadObject describes it; `encryption` is "" for none."""

    mark: CopyMark
    content: Content
    encryption: str = ""


def head(remote: RemoteKey, version_id: str = "") -> RemoteObject:
    """Send HeadObject for a key or one of its versions; raise `ClientError` if that fails."""
    extra = {"VersionId": version_id} if version_id else {}
    if _needs_sha256(remote):
        extra["ChecksumMode"] = "ENABLED"
    answer = remote.client.head_object(**remote.named(), **extra)
    mark = copy_marks.read_copy_mark(remote, answer)
    encryption = str(answer.get("ServerSideEncryption", ""))
    return RemoteObject(mark=mark, content=_reported_content(remote, answer), encryption=encryption)


def _reported_content(remote: RemoteKey, answer: Mapping[str, Any]) -> Content:
    """Return the size and hashes that a response reports."""
    is_plain = answer.get("ServerSideEncryption") in PLAIN_ENCRYPTIONS
    has_tag = is_plain and remote.bucket not in remote.features.known.opaque_tag_buckets
    return Content(
        etag=response_etag(answer).lower() if has_tag else "",
        size_bytes=answer.get("ContentLength"),
        sha256=_checksum_to_hex(str(answer.get("ChecksumSHA256", ""))),
    )


def _needs_sha256(remote: RemoteKey) -> bool:
    """Return whether the endpoint supports SHA-256, and its entity tags are not MD5 hashes."""
    known = remote.features.known
    return known.sha256 and remote.bucket in known.opaque_tag_buckets


def _confirm_stored(remote: RemoteKey, sent: Content, answer: Mapping[str, Any]) -> None:
    """Raise `NotStored` unless the response, or else a HEAD request, matches what was sent."""
    if not hashes_match(sent, _check_content(remote, sent, answer)):
        _check_content(remote, sent, remote.client.head_object(**remote.named()))


def _check_content(remote: RemoteKey, sent: Content, answer: Mapping[str, Any]) -> Content:
    """Return the content that a response reports; raise `NotStored` if it is not `sent`."""
    encryption = answer.get("ServerSideEncryption", "")
    if encryption not in PLAIN_ENCRYPTIONS:
        remote.features.note_opaque_tags(remote.bucket)
    reported = _reported_content(remote, answer)
    problem = describe_mismatch(sent, reported)
    if problem and reported.etag and remote.features.has_opaque_etags(remote.bucket, encryption):
        reported = _reported_content(remote, answer)
        problem = describe_mismatch(sent, reported)
    if problem:
        raise NotStored(f"{remote.bucket}/{remote.key} was stored with different data: {problem}")
    return reported


def _encryption_arguments(prepared: OutgoingVersion, rule: Rule) -> Mapping[str, str]:
    """What is encrypted here is encrypted there too, with a key of the endpoint."""
    encryption = prepared.headers.encryption
    if rule.replica_key and named_keys.protects(encryption):
        return {"ServerSideEncryption": named_keys.ALGORITHM, "SSEKMSKeyId": rule.replica_key}
    return ASK_FOR_ENCRYPTION if encryption else {}


def _require_encryption(remote: RemoteKey, prepared: OutgoingVersion, rule: Rule) -> None:
    """Raise `EventRefused` before an encrypted object is sent to be stored as plain text."""
    asked, has_parts = _encryption_arguments(prepared, rule), bool(prepared.pieces)
    if asked and remote.features.ignores_encryption(remote.bucket, asked, has_parts=has_parts):
        abort(remote)
        raise EventRefused(
            f"{remote.connection.address} does not confirm {asked['ServerSideEncryption']} "
            f"for a test object in {remote.bucket}, so this object was not sent.",
            Cause.NOT_ENCRYPTED,
        )


def _confirm_encrypted(
    remote: RemoteKey, prepared: OutgoingVersion, rule: Rule, answer: Mapping[str, Any]
) -> None:
    """Remove a new copy and raise `EventRefused`, unless the endpoint says that it is encrypted."""
    asked = _encryption_arguments(prepared, rule)
    if not asked or confirms_encryption(asked, answer):
        return
    answer = {**answer, **remote.client.head_object(**remote.named())}
    if confirms_encryption(asked, answer):
        return
    remote.features.doubt_encryption()
    _upload_rows(remote).delete()
    version = {"VersionId": answer["VersionId"]} if answer.get("VersionId") else {}
    outcome = "That copy could not be removed: delete it there."
    with contextlib.suppress(ClientError):
        remote.client.delete_object(**remote.named(), **version)
        outcome = "That copy was removed."
    raise EventRefused(
        f"{remote.connection.address} stored {remote.bucket}/{remote.key} without confirming "
        f"{asked['ServerSideEncryption']}. {outcome}",
        Cause.NOT_ENCRYPTED,
    )


def _put_arguments(
    remote: RemoteKey, prepared: OutgoingVersion, rule: Rule, mark: CopyMark
) -> dict[str, Any]:
    """Return the boto3 arguments for an object's headers, tags and metadata."""
    headers = prepared.headers
    texts = {name: getattr(headers, field) for field, name in _HEADERS.items()}
    if headers.storage_class != DEFAULT_CLASS or rule.storage_class:
        texts["StorageClass"] = headers.storage_class
    if remote.features.known.tags:
        texts["Tagging"] = urlencode(headers.tags)
    texts |= _encryption_arguments(prepared, rule)
    arguments: dict[str, Any] = {name: text for name, text in texts.items() if text}
    with contextlib.suppress(ValueError, TypeError):
        arguments["Expires"] = parsedate_to_datetime(headers.expires)
    marks = mark.to_metadata() if _fits_in_metadata(remote, prepared, mark) else {}
    return arguments | {"Metadata": {**_user_metadata(prepared), **marks}}


def _user_metadata(prepared: OutgoingVersion) -> dict[str, str]:
    return {name: _as_ascii(text) for name, text in prepared.headers.metadata.items()}


def _fits_in_metadata(remote: RemoteKey, prepared: OutgoingVersion, mark: CopyMark) -> bool:
    return copy_marks.fits_in_metadata(
        _user_metadata(prepared), mark, remote.features.known.metadata_bytes
    )


def _build_copy_mark(prepared: OutgoingVersion, etag: str = "") -> CopyMark:
    content = Content(etag=etag, size_bytes=prepared.entry.size_bytes)
    return CopyMark(identity=prepared.identity, content=None if prepared.is_unchanged else content)


def _as_ascii(text: str) -> str:
    """Encode a text that is not ASCII for a header, as mail does (RFC 2047)."""
    return text if text.isascii() else Header(text, "utf-8").encode(linesep="", maxlinelen=10**6)


def put_single_part(remote: RemoteKey, prepared: OutgoingVersion, rule: Rule) -> int:
    """Send an object in one request and return its size; raises `NotStored` on a mismatch."""
    size_bytes = prepared.entry.size_bytes
    md5 = prepared.md5 or md5_of(_body(prepared, 0, size_bytes))
    mark = _build_copy_mark(prepared, md5)
    sha256 = prepared.sha256 if _needs_sha256(remote) else ""

    def send() -> Any:
        return remote.client.put_object(
            **remote.named(),
            **_put_arguments(remote, prepared, rule, mark),
            **checksum_argument(md5, sha256 if remote.features.known.sha256 else ""),
            Body=_body(prepared, 0, size_bytes),
            ContentLength=size_bytes,
        )

    _require_encryption(remote, prepared, rule)
    with _splitting_anew(remote, prepared):
        answer = remote.features.retry_with_detection(remote.bucket, send)
    _confirm_encrypted(remote, prepared, rule, answer)
    _confirm_stored(remote, Content(etag=md5, size_bytes=size_bytes, sha256=sha256), answer)
    _write_sidecar(remote, prepared, mark, answer)
    return size_bytes


def _write_sidecar(
    remote: RemoteKey, prepared: OutgoingVersion, mark: CopyMark, answer: Mapping[str, Any]
) -> None:
    if not _fits_in_metadata(remote, prepared, mark):
        copy_marks.write_sidecar(remote, response_etag(answer), mark)


def _body(prepared: OutgoingVersion, start: int, size_bytes: int) -> RangeReader | bytes:
    reader = RangeReader(prepared.open, start, size_bytes)
    return reader.read() if size_bytes <= WHOLE_BYTES_MAX else reader.prime()


def _checksum_to_hex(base64_text: str) -> str:
    """Return a checksum in hex; "" for a multipart checksum, which is no hash of the bytes."""
    try:
        return base64.b64decode(base64_text, validate=True).hex()
    except ValueError:
        return ""


def upload_parts(
    remote: RemoteKey, prepared: OutgoingVersion, rule: Rule, is_over: Callable[[], bool]
) -> tuple[int, Callable[[], None]]:
    """Upload the missing parts; return the bytes sent, and a function that completes the upload.

    Raises:
        Unfinished: `is_over()` was true after a part, and others are left.
        NotStored: The endpoint stored other bytes for a part.
    """
    _require_encryption(remote, prepared, rule)
    resumed = _resume_upload(remote, prepared)
    upload, listed = resumed or (_begin_upload(remote, prepared, rule), {})
    parts = {part.number: part for part in upload.parts.all()}
    arrived = {n for n, part in parts.items() if part.etag.strip('"') == (listed.get(n) or None)}
    missing = [piece for piece in prepared.pieces if piece.number not in arrived]
    if missing and missing[-1].number > part_limits.USUAL_PARTS_MAX:
        # If the endpoint takes no such number, it says so before all other parts were sent.
        missing.insert(0, missing.pop())

    def send(piece: Piece) -> int:
        if piece is not missing[0] and is_over():
            raise UploadUnfinished(f"{len(parts)} of {len(prepared.pieces)} parts are uploaded")
        tag = "" if upload.has_sha256 else listed.get(piece.number, "")
        recovered = _recover_part(prepared, upload, piece, tag) if tag else None
        parts[piece.number] = recovered or _upload_part(remote, prepared, upload, piece)
        return 0 if recovered else piece.size_bytes

    with _splitting_anew(remote, prepared):
        sent = remote.connection.uploads().run(
            send, missing, lambda p: p.size_bytes, are_parts=True
        )
    return sum(sent), lambda: _complete_upload(remote, prepared, rule, upload, parts)


def _recover_part(
    prepared: OutgoingVersion, upload: ForeignUpload, piece: Piece, tag: str
) -> ForeignPart | None:
    """Return a part that has arrived although its response was lost; None if that is unsure."""
    md5 = piece.md5 or md5_of(_body(prepared, piece.start, piece.size_bytes))
    return _record_part(upload, piece, md5, tag) if tag == md5 else None


def _record_part(
    upload: ForeignUpload, piece: Piece, md5: str, tag: str, sha256: str = ""
) -> ForeignPart:
    part, _ = ForeignPart.objects.update_or_create(
        upload=upload, number=piece.number, defaults={"md5": md5, "etag": tag, "sha256": sha256}
    )
    return part


def _upload_part(
    remote: RemoteKey, prepared: OutgoingVersion, upload: ForeignUpload, piece: Piece
) -> ForeignPart:
    """Upload a part and record its entity tag."""
    body = _body(prepared, piece.start, piece.size_bytes)
    md5 = piece.md5 or md5_of(body)
    sha256 = sha256_of(body) if upload.has_sha256 else ""
    answer = _remote_upload(remote, upload).put_part(piece.number, body, md5=md5, sha256=sha256)
    _check_content(remote, Content(etag=md5, sha256=sha256), answer)
    return _record_part(upload, piece, md5, str(answer["ETag"]), sha256)


def _remote_upload(remote: RemoteKey, upload: ForeignUpload) -> MultipartUpload:
    return MultipartUpload(remote.client, remote.named(), upload.upload_id)


def _complete_upload(
    remote: RemoteKey,
    prepared: OutgoingVersion,
    rule: Rule,
    upload: ForeignUpload,
    parts: Mapping[int, ForeignPart],
) -> None:
    """Complete a multipart upload.

    Raises:
        NotStored: The endpoint stored other bytes.
        Unfinished: The endpoint wants other parts; the next turn sends them.
        DestinationRefused: The endpoint has aborted the upload.
    """
    chosen = [parts[piece.number] for piece in prepared.pieces]
    is_plain = all(part.etag.strip('"') == part.md5 for part in chosen)
    upload.etag = multipart_etag([part.md5 for part in chosen]) if is_plain else ""
    upload.save(update_fields=["etag"])
    listed = [Part(number=part.number, etag=part.etag, sha256=part.sha256) for part in chosen]
    with _splitting_anew(remote, prepared):
        answer = _remote_upload(remote, upload).complete(listed)
    if answer is None:
        answer = _head_if_completed(remote, prepared, upload)
    _confirm_encrypted(remote, prepared, rule, answer)
    try:
        _confirm_stored(
            remote, Content(etag=upload.etag, size_bytes=prepared.entry.size_bytes), answer
        )
    except NotStored:
        # Keep the upload's row: it has the expected ETag.
        upload.parts.all().delete()
        raise
    _write_sidecar(remote, prepared, _build_copy_mark(prepared), answer)
    upload.delete()


def _head_if_completed(
    remote: RemoteKey, prepared: OutgoingVersion, upload: ForeignUpload
) -> Mapping[str, Any]:
    """Return the object's HEAD response, if an upload was completed and its response lost.

    Raises:
        DestinationRefused: It was not completed; the next attempt begins another upload.
    """
    with contextlib.suppress(ClientError):
        answer: Mapping[str, Any] = remote.client.head_object(**remote.named())
        identity = copy_marks.read_copy_mark(remote, answer).identity
        metadata = {name.lower(): text for name, text in answer.get("Metadata", {}).items()}
        # A sidecar is written after the object, so it may be missing.
        needs_sidecar = not _fits_in_metadata(remote, prepared, _build_copy_mark(prepared))
        is_unmarked = needs_sidecar and metadata == _user_metadata(prepared)
        if prepared.identity.is_same_copy(identity) or is_unmarked:
            return answer
    upload.delete()
    text = f"The upload of {remote.bucket}/{remote.key} was aborted there. It will restart."
    raise DestinationRefused(text, Outcome.FAILED)


@contextlib.contextmanager
def _splitting_anew(remote: RemoteKey, prepared: OutgoingVersion) -> Iterator[None]:
    """Turn a refusal that other parts avoid into `UploadUnfinished`; the next turn sends those."""
    try:
        yield
    except ClientError as error:
        if not part_limits.learn_from_refusal(remote, prepared, error):
            raise
        abort(remote)
        raise UploadUnfinished(
            "the endpoint needs other parts, so the object is split anew"
        ) from None


def _layout(prepared: OutgoingVersion) -> str:
    """Return a hash of the parts' boundaries; "" unless the endpoint's limits have changed them."""
    if prepared.pieces == plan_parts(prepared.entry.size_bytes, prepared.entry.parts):
        return ""
    return f"{zlib.crc32(repr([(p.number, p.start) for p in prepared.pieces]).encode()):x}"


def _upload_rows(remote: RemoteKey) -> Any:
    return ForeignUpload.objects.filter(
        region=remote.connection.region, bucket=remote.bucket, key=remote.key
    )


def _begin_upload(remote: RemoteKey, prepared: OutgoingVersion, rule: Rule) -> ForeignUpload:
    def create() -> tuple[str, bool]:
        has_sha256 = _needs_sha256(remote)
        arguments = _put_arguments(remote, prepared, rule, _build_copy_mark(prepared))
        if has_sha256:
            arguments["ChecksumAlgorithm"] = "SHA256"
        begun = MultipartUpload.begin(remote.client, remote.named(), **arguments)
        return begun.upload_id, has_sha256

    upload_id, has_sha256 = remote.features.retry_with_detection(remote.bucket, create)
    upload, _ = ForeignUpload.objects.update_or_create(
        region=remote.connection.region,
        bucket=remote.bucket,
        key=remote.key,
        defaults={
            "identity": f"{prepared.identity.to_text()}#{_layout(prepared)}",
            "upload_id": upload_id,
            "has_sha256": has_sha256,
        },
    )
    upload.parts.all().delete()
    return upload


def _resume_upload(
    remote: RemoteKey, prepared: OutgoingVersion
) -> tuple[ForeignUpload, dict[int, str]] | None:
    """Return this version's upload and its parts' entity tags; None if a new one is needed.

    An upload that disappeared after its last part may have been completed, so it is returned with
    all parts.
    """
    upload = _upload_rows(remote).first()
    if upload is None:
        return None
    # A part of another layout may have the same number and size, but other bytes.
    is_same_layout = upload.identity.partition("#")[2] == _layout(prepared)
    if not is_same_layout or not prepared.identity.is_same_copy(parse_identity(upload.identity)):
        abort(remote)
        return None
    try:
        return upload, _list_parts(remote, prepared, upload)
    except ClientError as error:
        if not is_upload_missing(error):
            raise
    known = {part.number: part.etag.strip('"') for part in upload.parts.all()}
    return (upload, known) if set(known) >= {piece.number for piece in prepared.pieces} else None


def _list_parts(
    remote: RemoteKey, prepared: OutgoingVersion, upload: ForeignUpload
) -> dict[int, str]:
    sizes = {piece.number: piece.size_bytes for piece in prepared.pieces}
    return {
        part["PartNumber"]: response_etag(part)
        for part in _remote_upload(remote, upload).list_parts()
        if sizes.get(part["PartNumber"]) == part["Size"]
    }


def abort(remote: RemoteKey) -> None:
    """Abort a key's multipart upload and delete its row."""
    for row in _upload_rows(remote):
        with contextlib.suppress(ClientError):
            _remote_upload(remote, row).abort()
        row.delete()


def unconfirmed_content(remote: RemoteKey, identity: SourceIdentity) -> Content | None:
    """Return the expected content of an upload whose completion is unconfirmed, or None."""
    upload = _upload_rows(remote).exclude(etag="").first()
    if upload is None or not identity.is_same_copy(parse_identity(upload.identity)):
        return None
    return Content(etag=upload.etag)
