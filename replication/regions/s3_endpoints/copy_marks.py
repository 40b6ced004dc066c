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

from replication.regions.core.s3_endpoint import (
    CONTENT_NAME,
    IDENTITY_NAME,
    Identity,
    aside_key,
    parse_identity,
)
from replication.regions.s3_endpoints.errors import is_absent
from rs3gw.storage.core.capabilities import METADATA_BYTES
from rs3gw.storage.core.upload_check import Content, parse_content

# The largest size of a mark, including its field names.
NOTES_BYTES_MAX = 400
SIDECAR_BYTES_MAX = 4096


@dataclass(frozen=True, slots=True, kw_only=True)
class Mark:
    """The mark of a copy.

    Attributes:
        identity: The source version; None if rs3gw did not write the object.
        content: What was sent, if the source's entity tag and size do not tell.
        sidecar: Key of the sidecar object; "" if the mark is in the copy's metadata.
    """

    identity: Identity | None = None
    content: Content | None = None
    sidecar: str = ""

    def to_metadata(self) -> dict[str, str]:
        assert self.identity is not None
        content = {} if self.content is None else {CONTENT_NAME: self.content.to_text()}
        return {IDENTITY_NAME: self.identity.to_text(), **content}


def _size_of(metadata: Mapping[str, str]) -> int:
    """Return the size of metadata as the strictest servers count it: with the headers' prefix."""
    return sum(len(f"x-amz-meta-{name}{text}".encode()) for name, text in metadata.items())


def has_room(own: Mapping[str, str], mark: Mark, metadata_bytes: int) -> bool:
    return _size_of(own) + _size_of(mark.to_metadata()) <= metadata_bytes


def read(client: Any, named: Mapping[str, str], answer: Mapping[str, Any]) -> Mark:
    """Return the mark of an object, given its HEAD response."""
    metadata = {name.lower(): text for name, text in answer.get("Metadata", {}).items()}
    if IDENTITY_NAME in metadata or _size_of(metadata) + NOTES_BYTES_MAX <= METADATA_BYTES:
        return _mark_of(metadata)
    sidecar = aside_key(named["Key"], tag_of(answer))
    try:
        found = client.get_object(Bucket=named["Bucket"], Key=sidecar)["Body"].read(
            SIDECAR_BYTES_MAX
        )
        return _mark_of(json.loads(found), sidecar)
    except ClientError as error:
        if not is_absent(error):
            raise
    except (ValueError, AttributeError):
        # Another program wrote an object of that name.
        pass
    return Mark()


def _mark_of(notes: Mapping[str, Any], sidecar: str = "") -> Mark:
    return Mark(
        identity=parse_identity(str(notes.get(IDENTITY_NAME, ""))),
        content=parse_content(str(notes.get(CONTENT_NAME, ""))),
        sidecar=sidecar,
    )


def tag_of(answer: Mapping[str, Any]) -> str:
    return str(answer.get("ETag", "")).strip('"')


def write_sidecar(client: Any, named: Mapping[str, str], etag: str, mark: Mark) -> str:
    """Write the sidecar of an object with this entity tag; return the sidecar's key."""
    key = aside_key(named["Key"], etag)
    body = json.dumps(mark.to_metadata()).encode()
    client.put_object(Bucket=named["Bucket"], Key=key, Body=body, ContentType="application/json")
    return key


def remove_sidecar(client: Any, named: Mapping[str, str], mark: Mark) -> None:
    """Delete the sidecar of a deleted object; a leftover one does no harm."""
    if mark.sidecar:
        with contextlib.suppress(ClientError):
            client.delete_object(Bucket=named["Bucket"], Key=mark.sidecar)
