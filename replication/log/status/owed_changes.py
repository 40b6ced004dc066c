"""Applies `replication.core.owed` to changes of this region, with what the index knows of keys."""

from collections.abc import Sequence
from functools import partial

from django.conf import settings

from replication.core import owed
from replication.core.events import ATTRIBUTE_KINDS, EventKind, ReplicationEvent
from replication.core.owed import Form, HiddenVersions, Owed, object_properties
from replication.core.rules import Rule
from replication.log import entry_conversion
from replication.models import RegionKind, ReplicationRegion
from rs3gw.common import database
from rs3gw.common.prepared_query import prepared
from rs3gw.storage import key_heads, rows, selectors, version_attributes
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket
from rs3gw.storage.version_attributes import VersionDot

# How many deletes of a key are searched for the object that they hide.
DELETES_MAX = 100
_OLDEST = (
    "SELECT context, actor, seq, hlc FROM storage_objectversion "
    "WHERE bucket_id = %s AND key = %s AND NOT (state = 'tombstone') ORDER BY hlc LIMIT 1"
)
_WRITTEN_HLC = "SELECT hlc FROM storage_objectversion WHERE actor = %s AND seq = %s"
_endpoints = prepared(
    ReplicationRegion.objects.filter(kind=RegionKind.S3).values_list("name", flat=True)
)
_WRITERS_THERE = "SELECT actor FROM replication_appliedactor WHERE region = %s AND actor IN"


def owed_for(ranked: Sequence[Rule], event: ReplicationEvent) -> Owed | None:
    """Return what the rules of a bucket to one destination, by priority, owe it for a change."""
    found = _owed(ranked, event)
    if event.kind == EventKind.DELETE_OBJECT_VERSION and (not found or found.form is Form.NOTICE):
        return _owed_as_uncovered(ranked, event) or found
    return found


def _owed(ranked: Sequence[Rule], event: ReplicationEvent) -> Owed | None:
    if event.kind in ATTRIBUTE_KINDS and ranked[1:] and any(rule.since_hlc for rule in ranked):
        # New tags and locks go with the rule that has copied their version, if there is one.
        version, _ = entry_conversion.attribute_from_event(event)
        if row := database.fetch_one(_WRITTEN_HLC, (version.actor, version.seq)):
            ranked = sorted(ranked, key=lambda rule: owed.skips_version(rule, row[0]))
    return owed.owed(ranked, event, own_region=settings.RS3GW_REGION, hidden_by=hidden_by)


def _owed_as_uncovered(ranked: Sequence[Rule], delete: ReplicationEvent) -> Owed | None:
    """Return the rule that sends an older version to an S3 endpoint when it is the newest again.

    A client has deleted the newer one, and no rule copies that delete. None in any other case.
    """
    if not ranked or owed.is_expiry(delete) or ranked[0].region not in _endpoints():
        return None
    bucket = selectors.find_incarnation(delete.bucket_incarnation)
    shown = newest_state(bucket, delete.key, ranked) if bucket and owed.kept_mark(delete) else None
    if bucket is None or shown is None or shown.is_delete() or shown.hlc > delete.hlc:
        return None
    rule = copying_rule(ranked, entry_conversion.stored_event(shown, bucket))
    return Owed(rule, Form.UNCOVERED) if rule else None


def copying_rule(ranked: Sequence[Rule], event: ReplicationEvent) -> Rule | None:
    """Return the rule that sends a change itself; None if the destination is not owed that."""
    found = _owed(ranked, event)
    return found.rule if found and found.form is Form.CHANGE else None


def newest_state(bucket: Bucket, key: str, ranked: Sequence[Rule]) -> Entry | None:
    """Return the entry that decides what an S3 endpoint is to show under a key.

    That is the newest object, or a later delete that the endpoint is owed; otherwise None.
    """
    if shown := selectors.find_entry(bucket, key):
        return shown
    for entry in key_heads.newest_entries_of_key(bucket.pk, key, DELETES_MAX):
        if entry.is_delete_marker or (entry.is_tombstone and entry.is_latest):
            delete = entry_conversion.stored_event(entry, bucket)
            if copying_rule(ranked, delete):
                return entry
            if entry.is_delete_marker and _hides_only_new_versions(ranked, delete):
                return None
        elif not entry.is_tombstone and selectors.find_entry(bucket, key, entry.version_id):
            return entry
    return None


def _hides_only_new_versions(ranked: Sequence[Rule], marker: ReplicationEvent) -> bool:
    """Return whether the versions under a delete marker need not be sent to an S3 endpoint.

    That is so if today's rules copy such deletes, and no earlier rule can have copied any of those
    versions. Erased versions do not count, so that erasing one cannot bring the object back there.
    """
    stored = partial(hidden_by, ignores_erased=True)
    found = owed.owed(ranked, marker, own_region=settings.RS3GW_REGION, hidden_by=stored)
    return found is not None and found.form is Form.CHANGE


def delete_after_exit(change: ReplicationEvent) -> ReplicationEvent | None:
    """Return the later delete of an object that a write or a new tag has taken out of a filter.

    None if the object still exists, or was changed again before it was deleted.
    """
    bucket = selectors.find_incarnation(change.bucket_incarnation)
    if bucket is None:
        return None
    for delete in deletes_of_version(bucket, change.key, change.version_id):
        if delete.hlc > change.hlc and object_properties(delete) == object_properties(change):
            return delete
    return None


def deletes_of_version(bucket: Bucket, key: str, version_id: str) -> list[ReplicationEvent]:
    """Return the events that have deleted a version for good, as far as the index has them."""
    values = key_heads.read_version(bucket.pk, key, version_id)
    tombstones = rows.read_entries([one.row_id for one in values if one.is_tombstone])
    return [entry_conversion.stored_event(one, bucket) for one in tombstones]


def hidden_by(
    marker: ReplicationEvent, region: str, *, ignores_erased: bool = False
) -> HiddenVersions:
    """Read from the index what a delete marker hides."""
    seen = list(marker.context.items())
    if database.fetch_where_in(_WRITERS_THERE, (region,), [actor for actor, _ in seen]):
        return HiddenVersions(is_any_from_there=True)
    bucket = selectors.find_incarnation(marker.bucket_incarnation)
    oldest = bucket and database.fetch_one(_OLDEST, (bucket.pk, marker.key))
    # Only the first write of a key has seen no other.
    if not oldest or (oldest[0] != "{}" and not ignores_erased):
        return HiddenVersions()
    _, actor, seq, first_hlc = oldest
    is_alone = seen == [(actor, seq)] and not version_attributes.read(VersionDot(actor, seq))
    return HiddenVersions(first_hlc=first_hlc, are_as_marked=is_alone)
