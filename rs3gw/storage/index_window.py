"""A bounded run of index rows in key order, for lists whose filters and orders no index serves."""

from typing import NamedTuple

from django.db.models import Q, QuerySet
from django.db.models.expressions import RawSQL

from rs3gw.storage.core.key_order import successor
from rs3gw.storage.models import Bucket, ObjectVersion

ROWS_MAX = 25_000


class Position(NamedTuple):
    bucket_id: int
    key: str


class Window(NamedTuple):
    """The condition that selects the rows, and where the next window begins, if there is one."""

    rows: Q
    next_start: Position | None


def window_from(start: Position, *, prefix: str = "", bucket_id: int | None = None) -> Window:
    """Return up to `ROWS_MAX` rows whose keys have a prefix, of one bucket or of all."""
    rows, left = Q(pk__in=[]), ROWS_MAX
    for part in _parts_from(start, prefix, bucket_id):
        ids = part.values("pk")[:left]
        rows |= Q(pk__in=ids)
        for following in map(Position._make, part.values_list("bucket", "key")[left : left + 1]):
            if following == start:
                # One key has more versions than a window has rows.
                return Window(rows, start._replace(key=f"{start.key}\x01"))
            return Window(rows, following)
        left -= ids.count()
    return Window(rows, None)


def _parts_from(
    start: Position, prefix: str, bucket_id: int | None
) -> list[QuerySet[ObjectVersion]]:
    """Return the rest of the first bucket, and the buckets after it."""
    rows = ObjectVersion.objects.order_by("bucket_id", "key", "version_id")
    if prefix and (end := successor(prefix)):
        rows = rows.filter(key__lt=end)
    if bucket_id is not None and bucket_id != start.bucket_id:
        start = Position(bucket_id, "")
    first = rows.filter(bucket=start.bucket_id, key__gte=max(start.key, prefix))
    if bucket_id is not None:
        return [first]
    # Given a list, both databases seek the prefix in each bucket. Parameters would run out.
    later = Bucket.objects.filter(pk__gt=start.bucket_id).values_list("pk", flat=True)
    listed = RawSQL(", ".join(map(str, later)) or "NULL", ())  # noqa: S611  (only numbers)
    return [first, rows.filter(bucket__in=listed, key__gte=prefix)]
