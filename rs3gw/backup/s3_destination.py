"""Keeps backups in a bucket of an S3 endpoint. It loads boto3."""

from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from typing import Any, TypeVar

from botocore.exceptions import BotoCoreError, ClientError
from botocore.parsers import ResponseParserError
from urllib3.exceptions import HTTPError

from rs3gw.backup.core.backup_format import BackupError, DamagedFile
from rs3gw.backup.core.part_sizes import part_sizes
from rs3gw.backup.destinations import READ_BYTES, Throttle
from rs3gw.backup.s3_retries import ATTEMPTS_MIN, Retries
from rs3gw.backup_status.core.backup_plans import Plan, bucket_and_prefix
from rs3gw.common import clock
from rs3gw.common.connection_errors import failure_reason, printable
from rs3gw.common.s3_client.client_factory import ClientOptions, make_client
from rs3gw.common.s3_client.error_responses import code_of
from rs3gw.common.s3_client.multipart_upload import MultipartUpload, upload_in_parts

T = TypeVar("T")
PATIENCE_SECONDS = 300.0
TIMEOUT_SECONDS, SHORT_TIMEOUT_SECONDS = 120.0, 8.0
LISTED_PAGES_MAX = 20_000
CONNECTIONS = 16
# Alibaba's and Tencent's answers to a bucket's name in the path.
_PATH_REFUSALS = frozenset({"SecondLevelDomainForbidden", "PathStyleDomainForbidden"})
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

    def sizes(self, folder: str = "") -> dict[str, int]:
        with self._explained():
            return self._in_either_style(lambda: self._list_sizes(folder))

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
                except (BotoCoreError, HTTPError):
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

    def _get(self, name: str, start: int, end: int | None) -> Any:
        wanted = {"Range": f"bytes={start}-{end - 1 if end else ''}"} if start or end else {}
        try:
            return self._send("get_object", **self._location(name), **wanted)["Body"]
        except ClientError as error:
            if code_of(error) in ("NoSuchKey", "InvalidRange"):
                raise DamagedFile(f"{name} in {self._description}") from None
            raise

    def _new_client(self) -> Any:
        try:
            client = make_client(self._options)
        except (ValueError, BotoCoreError) as error:
            raise BackupError(f"{self._description} cannot be used: {error}") from None
        client.meta.events.register("needs-retry.s3", self._retries.after_attempt)
        return client

    def _send(self, operation: str, **arguments: Any) -> Any:
        return self._in_either_style(lambda: getattr(self._client, operation)(**arguments))

    def _in_either_style(self, request: Callable[[], T]) -> T:
        """Send what may be the first request; put the bucket into the host name if it must be."""
        try:
            return request()
        except ClientError as error:
            if code_of(error) not in _PATH_REFUSALS and "virtual host" not in str(error).lower():
                raise
        self._options = replace(self._options, addressing="virtual")
        self._client = self._new_client()
        return request()

    def _list_sizes(self, folder: str) -> dict[str, int]:
        pages = self._client.get_paginator("list_objects_v2").paginate(
            Bucket=self._bucket, Prefix=self._prefix + folder, Delimiter="/"
        )
        return {
            one["Key"].removeprefix(self._prefix): one["Size"]
            for _, page in zip(range(LISTED_PAGES_MAX), pages, strict=False)
            for one in page.get("Contents", [])
        }

    def _location(self, name: str) -> dict[str, str]:
        return {"Bucket": self._bucket, "Key": f"{self._prefix}{name}"}

    @contextmanager
    def _explained(self) -> Iterator[None]:
        try:
            yield
        except ClientError as error:
            code = printable(code_of(error))[:80]
            advice = _ADVICE.get(code, "Check the address, the signing region and the endpoint.")
            raise BackupError(
                f"{self._description} answers {error.operation_name} with {code}. {advice}"
            ) from None
        except (BotoCoreError, HTTPError) as error:
            raise BackupError(
                f"{self._description} cannot be reached: {failure_reason(error)}."
            ) from None
        except (KeyError, ResponseParserError):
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
