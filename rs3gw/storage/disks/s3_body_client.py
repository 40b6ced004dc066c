"""Client for the S3 bucket that stores a node's bodies.

Each body is an object that is named by its SHA-256, under the node's own prefix. Bodies never
change, so every request can be repeated.
"""

import base64
import contextlib
import hashlib
import io
import logging
import os
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from email.utils import parsedate_to_datetime
from functools import partial
from typing import Any

from botocore.exceptions import BotoCoreError, ClientError, HTTPClientError
from django.db import OperationalError

from rs3gw.common import clock, crowd
from rs3gw.common.allowed_addresses import LINK_LOCAL_EXCEPT_METADATA, LOOPBACK
from rs3gw.common.connection_errors import failure_reason
from rs3gw.common.environment.body_endpoint import BodyEndpoint
from rs3gw.common.s3_client.client_factory import ClientOptions, Refusal, make_client
from rs3gw.common.s3_client.error_responses import code_of, is_absent, status_of
from rs3gw.common.s3_client.listing_times import dated_objects
from rs3gw.common.s3_client.multipart_upload import (
    PARTS_MAX,
    MultipartUpload,
    Part,
    abort_old_uploads,
    checksum_argument,
)
from rs3gw.storage import endpoint_features
from rs3gw.storage.core.capabilities import Capabilities
from rs3gw.storage.core.checksums import multipart_etag
from rs3gw.storage.core.upload_check import Content, describe_mismatch, hashes_match
from rs3gw.storage.disks.body_folders import BodyFile, RangeReader
from rs3gw.storage.disks.disk_threads import DiskTimeout
from rs3gw.storage.errors import BodyStoreDown, BodyStoreRefused, StoredBodyMismatch

logger = logging.getLogger(__name__)
CONNECT_SECONDS = 3.0
READ_TIMEOUT_SECONDS = 20.0
ATTEMPTS = 2
CONNECTIONS = 64
READ_BYTES = 512 * 1024
RESUMES_MAX = 3
LOG_INTERVAL_SECONDS = 10.0
# Larger bodies are sent in parts: S3 takes 5 GiB in one request, and 10,000 parts.
PART_BYTES = 64 * 2**20
# Errors about the request itself, not about credentials or load.
REFUSALS = frozenset({400, 405, 501})
# Errors for a body that does not match its checksum.
WRONG_HASH = frozenset({"BadDigest", "XAmzContentSHA256Mismatch", "XAmzContentChecksumMismatch"})


@dataclass(frozen=True, slots=True)
class StoredBody:
    """A body at the endpoint; its age is measured by the endpoint's own clock."""

    size_bytes: int
    age_seconds: float


class S3Endpoint:
    """The bodies of one node in a bucket.

    Every method raises `BodyStoreDown` when the endpoint does not respond, or refuses.
    """

    def __init__(self, config: BodyEndpoint, node_id: str) -> None:
        self._config = config
        self._root = f"{config.prefix}{node_id}/" if node_id else config.prefix
        self._client = make_client(self._client_options())
        self._address = config.url.rstrip("/") or f"aws:{config.signing_region}"
        self._capabilities: Capabilities | None = None
        self._logged_at = float("-inf")

    def __str__(self) -> str:
        return f"s3://{self._config.bucket}/{self._root}"

    def put(self, sha256: str, file: BodyFile) -> None:
        """Store a file as the body with this hash.

        Raises:
            BodyDiffers: The endpoint accepted the file, but stored other bytes.
            DiskTimeout: The file's disk is slow or hangs.
        """
        try:
            self._put_file(sha256, file)
        except StoredBodyMismatch:
            raise
        except Exception:
            # The client and its signer replace an error of the file with their own.
            if file.has_timed_out:
                raise DiskTimeout from None
            raise

    def _put_file(self, sha256: str, file: BodyFile) -> None:
        size_bytes = file.run(partial(os.fstat, file.fileno())).st_size
        location, whole = self._location(sha256), RangeReader(file, 0, size_bytes)
        if size_bytes <= PART_BYTES:
            answer, etag = self._put_whole(location, whole, sha256), ""
        else:
            answer, etag = self._put_parts(location, file, size_bytes, sha256)
        self._confirm(Content(etag=etag, size_bytes=size_bytes, sha256=sha256), answer, whole)

    def _put_whole(
        self, location: Mapping[str, str], body: RangeReader | io.BytesIO, sha256: str
    ) -> Mapping[str, Any]:
        """Store an object in one request, with its hash unless the endpoint refuses that."""
        checksum = checksum_argument(sha256=sha256)
        put: Callable[..., Mapping[str, Any]] = self._client.put_object
        with self._translated_errors():
            if self._known_capabilities().sha256:
                try:
                    answer = put(**location, Body=body, **checksum)
                except ClientError as error:
                    if status_of(error) not in REFUSALS or code_of(error) in WRONG_HASH:
                        raise
                    body.seek(0)
                else:
                    return answer
            # The endpoint does not check the hash, so this node does.
            self._check_hash(hashlib.file_digest(body, "sha256").hexdigest(), sha256)
            body.seek(0)
            answer = put(**location, Body=body)
            if self._known_capabilities().sha256:
                self._record_capabilities(sha256=False)
        return answer

    def _check_hash(self, actual: str, sha256: str) -> None:
        """Refuse to send a file that does not match its hash."""
        if actual != sha256:
            raise self._failure(f"the file of {sha256} does not match its hash", is_refused=True)

    def _put_parts(
        self, location: Mapping[str, str], file: BodyFile, size_bytes: int, sha256: str
    ) -> tuple[Mapping[str, Any], str]:
        """Store a file in parts; return the last response, and the entity tag it should have."""
        whole, parts, md5s = hashlib.sha256(), list[Part](), list[str]()
        with self._translated_errors():
            upload = MultipartUpload.begin(self._client, location)
            with upload.aborted_on_error():
                for number, part in enumerate(_file_parts(file, size_bytes), start=1):
                    md5 = hashlib.md5(usedforsecurity=False)
                    while chunk := part.read(READ_BYTES):
                        md5.update(chunk)
                        whole.update(chunk)
                    part.seek(0)
                    md5s.append(md5.hexdigest())
                    response = upload.put_part(number, part, md5=md5s[-1])
                    parts.append(Part(number=number, etag=str(response["ETag"])))
                self._check_hash(whole.hexdigest(), sha256)
                return upload.complete(parts) or {}, multipart_etag(md5s)

    def _confirm(self, sent: Content, answer: Mapping[str, Any], file: RangeReader) -> None:
        """Check that a body is stored: by the response, else by HEAD, else by reading it.

        Raises:
            BodyDiffers: Other bytes are there.
            BodyStoreDown: Nothing is there.
        """
        reported = self._reported_content(answer)
        if reported.sha256 and describe_mismatch(sent, reported):
            raise self._mismatch_error(sent, "it has another SHA-256")
        if not sent.etag and not hashes_match(sent, reported):
            file.seek(0)
            sent = replace(sent, etag=hashlib.file_digest(file, "md5").hexdigest())
        if hashes_match(sent, reported):
            return
        head = self._head(sent.sha256)
        if head is None:
            raise self._failure("it confirmed a body that it does not have")
        problem = describe_mismatch(sent, self._reported_content(head))
        if not problem:
            return
        if head.get("ContentLength") != sent.size_bytes or not self._matches_on_read_back(sent):
            raise self._mismatch_error(sent, problem)
        # The bytes are right, so the endpoint's entity tags are not MD5 hashes.
        self._capabilities = endpoint_features.record_opaque_etags(
            self._address, self._config.bucket
        )

    def _mismatch_error(self, sent: Content, problem: str) -> StoredBodyMismatch:
        logger.error(
            "%s accepted the body %s but stored different bytes: %s", self, sent.sha256, problem
        )
        return StoredBodyMismatch(problem)

    def _reported_content(self, answer: Mapping[str, Any]) -> Content:
        """Return the size and hashes that a response reports."""
        is_plain = answer.get("ServerSideEncryption") in (None, "AES256")
        has_tag = (
            is_plain and self._config.bucket not in self._known_capabilities().opaque_tag_buckets
        )
        digest = str(answer.get("ChecksumSHA256", ""))
        return Content(
            etag=str(answer.get("ETag", "")).strip('"').lower() if has_tag else "",
            size_bytes=answer.get("ContentLength"),
            sha256="" if "-" in digest else base64.b64decode(digest).hex(),
        )

    def _matches_on_read_back(self, sent: Content) -> bool:
        """Return whether a body comes back as it was sent."""
        assert sent.size_bytes is not None
        digest = hashlib.sha256()
        for chunk in self.open_range(sent.sha256, sent.size_bytes, 0, sent.size_bytes)[0]:
            digest.update(chunk)
        return digest.hexdigest() == sent.sha256

    def _known_capabilities(self) -> Capabilities:
        if self._capabilities is None:
            self._capabilities = endpoint_features.read(self._address)
        return self._capabilities

    def _record_capabilities(self, **changes: Any) -> None:
        """Record capabilities that a response has shown."""
        self._capabilities = replace(self._known_capabilities(), **changes)
        with contextlib.suppress(OperationalError):
            # If the database is busy, only this process remembers the change.
            self._capabilities = endpoint_features.update_capabilities(self._address, **changes)
        logger.info("%s: %s", self, " ".join(self._capabilities.limits()))

    def find(self, sha256: str) -> StoredBody | None:
        """Return size and age of a body; None if it is missing."""
        head = self._head(sha256)
        if head is None:
            return None
        now = parsedate_to_datetime(head["ResponseMetadata"]["HTTPHeaders"]["date"])
        return StoredBody(int(head["ContentLength"]), (now - head["LastModified"]).total_seconds())

    def _head(self, sha256: str) -> Any:
        """Return the response to HEAD; None if the body is missing."""
        with self._translated_errors():
            try:
                return self._client.head_object(**self._location(sha256))
            except ClientError as error:
                if is_absent(error):
                    return None
                raise

    def open_range(
        self, sha256: str, size_bytes: int, start: int, length: int
    ) -> tuple[Iterator[bytes], str]:
        """Begin to read `length` bytes, at least one, from `start` of a body of that size.

        Returns:
            Its bytes (none if it is missing), and the problem if it is damaged.
        """
        with self._translated_errors():
            try:
                answer = self._get(sha256, start, length)
            except ClientError as error:
                if is_absent(error):
                    return iter(()), ""
                if code_of(error) == "InvalidRange":
                    return iter(()), f"its object ends before byte {start}"
                raise
        stored_bytes = int(answer["ContentRange"].rpartition("/")[2])
        if stored_bytes != size_bytes:
            answer["Body"].close()
            return iter(()), f"its object has {stored_bytes} bytes instead of {size_bytes}"
        return self._read(answer["Body"], sha256, start, length), ""

    def _get(self, sha256: str, start: int, length: int) -> Any:
        wanted = f"bytes={start}-{start + length - 1}"
        return self._client.get_object(**self._location(sha256), Range=wanted)

    def _read(self, stream: Any, sha256: str, start: int, length: int) -> Iterator[bytes]:
        """Yield a range, and resume it if the connection breaks."""
        resumes = 0
        try:
            while length > 0:
                try:
                    with self._translated_errors():
                        chunk = stream.read(min(crowd.piece_bytes(READ_BYTES), length))
                    if not chunk:
                        raise self._failure("a body ended early")
                except BodyStoreDown:
                    resumes += 1
                    if resumes > RESUMES_MAX:
                        raise
                    stream.close()
                    with self._translated_errors():
                        stream = self._get(sha256, start, length)["Body"]
                    continue
                start, length = start + len(chunk), length - len(chunk)
                yield chunk
        finally:
            stream.close()

    def delete(self, sha256: str) -> None:
        with self._translated_errors():
            self._client.delete_object(**self._location(sha256))

    def names(self, after: str = "") -> Iterator[str]:
        """Yield the names of all bodies that come after `after`, in order, page by page."""
        pages = self._client.get_paginator("list_objects_v2").paginate(
            Bucket=self._config.bucket,
            Prefix=f"{self._root}bodies/",
            StartAfter=self._location(after)["Key"] if after else "",
        )
        with self._translated_errors():
            for page in pages:
                yield from (item["Key"].rpartition("/")[2] for item in page.get("Contents", []))

    def listing(self, prefix: str) -> Iterator[tuple[str, int, float]]:
        """Yield name, size and time of writing of the bodies whose hashes begin with two digits."""
        pages = self._client.get_paginator("list_objects_v2").paginate(
            Bucket=self._config.bucket, Prefix=f"{self._root}bodies/{prefix}/"
        )
        with self._translated_errors():
            for page in pages:
                for key, size_bytes, written_at in dated_objects(page):
                    yield key.rpartition("/")[2], size_bytes, written_at

    def abort_old_uploads(self, now: datetime) -> None:
        """Abort the uploads of processes that died, because their parts take space."""
        with self._translated_errors():
            abort_old_uploads(self._client, self._config.bucket, f"{self._root}bodies/", now)

    def owner(self) -> str:
        """Return the id of the node that has claimed the prefix; "" if none has."""
        with self._translated_errors():
            try:
                answer = self._client.get_object(Bucket=self._config.bucket, Key=self.owner_key)
            except ClientError as error:
                if is_absent(error):
                    return ""
                raise
            return str(answer["Body"].read(1024).decode(errors="replace"))

    def claim(self, owner: str) -> None:
        """Record which node owns the prefix."""
        location = {"Bucket": self._config.bucket, "Key": self.owner_key}
        data = owner.encode()
        self._put_whole(location, io.BytesIO(data), hashlib.sha256(data).hexdigest())

    @property
    def owner_key(self) -> str:
        """The key of the object that names the owner of the prefix."""
        return f"{self._root}owner"

    def keeps_versions(self) -> bool:
        with self._translated_errors():
            try:
                answer = self._client.get_bucket_versioning(Bucket=self._config.bucket)
            except ClientError as error:
                if status_of(error) not in REFUSALS and code_of(error) != "AccessDenied":
                    raise
                # The endpoint does not support versioning, or the key may only use objects.
                return False
        return bool(answer.get("Status") == "Enabled")

    def _location(self, sha256: str) -> dict[str, str]:
        key = f"{self._root}bodies/{sha256[:2]}/{sha256}"
        return {"Bucket": self._config.bucket, "Key": key}

    @contextlib.contextmanager
    def _translated_errors(self) -> Iterator[None]:
        try:
            yield
        except ClientError as error:
            raise self._failure(str(error), is_refused=300 <= status_of(error) < 500) from None
        except (BotoCoreError, HTTPClientError, OSError) as error:
            raise self._failure(failure_reason(error)) from None

    def _failure(self, reason: str, *, is_refused: bool = False) -> BodyStoreDown:
        """Return the error for clients; operators read the reason in the log."""
        now = clock.monotonic()
        if now - self._logged_at > LOG_INTERVAL_SECONDS:
            self._logged_at = now
            logger.warning("bodies at %s cannot be used: %s", self, reason)
        return BodyStoreRefused(reason) if is_refused else BodyStoreDown(reason)

    def _client_options(self) -> ClientOptions:
        config = self._config
        return ClientOptions(
            url=config.url,
            signing_region=config.signing_region,
            addressing="path" if config.url else "auto",
            access_key=config.access_key,
            secret_key=config.secret_key,
            connect_timeout_seconds=CONNECT_SECONDS,
            send_timeout_seconds=READ_TIMEOUT_SECONDS,
            read_timeout_seconds=READ_TIMEOUT_SECONDS,
            attempts=ATTEMPTS,
            connections=CONNECTIONS,
            make_error=self._error_for,
            # The address comes from the node's environment, as RS3GW_LOCAL_TARGETS does.
            also_allowed=(LOOPBACK, LINK_LOCAL_EXCEPT_METADATA),
            trusts_proxy=True,
            corrects_region=True,
            # Endpoints that know no newer checksums compare bodies with the hash that is signed.
            signs_payload=True,
        )

    def _error_for(self, refusal: Refusal, message: str) -> BodyStoreDown:
        if refusal is Refusal.NODE_UNCONFIRMED:
            return BodyStoreDown(message)
        return self._failure(message, is_refused=refusal is Refusal.FORBIDDEN_ADDRESS)


def _file_parts(file: BodyFile, size_bytes: int) -> Iterator[RangeReader]:
    """Yield the parts of a file; none of them is read into memory as a whole."""
    pieces = -(-size_bytes // PARTS_MAX) // PART_BYTES + 1
    part_bytes = pieces * PART_BYTES
    for start in range(0, size_bytes, part_bytes):
        yield RangeReader(file, start, min(part_bytes, size_bytes - start))
