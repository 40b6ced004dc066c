"""Replaces timestamps in the index, after the clock that issued them was corrected."""

import json
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

from django.db.models import Exists, F, OuterRef, Q, QuerySet

from rs3gw.common import clock, database, hlc
from rs3gw.storage import damaged_rows, key_heads, rows, version_attributes, versions
from rs3gw.storage.core import row_sums
from rs3gw.storage.core.attribute_merging import Attribute
from rs3gw.storage.core.copy_wanted import STAND_IN, decided_hlc
from rs3gw.storage.core.objects import MODIFIED_MS, ResolvedConflict
from rs3gw.storage.core.siblings import Stamp
from rs3gw.storage.errors import EntryDamaged
from rs3gw.storage.models import ConflictRecord, ConflictValue, ObjectVersion, VersionAttribute

# Returns the new timestamp for an old one.
Redate = Callable[[int], int]
BATCH_ROWS = 400
_HLC, _HEADERS, _SETTLES, _PLACING = 6, 13, 22, 23
_UPDATE_VERSION = (
    'UPDATE storage_objectversion SET hlc = %s, settles = %s, "placing" = %s, listed_sum = %s, '
    "entry_sum = %s, last_modified = %s WHERE id = %s"
)
_UPDATE_ATTRIBUTE = "UPDATE storage_versionattribute SET set_hlc = %s WHERE id = %s"


def id_batches(found: QuerySet[Any]) -> Iterator[list[int]]:
    """Yield the ids of the rows that a query selects now, a few hundred at a time."""
    ids = sorted(found.order_by().values_list("pk", flat=True))
    for start in range(0, len(ids), BATCH_ROWS):
        yield ids[start : start + BATCH_ROWS]


def redate_index(after_hlc: int, redate: Redate) -> None:
    """Replace all timestamps after one, in the caller's transaction."""
    found = ObjectVersion.objects.alias(decision=F("placing").bitand(STAND_IN - 1)).filter(
        Q(hlc__gt=after_hlc) | Q(decision__gt=2 * after_hlc + 1)
    )
    contested = _keys_with_other_values(found)
    for row_ids in id_batches(found):
        updates = [_version_update(row, redate) for row in rows.read_rows(row_ids)]
        database.execute_many(_UPDATE_VERSION, list(filter(None, updates)))
    _redate_attribute_values(after_hlc, redate)
    attributes = VersionAttribute.objects.filter(set_hlc__gt=after_hlc).values_list("set_hlc", "pk")
    database.execute_many(_UPDATE_ATTRIBUTE, [(redate(stamp), pk) for stamp, pk in attributes])
    _redate_conflicts(after_hlc, redate)
    # Concurrent deletes are no conflict, but their times decide which of them is the latest too.
    for bucket_id, key in contested:
        with suppress(EntryDamaged):
            versions.update_latest_flag(bucket_id, key, key_heads.read_heads(bucket_id, key))


def _keys_with_other_values(found: QuerySet[ObjectVersion]) -> set[tuple[int, str]]:
    """Return the bucket ID and key of each of these rows whose key has further rows."""
    same_key = ObjectVersion.objects.filter(bucket=OuterRef("bucket"), key=OuterRef("key"))
    has_others = Exists(same_key.exclude(pk=OuterRef("pk")))
    return set(found.filter(has_others).order_by().values_list("bucket_id", "key"))


def redate_value(value: Mapping[str, Any], redate: Redate) -> Mapping[str, Any]:
    """Return the value of an attribute, which may name the time of another change."""
    return {**value, "hlc": redate(value["hlc"])} if isinstance(value.get("hlc"), int) else value


def redate_placing(placing: int, redate: Redate) -> int:
    decided = decided_hlc(placing)
    return placing + 2 * (redate(decided) - decided)


def redate_resolution(value: Mapping[str, Any], redate: Redate) -> Mapping[str, Any]:
    resolved = ResolvedConflict.from_json(value)
    if resolved is None:
        return value
    writes = tuple(replace(stamp, hlc=redate(stamp.hlc)) for stamp in resolved.writes)
    return replace(resolved, writes=writes).to_json()


def _version_update(row: database.Row, redate: Redate) -> tuple[Any, ...] | None:
    if not row_sums.is_intact(row):
        # New checksums would hide the damage.
        damaged_rows.report(row[0])
        return None
    has_sums = None not in row[row_sums.SUM_COLUMNS]
    is_normal = not has_sums or row_sums.row_checksums(row) == tuple(row[row_sums.SUM_COLUMNS])
    new = list(row) if is_normal else row_sums.normalize_json(row)
    new[_HLC], new[_PLACING] = redate(row[_HLC]), redate_placing(row[_PLACING], redate)
    if row[_SETTLES] != "{}":
        new[_SETTLES] = row_sums.dump(redate_resolution(json.loads(row[_SETTLES]), redate))
    sums = row_sums.row_checksums(new) if has_sums else (None, None)
    imported = json.loads(row[_HEADERS]).get("imported", {})
    modified_at = clock.from_ms(int(imported.get(MODIFIED_MS, hlc.physical_ms(new[_HLC]))))
    return new[_HLC], new[_SETTLES], new[_PLACING], *sums, modified_at, row[0]


def _redate_attribute_values(after_hlc: int, redate: Redate) -> None:
    for row in VersionAttribute.objects.filter(value__hlc__gt=after_hlc):
        stamp = Stamp(row.set_actor, row.set_seq, row.set_hlc)
        attribute = Attribute(row.name, redate_value(row.value, redate), stamp)
        # Written anew, because the version's row has a copy.
        row.delete()
        with suppress(EntryDamaged):
            version_attributes.write(version_attributes.VersionDot(row.actor, row.seq), attribute)


def _redate_conflicts(after_hlc: int, redate: Redate) -> None:
    records = set()
    for value in ConflictValue.objects.filter(hlc__gt=after_hlc):
        value.hlc = redate(value.hlc)
        value.entry = value.entry and {**value.entry, "hlc": value.hlc}
        value.save(update_fields=["hlc", "entry"])
        records.add(value.record_id)
    for record in ConflictRecord.objects.filter(settled_order__0__gt=after_hlc):
        record.settled_order[0] = redate(record.settled_order[0])
        record.save(update_fields=["settled_order"])
    for record in ConflictRecord.objects.filter(is_standing=True):
        if record.pk in records:
            # The repair of a damaged row chooses the winner too.
            with suppress(EntryDamaged):
                versions.reevaluate_conflict(record)
