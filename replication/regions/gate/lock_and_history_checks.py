"""Keeps another region's changes from destroying versions that a lock or a history protects here.

The gate, which checks all that arrives from other regions, calls `check_change` for each change of
a key. Two things protect a version. An S3 Object Lock is a legal hold, or a retention in governance
or compliance mode. A bucket's history keeps old versions for a set time. The sending region may end
a lock that it has set itself, except for a compliance retention. It may never weaken a lock that
was set in this region.

A version is identified by its dot, the pair of its writer (`actor`) and sequence number (`seq`). A
later change of its lock or tags is stored as an attribute of that dot. A `Refusal` says what the
sender does: `retry` later, leave it `parked` for an operator, or count it as `superseded`.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime

from django.conf import settings

from replication.core.events import EventKind, ReplicationEvent
from replication.core.failure_causes import Cause
from replication.log import entry_conversion
from replication.regions.agreed import lost_changes
from replication.regions.gate.core import locks
from replication.regions.gate.core.refusal import Refusal
from replication.regions.refusals.core import KEPT_BY_HISTORY, Detail
from rs3gw.common import clock, database
from rs3gw.storage import key_heads, past_versions, rows, version_attributes, versions
from rs3gw.storage.core.attribute_merging import LEGAL_HOLD, RETENTION, Attribute, supersedes
from rs3gw.storage.core.copy_wanted import is_removed
from rs3gw.storage.core.objects import MODIFIED_MS, WRONG_BYTES, Entry
from rs3gw.storage.core.siblings import NULL_VERSION, Sibling, Stamp, join
from rs3gw.storage.models import Bucket
from rs3gw.storage.version_attributes import VersionDot

_BY_DOT = "SELECT id FROM storage_objectversion WHERE actor = %s AND seq = %s"
_HAS_LOCK = (
    "SELECT 1 FROM storage_objectversion WHERE bucket_id = %s AND key = %s AND version_id = %s "
    "AND CAST(headers AS TEXT) LIKE %s"
)
_HISTORY = "the bucket's history"


def protection_reason(bucket: Bucket, entry: Entry) -> str:
    """Return what protects a version from being deleted, in words; "" if nothing does."""
    if entry.is_tombstone or is_removed(entry.placing):
        return ""
    if lock := locks.describe_lock(entry.headers.lock, _now_iso()):
        return lock
    if bucket.history and past_versions.protected_version_ids(
        bucket, entry.key, [entry.version_id]
    ):
        return _HISTORY
    return ""


def is_locked(entry: Entry) -> bool:
    """Return whether a retention or a legal hold protects a version now."""
    return not entry.is_tombstone and bool(locks.describe_lock(entry.headers.lock, _now_iso()))


def retained_until_ms(entry: Entry) -> int:
    """Return the end of a version's retention in Unix milliseconds, even if past; 0 for none."""
    with suppress(ValueError, OverflowError):
        return clock.to_ms(datetime.fromisoformat(entry.headers.lock.get("until", "")))
    return 0


def check_change(
    event: ReplicationEvent, bucket: Bucket, *, is_correction: bool = False
) -> ReplicationEvent | Refusal:
    """Check a change of a key; return the event to apply, which may be adjusted, or a refusal.

    Call this in the transaction that applies the event, because the event before it may have ended
    a lock.

    Args:
        is_correction: Whether `corrected_versions` has proven that the event only corrects or
            marks wrong bytes.
    """
    if event.kind in entry_conversion.ATTRIBUTE_NAMES:
        return _check_attribute(event, bucket)
    checked = check_replacement(event, bucket, is_correction=is_correction)
    if not isinstance(checked, Refusal) and "changes" in checked.payload:
        return _without_weaker_locks(checked, bucket)
    return checked


def can_be_approved(event: ReplicationEvent, bucket: Bucket) -> bool:
    """Return whether an admin here may approve a refused change.

    That is possible for a change that ends a legal hold or a governance retention, but never if a
    compliance retention or the bucket's history stands against it.
    """
    now = _now_iso()
    if event.kind in entry_conversion.ATTRIBUTE_NAMES:
        version, attribute = entry_conversion.attribute_from_event(event)
        entry = _version_at(bucket, event.key, version)
        return entry is not None and (
            attribute.name == LEGAL_HOLD or not locks.is_compliance_locked(entry.headers.lock, now)
        )
    if event.kind != EventKind.DELETE_OBJECT_VERSION or bucket.history:
        return False
    same = key_heads.read_version(bucket.pk, event.key, event.version_id)
    found = [one.headers.lock for one in rows.read_entries([one.row_id for one in same])]
    return not any(
        locks.has_legal_hold(one) or locks.is_compliance_locked(one, now) for one in found
    )


def check_replacement(
    event: ReplicationEvent, bucket: Bucket, *, is_correction: bool = False
) -> ReplicationEvent | Refusal:
    """Return a refusal if a write or delete would replace a protected version, else the event.

    The same version may arrive again, and then keeps its lock: a rule may confirm its copy, and a
    region that rejects a delete writes the version again under a new dot.
    """
    if not bucket.history and not _has_lock(bucket, event):
        return event
    change = entry_conversion.entry_from_event(event, bucket)
    siblings = key_heads.read_version(bucket.pk, event.key, change.version_id)
    for old in rows.read_entries([one.row_id for one in _replaced_siblings(siblings, change)]):
        protection = protection_reason(bucket, _without_bypassed_retention(old, change))
        if not protection or (old.is_delete_marker and change.is_delete_marker):
            continue
        written = old.as_written()
        is_same_write = (written.actor, written.seq) == (change.actor, change.seq)
        is_same = event.kind == EventKind.PUT_OBJECT and has_same_content(old, change)
        # A new write of the version `null` is another object, unless the write repeats an imported
        # version with the same date.
        is_rewrite = (
            MODIFIED_MS in change.headers.imported and old.last_modified == change.last_modified
        )
        is_repetition = is_same and (old.version_id != NULL_VERSION or is_same_write or is_rewrite)
        if not is_repetition and not (is_correction and old.etag == change.etag):
            return _protection_refusal(old, change, protection)
        if protection == _HISTORY:
            continue
        if not is_same_write and not _can_transfer_lock(old, change):
            return Refusal("superseded")
        event = _with_inherited_lock(old, event)
    return event


def _without_bypassed_retention(old: Entry, change: Entry) -> Entry:
    """Return the version without its governance retention, if the delete `change` bypassed that.

    The source deletes such a version only for a caller who may end its retention. A retention that
    this region has set stays.
    """
    lock = old.headers.lock
    is_delete = change.is_tombstone and not is_removed(change.placing)
    if (
        not is_delete
        or not locks.is_retained(lock, _now_iso())
        or locks.is_compliance_locked(lock, _now_iso())
    ):
        return old
    if _is_local_lock(old, RETENTION, _find_attribute(old, RETENTION)):
        return old
    return replace(old, headers=replace(old.headers, lock={"hold": lock.get("hold", "")}))


def _can_transfer_lock(old: Entry, new: Entry) -> bool:
    """Return whether a version's lock can safely move to its rewrite, which has a new dot.

    It cannot if this region has set a legal hold, because the new version could not record that.
    """
    hold = _find_attribute(old, LEGAL_HOLD)
    is_held_here = locks.has_legal_hold(old.headers.lock) and _is_local_lock(old, LEGAL_HOLD, hold)
    return not is_held_here and not version_attributes.read(VersionDot(new.actor, new.seq))


def _with_inherited_lock(old: Entry, event: ReplicationEvent) -> ReplicationEvent:
    """Return the event with the stricter of its own lock and that of the version it rewrites."""
    headers, now = event.payload.get("headers", {}), _now_iso()
    lock = locks.strictest_lock(old.headers.lock, headers.get("lock", {}), now)
    retention = _find_attribute(old, RETENTION)
    if locks.is_retained(old.headers.lock, now) and _is_local_lock(old, RETENTION, retention):
        lock[locks.KEPT_BY] = settings.RS3GW_REGION
    return replace(event, payload={**event.payload, "headers": {**headers, "lock": lock}})


def _has_lock(bucket: Bucket, event: ReplicationEvent) -> bool:
    """Return whether the stored version that an event names may have a lock, by a quick query."""
    if event.version_id == NULL_VERSION and not bucket.versioning:
        return False
    values = (bucket.pk, event.key, event.version_id, '%"lock"%')
    return database.fetch_one(_HAS_LOCK, values) is not None


def _replaced_siblings(same: Sequence[Sibling], entry: Entry) -> Sequence[Sibling]:
    """Return those of a version's concurrent values that the change `entry` removes or hides."""
    change = versions.sibling_of(entry)
    result = join(same, change)
    if result.outcome != "applied":
        return ()
    # A copy that a rule removes hides no concurrent write.
    return result.dropped if change.is_removed else same


def has_same_content(old: Entry, new: Entry) -> bool:
    """Return whether a rewrite of a version gives readers the same bytes as before.

    A write that newly marks the version as wrong does not, because it withholds the bytes. The
    version's entity tag and its entity tag at the import's source must stay the same too, because a
    later correction of the bytes is verified against both.
    """

    def content(entry: Entry) -> tuple[object, ...]:
        return entry.sha256, entry.parts, entry.etag, entry.headers.imported.get("etag")

    is_withheld = WRONG_BYTES in new.headers.imported and WRONG_BYTES not in old.headers.imported
    return content(old) == content(new) and not old.is_delete_marker and not is_withheld


def _protection_refusal(old: Entry, change: Entry, protection: str) -> Refusal:
    """Return the refusal for a change of a protected version, with the fitting result code."""
    message = f"{protection} protects it"
    is_shown = not change.is_tombstone or old.is_latest
    if old.version_id == NULL_VERSION and is_shown and not is_removed(change.placing):
        verb = "delete" if change.is_delete() else "write"
        advice = f"With versioning on at the source, {verb} the object again"
        return Refusal("parked", Cause.LOCKED, f"{message}. {advice}")
    if protection == _HISTORY:
        # Keeping what the source deletes is the purpose of history, so the sender need not act.
        return Refusal("superseded", Cause.LOCKED, KEPT_BY_HISTORY, Detail.KEPT_BY_HISTORY)
    # The end of any other lock may still be on its way, from another node of the sender.
    code = "parked" if locks.is_compliance_locked(old.headers.lock, _now_iso()) else "retry"
    return Refusal(code, Cause.LOCKED, message)


def _check_attribute(event: ReplicationEvent, bucket: Bucket) -> ReplicationEvent | Refusal:
    """Check a change of a version's tags, access list or lock; return the event or a refusal."""
    version, attribute = entry_conversion.attribute_from_event(event)
    entry = _version_at(bucket, event.key, version)
    if entry is None:
        # The event names its version by the dot, and the gate has admitted it to one bucket only.
        return Refusal("superseded") if _is_stored(version) else event
    checked = _admit_lock_change(entry, attribute)
    if checked is None:
        what = "legal hold" if attribute.name == LEGAL_HOLD else "retention"
        return Refusal("parked", Cause.LOCKED, f"the source may not end or shorten its {what}")
    return replace(event, payload={**event.payload, "value": dict(checked.value)})


def _without_weaker_locks(event: ReplicationEvent, bucket: Bucket) -> ReplicationEvent:
    """Return the write of a version without those attached changes that would weaken its lock."""
    stored = _version_at(bucket, event.key, VersionDot(event.actor, event.seq))
    entry = stored or entry_conversion.entry_from_event(event, bucket)
    checked = filter(
        None, (_admit_lock_change(entry, one) for one in entry_conversion.changed_attributes(event))
    )
    return entry_conversion.with_changed_attributes(event, list(checked))


def _admit_lock_change(entry: Entry, change: Attribute) -> Attribute | None:
    """Return the attribute to store for a change, or None if the change weakens a protected lock.

    A lock is protected if this region has set it, or if it is a compliance retention. An accepted
    change of such a lock is marked as kept by this region, so that the lock stays protected.
    """
    lock, now, own = entry.headers.lock, _now_iso(), settings.RS3GW_REGION
    if change.name not in (RETENTION, LEGAL_HOLD) or not locks.is_in_force(change.name, lock, now):
        return change
    current = _find_attribute(entry, change.name)
    if current is not None and not supersedes(change, current):
        return change
    is_final = change.name == RETENTION and locks.is_compliance_locked(lock, now)
    if not is_final and not _is_local_lock(entry, change.name, current):
        return change
    if locks.weakens_lock(change.name, lock, change.value):
        return None
    return replace(change, value={**change.value, locks.KEPT_BY: own})


def _is_local_lock(entry: Entry, name: str, current: Attribute | None) -> bool:
    """Return whether this region has set a version's retention or legal hold, as `name` says.

    `current` is the latest change of that lock, or None if the lock came with the version.
    """
    own = settings.RS3GW_REGION
    value = entry.headers.lock if current is None else current.value
    if value.get(locks.KEPT_BY) == own and (current is not None or name == RETENTION):
        return True
    if current is not None:
        return lost_changes.was_made_here(current.stamp)
    written = entry.as_written()
    is_in_own_name = written.origin_region in ("", own)
    return is_in_own_name and lost_changes.was_made_here(
        Stamp(written.actor, written.seq, written.hlc)
    )


def _find_attribute(entry: Entry, name: str) -> Attribute | None:
    """Return the latest change of one attribute of a version, or None if it never changed."""
    changed = version_attributes.read(VersionDot(entry.actor, entry.seq))
    return next((one for one in changed if one.name == name), None)


def _version_at(bucket: Bucket, key: str, version: VersionDot) -> Entry | None:
    """Return the version with this dot if it is stored under this bucket and key, else None."""
    found = key_heads.find_by_dot(bucket.pk, key, (version.actor, version.seq))
    return next(iter(rows.read_entries([found.row_id])), None) if found else None


def _is_stored(version: VersionDot) -> bool:
    """Return whether a version with this dot is stored in any bucket."""
    return database.fetch_one(_BY_DOT, (version.actor, version.seq)) is not None


def _now_iso() -> str:
    """Return the time in the form in which locks are stored."""
    return clock.utcnow().isoformat(timespec="milliseconds").replace("+00:00", "Z")
