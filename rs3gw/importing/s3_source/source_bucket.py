"""Reads a bucket at another S3 server, and validates the server's responses."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC
from itertools import groupby
from typing import Any

from botocore.exceptions import ClientError
from django.conf import settings

from cluster.errors import PeerUnreachable
from cluster.rpc.peer_threads import release_database
from replication.log.core.circuit_breaker import Outcome
from replication.log.errors import DestinationRefused, EventRefused
from replication.models import ReplicationRegion
from replication.regions.s3_endpoints import endpoint_connection
from replication.regions.s3_endpoints.core import CONTENT_NAME, IDENTITY_NAME
from replication.regions.s3_endpoints.endpoint_connection import Connection
from replication.regions.s3_endpoints.errors import is_bucket_missing, translate_errors
from replication.regions.s3_endpoints.parallel_transfers import window_of
from rs3gw.common import clock, crowd
from rs3gw.common.s3_client.error_responses import is_absent
from rs3gw.importing.core import minio_formats
from rs3gw.importing.core.import_plan import (
    LISTED_MAX,
    TAGS_MAX,
    BadListing,
    FolderCursor,
    ListedVersion,
    PartDigest,
    SourceObject,
    check_page,
    clean_metadata,
    decode_header_value,
    fetch_part_bytes,
    normalize_etag,
    part_count_of,
)
from rs3gw.importing.objects.import_source import BytesMismatch, Pace
from rs3gw.importing.s3_source import minio_admin_api
from rs3gw.storage.core.checksums import md5_of
from rs3gw.storage.core.key_order import common_prefix
from rs3gw.storage.core.objects import DEFAULT_CONTENT_TYPE, NULL_VERSION, ObjectHeaders

# Most keys have few versions.
FIRST_VERSIONS = 20
READ_BYTES = 256 * 1024
# A transfer that is slower than this after the first minute is aborted.
SLOWEST_BYTES_PER_SECOND = 8 * 1024
GRACE_SECONDS = 60.0
_HEADERS = {
    "cache_control": "CacheControl",
    "content_disposition": "ContentDisposition",
    "content_encoding": "ContentEncoding",
    "content_language": "ContentLanguage",
    "expires": "ExpiresString",
    "website_redirect": "WebsiteRedirectLocation",
}


class S3Source:
    """A bucket at an S3 region that this node reads. See `import_source.Source`."""

    def __init__(self, connection: Connection, bucket: str) -> None:
        self._connection = connection
        self._bucket = bucket
        self.window = window_of(connection.region, is_upload=False)

    def list_keys(
        self, after: str, *, has_versions: bool
    ) -> tuple[list[list[ListedVersion]], bool]:
        if has_versions:
            return self._list_versions(after)
        start = {"StartAfter": after} if after else {}
        answer = self._request("list_objects_v2", MaxKeys=LISTED_MAX, **start)
        page = [_parse_listed_version(one) for one in _listing_items(answer, "Contents")]
        page, is_last = self._checked(page, after, answer)
        return [[one] for one in page], is_last

    def list_folder(
        self, cursor: FolderCursor, count: int
    ) -> tuple[list[list[ListedVersion]], list[str]]:
        """Return the next keys and common prefixes, and advance the cursor. A page may be empty."""
        if cursor.after > cursor.prefix and not cursor.after.startswith(cursor.prefix):
            cursor.is_at_end = True
            return [], []
        answer = self._request_folder(cursor, count)
        if cursor.has_versions:
            page = _versions_oldest_first(answer)
        else:
            page = [_parse_listed_version(one) for one in _listing_items(answer, "Contents")]
        groups = [str(row.get("Prefix", "")) for row in _listing_items(answer, "CommonPrefixes")]
        self._check_folder_page(cursor, page, groups)
        # A later page has older versions.
        versions = sorted(page + cursor.held_back, key=lambda one: one.key)
        keys = [list(some) for _, some in groupby(versions, key=lambda one: one.key)]
        may_go_on = cursor.has_versions and not cursor.is_at_end
        is_cut = may_go_on and keys and keys[-1][0].key == cursor.last_name
        cursor.held_back = keys.pop() if is_cut else []
        if len(cursor.held_back) > 10 * LISTED_MAX:
            raise self._refused("it lists a key with more versions than can be imported")
        return keys, groups

    def _request_folder(self, cursor: FolderCursor, count: int) -> Mapping[str, Any]:
        """Request a page, and note in the cursor how the listing goes on."""
        if cursor.has_versions:
            operation, start = "list_object_versions", "KeyMarker"
            names = ["KeyMarker", "VersionIdMarker"]
        else:
            operation, start, names = "list_objects_v2", "StartAfter", ["ContinuationToken"]
        # MinIO refuses a marker that lies outside the prefix.
        first = {start: cursor.after if cursor.after.startswith(cursor.prefix) else ""}
        given = {"Prefix": cursor.prefix, "Delimiter": cursor.delimiter} | (cursor.markers or first)
        answer = self._request(operation, MaxKeys=count, **{n: v for n, v in given.items() if v})
        markers = {name: str(answer.get(f"Next{name}", "")) for name in names}
        cursor.is_at_end = not answer.get("IsTruncated")
        if not cursor.is_at_end and (not markers[names[0]] or markers == cursor.markers):
            raise self._refused("its listing is truncated, and cannot be continued")
        cursor.markers = markers
        return answer

    def _check_folder_page(
        self, cursor: FolderCursor, page: Sequence[ListedVersion], groups: Sequence[str]
    ) -> None:
        """Refuse a page that cannot be merged with the database, and note its last name."""
        names = sorted([*(one.key for one in page), *groups])
        try:
            check_page(page, "")
        except BadListing as error:
            raise self._refused(str(error)) from None
        if names and names[0] < cursor.last_name:
            raise self._refused("its listing is not sorted by key")
        has_wrong_group = any(
            common_prefix(group, cursor.prefix, cursor.delimiter) != group for group in groups
        )
        if has_wrong_group or not all(name.startswith(cursor.prefix) for name in names):
            raise self._refused("it lists other keys than were requested")
        cursor.last_name = names[-1] if names else cursor.last_name

    def versions_of(self, key: str) -> list[ListedVersion]:
        keys, _ = self._list_versions("", prefix=key)
        if keys and keys[0][0].key == key:
            return keys[0]
        # MinIO does not list `a/b` while there is an object `a`, but still serves it.
        try:
            answer = self._request("head_object", Key=key)
        except _NoSuchObject:
            return []
        return [self._parse_object(key, answer.get("VersionId", NULL_VERSION), answer).listed]

    def is_on_drives(self, key: str) -> bool:
        try:
            return bool(self._inspect(minio_formats.metadata_glob(key), key).get(key))
        except minio_admin_api.AdminApiUnavailable:
            return False

    def keys_below(self, key: str) -> list[list[ListedVersion]] | None:
        found: dict[str, list[ListedVersion]] = {}
        try:
            for pattern in minio_formats.metadata_globs_below(key):
                found |= self._inspect(pattern, key)
        except minio_admin_api.AdminApiUnavailable:
            return None
        keys = (
            list(filter(None, map(self._with_etag_and_size, found[name]))) for name in sorted(found)
        )
        return [versions for versions in keys if versions]

    def _inspect(self, pattern: str, prefix: str) -> dict[str, list[ListedVersion]]:
        return minio_admin_api.inspect(self._connection.client, self._bucket, pattern, prefix)

    def _with_etag_and_size(self, listed: ListedVersion) -> ListedVersion | None:
        """Return a version with its entity tag and size; None if it no longer exists."""
        if listed.is_delete:
            return listed
        try:
            found = self.head(listed.key, listed.version_id)
        except EventRefused:
            # Copying it fails too, and reports the key.
            return listed
        return replace(found.listed, modified_ms=listed.modified_ms) if found else None

    def _list_versions(
        self, after: str, prefix: str = ""
    ) -> tuple[list[list[ListedVersion]], bool]:
        """Return the versions of the keys that follow a key, the oldest of each first."""
        versions: list[ListedVersion] = []
        marker: dict[str, str] = {"KeyMarker": after} if after else {}
        while True:
            count = FIRST_VERSIONS if prefix and not versions else LISTED_MAX
            answer = self._request("list_object_versions", MaxKeys=count, Prefix=prefix, **marker)
            page, is_last = self._checked(_versions_oldest_first(answer), after, answer)
            # A later page has older versions.
            versions = sorted(page + versions, key=lambda one: one.key)
            if is_last or len({one.key for one in versions}) > 1:
                break
            marker = {
                "KeyMarker": str(answer.get("NextKeyMarker", "")),
                "VersionIdMarker": str(answer.get("NextVersionIdMarker", "")),
            }
            if len(versions) > 10 * LISTED_MAX or not all(marker.values()):
                raise self._refused("it lists a key with more versions than can be imported")
        by_key: dict[str, list[ListedVersion]] = {}
        for one in versions:
            by_key.setdefault(one.key, []).append(one)
        if not is_last:
            # The next page may have more versions of the last key.
            del by_key[versions[-1].key]
        return list(by_key.values()), is_last

    def _checked(
        self, page: list[ListedVersion], after: str, answer: Mapping[str, Any]
    ) -> tuple[list[ListedVersion], bool]:
        is_last = not answer.get("IsTruncated")
        try:
            check_page(page, after)
        except BadListing as error:
            raise self._refused(str(error)) from None
        if not page and not is_last:
            raise self._refused("its listing is empty but truncated")
        return page, is_last

    def _refused(self, why: str) -> DestinationRefused:
        text = f"Cannot import from {self._connection.address}: {why}."
        return DestinationRefused(text, Outcome.FAILED)

    def head(self, key: str, version_id: str = "") -> SourceObject | None:
        try:
            answer = self._request("head_object", **_object_arguments(key, version_id))
        except _NoSuchObject:
            return None
        return self._parse_object(key, version_id, answer)

    def part_sizes(self, listed: ListedVersion) -> list[int]:
        """Return the sizes of the parts in which to fetch an object; empty to fetch it whole."""
        size_bytes, first_bytes = listed.size_bytes, self._first_part_bytes(listed)
        size_bytes_max = settings.RS3GW_OBJECT_SIZE_MAX_BYTES
        step = fetch_part_bytes(size_bytes, listed.tag, first_bytes, size_bytes_max)
        return [min(step, size_bytes - at) for at in range(0, size_bytes, step)] if step else []

    def _first_part_bytes(self, listed: ListedVersion) -> int:
        """Return the size of an object's first part; 0 when it has no parts, or it is not known."""
        if not part_count_of(listed.tag):
            return 0
        named = _object_arguments(listed.key, listed.version_id)
        try:
            return int(self._request("head_object", PartNumber=1, **named)["ContentLength"])
        except EventRefused, KeyError, ValueError:
            return 0

    def open(self, key: str, version_id: str = "") -> tuple[SourceObject, Iterator[bytes]]:
        answer = self._request("get_object", **_object_arguments(key, version_id))
        source_object = self._parse_object(key, version_id, answer)
        return source_object, self._read(answer["Body"], source_object.listed.size_bytes)

    def read(self, listed: ListedVersion, start: int, length: int) -> Iterator[bytes]:
        if length == 0:
            return
        span = {"Range": f"bytes={start}-{start + length - 1}"}
        if listed.tag:
            span["IfMatch"] = f'"{listed.tag}"'
        named = _object_arguments(listed.key, listed.version_id)
        answer = self._request("get_object", **named, **span)
        if answer.get("ContentLength") != length:
            raise EventRefused(f"{listed.key}: its source did not return the requested range")
        yield from self._read(answer["Body"], length)

    # The server verifies the bytes that it sends, so a client's read needs no further check.
    read_for_client = read

    def verify(self, found: SourceObject, parts: Sequence[PartDigest], pace: Pace) -> bool:
        """Read an object again to rule out a damaged transfer, and report it as unverified.

        Some servers have entity tags that only look like an MD5. A second read with the same MD5s
        rules out damage in transit, but does not show that the server has the bytes that were
        written. So the result is always False. If the two reads differ, `BytesMismatch` is raised.
        An object whose entity tag cannot be an MD5 of these parts is not read again.
        """
        if found.can_compare_etag(len(parts)):
            start = 0
            for part in parts:
                if md5_of(pace(self.read(found.listed, start, part.size_bytes))) != part.md5:
                    raise BytesMismatch(f"{found.listed.key}: its bytes arrived damaged")
                start += part.size_bytes
        return False

    def _read(self, body: Any, size_bytes: int) -> Iterator[bytes]:
        address, waited_seconds, left = self._connection.address, 0.0, size_bytes
        try:
            while left:
                release_database()
                began = clock.monotonic()
                with translate_errors(address):
                    chunk = body.read(min(crowd.piece_bytes(READ_BYTES), left))
                waited_seconds += clock.monotonic() - began
                if not chunk:
                    raise PeerUnreachable(
                        f"{address} closed the connection in the middle of an object."
                    )
                left -= len(chunk)
                slowest_seconds = (size_bytes - left) / SLOWEST_BYTES_PER_SECOND
                if waited_seconds > GRACE_SECONDS + slowest_seconds:
                    raise PeerUnreachable(f"{address} sends too slowly.")
                yield chunk
        finally:
            body.close()

    def _parse_object(self, key: str, version_id: str, answer: Mapping[str, Any]) -> SourceObject:
        size_bytes = answer.get("ContentLength")
        if not isinstance(size_bytes, int) or size_bytes < 0:
            raise EventRefused(f"{key}: its source did not report its size")
        listed = ListedVersion(
            key=key,
            tag=normalize_etag(answer.get("ETag")),
            size_bytes=size_bytes,
            version_id=version_id,
            modified_ms=_modified_ms(answer),
        )
        received = answer.get("Metadata", {})
        unmarked = {name: text for name, text in received.items() if name.lower() != CONTENT_NAME}
        metadata = clean_metadata(unmarked, IDENTITY_NAME)
        if metadata is None:
            raise EventRefused(f"{key}: its metadata is too large")
        has_tags = answer.get("TagCount") and self._connection.features.known.tags
        texts: dict[str, Any] = {
            name: decode_header_value(answer.get(field)) for name, field in _HEADERS.items()
        }
        headers = ObjectHeaders(
            content_type=decode_header_value(answer.get("ContentType")) or DEFAULT_CONTENT_TYPE,
            metadata=metadata,
            tags=self._tags(key, version_id) if has_tags else {},
            imported=listed.mark,
            **texts,
        )
        is_plain = answer.get("ServerSideEncryption") in (None, "AES256")
        return SourceObject(
            listed=listed,
            headers=headers,
            has_md5=is_plain,
            is_encrypted="ServerSideEncryption" in answer,
            key_name=None if is_plain else str(answer.get("SSEKMSKeyId", "")),
            lock=_parse_lock(answer),
        )

    def _tags(self, key: str, version_id: str) -> dict[str, str]:
        answer = self._request("get_object_tagging", **_object_arguments(key, version_id))
        rows = _listing_items(answer, "TagSet")
        if len(rows) > TAGS_MAX:
            raise EventRefused(f"{key}: it has more than {TAGS_MAX} tags")
        return {str(row.get("Key"))[:128]: str(row.get("Value", ""))[:256] for row in rows}

    def _request(self, operation: str, **arguments: Any) -> Mapping[str, Any]:
        with translate_errors(self._connection.address):
            try:
                answer: Mapping[str, Any] = getattr(self._connection.client, operation)(
                    Bucket=self._bucket, **arguments
                )
            except ClientError as error:
                if is_bucket_missing(error):
                    text = f"{self._connection.address} has no bucket {self._bucket}."
                    raise DestinationRefused(text, Outcome.CONFIG_ERROR) from None
                if is_absent(error) and "Key" in arguments:
                    raise _NoSuchObject(
                        f"{arguments['Key']} no longer exists at the source"
                    ) from None
                raise
        return answer


class _NoSuchObject(EventRefused):
    """The source has no such key or version."""


def connect(region: ReplicationRegion, bucket: str) -> S3Source:
    """Open a bucket at the first endpoint of a region that answers, or raise `PeerError`."""
    return S3Source(endpoint_connection.connect(region, bucket), bucket)


def _object_arguments(key: str, version_id: str) -> dict[str, str]:
    return {"Key": key} | ({"VersionId": version_id} if version_id else {})


def _listing_items(answer: Mapping[str, Any], name: str) -> list[Mapping[str, Any]]:
    return [row for row in answer.get(name, []) if isinstance(row, dict)]


def _versions_oldest_first(answer: Mapping[str, Any]) -> list[ListedVersion]:
    """Return the versions of a listing by key, the oldest of each first.

    The library separates versions from deletes and so loses their order. Dates, and which one is
    the latest, restore it except within the same second.
    """
    dated: list[tuple[str, float, bool, int, ListedVersion]] = []
    for name, is_delete in (("DeleteMarkers", True), ("Versions", False)):
        for position, row in enumerate(_listing_items(answer, name)):
            listed = _parse_listed_version(row, is_delete=is_delete)
            modified = row.get("LastModified")
            seconds = 0.0 if modified is None else modified.timestamp()
            is_latest = row.get("IsLatest") is True
            dated.append((listed.key, seconds, is_latest, -position, listed))
    return [row[-1] for row in sorted(dated, key=lambda row: row[:-1])]


def _parse_listed_version(row: Mapping[str, Any], *, is_delete: bool = False) -> ListedVersion:
    return ListedVersion(
        key=str(row.get("Key", "")),
        tag=normalize_etag(row.get("ETag")),
        size_bytes=0 if is_delete else int(row.get("Size", -1)),
        version_id=str(row.get("VersionId", ""))[:1024],
        is_delete=is_delete,
        modified_ms=_modified_ms(row),
    )


def _modified_ms(row: Mapping[str, Any]) -> int:
    return clock.to_ms(row["LastModified"]) if row.get("LastModified") else clock.now_ms()


def _parse_lock(answer: Mapping[str, Any]) -> dict[str, str]:
    lock = {}
    mode, until = answer.get("ObjectLockMode"), answer.get("ObjectLockRetainUntilDate")
    if mode in ("GOVERNANCE", "COMPLIANCE") and until:
        text = until.astimezone(UTC).isoformat(timespec="milliseconds")
        lock = {"mode": mode, "until": text.replace("+00:00", "Z")}
    if (hold := answer.get("ObjectLockLegalHoldStatus")) in ("ON", "OFF"):
        lock["hold"] = hold
    return lock
