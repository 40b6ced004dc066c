"""What a version becomes on its way to an S3 region."""

import hashlib
import json
import logging
from collections.abc import Iterator
from dataclasses import dataclass, replace

from django.conf import settings

from replication.core.events import ReplicationEvent
from replication.core.failures import Cause
from replication.core.rules import Rule
from replication.log import entries
from replication.log.bodies import open_body
from replication.log.errors import EventRefused
from replication.regions import rewriting
from replication.regions.core.rewriting import body_steps, passage_of
from replication.regions.core.s3_endpoint import Identity, Piece, pieces_of, place_of
from rs3gw.common.errors import Rs3gwError
from rs3gw.storage.core.capabilities import Capabilities
from rs3gw.storage.core.objects import MODIFIED_MS, Entry, ObjectHeaders
from rs3gw.storage.core.upload_check import Content
from rs3gw.storage.models import Bucket

logger = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True, kw_only=True)
class Outgoing:
    """A version as it arrives there.

    Attributes:
        identity: Which version it is; stored in its metadata.
        entry: What arrives: its headers, and the bodies that this node reads it from.
        pieces: Parts in which it is uploaded; none for one request.
        is_as_here: Whether size and entity tag of the version here are those of what arrives.
    """

    identity: Identity
    entry: Entry
    pieces: tuple[Piece, ...]
    is_as_here: bool = True

    @property
    def headers(self) -> ObjectHeaders:
        return self.entry.headers

    @property
    def md5(self) -> str:
        """The MD5 of the bytes, "" when only reading them tells."""
        return "" if self.entry.parts or self.headers.imported else self.entry.etag

    @property
    def sha256(self) -> str:
        """The SHA-256 of the bytes, "" when only reading them tells."""
        return _sha256_of(self.entry)

    def open(self, start: int, length: int) -> Iterator[bytes]:
        """Return a range of the bytes that arrive there.

        Raises:
            BodyMissing: No reachable node has them.
            BodySealed: They are encrypted with their writer's own key.
        """
        return open_body(self.entry, start, length)


def outgoing(bucket: Bucket, entry: Entry, rule: Rule, known: Capabilities) -> Outgoing:
    """Return a version as a rule sends it; its bytes are changed now if the rule changes them.

    Raises:
        EventRefused: The rule's transforms fail for this object.
        BodyMissing: No reachable node has its bytes.
    """
    try:
        shaped = rewriting.shaped(event_of(bucket, entry), rule)
    except Rs3gwError as error:
        if error.retryable:
            raise
        raise EventRefused(error.message, Cause.CANNOT_SEND) from None
    except Exception as error:
        # A transform may be anybody's code, and its error must not stop other objects.
        logger.exception("%s/%s cannot be changed for %s", bucket.name, entry.key, rule.region)
        raise EventRefused(f"{type(error).__name__}: {error}", Cause.CANNOT_SEND) from None
    made = entries.event_entry(shaped, bucket)
    incarnation = passage_of(rule, settings.RS3GW_REGION).incarnation(str(bucket.incarnation))
    return Outgoing(
        identity=replace(identity_of(entry, rule), place=place_of(incarnation, made.key)),
        entry=made,
        pieces=pieces_of(made.size_bytes, made.parts, may_be_uneven=known.uneven_parts),
        is_as_here=not body_steps(rule) and has_own_tag(entry),
    )


def event_of(bucket: Bucket, entry: Entry) -> ReplicationEvent:
    """Return a version as the event that would report it, which is what rules match."""
    return entries.entry_event(entry, bucket, origin_region=settings.RS3GW_REGION)


def _sha256_of(entry: Entry) -> str:
    return "" if entry.parts or entry.headers.encryption else entry.sha256


def has_own_tag(entry: Entry) -> bool:
    """Return whether a version's entity tag was made here from its bytes.

    An import keeps the tag of the source, which need not be an MD5. That of parts is made anew,
    except by an exact import.
    """
    imported = entry.headers.imported
    return not imported or (bool(entry.parts) and MODIFIED_MS not in imported)


def takes_long(entry: Entry, rule: Rule, known: Capabilities) -> bool:
    """Return whether a version must be prepared before its key is claimed."""
    pieces = pieces_of(entry.size_bytes, entry.parts, may_be_uneven=known.uneven_parts)
    return bool(body_steps(rule) or pieces)


def content_of(entry: Entry, rule: Rule, shape: str) -> Content:
    """Return what a copy holds, as far as the version here tells."""
    is_as_here = not shape or (shape == _shape_of(rule) and not body_steps(rule))
    if not is_as_here:
        return Content()
    return Content(
        etag=entry.etag if has_own_tag(entry) else "",
        size_bytes=entry.size_bytes,
        sha256=_sha256_of(entry),
    )


def identity_of(entry: Entry, rule: Rule) -> Identity:
    """Return what names a version there, and what the rule makes of it."""
    bodies = [sha256 for sha256, _ in entry.contents()]
    joined = hashlib.sha256("".join(bodies).encode()).hexdigest()
    return Identity(
        actor=entry.actor,
        seq=entry.seq,
        hlc=entry.hlc,
        version_id=entry.version_id,
        content=joined if entry.parts or not bodies else bodies[0],
        shape=_shape_of(rule),
        rule_revision=rule.revision,
    )


def _shape_of(rule: Rule) -> str:
    """Return a short name of what a rule changes on the way, "" when it changes nothing."""
    changes = [rule.storage_class, [dict(step) for step in rule.transforms]]
    if not any(changes):
        return ""
    return hashlib.sha256(json.dumps(changes, sort_keys=True).encode()).hexdigest()[:12]
