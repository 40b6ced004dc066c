"""Prepares a version for an S3 region: applies the rule's transforms, and plans the upload."""

import hashlib
import json
import logging
from collections.abc import Iterator
from dataclasses import dataclass, replace

from django.conf import settings

from replication.core.events import ReplicationEvent
from replication.core.failure_causes import Cause
from replication.core.rules import Rule
from replication.log import entry_conversion
from replication.log.errors import EventRefused
from replication.regions.s3_endpoints.core import (
    Piece,
    SourceIdentity,
    accepts_parts,
    location_hash,
    plan_parts,
)
from replication.regions.transforms import body_transforms
from replication.regions.transforms.core.event_rewriting import body_steps, bucket_mapping
from rs3gw.bodies.body_reads import open_body
from rs3gw.common.crypto.named_keys import KeyRefused
from rs3gw.common.errors import Rs3gwError
from rs3gw.storage.core.capabilities import Capabilities
from rs3gw.storage.core.objects import MODIFIED_MS, Entry, ObjectHeaders
from rs3gw.storage.core.upload_check import Content
from rs3gw.storage.models import Bucket

logger = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True, kw_only=True)
class OutgoingVersion:
    """A version after the rule's transforms.

    Attributes:
        identity: The source version; stored in the copy's metadata.
        entry: The headers to send, and the local bodies to read.
        pieces: The parts of the upload; none for a single request.
        is_unchanged: Whether the copy gets the size and ETag of the local version.
    """

    identity: SourceIdentity
    entry: Entry
    pieces: tuple[Piece, ...]
    is_unchanged: bool = True

    @property
    def headers(self) -> ObjectHeaders:
        return self.entry.headers

    @property
    def md5(self) -> str:
        """The MD5 of the bytes; "" if it must be computed."""
        return "" if self.entry.parts or self.headers.imported else self.entry.etag

    @property
    def sha256(self) -> str:
        """The SHA-256 of the bytes; "" if it must be computed."""
        return _sha256_of(self.entry)

    def open(self, start: int, length: int) -> Iterator[bytes]:
        """Return a range of the bytes to send.

        Raises:
            BodyMissing: No reachable node has them.
            BodySealed: They are encrypted with the client's own key.
        """
        return open_body(self.entry, start, length)


def prepare_version(
    bucket: Bucket, entry: Entry, rule: Rule, known: Capabilities
) -> OutgoingVersion:
    """Return a version as a rule sends it. This runs the rule's transforms on its body.

    Raises:
        EventRefused: The rule's transforms fail for this object.
        BodyMissing: No reachable node has its bytes.
    """
    try:
        shaped = body_transforms.transform_event(event_for_version(bucket, entry), rule)
    except Rs3gwError as error:
        if error.retryable or isinstance(error, KeyRefused):
            raise
        raise EventRefused(error.message, Cause.CANNOT_SEND) from None
    except Exception as error:
        # A transform may be third-party code, and its error must not stop other objects.
        logger.exception("%s/%s cannot be transformed for %s", bucket.name, entry.key, rule.region)
        raise EventRefused(f"{type(error).__name__}: {error}", Cause.CANNOT_SEND) from None
    copy = entry_conversion.entry_from_event(shaped, bucket)
    incarnation = bucket_mapping(rule, settings.RS3GW_REGION).incarnation(str(bucket.incarnation))
    return OutgoingVersion(
        identity=replace(copy_identity(entry, rule), place=location_hash(incarnation, copy.key)),
        entry=copy,
        pieces=plan_parts(copy.size_bytes, copy.parts, known),
        is_unchanged=not body_steps(rule)
        and has_local_etag(entry)
        and accepts_parts(known, copy.parts),
    )


def event_for_version(bucket: Bucket, entry: Entry) -> ReplicationEvent:
    """Return a version as the event that would report it, which is what rules match."""
    return entry_conversion.event_from_entry(entry, bucket, origin_region=settings.RS3GW_REGION)


def _sha256_of(entry: Entry) -> str:
    return "" if entry.parts or entry.headers.encryption else entry.sha256


def has_local_etag(entry: Entry) -> bool:
    """Return whether a version's ETag was computed here from its bytes.

    An import keeps the source's ETag, which need not be an MD5. That of a multipart object is
    recomputed, except by an exact import.
    """
    imported = entry.headers.imported
    return not imported or (bool(entry.parts) and MODIFIED_MS not in imported)


def needs_preparation(entry: Entry, rule: Rule, known: Capabilities) -> bool:
    """Return whether a version must be prepared before its key is claimed."""
    pieces = plan_parts(entry.size_bytes, entry.parts, known)
    return bool(body_steps(rule) or pieces)


def expected_content(entry: Entry, rule: Rule, shape: str) -> Content:
    """Return the size and hashes of a copy, as far as the local version determines them."""
    is_unchanged = not shape or (shape == _transforms_hash(rule) and not body_steps(rule))
    if not is_unchanged:
        return Content()
    return Content(
        etag=entry.etag if has_local_etag(entry) else "",
        size_bytes=entry.size_bytes,
        sha256=_sha256_of(entry),
    )


def copy_identity(entry: Entry, rule: Rule) -> SourceIdentity:
    """Return the identity of the copy that a rule makes of a version."""
    entry = entry.as_written()
    bodies = [sha256 for sha256, _ in entry.contents()]
    joined = hashlib.sha256("".join(bodies).encode()).hexdigest()
    return SourceIdentity(
        actor=entry.actor,
        seq=entry.seq,
        hlc=entry.hlc,
        version_id=entry.version_id,
        content=joined if entry.parts or not bodies else bodies[0],
        shape=_transforms_hash(rule),
        rule_revision=rule.revision,
    )


def _transforms_hash(rule: Rule) -> str:
    """Return a short hash of a rule's transforms and storage class; "" if it has none."""
    changes = [rule.storage_class, [dict(step) for step in rule.transforms]]
    if not any(changes):
        return ""
    return hashlib.sha256(json.dumps(changes, sort_keys=True).encode()).hexdigest()[:12]
