"""Moves the changes that triggers have noted into the sums of their spans and buckets."""

import json
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from django.conf import settings
from django.db import connection

from rs3gw.common import clock, database
from rs3gw.storage.core.usage_tally import Contents, Group, Tally, add_up, contents_of, is_possible
from rs3gw.storage.models import BucketUsage, UsageState

# The span of the sum that covers a whole bucket.
WHOLE = -1
CHANGES_PER_COMMIT = 256
GROUP_COLUMNS = "origin, kind, versions, size_bytes, first_hlc"
# The id of a bucket, and a span.
Place = tuple[int, int]
_CHANGES = (
    f"SELECT id, bucket_id, span, {GROUP_COLUMNS} FROM storage_usagechange "  # noqa: S608
    f"ORDER BY id LIMIT {CHANGES_PER_COMMIT}"
)
_WITHOUT_SUM = (
    "SELECT id FROM storage_bucket b WHERE NOT EXISTS (SELECT 1 FROM storage_usagesum s "  # noqa: S608
    f"WHERE s.bucket_id = b.id AND s.span = {WHOLE}) LIMIT {CHANGES_PER_COMMIT}"
)
_AT_PLACE = "FROM storage_usagesum WHERE bucket_id = %s AND span = %s"
_SAVE = (
    "INSERT INTO storage_usagesum (bucket_id, span, tally) VALUES (%s, %s, %s) "
    "ON CONFLICT (bucket_id, span) DO UPDATE SET tally = excluded.tally"
)


def to_group(values: Sequence[Any]) -> Group:
    """Convert `GROUP_COLUMNS`, which may come from a damaged row."""
    origin, *numbers = values
    return Group(origin.encode(errors="replace").decode(), *map(int, numbers))


def parse(text: str | None) -> Tally:
    """Return a stored tally. A damaged one is empty until it is counted again."""
    try:
        return [to_group(one) for one in json.loads(text or "[]")]
    except ValueError, TypeError, AttributeError, LookupError:
        return []


def read(place: Place) -> Tally:
    row = database.fetch_one(f"SELECT tally {_AT_PLACE}", place)
    return parse(row[0]) if row else []


def read_state() -> UsageState:
    return UsageState.objects.filter(pk=1).first() or UsageState(pk=1)


def next_revision() -> UsageState:
    """Keep other changes of the sums out until the transaction ends; return the new state."""
    state, _ = UsageState.objects.select_for_update().get_or_create(
        {"turn_at": clock.utcnow()}, pk=1
    )
    state.revision += 1
    state.save(update_fields=["revision"])
    return state


def has_changes() -> bool:
    return bool(database.fetch_one(_CHANGES, ()) or database.fetch_one(_WITHOUT_SUM, ()))


def apply_changes() -> tuple[bool, set[int]]:
    """Apply some changes in the caller's transaction.

    Returns:
        Whether more may be waiting, and the spans whose sums cannot be right.
    """
    is_filling = next_revision().is_filling
    lock = "" if connection.vendor == "sqlite" else " FOR UPDATE SKIP LOCKED"
    changes = database.fetch_all(_CHANGES + lock, ())
    new = database.fetch_all(_WITHOUT_SUM, ())
    added: dict[Place, Tally] = defaultdict(list, {(pk, WHOLE): [] for (pk,) in new})
    for _, bucket_id, span, *values in changes:
        for place in (bucket_id, span), (bucket_id, WHOLE):
            added[place].append(to_group(values))
    sums = {place: add_up(read(place) + groups) for place, groups in added.items()}
    applied = [(change_id,) for change_id, *_ in changes]
    database.execute_many("DELETE FROM storage_usagechange WHERE id = %s", applied)
    save(sums, is_counted=not is_filling)
    wrong = {span for (_, span), tally in sums.items() if span != WHOLE and not is_possible(tally)}
    return CHANGES_PER_COMMIT in (len(changes), len(new)), set() if is_filling else wrong


def save(sums: Mapping[Place, Tally], *, is_counted: bool) -> None:
    """Store sums, and the figures of the whole buckets among them; call `next_revision` first.

    Args:
        is_counted: If not, a bucket that has never been counted stays marked so.
    """
    existing = _existing_buckets({pk for pk, _ in sums})
    kept = {
        (pk, span): tally
        for (pk, span), tally in sums.items()
        if pk in existing and (tally or span == WHOLE)
    }
    database.execute_many(_SAVE, [(*place, json.dumps(tally)) for place, tally in kept.items()])
    database.execute_many(f"DELETE {_AT_PLACE}", list(sums.keys() - kept.keys()))
    if wholes := {pk: tally for (pk, span), tally in kept.items() if span == WHOLE}:
        _save_figures(wholes, is_counted=is_counted)


def _save_figures(wholes: Mapping[int, Tally], *, is_counted: bool) -> None:
    counted: Collection[int] = wholes
    if not is_counted:
        earlier = BucketUsage.objects.filter(bucket__in=wholes, measured_at__isnull=False)
        counted = set(earlier.values_list("bucket", flat=True))
    rows = [
        BucketUsage(
            bucket_id=pk,
            measured_at=clock.utcnow() if pk in counted else None,
            **contents_of(tally, settings.RS3GW_REGION)._asdict(),
        )
        for pk, tally in wholes.items()
    ]
    fields = [*Contents._fields, "measured_at"]
    BucketUsage.objects.bulk_create(
        rows, update_conflicts=True, unique_fields=["bucket"], update_fields=fields
    )


def _existing_buckets(ids: Iterable[int]) -> set[int]:
    """Return those that exist, and keep them from being removed until the transaction ends."""
    select = "SELECT id FROM storage_bucket WHERE id"
    if connection.vendor == "sqlite":
        found = database.fetch_where_in(f"{select} IN", (), list(ids))
    else:
        found = database.fetch_all(f"{select} = ANY(%s) ORDER BY id FOR KEY SHARE", [list(ids)])
    return {pk for (pk,) in found}
