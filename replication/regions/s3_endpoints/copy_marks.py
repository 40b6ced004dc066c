"""Marks on the copies in an S3 region: the source version, and the content that was sent.

The mark is in the copy's metadata, or in a small sidecar object if the metadata is full. The
sidecar's name includes the copy's entity tag, so an object that another program writes over the
copy has no mark.
"""

import contextlib
import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from botocore.exceptions import ClientError

from replication.regions.s3_endpoints.core import (
    CONTENT_NAME,
    IDENTITY_NAME,
    SourceIdentity,
    parse_identity,
    sidecar_key,
)
from replication.regions.s3_endpoints.endpoint_connection import RemoteKey
from replication.regions.s3_endpoints.errors import ignoring
from rs3gw.common.s3_client.error_responses import is_absent
from rs3gw.storage.core.capabilities import METADATA_BYTES
from rs3gw.storage.core.upload_check import Content, parse_content

# The largest size of a mark, including its field names.
MARK_BYTES_MAX = 400
SIDECAR_BYTES_MAX = 4096


@dataclass(frozen=True, slots=True, kw_only=True)
class CopyMark:
    """The mark of a copy.

    Attributes:
        identity: The source version; None if rs3gw did not write the object.
        content: What was sent, if the source's entity tag and size do not tell.
        sidecar: Key of the sidecar object; "" if the mark is in the copy's metadata.
    """

    identity: SourceIdentity | None = None
    content: Content | None = None
    sidecar: str = ""

    def to_metadata(self) -> dict[str, str]:
        assert self.identity is not None
        content = {} if self.content is None else {CONTENT_NAME: self.content.to_text()}
        return {IDENTITY_NAME: self.identity.to_text(), **content}


def _metadata_size(metadata: Mapping[str, str]) -> int:
    """Return the size of metadata as the strictest servers count it: with the headers' prefix."""
    return sum(len(f"x-amz-meta-{name}{text}".encode()) for name, text in metadata.items())


def fits_in_metadata(metadata: Mapping[str, str], mark: CopyMark, metadata_bytes: int) -> bool:
    return _metadata_size(metadata) + _metadata_size(mark.to_metadata()) <= metadata_bytes


def read_copy_mark(remote: RemoteKey, answer: Mapping[str, Any]) -> CopyMark:
    """Return the mark of an object, given its HEAD response."""
    metadata = {name.lower(): text for name, text in answer.get("Metadata", {}).items()}
    if IDENTITY_NAME in metadata or _metadata_size(metadata) + MARK_BYTES_MAX <= METADATA_BYTES:
        return _mark_from_metadata(metadata)
    sidecar = sidecar_key(remote.key, response_etag(answer))
    # The sidecar may be missing, or another program may have written an object of that name.
    with ignoring(is_absent), contextlib.suppress(ValueError, AttributeError):
        body = remote.client.get_object(Bucket=remote.bucket, Key=sidecar)["Body"]
        return _mark_from_metadata(json.loads(body.read(SIDECAR_BYTES_MAX)), sidecar)
    return CopyMark()


def _mark_from_metadata(metadata: Mapping[str, Any], sidecar: str = "") -> CopyMark:
    return CopyMark(
        identity=parse_identity(str(metadata.get(IDENTITY_NAME, ""))),
        content=parse_content(str(metadata.get(CONTENT_NAME, ""))),
        sidecar=sidecar,
    )


def response_etag(answer: Mapping[str, Any]) -> str:
    return str(answer.get("ETag", "")).strip('"')


def write_sidecar(remote: RemoteKey, etag: str, mark: CopyMark) -> None:
    remote.client.put_object(
        Bucket=remote.bucket,
        Key=sidecar_key(remote.key, etag),
        Body=json.dumps(mark.to_metadata()).encode(),
        ContentType="application/json",
    )


def remove_sidecar(remote: RemoteKey, mark: CopyMark) -> None:
    """Delete the sidecar of a deleted object; a leftover one does no harm."""
    if mark.sidecar:
        with contextlib.suppress(ClientError):
            remote.client.delete_object(Bucket=remote.bucket, Key=mark.sidecar)
