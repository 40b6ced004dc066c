"""Uploading objects to an S3 region: in one request, or in parts that survive a restart.

The destination lists the parts that have arrived, and this node stores the upload id and each
part's entity tag. So no part is sent twice, whichever side restarts.

An object counts as sent when the region's answer, or a HEAD request, says that those bytes are
there.
"""

import base64
import contextlib
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from email.header import Header
from email.utils import parsedate_to_datetime
from typing import Any
from urllib.parse import urlencode

from botocore.exceptions import ClientError

from replication.core.rules import Rule
from replication.log.core.circuit_breaker import Outcome
from replication.log.errors import DestinationRefused, NotStored
from replication.models import ForeignPart, ForeignUpload
from replication.regions.core.s3_endpoint import Identity, Piece, parse_identity
from replication.regions.s3_endpoints import copy_marks
from replication.regions.s3_endpoints.capabilities import PLAIN_ENCRYPTION, Knowledge
from replication.regions.s3_endpoints.copy_marks import Mark, tag_of
from replication.regions.s3_endpoints.errors import Unfinished, code_of, is_refusal
from replication.regions.s3_endpoints.outgoing import Outgoing
from replication.regions.s3_endpoints.reader import RangeReader, md5_of, sha256_of
from rs3gw.storage.core.capabilities import Capabilities
from rs3gw.storage.core.checksums import multipart_etag
from rs3gw.storage.core.upload_check import Content, difference, is_proved

# Smaller bodies are read into memory once, for the signature and for sending.
WHOLE_BYTES_MAX = 2**20
PARTS_PAGE = 1000
DEFAULT_CLASS = "STANDARD"
NO_UPLOAD_CODES = frozenset({"NoSuchUpload", "404"})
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
class There:
    """A key in an S3 region, and the client that reaches it."""

    client: Any
    knowledge: Knowledge
    region: str
    bucket: str
    key: str

    def named(self) -> dict[str, str]:
        return {"Bucket": self.bucket, "Key": self.key}


@dataclass(frozen=True, slots=True, kw_only=True)
class Look:
    """A remote object as HeadObject describes it; `encryption` is "" for none."""

    mark: Mark
    content: Content
    encryption: str = ""


def look(there: There, version_id: str = "") -> Look:
    """Send HeadObject for a key or one of its versions; raise `ClientError` if that fails."""
    extra = {"VersionId": version_id} if version_id else {}
    if _needs_sha256(there):
        extra["ChecksumMode"] = "ENABLED"
    answer = there.client.head_object(**there.named(), **extra)
    mark = copy_marks.read(there.client, there.named(), answer)
    encryption = str(answer.get("ServerSideEncryption", ""))
    return Look(mark=mark, content=_shown(there, answer), encryption=encryption)


def _shown(there: There, answer: Mapping[str, Any]) -> Content:
    """Return the size and hashes that a response reports."""
    is_plain = answer.get("ServerSideEncryption") in PLAIN_ENCRYPTIONS
    has_tag = is_plain and there.bucket not in there.knowledge.now.opaque_tag_buckets
    return Content(
        etag=tag_of(answer).lower() if has_tag else "",
        size_bytes=answer.get("ContentLength"),
        sha256=_hex(str(answer.get("ChecksumSHA256", ""))),
    )


def _needs_sha256(there: There) -> bool:
    """Return whether the endpoint supports SHA-256, and its entity tags are not MD5 hashes."""
    known = there.knowledge.now
    return known.sha256 and there.bucket in known.opaque_tag_buckets


def confirm(there: There, sent: Content, answer: Mapping[str, Any]) -> None:
    """Check that an object is stored as it was sent, by an answer and else by a HEAD request.

    Raises:
        NotStored: Other bytes are there.
    """
    shown = _confirmed(there, sent, answer)
    if not is_proved(sent, shown):
        _confirmed(there, sent, there.client.head_object(**there.named()))


def _confirmed(there: There, sent: Content, answer: Mapping[str, Any]) -> Content:
    """Return the content that a response reports; raise `NotStored` if it is not `sent`."""
    encryption = answer.get("ServerSideEncryption", "")
    if encryption not in PLAIN_ENCRYPTIONS:
        there.knowledge.note_opaque_tags(there.bucket)
    shown = _shown(there, answer)
    problem = difference(sent, shown)
    if problem and shown.etag and there.knowledge.has_opaque_tags(there.bucket, encryption):
        shown = _shown(there, answer)
        problem = difference(sent, shown)
    if problem:
        raise NotStored(
            f"{there.bucket}/{there.key} was sent, and other bytes are there: {problem}"
        )
    return shown


def arguments_of(there: There, made: Outgoing, rule: Rule, mark: Mark) -> dict[str, Any]:
    """Return the boto3 arguments for an object's headers, tags and metadata."""
    headers = made.headers
    texts = {name: getattr(headers, field) for field, name in _HEADERS.items()}
    if headers.storage_class != DEFAULT_CLASS or rule.storage_class:
        texts["StorageClass"] = headers.storage_class
    if there.knowledge.now.tags:
        texts["Tagging"] = urlencode(headers.tags)
    if headers.encryption:
        # What is encrypted here is encrypted there too, with a key of the endpoint.
        texts["ServerSideEncryption"] = PLAIN_ENCRYPTION
    found: dict[str, Any] = {name: text for name, text in texts.items() if text}
    with contextlib.suppress(ValueError, TypeError):
        found["Expires"] = parsedate_to_datetime(headers.expires)
    notes = mark.to_metadata() if _has_room(there, made, mark) else {}
    return found | {"Metadata": {**_own_metadata(made), **notes}}


def _own_metadata(made: Outgoing) -> dict[str, str]:
    return {name: _as_ascii(text) for name, text in made.headers.metadata.items()}


def _has_room(there: There, made: Outgoing, mark: Mark) -> bool:
    return copy_marks.has_room(_own_metadata(made), mark, there.knowledge.now.metadata_bytes)


def _mark_of(made: Outgoing, etag: str = "") -> Mark:
    content = Content(etag=etag, size_bytes=made.entry.size_bytes)
    return Mark(identity=made.identity, content=None if made.is_as_here else content)


def _as_ascii(text: str) -> str:
    """Return a text as a header can carry it; others are encoded as in mail (RFC 2047)."""
    return text if text.isascii() else Header(text, "utf-8").encode(linesep="", maxlinelen=10**6)


def put_whole(there: There, made: Outgoing, rule: Rule) -> int:
    """Send an object in one request; return its size.

    Raises:
        NotStored: Other bytes are there now.
    """
    size_bytes = made.entry.size_bytes
    md5 = made.md5 or md5_of(_body(made, 0, size_bytes))
    mark = _mark_of(made, md5)
    sha256 = made.sha256 if _needs_sha256(there) else ""

    def send() -> Mapping[str, Any]:
        answer: Mapping[str, Any] = there.client.put_object(
            **there.named(),
            **arguments_of(there, made, rule, mark),
            **_checked_by(md5, sha256 if there.knowledge.now.sha256 else ""),
            Body=_body(made, 0, size_bytes),
            ContentLength=size_bytes,
        )
        return answer

    answer = there.knowledge.adapted(there.bucket, send)
    confirm(there, Content(etag=md5, size_bytes=size_bytes, sha256=sha256), answer)
    _mark_aside(there, made, mark, answer)
    return size_bytes


def _mark_aside(there: There, made: Outgoing, mark: Mark, answer: Mapping[str, Any]) -> None:
    if not _has_room(there, made, mark):
        copy_marks.write_aside(there.client, there.named(), tag_of(answer), mark)


def _body(made: Outgoing, start: int, size_bytes: int) -> RangeReader | bytes:
    reader = RangeReader(made.open, start, size_bytes)
    return reader.read() if size_bytes <= WHOLE_BYTES_MAX else reader.prime()


def _base64(hex_digits: str) -> str:
    return base64.b64encode(bytes.fromhex(hex_digits)).decode()


def _hex(base64_text: str) -> str:
    """Return a checksum in hex, "" for that of parts, which says nothing about the whole."""
    try:
        return base64.b64decode(base64_text, validate=True).hex()
    except ValueError:
        return ""


def put_pieces(
    there: There, made: Outgoing, rule: Rule, is_over: Callable[[], bool]
) -> tuple[int, Callable[[], None]]:
    """Upload the missing parts; return the bytes sent, and a function that completes the upload.

    Raises:
        Unfinished: `is_over()` was true after a part, and others are left.
        NotStored: Other bytes are there than those of a part.
    """
    found = _go_on(there, made)
    upload, listed = found or (_begin(there, made, rule), {})
    parts = {part.number: part for part in upload.parts.all()}
    sent_bytes, is_first = 0, True
    for piece in made.pieces:
        number, tag = piece.number, listed.get(piece.number, "")
        if tag and number in parts and parts[number].etag.strip('"') == tag:
            continue
        if not is_first and is_over():
            raise Unfinished(f"{len(parts)} of {len(made.pieces)} parts are there")
        is_first = False
        part = None if upload.has_sha256 else _arrived(made, upload, piece, tag)
        if part is None:
            part = _put_piece(there, made, upload, piece)
            sent_bytes += piece.size_bytes
        parts[number] = part
    return sent_bytes, lambda: _complete(there, made, upload, parts)


def _arrived(made: Outgoing, upload: ForeignUpload, piece: Piece, tag: str) -> ForeignPart | None:
    """Return a part that has arrived though its answer was lost, None if that is not certain."""
    md5 = piece.md5 or md5_of(_body(made, piece.start, piece.size_bytes))
    return _noted(upload, piece, md5, tag) if tag == md5 else None


def _noted(
    upload: ForeignUpload, piece: Piece, md5: str, tag: str, sha256: str = ""
) -> ForeignPart:
    part, _ = ForeignPart.objects.update_or_create(
        upload=upload, number=piece.number, defaults={"md5": md5, "etag": tag, "sha256": sha256}
    )
    return part


def _put_piece(there: There, made: Outgoing, upload: ForeignUpload, piece: Piece) -> ForeignPart:
    """Upload a part and record its entity tag."""
    body = _body(made, piece.start, piece.size_bytes)
    md5 = piece.md5 or md5_of(body)
    sha256 = sha256_of(body) if upload.has_sha256 else ""
    answer = there.client.upload_part(
        **there.named(),
        UploadId=upload.upload_id,
        PartNumber=piece.number,
        Body=body,
        ContentLength=piece.size_bytes,
        **_checked_by(md5, sha256),
    )
    _confirmed(there, Content(etag=md5, sha256=sha256), answer)
    return _noted(upload, piece, md5, str(answer["ETag"]), sha256)


def _checked_by(md5: str, sha256: str) -> dict[str, str]:
    """Return the hash that an endpoint compares with what it receives; some take only one."""
    return {"ChecksumSHA256": _base64(sha256)} if sha256 else {"ContentMD5": _base64(md5)}


def _complete(
    there: There, made: Outgoing, upload: ForeignUpload, parts: Mapping[int, ForeignPart]
) -> None:
    """Complete a multipart upload.

    Raises:
        NotStored: Other bytes are there now.
        Unfinished: The endpoint wants other parts; they are sent in the next turn.
        DestinationRefused: The upload is gone there, and has not become the object.
    """
    chosen = [parts[piece.number] for piece in made.pieces]
    is_plain = all(part.etag.strip('"') == part.md5 for part in chosen)
    upload.etag = multipart_etag([part.md5 for part in chosen]) if is_plain else ""
    upload.save(update_fields=["etag"])
    named = [
        {"PartNumber": part.number, "ETag": part.etag}
        | ({"ChecksumSHA256": _base64(part.sha256)} if upload.has_sha256 else {})
        for part in chosen
    ]
    seen = there.knowledge.now
    try:
        answer = there.client.complete_multipart_upload(
            **there.named(), UploadId=upload.upload_id, MultipartUpload={"Parts": named}
        )
    except ClientError as error:
        if code_of(error) in NO_UPLOAD_CODES:
            answer = _completed_before(there, made, upload)
        elif is_refusal(error) and _wants_even_parts(there, made, seen):
            give_up(there)
            raise Unfinished("the endpoint wants parts of one size") from None
        else:
            raise
    try:
        confirm(there, Content(etag=upload.etag, size_bytes=made.entry.size_bytes), answer)
    except NotStored:
        # Keep the row: it says what should be there.
        upload.parts.all().delete()
        raise
    _mark_aside(there, made, _mark_of(made), answer)
    upload.delete()


def _completed_before(there: There, made: Outgoing, upload: ForeignUpload) -> Mapping[str, Any]:
    """Return the object's description, if an upload was completed and its answer lost.

    Raises:
        DestinationRefused: It was not completed; the next attempt begins another upload.
    """
    with contextlib.suppress(ClientError):
        answer: Mapping[str, Any] = there.client.head_object(**there.named())
        found = copy_marks.read(there.client, there.named(), answer)
        own = {name.lower(): text for name, text in answer.get("Metadata", {}).items()}
        # If the metadata has no room for the notes, they are written after the object.
        is_unmarked = not _has_room(there, made, _mark_of(made)) and own == _own_metadata(made)
        if made.identity.is_same_copy(found.identity) or is_unmarked:
            return answer
    upload.delete()
    text = f"The upload of {there.bucket}/{there.key} was given up there. It begins again."
    raise DestinationRefused(text, Outcome.FAILED)


def _wants_even_parts(there: There, made: Outgoing, seen: Capabilities) -> bool:
    """Return whether an upload was refused because its parts have different sizes."""
    if len({piece.size_bytes for piece in made.pieces[:-1]}) <= 1 or not seen.uneven_parts:
        return False
    there.knowledge.look_again(there.bucket, seen, has_parts=True)
    return not there.knowledge.now.uneven_parts


def _row(there: There) -> Any:
    return ForeignUpload.objects.filter(region=there.region, bucket=there.bucket, key=there.key)


def _begin(there: There, made: Outgoing, rule: Rule) -> ForeignUpload:
    def create() -> tuple[str, bool]:
        has_sha256 = _needs_sha256(there)
        arguments = arguments_of(there, made, rule, _mark_of(made))
        if has_sha256:
            arguments["ChecksumAlgorithm"] = "SHA256"
        answer = there.client.create_multipart_upload(**there.named(), **arguments)
        return str(answer["UploadId"]), has_sha256

    upload_id, has_sha256 = there.knowledge.adapted(there.bucket, create)
    upload, _ = ForeignUpload.objects.update_or_create(
        region=there.region,
        bucket=there.bucket,
        key=there.key,
        defaults={
            "identity": made.identity.to_text(),
            "upload_id": upload_id,
            "has_sha256": has_sha256,
        },
    )
    upload.parts.all().delete()
    return upload


def _go_on(there: There, made: Outgoing) -> tuple[ForeignUpload, dict[int, str]] | None:
    """Return this version's upload and its parts' entity tags; None if a new one is needed.

    An upload that disappeared after its last part may have been completed, so it is returned with
    all parts.
    """
    upload = _row(there).first()
    if upload is None:
        return None
    if not made.identity.is_same_copy(parse_identity(upload.identity)):
        give_up(there)
        return None
    try:
        return upload, _listed(there, made, upload)
    except ClientError as error:
        if code_of(error) not in NO_UPLOAD_CODES:
            raise
    known = {part.number: part.etag.strip('"') for part in upload.parts.all()}
    return (upload, known) if set(known) >= {piece.number for piece in made.pieces} else None


def _listed(there: There, made: Outgoing, upload: ForeignUpload) -> dict[int, str]:
    sizes = {piece.number: piece.size_bytes for piece in made.pieces}
    found: dict[int, str] = {}
    marker = 0
    while True:
        page = there.client.list_parts(
            **there.named(),
            UploadId=upload.upload_id,
            PartNumberMarker=marker,
            MaxParts=PARTS_PAGE,
        )
        for part in page.get("Parts", []):
            if sizes.get(part["PartNumber"]) == part["Size"]:
                found[part["PartNumber"]] = tag_of(part)
        following = int(page.get("NextPartNumberMarker") or 0)
        if not page.get("IsTruncated") or following <= marker:
            return found
        marker = following


def give_up(there: There) -> None:
    """Abort a key's multipart upload and delete its row."""
    for row in _row(there):
        with contextlib.suppress(ClientError):
            there.client.abort_multipart_upload(**there.named(), UploadId=row.upload_id)
        row.delete()


def content_begun(there: There, identity: Identity) -> Content | None:
    """Return the expected content of an upload whose completion is unconfirmed, or None."""
    upload = _row(there).exclude(etag="").first()
    if upload is None or not identity.is_same_copy(parse_identity(upload.identity)):
        return None
    return Content(etag=upload.etag)
