"""Turns a version on MinIO's drives into the object that S3 clients saw, or names the obstacle.

When a node takes over the drives of a stopped MinIO, it imports the objects from MinIO's files. The
module `xl_meta` parses a metadata file into a `Version` for each version of an object. The import
passes a version to `open_object`, and calls `describe` on the result to get the size, ETag,
headers, tags and object lock to store. The object's bytes are read elsewhere, by `version_reads`.

`Version.internal` holds MinIO's own attributes of a version. The names of those about encryption
begin with `PREFIX`. An encrypted object has its own encryption key, `object_key` (a plain `key` in
the code is the object's name). MinIO stores the object key "sealed", which means encrypted, in an
attribute whose name tells the kind of encryption:

- `s3-sealed-key`: SSE-S3. MinIO's master key is needed to unseal the key.
- `kms-sealed-key`: SSE-KMS. The client named a key of the server, which must be that master key.
- `sealed-key`: SSE-C. Only the client has the key to unseal it, so the import cannot read the data.
"""

from dataclasses import dataclass, field
from datetime import UTC, datetime
from enum import StrEnum
from functools import cached_property
from typing import Any
from urllib.parse import parse_qsl

from replication.regions.s3_endpoints.core import IDENTITY_NAME
from rs3gw.importing.core.import_plan import (
    ListedVersion,
    SourceObject,
    clean_metadata,
    decode_header_value,
    normalize_etag,
    part_count_of,
)
from rs3gw.importing.core.xl_meta import BadFormat, StoredObject, Version
from rs3gw.importing.drives.core import recorded_checksums, sealed_data
from rs3gw.importing.drives.core.recorded_checksums import RecordedChecksum
from rs3gw.importing.drives.core.sealed_data import PREFIX, MasterKey
from rs3gw.storage.core.objects import DEFAULT_CONTENT_TYPE, ObjectHeaders

# Maps each field of `ObjectHeaders` to the name of the header in MinIO's metadata.
_HEADER_NAMES_BY_FIELD = {
    "cache_control": "cache-control",
    "content_disposition": "content-disposition",
    "content_encoding": "content-encoding",
    "content_language": "content-language",
    "expires": "expires",
    "website_redirect": "x-amz-website-redirect-location",
}
_METADATA_PREFIX = "x-amz-meta-"
_LOCK_PREFIX = "x-amz-object-lock-"
# The length of an MD5 in hexadecimal digits.
_MD5_CHARS = 32


class Obstacle(StrEnum):
    """A reason why a version cannot be imported from the drives.

    Each value completes a message for the operator, as in "These objects are compressed".
    """

    COMPRESSED = "are compressed"
    IN_TIER = "are in a remote tier"
    CUSTOMER_KEY = "are encrypted with their owners' keys (SSE-C)"
    # KES is MinIO's key server.
    OTHER_KEY = "are encrypted by KES, or with a key that is not in MINIO_KMS_SECRET_KEY"
    OLDER_FORMAT = "have the format of a MinIO before 2022"
    NOT_ALLOWED = "have a key or metadata that is too long for S3"
    FORBIDDEN = "are in files that the node's user may not read"
    DAMAGED = "are damaged, or on drives that cannot be read"


class Unreadable(Exception):
    """A version cannot be taken from MinIO's drives, for the reason `obstacle`."""

    def __init__(self, obstacle: Obstacle) -> None:
        super().__init__(obstacle.value)
        self.obstacle = obstacle


@dataclass(frozen=True)
class OpenedObject:
    """An object version on MinIO's drives whose bytes can be read.

    Attributes:
        key: The object's name in its bucket.
        stored: The same as `version.stored`, but never None. It has the parts and headers.
        object_key: The decrypted encryption key, or b"" if the object is not encrypted.
    """

    key: str
    version: Version
    stored: StoredObject
    object_key: bytes = field(repr=False)

    @cached_property
    def part_sizes(self) -> list[int]:
        """The size of each part as clients see it, without the overhead of encryption."""
        sizes = [size for _number, size in self.stored.parts]
        return list(map(sealed_data.decrypted_size, sizes)) if self.object_key else sizes

    @cached_property
    def listed(self) -> ListedVersion:
        """The version as an S3 listing shows it. The field `tag` is the ETag."""
        return ListedVersion(
            key=self.key,
            tag=normalize_etag(self._etag()),
            size_bytes=sum(self.part_sizes),
            version_id=self.version.version_id,
            modified_ms=self.version.modified_ns // 1_000_000,
        )

    @property
    def has_comparable_etag(self) -> bool:
        """Whether the ETag has a form that can be compared with an MD5 of the bytes.

        The ETag must look like an MD5, and must name as many parts as the object has.
        """
        # `listed.tag` is "" if MinIO's ETag does not look like an MD5.
        if not self.listed.tag:
            return False
        # The ETag of a multipart upload ends with the number of its parts, as in "...-3".
        # Any other object is stored as one part.
        parts_in_etag = part_count_of(self.listed.tag) or 1
        return parts_in_etag == len(self.part_sizes)

    @cached_property
    def checksum(self) -> RecordedChecksum | None:
        """The client's additional checksum, such as a CRC32; None if there is no usable one."""
        # An encrypted object's checksum is encrypted too, and the cipher verifies its bytes anyway.
        # MinIO's attribute is called "crc" whatever the algorithm is.
        packed = b"" if self.object_key else self.version.internal.get("crc", b"")
        recorded = recorded_checksums.parse(packed)
        if recorded is None:
            return None
        # A checksum covers either the whole object (part count 0), or the checksums of the parts.
        # The second kind is usable only if it covers as many parts as the object has.
        return recorded if recorded.part_count in (0, len(self.part_sizes)) else None

    def part_key(self, number: int) -> bytes:
        """Return the encryption key of one part. Only multipart uploads have a key per part."""
        has_key_per_part = "encrypted-multipart" in self.version.internal
        return (
            sealed_data.part_key(self.object_key, number) if has_key_per_part else self.object_key
        )

    def describe(self) -> SourceObject:
        """Return all that an import stores besides the bytes: headers, tags, lock and encryption.

        Raises:
            Unreadable: The metadata is damaged, or too large to store.
        """
        minio_headers = self._headers
        user_metadata = {
            name.removeprefix(_METADATA_PREFIX): text
            for name, text in minio_headers.items()
            if name.startswith(_METADATA_PREFIX)
        }
        # `IDENTITY_NAME` is a metadata name that rs3gw reserves, and its entry is dropped. The
        # result is None if the remaining metadata is too large to store.
        metadata = clean_metadata(user_metadata, IDENTITY_NAME)
        if metadata is None:
            raise Unreadable(Obstacle.NOT_ALLOWED)
        standard_headers: dict[str, Any] = {
            field_name: decode_header_value(minio_headers.get(header_name))
            for field_name, header_name in _HEADER_NAMES_BY_FIELD.items()
        }
        headers = ObjectHeaders(
            content_type=decode_header_value(minio_headers.get("content-type"))
            or DEFAULT_CONTENT_TYPE,
            metadata=metadata,
            tags=dict(parse_qsl(minio_headers.get("x-amz-tagging", ""), keep_blank_values=True)),
            # `mark` is a dict of MinIO's ETag and version ID. It is stored with the imported
            # object, so that the import can recognise what it has copied.
            imported=self.listed.mark,
            **standard_headers,
        )
        # The name of the server's key. The import keeps that name only for SSE-KMS.
        kms_key_name = self.version.internal.get(f"{PREFIX}s3-kms-key-id", b"").decode(
            errors="replace"
        )
        is_multipart = part_count_of(self.listed.tag) > 0
        return SourceObject(
            listed=self.listed,
            headers=headers,
            # An encrypted object is verified by its decryption, and not by an MD5.
            has_md5=not self.object_key,
            is_encrypted=bool(self.object_key),
            key_name=kms_key_name if self._is_sse_kms else None,
            lock=self._lock(),
            part_sizes=self.part_sizes if is_multipart else (),
        )

    @cached_property
    def _headers(self) -> dict[str, str]:
        """The headers that MinIO has stored, with their names in lower case."""
        try:
            return {name.lower(): text for name, text in self.stored.headers().items()}
        except BadFormat:
            raise Unreadable(Obstacle.DAMAGED) from None

    @property
    def _is_sse_kms(self) -> bool:
        """Whether the object is encrypted with SSE-KMS, where the client names the key."""
        return f"{PREFIX}kms-sealed-key" in self.version.internal

    def _etag(self) -> str:
        """Return the ETag that MinIO showed to clients.

        For an encrypted object that is not multipart, MinIO stores the ETag encrypted, which makes
        it longer than an MD5. With SSE-S3, clients saw the decrypted ETag. With SSE-KMS, they saw
        the last 32 digits of the encrypted ETag.
        """
        etag = self._headers.get("etag", "")
        is_multipart = "-" in etag
        is_etag_encrypted = bool(self.object_key) and not is_multipart and len(etag) > _MD5_CHARS
        if not is_etag_encrypted:
            return etag
        if self._is_sse_kms:
            return etag[-_MD5_CHARS:]
        try:
            return sealed_data.open_etag(self.object_key, etag)
        except ValueError:
            raise Unreadable(Obstacle.DAMAGED) from None

    def _lock(self) -> dict[str, str]:
        """Return the version's S3 object lock: its retention and its legal hold.

        The result has "mode" and "until" if there is a retention, and "hold" if a hold was set.
        """
        mode, until, hold = (
            self._headers.get(_LOCK_PREFIX + name, "").upper()
            for name in ("mode", "retain-until-date", "legal-hold")
        )
        legal_hold = {"hold": hold} if hold in ("ON", "OFF") else {}
        has_retention = mode in ("GOVERNANCE", "COMPLIANCE") and until != ""
        if not has_retention:
            return legal_hold
        try:
            text = datetime.fromisoformat(until).astimezone(UTC).isoformat(timespec="milliseconds")
        except ValueError, OverflowError:
            raise Unreadable(Obstacle.DAMAGED) from None
        return {"mode": mode, "until": text.replace("+00:00", "Z"), **legal_hold}


def open_object(bucket: str, key: str, version: Version, master: MasterKey | None) -> OpenedObject:
    """Prepare a version for reading, and decrypt its encryption key if it has one.

    The version must not be a delete marker. `master` is MinIO's master key, if the node has it.

    Raises:
        Unreadable: The bytes are in a remote tier, are compressed, or need a key that is missing.
    """
    assert version.stored is not None
    internal, object_key = version.internal, b""
    # A lifecycle rule has moved the bytes to another store, which MinIO calls a remote tier.
    if internal.get("transition-status") == b"complete":
        raise Unreadable(Obstacle.IN_TIER)
    if "compression" in internal:
        raise Unreadable(Obstacle.COMPRESSED)
    if f"{PREFIX}sealed-key" in internal:
        raise Unreadable(Obstacle.CUSTOMER_KEY)
    # The object is encrypted with SSE-S3 or SSE-KMS if it has any encryption attribute other than
    # `context`. MinIO leaves `context` behind on an unencrypted copy of an encrypted object.
    if any(name.startswith(PREFIX) for name in internal.keys() - {f"{PREFIX}context"}):
        if master is None:
            raise Unreadable(Obstacle.OTHER_KEY)
        try:
            object_key = master.object_key(internal, bucket, key)
        except ValueError:
            raise Unreadable(Obstacle.OTHER_KEY) from None
    return OpenedObject(key, version, version.stored, object_key)
