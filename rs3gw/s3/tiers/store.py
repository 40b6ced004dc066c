"""The folder of a storage class at its endpoint. This imports boto3: use `classes.open_store`."""

import hashlib
import secrets
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from functools import cached_property

from botocore.exceptions import ClientError
from django.db import DatabaseError

from cluster.errors import PeerError
from replication.log.errors import ControlError, EventRefused
from replication.models import RegionKind, ReplicationRegion, StorageClass
from replication.regions.s3_endpoints import endpoint_connection
from replication.regions.s3_endpoints.errors import ignoring, translate_errors
from rs3gw.bodies.transfers.body_transfers import Paced
from rs3gw.common import clock, crowd
from rs3gw.common.s3_client import object_versions
from rs3gw.common.s3_client.error_responses import code_of, is_absent
from rs3gw.common.s3_client.listing_times import dated_objects
from rs3gw.common.s3_client.multipart_upload import (
    PARTS_MAX,
    abort_old_uploads,
    checksum_argument,
    upload_in_parts,
)
from rs3gw.s3.tiers.core import blocks, copies, endpoint_classes
from rs3gw.s3.tiers.core.copies import Copy
from rs3gw.s3.tiers.errors import EndpointFailed
from rs3gw.storage.core.checksums import multipart_etag

PART_BYTES = 16 * 2**20
READ_BYTES = 512 * 1024
DEFAULT_CLASS = "STANDARD"


class EndpointStore:
    """Every method raises `EndpointFailed` when the endpoint is unreachable or refuses."""

    def __init__(self, tier: StorageClass) -> None:
        self.tier = tier
        region = ReplicationRegion.objects.filter(name=tier.endpoint, kind=RegionKind.S3).first()
        if region is None:
            raise EndpointFailed(f"The endpoint {tier.endpoint} is not connected. Connect it.")
        with self._request():
            self._connection = endpoint_connection.connect(region, tier.bucket)
        self._client = self._connection.client

    def prepare(self) -> None:
        """Create the bucket if need be, and try to write, read, list and delete."""
        name, data = self.tier.bucket, secrets.token_bytes(64)
        with self._request():
            if self._connection.creates_buckets and not endpoint_connection.bucket_exists(
                self._connection, name
            ):
                endpoint_connection.create_in_accepted_location(self._connection, name)
            if self._keeps_versions:
                self._check_versions_can_go()
        if self.tier.endpoint_class == endpoint_classes.INTELLIGENT_TIERING:
            self._check_no_archive_tiers()
        copy = Copy(hashlib.sha256(data).hexdigest(), 0, 0, 0)
        try:
            self.put(copy, len(data), [data])
            is_working = (
                self.is_intact(copy, len(data)) and copy in self.page(sha256=copy.sha256)[0]
            )
            if is_working:
                self._check_class(copy)
        except EndpointFailed:
            with suppress(EndpointFailed):
                self.delete(copy)
            raise
        self._delete_test_copy(copy)
        if not is_working:
            raise EndpointFailed(f"{self.tier.endpoint} does not return what was written.")

    @cached_property
    def _keeps_versions(self) -> bool:
        return object_versions.keeps_versions(self._client, self.tier.bucket)

    def _check_versions_can_go(self) -> None:
        name = self.tier.bucket
        if object_versions.has_default_retention(self._client, name):
            raise ControlError(
                f"{name} locks every new object, so deletes would free nothing. Use another bucket."
            )

    def _delete_test_copy(self, copy: Copy) -> None:
        if not self.delete(copy):
            raise EndpointFailed(
                "it keeps versions and refuses to delete them. Allow s3:ListBucketVersions and "
                "s3:DeleteObjectVersion, and use no default retention."
            )

    def _check_no_archive_tiers(self) -> None:
        # Other servers do not know this request, and it needs a permission of its own.
        with self._request(), suppress(ClientError):
            response = self._client.list_bucket_intelligent_tiering_configurations(
                Bucket=self.tier.bucket
            )
            configurations = response.get("IntelligentTieringConfigurationList", [])
            if names := endpoint_classes.archiving_rules(configurations, self.tier.folder):
                raise EndpointFailed(
                    f"its Intelligent-Tiering configuration {names[0]} archives objects, which "
                    "can then be read only after a restore. Disable it, or use another bucket."
                )

    def _check_class(self, copy: Copy) -> None:
        """Refuse an endpoint that accepts the chosen class and ignores it."""
        if self.tier.endpoint_class in {"", DEFAULT_CLASS}:
            return
        with self._request():
            location = self._object(copy)
            listing = self._client.list_objects_v2(Bucket=self.tier.bucket, Prefix=location["Key"])
            reports = [self._client.head_object(**location), *listing.get("Contents", [])]
        # Some endpoints report the class under a name of their own.
        if all(one.get("StorageClass", DEFAULT_CLASS) == DEFAULT_CLASS for one in reports):
            raise EndpointFailed(
                f"{self.tier.endpoint} stored a test object as {DEFAULT_CLASS}. "
                "Choose a class that it has, or none."
            )

    def put(self, copy: Copy, size_bytes: int, body: Iterable[bytes], paced: Paced = iter) -> None:
        """Store a body, and check that the endpoint has it.

        Raises:
            Damaged: The bytes do not match their hash; nothing was stored.
        """
        stored_bytes = blocks.stored_size(size_bytes)
        part_bytes = max(PART_BYTES, stored_bytes // PARTS_MAX)
        parts = blocks.rechunk(blocks.encode(paced(body), copy.sha256), part_bytes)
        chosen = {"StorageClass": self.tier.endpoint_class} if self.tier.endpoint_class else {}
        with self._request():
            if stored_bytes <= part_bytes:
                data = b"".join(parts)
                etag = hashlib.md5(data, usedforsecurity=False).hexdigest()
                answer = self._client.put_object(
                    **self._object(copy), Body=data, **checksum_argument(etag), **chosen
                )
            else:
                answer, md5s = upload_in_parts(self._client, self._object(copy), parts, **chosen)
                etag = multipart_etag(md5s)
        # Entity tags are not MD5 everywhere.
        is_proved = self._head(copy) == (stored_bytes, etag)
        if not is_proved and not self.is_intact(copy, size_bytes, paced):
            raise EndpointFailed(f"{self.tier.endpoint} does not return what was written.")
        if answer.get("VersionId"):
            # A repair or a retry has replaced a version. If it stays now, it goes with the copy.
            with suppress(EndpointFailed), self._request():
                key = self._object(copy)["Key"]
                object_versions.delete_older_versions(self._client, self.tier.bucket, key)
        self.tier.add(moved_bytes=stored_bytes, stored_bytes=stored_bytes)

    def _head(self, copy: Copy) -> tuple[int, str]:
        with self._request():
            try:
                response = self._client.head_object(**self._object(copy))
            except ClientError as error:
                if not is_absent(error):
                    raise
                return 0, ""
        return response["ContentLength"], response.get("ETag", "").strip('"').lower()

    def has(self, copy: Copy, size_bytes: int) -> bool:
        """Return whether a copy is there with the right size."""
        return self._head(copy)[0] == blocks.stored_size(size_bytes)

    def is_intact(self, copy: Copy, size_bytes: int, paced: Paced = iter) -> bool:
        """Read and check a whole copy."""
        try:
            return sum(map(len, paced(self.read(copy, size_bytes, 0, size_bytes)))) == size_bytes
        except blocks.DamagedCopy:
            return False

    def read(self, copy: Copy, size_bytes: int, start: int, length: int) -> Iterator[bytes]:
        """Yield a checked range; raise `Damaged` if the copy is missing or wrong."""
        end = start + length
        while start < end:
            began = start
            try:
                for chunk in self._read_once(copy, size_bytes, start, end - start):
                    start += len(chunk)
                    yield chunk
            except EndpointFailed:
                # Endpoints close the connections of slow downloads, so go on after any progress.
                if start == began:
                    raise

    def _read_once(self, copy: Copy, size_bytes: int, start: int, length: int) -> Iterator[bytes]:
        first, last = blocks.stored_range(size_bytes, start, length)
        with self._request():
            try:
                response = self._client.get_object(
                    **self._object(copy), Range=f"bytes={first}-{last}"
                )
            except ClientError as error:
                if is_absent(error) or code_of(error) == "InvalidRange":
                    raise blocks.DamagedCopy("it is missing or too short") from None
                if code_of(error) == "InvalidObjectState":
                    raise EndpointFailed(
                        f"{self.tier.endpoint} has archived {self.tier.folder}{copy}, and serves "
                        "it only after a restore. Use a class that can be read at once, and no "
                        f"rule that archives objects in {self.tier.bucket}."
                    ) from None
                raise
            with closing(response["Body"]) as body:
                try:
                    yield from blocks.decode(
                        body.iter_chunks(crowd.piece_bytes(READ_BYTES)), copy.sha256, start, length
                    )
                finally:
                    # Reads go on when the disk is full.
                    with suppress(DatabaseError):
                        self.tier.add(read_bytes=body.tell())

    def page(self, *, after: str = "", sha256: str = "") -> tuple[dict[Copy, int], str]:
        """Return some copies with their sizes, and `after` for the next page, or ""."""
        folder = self.tier.folder
        more = {"StartAfter": after} if after else {}
        with self._request():
            response = self._client.list_objects_v2(
                Bucket=self.tier.bucket, Prefix=f"{folder}{sha256}/" if sha256 else folder, **more
            )
        items = response.get("Contents", [])
        sizes = {
            copy: item["Size"]
            for item in items
            if (copy := copies.parse(item["Key"].removeprefix(folder)))
        }
        return sizes, items[-1]["Key"] if items and response.get("IsTruncated") else ""

    def listing(self) -> Iterator[tuple[str, int, float]]:
        """Yield name, size and time of writing of all that is in the class's folder."""
        pages = self._client.get_paginator("list_objects_v2").paginate(
            Bucket=self.tier.bucket, Prefix=self.tier.folder
        )
        with self._request():
            for page in pages:
                for key, size_bytes, written_at in dated_objects(page):
                    yield key.removeprefix(self.tier.folder), size_bytes, written_at

    def delete(self, copy: Copy) -> bool:
        """Delete a copy with all its versions; return False if it could only be hidden."""
        location, is_plain = self._object(copy), False
        with self._request():
            with ignoring(object_versions.is_delete_refused):
                if self._keeps_versions:
                    object_versions.delete_all_versions(
                        self._client, self.tier.bucket, location["Key"]
                    )
                    return True
                is_plain = True
            self._client.delete_object(**location)
        return is_plain

    def abort_old_uploads(self) -> None:
        """Abort the uploads of nodes that were killed, because their parts take space."""
        with self._request():
            abort_old_uploads(self._client, self.tier.bucket, self.tier.folder, clock.utcnow())

    def _object(self, copy: Copy) -> dict[str, str]:
        return {"Bucket": self.tier.bucket, "Key": f"{self.tier.folder}{copy}"}

    @contextmanager
    def _request(self) -> Iterator[None]:
        try:
            with translate_errors(self.tier.endpoint):
                yield
        except (PeerError, EventRefused) as error:
            raise EndpointFailed(error.message) from None
