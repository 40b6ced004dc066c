"""Compares an object at an S3 endpoint with the local index, as input for `core.next_step`."""

from dataclasses import replace

from replication.core.rules import Rule
from replication.log.entry_conversion import stored_event
from replication.log.status import owed_changes
from replication.log.status.rule_index import rules_beside
from replication.models import AppliedActor
from replication.regions.s3_endpoints import resumable_uploads
from replication.regions.s3_endpoints.core import DestinationState, SourceIdentity
from replication.regions.s3_endpoints.endpoint_connection import RemoteKey
from replication.regions.s3_endpoints.outgoing import copy_identity, expected_content
from replication.regions.s3_endpoints.resumable_uploads import RemoteObject
from rs3gw.common import hlc
from rs3gw.storage import key_heads, unseen_writes
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.siblings import causal_context
from rs3gw.storage.core.upload_check import describe_mismatch
from rs3gw.storage.models import Bucket, ClockShard


def destination_state(
    remote: RemoteKey,
    bucket: Bucket,
    key: str,
    head: RemoteObject,
    entry: Entry | None,
    rule: Rule,
) -> DestinationState:
    """Compare a remote object with the key's owed state, `entry`, and with this node's index."""
    identity = head.mark.identity
    is_intact = entry is None or _is_intact(remote, head, entry, rule)
    if identity and entry and hlc.physical_ms(identity.hlc) < rule.past.kept_ms:
        # The rule's editor has left the older copies in their form.
        identity = replace(identity, shape=copy_identity(entry, rule).shape)
    return DestinationState(
        identity=identity,
        is_known=identity is None or _is_version_applied(bucket, key, identity),
        is_intact=is_intact,
        is_kept=bool(identity and entry and _is_kept(bucket, identity, entry, rule)),
    )


def _is_intact(remote: RemoteKey, head: RemoteObject, entry: Entry, rule: Rule) -> bool:
    """Return False if the endpoint's copy of `entry` has other bytes or lacks its encryption."""
    identity = head.mark.identity
    written = entry.as_written()
    if identity is None or (identity.actor, identity.seq) != (written.actor, written.seq):
        return True
    if entry.headers.encryption and not head.encryption:
        return False
    sent = resumable_uploads.unconfirmed_content(remote, identity) or head.mark.content
    sent = sent or expected_content(entry, rule, identity.shape)
    if not describe_mismatch(sent, head.content):
        return True
    if not remote.features.has_opaque_etags(remote.bucket, head.encryption):
        return False
    return not describe_mismatch(sent, replace(head.content, etag=""))


def _is_version_applied(bucket: Bucket, key: str, identity: SourceIdentity) -> bool:
    """Return whether this node has received the write that made a copy, even if it is gone now."""
    actor, seq = identity.actor, identity.seq
    siblings = key_heads.read_heads(bucket.pk, key)
    if causal_context(siblings).covers(actor, seq):
        return True
    if unseen_writes.includes(actor, identity.hlc):
        return any(one.stamp.hlc >= identity.hlc for one in siblings)
    if ClockShard.objects.filter(actor=actor, seq__gte=seq).exists():
        return True
    return AppliedActor.objects.filter(actor=actor, frontier__gte=seq).exists()


def _is_kept(bucket: Bucket, there: SourceIdentity, entry: Entry, rule: Rule) -> bool:
    """Return whether the object at the endpoint must not be replaced or deleted for `entry`.

    The delete of one version leaves the others alone. A delete marker that is older than the rule's
    terms does not hide a version of which the index has no record any more.
    """
    if not entry.is_delete():
        return _is_kept_as_newer(bucket, there, entry, rule)
    if not bucket.versioning:
        return False
    if entry.is_tombstone:
        is_other = there.version_id != entry.version_id
        return is_other and not _is_erasure_owed(bucket, entry.key, there.version_id, rule)
    if _is_kept_as_newer(bucket, there, entry, rule):
        return True
    if hlc.physical_ms(entry.hlc) >= rule.places_since_ms:
        return False
    return there.hlc < owed_changes.hidden_by(stored_event(entry, bucket), rule.region).first_hlc


def _is_kept_as_newer(bucket: Bucket, there: SourceIdentity, entry: Entry, rule: Rule) -> bool:
    """Return whether the endpoint's object is newer than `entry`, and no rule deletes it there."""
    if entry.context.covers(there.actor, there.seq):
        return False
    # The copy keeps its timestamp when a clock that was ahead is corrected, so the index decides.
    stored = key_heads.find_by_dot(entry.bucket_id, entry.key, (there.actor, there.seq))
    order = there.order_key() if stored is None else stored.stamp.order_key()
    if order <= copy_identity(entry, rule).order_key():
        return False
    if key_heads.find_by_dot(entry.bucket_id, entry.key, (entry.actor, entry.seq)) is None:
        # `entry` is deleted itself.
        return True
    if not bucket.versioning or stored is not None:
        return bool(bucket.versioning) and not rule.version_deletes
    return not _is_erasure_owed(bucket, entry.key, there.version_id, rule)


def _is_erasure_owed(bucket: Bucket, key: str, version_id: str, rule: Rule) -> bool:
    rules, deletes = rules_beside(rule), owed_changes.deletes_of_version(bucket, key, version_id)
    return any(owed_changes.copying_rule(rules, one) for one in deletes)
