"""Synchronises one key with its copy in an S3 region.

A node always sends the key's current state, whichever event named it. Two nodes may do this for one
key at the same time. These steps keep the older state from winning:

1. A node claims the key from a majority of the members and learns what they know of it; they learn
   what it knows. So of two nodes the second one knows at least what the first one sent.
2. Under the claim it reads the remote object, and replaces it only if its own state is later.
3. If no majority answers, or the claim may have run out before the destination was done, the key
   is recorded and synchronised again, by steps 1 and 2
   (`replication.regions.s3_endpoints.key_rechecks`).

Parts of a large object are uploaded before the claim; only the completion happens under it.
"""

import contextlib
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import Enum
from typing import Any

from botocore.exceptions import ConnectionError as BotocoreConnectionError
from botocore.exceptions import HTTPClientError
from django.conf import settings

from replication.core.events import EventKind, ReplicationEvent
from replication.core.failure_causes import Cause
from replication.core.owed import object_properties, skips_version
from replication.core.rules import Rule, sort_by_priority
from replication.log.entry_conversion import attribute_from_event, stored_event
from replication.log.errors import EventRefused, ReadRefused
from replication.log.status import owed_changes
from replication.log.status.rule_index import rules_beside
from replication.log.writes import key_claims
from replication.regions.s3_endpoints import copy_marks, endpoint_connection, resumable_uploads
from replication.regions.s3_endpoints.copy_marks import CopyMark
from replication.regions.s3_endpoints.copy_states import destination_state
from replication.regions.s3_endpoints.core import (
    DestinationState,
    Step,
    location_hash,
    next_step,
)
from replication.regions.s3_endpoints.endpoint_client import open_client
from replication.regions.s3_endpoints.endpoint_connection import Connection, RemoteKey
from replication.regions.s3_endpoints.errors import (
    UploadUnfinished,
    ignoring,
    is_bucket_missing,
    is_unsupported,
)
from replication.regions.s3_endpoints.outgoing import (
    OutgoingVersion,
    copy_identity,
    event_for_version,
    needs_preparation,
    prepare_version,
)
from replication.regions.s3_endpoints.resumable_uploads import RemoteObject
from replication.regions.transforms.core.event_rewriting import bucket_mapping, destination_key
from rs3gw.common import clock, hlc
from rs3gw.common.s3_client.error_responses import is_absent
from rs3gw.storage import key_heads, selectors, version_attributes
from rs3gw.storage.core.attribute_merging import last_tag_change_hlc
from rs3gw.storage.core.objects import NULL_VERSION, Entry
from rs3gw.storage.models import Bucket
from rs3gw.storage.version_attributes import VersionDot

# If a claim is older than this, another node may have claimed the key.
CLAIM_SAFE_SECONDS = key_claims.CLAIM_SECONDS / 2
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
        gone_versions: Ids of versions that were permanently deleted.
        has_new_tags: Whether the tags there must be compared even if the object is the same.
        deletes: The deletes of the whole key among the changes that are sent.
        is_withdrawn: Whether an edit or another region has ordered the removal of the copy.
        exits: The changes that took a version of the key out of its rule, the newest last.
        deleted_version: A version that was deleted here before it was sent, and is still owed.
    """

    bucket: Bucket
    key: str
    rule: Rule
    gone_versions: Collection[str] = ()
    has_new_tags: bool = False
    deletes: Sequence[ReplicationEvent] = ()
    is_withdrawn: bool = False
    exits: Sequence[ReplicationEvent] = ()
    deleted_version: Entry | None = None


class SyncCertainty(Enum):
    """Whether the copy is known to match the local state; if not, it is checked again later."""

    SURE = "sure"
    # No majority of the members responded, or the claim may have expired.
    UNCLAIMED = "unclaimed"
    # The region shows a later version that is not known here yet.
    OVERTAKEN = "overtaken"
    # Another region, which claims no keys here, may have sent its state at the same moment.
    CONTENDED = "contended"


def sync_key(
    connection: Connection, update: KeyUpdate, is_over: Callable[[], bool]
) -> tuple[int, SyncCertainty]:
    """Update the copy of a key to its local state; return the bytes sent and the certainty.

    `is_over` returns whether the time of this turn is used up.

    Raises:
        Unfinished: Some parts of a large object are uploaded, and others are left.
        KeyClaimed: Another node is working on this key.
        EventRefused: An operator must act.
        ClientError: The region refused.
    """
    update = _in_owed_form(update)
    remote = RemoteKey(
        connection, update.rule.target_bucket, destination_key(update.key, update.rule)
    )
    sent_bytes, ready = _prepare_upload(remote, update, is_over)
    started = clock.monotonic()
    with contextlib.ExitStack() as stack:
        is_claimed = True
        try:
            stack.enter_context(
                key_claims.lock_key(update.bucket, update.key, purpose=connection.region)
            )
        except ReadRefused:
            is_claimed = False
        more_bytes, step = _update_remote_key(remote, update, ready)
    if step is Step.WAIT:
        certainty = SyncCertainty.OVERTAKEN
    elif not is_claimed or clock.monotonic() - started >= CLAIM_SAFE_SECONDS:
        certainty = SyncCertainty.UNCLAIMED
    elif connection.is_shared and _is_contended(update, step):
        certainty = SyncCertainty.CONTENDED
    else:
        certainty = SyncCertainty.SURE
    return sent_bytes + more_bytes, certainty


def _in_owed_form(update: KeyUpdate) -> KeyUpdate:
    """Return the update with the rule that selects the key's object, whose transforms then apply.

    The change that caused the update, such as a new tag or a delete, may belong to another rule.
    """
    rule = update.rule
    entry = _owed_state(update) if rules_beside(rule)[1:] and not update.is_withdrawn else None
    owing = _owing_rule(update, entry) if entry and not entry.is_delete() else None
    if owing is None or not owing.has_place_of(rule):
        return update
    return replace(update, rule=replace(owing, version_deletes=rule.version_deletes))


def _owing_rule(update: KeyUpdate, entry: Entry) -> Rule | None:
    ranked = sort_by_priority(rules_beside(update.rule))
    return owed_changes.copying_rule(ranked, stored_event(entry, update.bucket))


def _is_contended(update: KeyUpdate, step: Step) -> bool:
    """Return whether another region may have changed the key since it was read."""
    if step is Step.DELETE:
        return True
    entry = selectors.find_entry(update.bucket, update.key) if step is Step.COPY else None
    age_ms = 0 if entry is None else clock.now_ms() - hlc.physical_ms(entry.hlc)
    return entry is not None and age_ms < CONTENDED_SECONDS * 1000


@dataclass(frozen=True, slots=True)
class _PreparedUpload:
    """A version that is ready to send; `complete` finishes its multipart upload."""

    prepared: OutgoingVersion
    complete: Callable[[], None] | None = None


def _prepare_upload(
    remote: RemoteKey, update: KeyUpdate, is_over: Callable[[], bool]
) -> tuple[int, _PreparedUpload | None]:
    """Do the slow work before the key is claimed: transform the body and upload parts."""
    rule, source = update.rule, update.bucket
    entry = _owed_state(update)
    known = remote.features.known
    if (
        entry is None
        or entry.is_delete()
        or not needs_preparation(entry, rule, known)
        or not _matches_rule(update, entry)
        or _is_skipped(update, entry)
    ):
        return 0, None
    found, _ = _read_remote(remote, update, entry)
    if next_step(copy_identity(entry, rule), found) is not Step.COPY:
        return 0, None
    prepared = prepare_version(source, entry, rule, known)
    if not prepared.pieces:
        return 0, _PreparedUpload(prepared)
    sent_bytes, complete = endpoint_connection.run_with_bucket_creation(
        remote, source, lambda: resumable_uploads.upload_parts(remote, prepared, rule, is_over)
    )
    return sent_bytes, _PreparedUpload(prepared, complete)


def _owed_state(update: KeyUpdate) -> Entry | None:
    """Return the object or the delete that a key is to show at the endpoint; None for neither."""
    state = owed_changes.newest_state(update.bucket, update.key, rules_beside(update.rule))
    return max(filter(None, (state, update.deleted_version)), key=lambda e: e.hlc, default=None)


def _matches_rule(update: KeyUpdate, entry: Entry) -> bool:
    """Return whether the rule matches a version as it is now."""
    return update.rule.filter.accepts(object_properties(event_for_version(update.bucket, entry)))


def _is_skipped(update: KeyUpdate, entry: Entry) -> bool:
    """Return whether not to upload a version although it matches the rule's filter.

    Either the rule skips existing objects and this is one, or another rule gives it another key.
    """
    rule = update.rule
    if rules_beside(rule)[1:] and (owing := _owing_rule(update, entry)):
        return not owing.has_place_of(rule)
    return bool(rule.since_hlc) and skips_version(rule, entry.hlc, _tagged_hlc(entry))


def _tagged_hlc(entry: Entry) -> int:
    return last_tag_change_hlc(version_attributes.read(VersionDot(entry.actor, entry.seq)))


def _has_left(update: KeyUpdate, entry: Entry | None, there: str | None) -> bool:
    """Return whether to remove the copy of an object that the rule's filter no longer matches.

    The change that asked for the removal counts only if no write or tag has followed it. A new tag
    of an older version counts only if that is the version `there`, at the endpoint.
    """
    if entry and update.is_withdrawn:
        return True
    if not update.exits:
        return False
    if entry is None:
        return owed_changes.delete_after_exit(update.exits[-1]) is not None
    changed_hlc = max(entry.hlc, _tagged_hlc(entry))
    return any(
        one.hlc >= changed_hlc and (one.version_id == there or not _retags_older(one, entry))
        for one in update.exits
    )


def _retags_older(change: ReplicationEvent, entry: Entry) -> bool:
    if change.kind != EventKind.PUT_OBJECT_TAGGING:
        return False
    version, _ = attribute_from_event(change)
    return entry.context.covers(version.actor, version.seq)


def _update_remote_key(
    remote: RemoteKey, update: KeyUpdate, ready: _PreparedUpload | None
) -> tuple[int, Step]:
    """Update a key at the endpoint; return the bytes sent and the action taken."""
    rule = update.rule
    if rule.version_deletes:
        for version_id in update.gone_versions:
            _delete_remote_version(remote, version_id)
    entry = _owed_state(update)
    found, mark = _read_remote(remote, update, entry)
    there = found.identity.version_id if found and found.identity else None
    is_erased = there in update.gone_versions
    # The record of a delete that is among the changes may have gone with its bucket.
    is_gone = bool(update.deletes) and not key_heads.has_values(update.bucket.pk, update.key)
    if entry.is_delete() if entry else is_gone or is_erased:
        return 0, _delete(remote, found, mark)
    if entry is None or not _matches_rule(update, entry):
        is_ours = _is_written_by_this_region(remote, update, found)
        is_leaving = is_ours and _has_left(update, entry, there)
        if not (found and (is_leaving or _is_copy_deleted(update, found))):
            return 0, Step.NOTHING
        return 0, _delete(remote, replace(found, is_kept=False), mark)
    step = next_step(copy_identity(entry, rule), found)
    if step is Step.COPY and _is_skipped(update, entry):
        return 0, _delete(remote, found, mark) if _is_copy_deleted(update, found) else Step.NOTHING
    if step is not Step.COPY:
        resumable_uploads.abort(remote)
        if step is Step.NOTHING and update.has_new_tags:
            prepared = prepare_version(update.bucket, entry, rule, remote.features.known)
            _put_tags(remote, prepared.headers.tags)
        return 0, step
    sent_bytes = _copy(remote, update, entry, ready)
    _remove_old_sidecar(remote, update, mark)
    return sent_bytes, step


def _is_copy_deleted(update: KeyUpdate, found: DestinationState | None) -> bool:
    """Return whether one of the deletes being sent applies to the object at the endpoint."""
    if found is None or (there := found.identity) is None:
        return False
    if there.version_id != NULL_VERSION and there.version_id in update.gone_versions:
        return update.rule.version_deletes
    return any(
        one.context.covers(there.actor, there.seq)
        and there.hlc >= owed_changes.hidden_by(one, update.rule.region).first_hlc
        for one in update.deletes
    )


def _remove_old_sidecar(remote: RemoteKey, update: KeyUpdate, mark: CopyMark) -> None:
    """Delete the sidecar of the copy that was just replaced."""
    if mark.sidecar and not update.bucket.versioning:
        head = head_or_none(remote)
        # If the object has the same bytes as before, its sidecar has the same key.
        if head is not None and head.mark.sidecar != mark.sidecar:
            copy_marks.remove_sidecar(remote, mark)


def _is_written_by_this_region(
    remote: RemoteKey, update: KeyUpdate, found: DestinationState | None
) -> bool:
    """Return whether this region wrote the object to this key; CopyObject copies marks too."""
    passage = bucket_mapping(update.rule, settings.RS3GW_REGION)
    place = location_hash(passage.incarnation(str(update.bucket.incarnation)), remote.key)
    return found is not None and found.identity is not None and found.identity.place == place


def _copy(remote: RemoteKey, update: KeyUpdate, entry: Entry, ready: _PreparedUpload | None) -> int:
    rule = update.rule
    if ready is None or not ready.prepared.identity.is_same_copy(copy_identity(entry, rule)):
        if needs_preparation(entry, rule, remote.features.known):
            raise UploadUnfinished("a newer version was written meanwhile")
        ready = _PreparedUpload(prepare_version(update.bucket, entry, rule, remote.features.known))
    if ready.complete is not None:
        ready.complete()
        return 0
    resumable_uploads.abort(remote)
    prepared = ready.prepared
    return endpoint_connection.run_with_bucket_creation(
        remote, update.bucket, lambda: resumable_uploads.put_single_part(remote, prepared, rule)
    )


def _delete(remote: RemoteKey, found: DestinationState | None, mark: CopyMark) -> Step:
    """Delete this region's copy, unless a later version is there; return the action taken."""
    resumable_uploads.abort(remote)
    step = next_step(None, found)
    if step is Step.ASK:
        raise EventRefused(NOT_OURS, Cause.NOT_OURS)
    if step is Step.DELETE:
        # DeleteObject is not idempotent, so boto3 must not retry it.
        client = open_client(replace(remote.connection.access, attempts=1))
        try:
            client.delete_object(**remote.named())
        except BotocoreConnectionError, HTTPClientError:
            # The delete may have succeeded, and a second one would add a second delete marker.
            if head_or_none(remote) is not None:
                client.delete_object(**remote.named())
        copy_marks.remove_sidecar(remote, mark)
    return step


def _read_remote(
    remote: RemoteKey, update: KeyUpdate, entry: Entry | None
) -> tuple[DestinationState | None, CopyMark]:
    """Return the remote object, None if there is none, and its mark."""
    head = head_or_none(remote)
    if head is None:
        return None, CopyMark()
    return destination_state(remote, update.bucket, update.key, head, entry, update.rule), head.mark


def head_or_none(remote: RemoteKey) -> RemoteObject | None:
    with ignoring(is_absent):
        return resumable_uploads.head(remote)
    return None


def _delete_remote_version(remote: RemoteKey, version_id: str) -> None:
    """Delete the copy of a permanently deleted version, if the endpoint keeps versions."""
    if not remote.features.known.versioning:
        return
    versions = []
    with ignoring(is_absent), ignoring(is_unsupported), ignoring(is_bucket_missing):
        versions = _list_remote_versions(remote)
    for version in versions:
        if version.get("VersionId", "null") == "null":
            continue
        mark = resumable_uploads.head(remote, version["VersionId"]).mark
        if mark.identity is not None and mark.identity.version_id == version_id:
            remote.client.delete_object(**remote.named(), VersionId=version["VersionId"])
            copy_marks.remove_sidecar(remote, mark)


def _list_remote_versions(remote: RemoteKey) -> list[Mapping[str, Any]]:
    """Return the versions of a key; a listing has them before those of longer keys."""
    pages = remote.client.get_paginator("list_object_versions")
    of_key: list[Mapping[str, Any]] = []
    for page in pages.paginate(Bucket=remote.bucket, Prefix=remote.key):
        versions = page.get("Versions", [])
        of_key += [version for version in versions if version["Key"] == remote.key]
        if any(version["Key"] != remote.key for version in versions):
            break
    return of_key


def _put_tags(remote: RemoteKey, tags: Mapping[str, str]) -> None:
    """Give the copy the tags that the version has here, if the region has tags."""
    if has_tags(remote, tags):
        return
    pairs = [{"Key": name, "Value": text} for name, text in tags.items()]
    with ignoring(is_unsupported):
        if pairs:
            remote.client.put_object_tagging(**remote.named(), Tagging={"TagSet": pairs})
        else:
            remote.client.delete_object_tagging(**remote.named())


def has_tags(remote: RemoteKey, tags: Mapping[str, str]) -> bool:
    """Return whether a remote object has these tags; True if the endpoint has no tags at all."""
    if remote.features.known.tags:
        with ignoring(is_unsupported):
            answer = remote.client.get_object_tagging(**remote.named())
            return {tag["Key"]: tag["Value"] for tag in answer.get("TagSet", [])} == dict(tags)
    return True
