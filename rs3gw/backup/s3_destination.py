"""Keeps backups in a bucket of an S3 endpoint. It loads boto3."""

import re
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from itertools import islice
from typing import Any

from botocore.exceptions import BotoCoreError, ClientError
from botocore.parsers import ResponseParserError
from urllib3.exceptions import HTTPError

from rs3gw.backup.core.backup_format import BackupError, DamagedFile, DestinationFull
from rs3gw.backup.core.part_sizes import part_sizes
from rs3gw.backup.destinations import READ_BYTES, Lock, Throttle
from rs3gw.backup.s3_retries import ATTEMPTS_MIN, Retries
from rs3gw.backup_status.core.backup_plans import Plan, bucket_and_prefix
from rs3gw.common import clock
from rs3gw.common.connection_errors import failure_reason, printable
from rs3gw.common.s3_client.client_factory import ClientOptions, make_client
from rs3gw.common.s3_client.error_responses import code_of
from rs3gw.common.s3_client.multipart_upload import MultipartUpload, upload_in_parts

PATIENCE_SECONDS = 300.0
TIMEOUT_SECONDS, SHORT_TIMEOUT_SECONDS = 120.0, 8.0
LISTED_PAGES_MAX, WALKED_PAGES_MAX = 20_000, 200_000
CONNECTIONS = 16
# Alibaba's and Tencent's answers to a bucket's name in the path.
_PATH_REFUSALS = frozenset({"SecondLevelDomainForbidden", "PathStyleDomainForbidden"})
# A lock is extended by so much more than it must be, so that not each backup renews all.
LOCK_MARGIN_SHARE = 0.25
_NO_VERSIONS = frozenset({"AccessDenied", "NotImplemented", "MethodNotAllowed"})
# Matches the errors by which S3 providers say that a bucket is full. They have no common code.
_FULL = re.compile("quota|storagefull|is full|insufficient|cap.?exceeded", re.IGNORECASE)
_ADVICE = {
    "SlowDown": "The provider is busy. Try again later.",
    "NoSuchBucket": "Create the bucket first.",
    "InvalidAccessKeyId": "Check the access key.",
    "SignatureDoesNotMatch": "Check the secret key.",
    "AccessDenied": "Let the access key list, write, read and delete there, and abort uploads.",
}


class S3Destination:
    """`s3://bucket/prefix` at an endpoint. Give it no patience while a person or a client waits."""

    def __init__(
        self,
        plan: Plan,
        secret_key: str,
        *,
        patience_seconds: float = PATIENCE_SECONDS,
        pause: Callable[[float], object] = clock.sleep,
        also_allowed: Collection[str] = (),
        throttle: Throttle = iter,
    ) -> None:
        self._description = f"{plan.destination} at {plan.endpoint}"
        self._bucket, self._prefix = bucket_and_prefix(plan.destination)
        timeout_seconds = TIMEOUT_SECONDS if patience_seconds else SHORT_TIMEOUT_SECONDS
        self._retries = Retries(patience_seconds, pause)
        self._options = ClientOptions(
            url=plan.endpoint,
            signing_region=plan.signing_region,
            addressing="path",
            access_key=plan.access_key,
            secret_key=secret_key,
            connect_timeout_seconds=5.0,
            send_timeout_seconds=timeout_seconds,
            read_timeout_seconds=timeout_seconds,
            attempts=1,
            connections=CONNECTIONS,
            throttle=throttle,
            make_error=lambda _, message: BackupError(message),
            also_allowed=also_allowed,
            corrects_region=True,
        )
        self._client = self._new_client()

    def prepare(self) -> None:
        with self._explained():
            self._send("list_objects_v2", Bucket=self._bucket, Prefix=self._prefix, MaxKeys=1)
            # An object would stay in a bucket that locks them.
            MultipartUpload.begin(self._client, self._location("rs3gw-write-test")).abort()

    def sizes(self, folder: str = "", suffix: str = "") -> dict[str, int]:
        with self._explained():
            return self._in_either_style(lambda: self._list_sizes(folder, suffix))

    def walk(self, folder: str, after: str = "") -> Iterator[tuple[str, int]]:
        where = {"Bucket": self._bucket, "Prefix": self._prefix + folder}
        start = {"StartAfter": self._prefix + after} if after else {}
        with self._explained():
            for _ in range(WALKED_PAGES_MAX):
                page = self._send("list_objects_v2", **where, **start)
                for one in page.get("Contents", []):
                    if (name := one["Key"].removeprefix(self._prefix)) > after:
                        yield name, one["Size"]
                if not page.get("IsTruncated"):
                    return
                start = {"ContinuationToken": page["NextContinuationToken"]}
        raise BackupError(f"The listing of {self._description} does not end. Check the endpoint.")

    def deleted_sizes(self, folder: str = "") -> dict[str, int]:
        with self._explained():
            return {name: one["Size"] for name, one in self._behind_markers(folder).items()}

    def lock_of(self, name: str) -> Lock | None:
        found = self._head(name)
        until = found.get("ObjectLockRetainUntilDate")
        return Lock(found["ObjectLockMode"], found["LastModified"], until) if until else None

    def extend_lock(self, name: str, lock: Lock) -> float:
        if not (found := self._head(name)):
            return 0.0
        until = found.get("ObjectLockRetainUntilDate")
        if until is None or until < lock.until:
            # The mode of a lock that lasts may not be changed.
            mode = found["ObjectLockMode"] if until and until > lock.since else lock.mode
            until = lock.until + LOCK_MARGIN_SHARE * (lock.until - lock.since)
            retention = {"Mode": mode, "RetainUntilDate": until.replace(microsecond=0)}
            with self._explained():
                self._send("put_object_retention", **self._location(name), Retention=retention)
        return float(until.timestamp())

    def write(self, name: str, chunks: Iterable[bytes], expected_bytes: int) -> None:
        parts = _parts(chunks, part_sizes(self._options.url, expected_bytes))
        with self._explained():
            upload_in_parts(self._client, self._location(name), parts)

    def put(self, name: str, data: bytes, *, may_use_reserve: bool = False) -> None:
        with self._explained():
            self._send("put_object", **self._location(name), Body=data)

    def read(self, name: str, start: int = 0, end: int | None = None) -> Iterator[bytes]:
        """After a broken connection, it goes on where it broke."""
        offset, failures = start, 0
        with self._explained():
            while True:
                body = self._get(name, offset, end)
                try:
                    with closing(body):
                        while chunk := body.read(READ_BYTES):
                            offset, failures = offset + len(chunk), 0
                            yield chunk
                except BotoCoreError, HTTPError:
                    failures += 1
                    if failures == ATTEMPTS_MIN:
                        raise
                else:
                    return

    def delete(self, name: str) -> None:
        with self._explained():
            self._client.delete_object(**self._location(name))

    def discard_unfinished(self, name: str) -> None:
        location = self._location(name)
        with self._explained():
            found = self._client.list_multipart_uploads(Bucket=self._bucket, Prefix=location["Key"])
            for upload in found.get("Uploads", []):
                if upload["Key"] == location["Key"]:
                    MultipartUpload(self._client, location, upload["UploadId"]).abort()

    def require_room(self, size_bytes: int) -> None:
        """S3 does not tell."""

    def shares_disk_with_index(self) -> bool:
        return False

    def shares_disk_with_node(self) -> bool:
        return False

    def _get(self, name: str, start: int, end: int | None, **version: str) -> Any:
        wanted = {"Range": f"bytes={start}-{end - 1 if end else ''}"} if start or end else {}
        try:
            return self._send("get_object", **self._location(name), **wanted, **version)["Body"]
        except ClientError as error:
            code = code_of(error)
            # The last: a lifecycle rule has archived it.
            is_useless = code in (
                "NoSuchKey",
                "NoSuchVersion",
                "InvalidRange",
                "InvalidObjectState",
            )
            if not is_useless and not (version and code in _NO_VERSIONS):
                raise
        if code == "NoSuchKey" and not version and (last := self._behind_markers(name).get(name)):
            return self._get(name, start, end, VersionId=last["VersionId"])
        raise DamagedFile(f"{name} in {self._description}")

    def _head(self, name: str) -> dict[str, Any]:
        """Return nothing for a missing file."""
        with self._explained():
            try:
                return dict(self._send("head_object", **self._location(name)))
            except ClientError as error:
                if code_of(error) not in ("404", "NoSuchKey"):
                    raise
                return {}

    def _behind_markers(self, start: str) -> dict[str, Any]:
        """Return the last version of each deleted file whose name starts like that."""
        last: dict[str, Any] = {}
        try:
            for one in self._listed("list_object_versions", "Versions", start):
                last.setdefault(one["Key"].removeprefix(self._prefix), one)
        except ClientError as error:
            if code_of(error) not in _NO_VERSIONS:
                raise
        return {name: one for name, one in last.items() if not one["IsLatest"]}

    def _new_client(self) -> Any:
        try:
            client = make_client(self._options)
        except (ValueError, BotoCoreError) as error:
            raise BackupError(f"{self._description} cannot be used: {error}") from None
        client.meta.events.register("needs-retry.s3", self._retries.after_attempt)
        return client

    def _send(self, operation: str, **arguments: Any) -> Any:
        return self._in_either_style(lambda: getattr(self._client, operation)(**arguments))

    def _in_either_style[T](self, request: Callable[[], T]) -> T:
        """Send what may be the first request; put the bucket into the host name if it must be."""
        try:
            return request()
        except ClientError as error:
            if code_of(error) not in _PATH_REFUSALS and "virtual host" not in str(error).lower():
                raise
        self._options = replace(self._options, addressing="virtual")
        self._client = self._new_client()
        return request()

    def _list_sizes(self, folder: str, suffix: str) -> dict[str, int]:
        found = self._listed("list_objects_v2", "Contents", folder)
        return {
            one["Key"].removeprefix(self._prefix): one["Size"]
            for one in found
            if one["Key"].endswith(suffix)
        }

    def _listed(self, operation: str, field: str, start: str) -> Iterator[Any]:
        pages = self._client.get_paginator(operation).paginate(
            Bucket=self._bucket, Prefix=self._prefix + start, Delimiter="/"
        )
        for page in islice(pages, LISTED_PAGES_MAX):
            yield from page.get(field, [])

    def _location(self, name: str) -> dict[str, str]:
        return {"Bucket": self._bucket, "Key": f"{self._prefix}{name}"}

    @contextmanager
    def _explained(self) -> Iterator[None]:
        try:
            yield
        except ClientError as error:
            code = printable(code_of(error))[:80]
            advice = _ADVICE.get(code, "Check the address, the signing region and the endpoint.")
            answer = f"{self._description} answers {error.operation_name} with {code}."
            if _FULL.search(str(error)):
                advice = "It is full. Raise its quota, or keep fewer backups."
                raise DestinationFull(f"{answer} {advice}") from None
            raise BackupError(f"{answer} {advice}") from None
        except (BotoCoreError, HTTPError) as error:
            raise BackupError(
                f"{self._description} cannot be reached: {failure_reason(error)}."
            ) from None
        except KeyError, ResponseParserError:
            raise BackupError(
                f"{self._description} does not answer as S3 does. Check its address and port."
            ) from None


def _parts(chunks: Iterable[bytes], sizes: Iterator[int]) -> Iterator[bytes]:
    part, size_bytes = bytearray(), next(sizes)
    for chunk in chunks:
        part += chunk
        if len(part) > size_bytes:
            yield bytes(memoryview(part)[:size_bytes])
            part, size_bytes = part[size_bytes:], next(sizes)
    yield bytes(part)
