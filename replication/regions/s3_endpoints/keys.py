"""Synchronises one key with its copy in an S3 region.

A node always sends the key's current state, whichever event named it. Two nodes may do this for one
key at the same time. These steps keep the older state from winning:

1. A node claims the key from a majority of the members and learns what they know of it; they learn
   what it knows. So of two nodes the second one knows at least what the first one sent.
2. Under the claim it looks at what is there, and replaces it only if its own state is later.
3. If no majority answers, or the claim may have run out before the destination was done, the key
   is noted and looked at again, by steps 1 and 2
   (`replication.regions.s3_endpoints.unconfirmed`).

Parts of a large object are uploaded before the claim; only the completion happens under it.
"""

import contextlib
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, replace
from enum import Enum
from typing import Any

from botocore.exceptions import ClientError, HTTPClientError
from botocore.exceptions import ConnectionError as BotocoreConnectionError
from django.conf import settings

from replication.core.failures import Cause
from replication.core.rules import OnExit, Rule, facts_of
from replication.log import quorum_reads
from replication.log.errors import EventRefused, ReadRefused
from replication.log.quorum_reads import CLAIM_SECONDS
from replication.models import AppliedActor
from replication.regions.core.rewriting import new_key, passage_of
from replication.regions.core.s3_endpoint import Found, Identity, Step, next_step, place_of
from replication.regions.s3_endpoints import buckets, copy_marks, uploads
from replication.regions.s3_endpoints.copy_marks import Mark
from replication.regions.s3_endpoints.errors import Unfinished, is_absent, is_unsupported
from replication.regions.s3_endpoints.outgoing import (
    Outgoing,
    content_of,
    event_of,
    identity_of,
    outgoing,
    takes_long,
)
from replication.regions.s3_endpoints.uploads import RemoteKey, RemoteObject
from rs3gw.common import clock, hlc
from rs3gw.storage import rows, selectors
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.siblings import key_context
from rs3gw.storage.core.upload_check import difference
from rs3gw.storage.models import Bucket, ClockShard

# If a claim is older than this, another node may have claimed the key.
SURE_SECONDS = CLAIM_SECONDS / 2
# For older writes, regular comparisons are enough to find such conflicts.
CONTENDED_SECONDS = 3600
NOT_OURS = (
    "The key is deleted here, and the object there was not written by this region. Delete it there "
    "by hand, or skip this change."
)


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyUpdate:
    """A key to synchronise.

    Attributes:
        gone_versions: Ids of versions that were deleted for good.
        has_new_tags: Whether the tags there must be compared even if the object is the same.
        was_deleted: Whether a delete of the key is among the changes that are sent.
    """

    bucket: Bucket
    key: str
    rule: Rule
    gone_versions: Collection[str] = ()
    has_new_tags: bool = False
    was_deleted: bool = False


class Certainty(Enum):
    """Whether the copy is known to match the local state."""

    SURE = "sure"
    # No majority of the members answered, or the claim may have run out.
    UNCLAIMED = "unclaimed"
    # The region shows a later version that is not known here yet.
    OVERTAKEN = "overtaken"
    # Another region, which claims no keys here, may have sent its state at the same moment.
    CONTENDED = "contended"


@dataclass(frozen=True, slots=True)
class Synced:
    """The outcome for a key. An uncertain one is checked again later."""

    sent_bytes: int
    certainty: Certainty


def sync_key(place: buckets.Place, update: KeyUpdate, is_over: Callable[[], bool]) -> Synced:
    """Update the copy of a key to its local state.

    `is_over` says whether the time of this turn is used up.

    Raises:
        Unfinished: Parts of a large object are there, and others are left.
        KeyClaimed: Another node is working on this key.
        EventRefused: It cannot be done; a person must act.
        ClientError: The region refused.
    """
    remote = place.at(update.rule.target_bucket, new_key(update.key, update.rule))
    sent_bytes, ready = _prepare(place, remote, update, is_over)
    started = clock.monotonic()
    with contextlib.ExitStack() as stack:
        is_claimed = True
        try:
            stack.enter_context(
                quorum_reads.claimed(update.bucket, update.key, purpose=place.region)
            )
        except ReadRefused:
            is_claimed = False
        more_bytes, step = _settle(place, remote, update, ready)
    is_claimed = is_claimed and clock.monotonic() - started < SURE_SECONDS
    certainty = Certainty.SURE if is_claimed else Certainty.UNCLAIMED
    if step is Step.WAIT:
        certainty = Certainty.OVERTAKEN
    elif is_claimed and place.is_shared and _is_contended(update, step):
        certainty = Certainty.CONTENDED
    return Synced(sent_bytes + more_bytes, certainty)


def _is_contended(update: KeyUpdate, step: Step) -> bool:
    """Return whether another region may have changed the key since it was looked at."""
    if step is Step.DELETE:
        return True
    entry = selectors.find_entry(update.bucket, update.key) if step is Step.COPY else None
    age_ms = 0 if entry is None else clock.now_ms() - hlc.physical_ms(entry.hlc)
    return entry is not None and age_ms < CONTENDED_SECONDS * 1000


@dataclass(frozen=True, slots=True)
class _Ready:
    """A version that is ready to send; `complete` finishes its multipart upload."""

    prepared: Outgoing
    complete: Callable[[], None] | None = None


def _prepare(
    place: buckets.Place, remote: RemoteKey, update: KeyUpdate, is_over: Callable[[], bool]
) -> tuple[int, _Ready | None]:
    """Do the slow work before the key is claimed: transform the body and upload parts."""
    rule, source = update.rule, update.bucket
    entry = selectors.find_entry(source, update.key)
    known = remote.knowledge.now
    if entry is None or not takes_long(entry, rule, known) or not _matches_rule(update, entry):
        return 0, None
    found, _ = _look(remote, update, entry)
    if next_step(identity_of(entry, rule), found) is not Step.COPY:
        return 0, None
    prepared = outgoing(source, entry, rule, known)
    if not prepared.pieces:
        return 0, _Ready(prepared)
    sent_bytes, complete = buckets.or_create(
        place, remote.bucket, source, lambda: uploads.put_pieces(remote, prepared, rule, is_over)
    )
    return sent_bytes, _Ready(prepared, complete)


def _matches_rule(update: KeyUpdate, entry: Entry) -> bool:
    """Return whether the rule matches the version that the key shows now."""
    return update.rule.filter.accepts(facts_of(event_of(update.bucket, entry)))


def _settle(
    place: buckets.Place, remote: RemoteKey, update: KeyUpdate, ready: _Ready | None
) -> tuple[int, Step]:
    """Update a key at the endpoint; return the bytes sent and the action taken."""
    rule = update.rule
    if rule.version_deletes:
        for version_id in update.gone_versions:
            _drop_version(remote, version_id)
    entry = selectors.find_version(update.bucket, update.key)
    found, mark = _look(remote, update, entry)
    if entry is None and not _was_here(remote, update, found):
        return 0, Step.NOTHING
    if entry is None or entry.is_delete_marker:
        is_plain = entry is not None or not update.bucket.versioning
        is_allowed = rule.delete_markers if is_plain else rule.version_deletes
        return 0, _delete(place, remote, found, mark) if is_allowed else Step.NOTHING
    if not _matches_rule(update, entry):
        is_leaving = rule.on_exit is OnExit.REMOVE and _is_own(remote, update, found)
        return 0, _delete(place, remote, found, mark) if is_leaving else Step.NOTHING
    wanted = identity_of(entry, rule)
    step = next_step(wanted, found)
    if step is not Step.COPY:
        uploads.abort(remote)
        if step is Step.NOTHING and update.has_new_tags:
            prepared = outgoing(update.bucket, entry, rule, remote.knowledge.now)
            _put_tags(remote, prepared.headers.tags)
        return 0, step
    if update.bucket.versioning and stays(wanted, found, rule):
        return 0, Step.NOTHING
    sent_bytes = _copy(place, remote, update, entry, ready)
    _forget_mark(remote, update, mark)
    return sent_bytes, step


def _forget_mark(remote: RemoteKey, update: KeyUpdate, mark: Mark) -> None:
    """Delete the sidecar of the copy that was just replaced."""
    if mark.sidecar and not update.bucket.versioning:
        shown = head_or_none(remote)
        # If the object has the same bytes as before, its sidecar has the same key.
        if shown is not None and shown.mark.sidecar != mark.sidecar:
            copy_marks.remove_sidecar(remote.client, remote.named(), mark)


def _was_here(remote: RemoteKey, update: KeyUpdate, found: Found | None) -> bool:
    """Return whether a key that is gone was in this bucket, not in an earlier one of its name.

    The copies of an earlier bucket stay, unless its keys were deleted one by one.
    """
    is_known = update.was_deleted or bool(rows.read_siblings(update.bucket.pk, update.key))
    return is_known or _is_own(remote, update, found)


def _is_own(remote: RemoteKey, update: KeyUpdate, found: Found | None) -> bool:
    """Return whether this region wrote the object to this key; CopyObject copies marks too."""
    passage = passage_of(update.rule, settings.RS3GW_REGION)
    place = place_of(passage.incarnation(str(update.bucket.incarnation)), remote.key)
    return found is not None and found.identity is not None and found.identity.place == place


def _copy(
    place: buckets.Place, remote: RemoteKey, update: KeyUpdate, entry: Entry, ready: _Ready | None
) -> int:
    rule = update.rule
    if ready is None or not ready.prepared.identity.is_same_copy(identity_of(entry, rule)):
        if takes_long(entry, rule, remote.knowledge.now):
            raise Unfinished("a later version came in between")
        ready = _Ready(outgoing(update.bucket, entry, rule, remote.knowledge.now))
    if ready.complete is not None:
        ready.complete()
        return 0
    uploads.abort(remote)
    prepared = ready.prepared
    return buckets.or_create(
        place, remote.bucket, update.bucket, lambda: uploads.put_whole(remote, prepared, rule)
    )


def stays(wanted: Identity, found: Found | None, rule: Rule) -> bool:
    """Return whether the rule keeps a newer remote version that was deleted here."""
    if rule.version_deletes or found is None or found.identity is None:
        return False
    return found.identity.order_key() > wanted.order_key()


def _delete(place: buckets.Place, remote: RemoteKey, found: Found | None, mark: Mark) -> Step:
    """Delete what this region sent, unless something later is there; return what was done."""
    uploads.abort(remote)
    step = next_step(None, found)
    if step is Step.ASK:
        raise EventRefused(NOT_OURS, Cause.NOT_OURS)
    if step is Step.DELETE:
        client = place.client_asking_once()
        try:
            client.delete_object(**remote.named())
        except (BotocoreConnectionError, HTTPClientError):
            # The delete may have succeeded, and a second one would add a second delete marker.
            if head_or_none(remote) is not None:
                client.delete_object(**remote.named())
        copy_marks.remove_sidecar(remote.client, remote.named(), mark)
    return step


def _look(remote: RemoteKey, update: KeyUpdate, entry: Entry | None) -> tuple[Found | None, Mark]:
    """Return the remote object, None if there is none, and its mark."""
    shown = head_or_none(remote)
    if shown is None:
        return None, Mark()
    return found_of(remote, update.bucket, update.key, shown, entry, update.rule), shown.mark


def head_or_none(remote: RemoteKey) -> RemoteObject | None:
    try:
        return uploads.head(remote)
    except ClientError as error:
        if is_absent(error):
            return None
        raise


def found_of(
    remote: RemoteKey,
    bucket: Bucket,
    key: str,
    shown: RemoteObject,
    entry: Entry | None,
    rule: Rule,
) -> Found:
    """Compare a remote object with this node's index."""
    identity = shown.mark.identity
    return Found(
        identity=identity,
        is_known=identity is None or _is_known(bucket, key, identity),
        is_intact=entry is None or _is_intact(remote, shown, entry, rule),
    )


def _is_intact(remote: RemoteKey, shown: RemoteObject, entry: Entry, rule: Rule) -> bool:
    """Return whether a copy has the bytes that were sent; True for a copy of another version."""
    identity = shown.mark.identity
    if identity is None or (identity.actor, identity.seq) != (entry.actor, entry.seq):
        return True
    sent = uploads.content_begun(remote, identity) or shown.mark.content
    sent = sent or content_of(entry, rule, identity.shape)
    if not difference(sent, shown.content):
        return True
    if not remote.knowledge.has_opaque_tags(remote.bucket, shown.encryption):
        return False
    return not difference(sent, replace(shown.content, etag=""))


def _is_known(bucket: Bucket, key: str, identity: Identity) -> bool:
    """Return whether this node's index has taken a version into account."""
    actor, seq = identity.actor, identity.seq
    siblings = rows.read_siblings(bucket.pk, key)
    if key_context(siblings).covers(actor, seq):
        return True
    if ClockShard.objects.filter(actor=actor, seq__gte=seq).exists():
        return True
    return AppliedActor.objects.filter(actor=actor, frontier__gte=seq).exists()


def _drop_version(remote: RemoteKey, version_id: str) -> None:
    """Delete the copy of a version that was deleted for good here, if versions are kept there."""
    if not remote.knowledge.now.versioning:
        return
    try:
        versions = _versions_of(remote)
    except ClientError as error:
        if is_absent(error) or is_unsupported(error) or buckets.is_missing(error):
            return
        raise
    for version in versions:
        if version.get("VersionId", "null") == "null":
            continue
        mark = uploads.head(remote, version["VersionId"]).mark
        if mark.identity is not None and mark.identity.version_id == version_id:
            remote.client.delete_object(**remote.named(), VersionId=version["VersionId"])
            copy_marks.remove_sidecar(remote.client, remote.named(), mark)


def _versions_of(remote: RemoteKey) -> list[Mapping[str, Any]]:
    """Return the versions of a key; a listing has them before those of longer keys."""
    pages = remote.client.get_paginator("list_object_versions")
    found: list[Mapping[str, Any]] = []
    for page in pages.paginate(Bucket=remote.bucket, Prefix=remote.key):
        versions = page.get("Versions", [])
        found += [version for version in versions if version["Key"] == remote.key]
        if any(version["Key"] != remote.key for version in versions):
            break
    return found


def _put_tags(remote: RemoteKey, tags: Mapping[str, str]) -> None:
    """Give the copy the tags that the version has here, if the region has tags."""
    if has_tags(remote, tags):
        return
    try:
        if not tags:
            remote.client.delete_object_tagging(**remote.named())
            return
        pairs = [{"Key": name, "Value": text} for name, text in tags.items()]
        remote.client.put_object_tagging(**remote.named(), Tagging={"TagSet": pairs})
    except ClientError as error:
        if not is_unsupported(error):
            raise


def has_tags(remote: RemoteKey, tags: Mapping[str, str]) -> bool:
    """Return whether an object there has these tags, or can have none."""
    if not remote.knowledge.now.tags:
        return True
    try:
        answer = remote.client.get_object_tagging(**remote.named())
    except ClientError as error:
        if not is_unsupported(error):
            raise
        return True
    return {tag["Key"]: tag["Value"] for tag in answer.get("TagSet", [])} == dict(tags)
