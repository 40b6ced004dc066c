"""Uploads an object to an S3 server in parts."""

import base64
import hashlib
from collections.abc import Iterable, Iterator, Mapping, Sized
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Self

from botocore.exceptions import ClientError

from rs3gw.common.s3_client.error_responses import is_upload_missing

# S3 takes 10,000 parts.
PARTS_MAX = 9000
PARTS_PAGE = 1000
UPLOAD_SECONDS_MAX = 2 * 86_400
Response = Mapping[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class Part:
    """An uploaded part. `sha256` is in hex, and "" unless the upload uses that checksum."""

    number: int
    etag: str
    sha256: str = ""


@dataclass(frozen=True, slots=True)
class MultipartUpload:
    """An upload that has begun; `location` has its `Bucket` and `Key`."""

    client: Any
    location: Mapping[str, str]
    upload_id: str

    @classmethod
    def begin(cls, client: Any, location: Mapping[str, str], **arguments: Any) -> Self:
        """Begin an upload; `arguments` are those of CreateMultipartUpload."""
        response = client.create_multipart_upload(**location, **arguments)
        return cls(client, location, str(response["UploadId"]))

    def put_part(self, number: int, body: Sized, *, md5: str, sha256: str = "") -> Response:
        """Upload a part with its hash, which is given in hex."""
        response: Response = self.client.upload_part(
            **self.location,
            UploadId=self.upload_id,
            PartNumber=number,
            Body=body,
            ContentLength=len(body),
            **checksum_argument(md5, sha256),
        )
        return response

    def put_parts(self, bodies: Iterable[bytes]) -> tuple[list[Part], list[str]]:
        """Upload all parts in order; return them, and the MD5 of each."""
        parts, md5s = [], []
        for number, body in enumerate(bodies, start=1):
            md5s.append(hashlib.md5(body, usedforsecurity=False).hexdigest())
            response = self.put_part(number, body, md5=md5s[-1])
            parts.append(Part(number=number, etag=str(response["ETag"])))
        return parts, md5s

    def list_parts(self) -> Iterator[Mapping[str, Any]]:
        """Yield the parts that the server has, as ListParts describes them."""
        marker = 0
        # Servers may return shorter pages, but no upload has more parts than this.
        while marker <= 10_000:
            page = self.client.list_parts(
                **self.location,
                UploadId=self.upload_id,
                PartNumberMarker=marker,
                MaxParts=PARTS_PAGE,
            )
            yield from page.get("Parts", [])
            following = int(page.get("NextPartNumberMarker") or 0)
            if not page.get("IsTruncated") or following <= marker:
                return
            marker = following

    def complete(self, parts: Iterable[Part]) -> Response | None:
        """Complete the upload; return None if the server does not know it any more.

        That happens when a retry follows a lost response, so the caller must look at the object.
        """
        listed = [
            {"PartNumber": part.number, "ETag": part.etag}
            | (checksum_argument(sha256=part.sha256) if part.sha256 else {})
            for part in parts
        ]
        try:
            response: Response = self.client.complete_multipart_upload(
                **self.location, UploadId=self.upload_id, MultipartUpload={"Parts": listed}
            )
        except ClientError as error:
            if not is_upload_missing(error):
                raise
            return None
        return response

    def abort(self) -> None:
        self.client.abort_multipart_upload(**self.location, UploadId=self.upload_id)

    @contextmanager
    def aborted_on_error(self) -> Iterator[None]:
        try:
            yield
        except BaseException:
            # The first error is the one to report.
            with suppress(Exception):
                self.abort()
            raise


def upload_in_parts(
    client: Any, location: Mapping[str, str], bodies: Iterable[bytes], **arguments: Any
) -> tuple[Response, list[str]]:
    """Upload an object; any error, also one from `bodies`, aborts the upload.

    Returns:
        The last response, which is empty if it was lost, and the MD5 of each part.
    """
    upload = MultipartUpload.begin(client, location, **arguments)
    with upload.aborted_on_error():
        parts, md5s = upload.put_parts(bodies)
        return upload.complete(parts) or {}, md5s


def abort_old_uploads(client: Any, bucket: str, prefix: str, now: datetime) -> None:
    """Abort the uploads of processes that died, because their parts take space."""
    for upload in client.list_multipart_uploads(Bucket=bucket, Prefix=prefix).get("Uploads", []):
        if (now - upload["Initiated"]).total_seconds() > UPLOAD_SECONDS_MAX:
            location = {"Bucket": bucket, "Key": upload["Key"]}
            MultipartUpload(client, location, upload["UploadId"]).abort()


def checksum_argument(md5: str = "", sha256: str = "") -> dict[str, str]:
    """Return the boto3 argument for a body's hash in hex; some servers accept only one."""
    name = "ChecksumSHA256" if sha256 else "ContentMD5"
    return {name: base64.b64encode(bytes.fromhex(sha256 or md5)).decode()}
