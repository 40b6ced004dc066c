"""Lists the keys of a bucket that have versions which were written in this region."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from django.conf import settings
from django.db.models import Count, Max, Q, Sum

from rs3gw.common import clock
from rs3gw.storage import usage
from rs3gw.storage.core.copy_wanted import STAND_IN
from rs3gw.storage.core.objects import NULL_VERSION
from rs3gw.storage.models import Bucket, ObjectState, ObjectVersion

SEARCH_SECONDS_MAX = 0.4


@dataclass(frozen=True, slots=True, kw_only=True)
class LocalKey:
    """The versions of one key that were written here; delete markers count as versions."""

    key: str
    version_count: int
    delete_marker_count: int
    size_bytes: int
    written_at: datetime


@dataclass(frozen=True, slots=True)
class LocalKeyPage:
    """Keys in order; `next_start` is where the next page begins, "" after the last one."""

    keys: Sequence[LocalKey]
    next_start: str


def list_local_keys(bucket: Bucket, *, start: str = "", limit: int) -> LocalKeyPage:
    """Return the keys from `start` on. No index has them, so a page may end early, or be empty."""
    deadline = clock.monotonic() + SEARCH_SECONDS_MAX
    found: list[LocalKey] = []
    while True:
        end = usage.batch_end_key(bucket.pk, start)
        found += _keys_between(bucket, start, end, limit + 1 - len(found))
        if len(found) > limit:
            return LocalKeyPage(found[:limit], found[limit].key)
        if end is None or clock.monotonic() > deadline:
            return LocalKeyPage(found, end or "")
        start = end


def _keys_between(bucket: Bucket, start: str, end: str | None, limit: int) -> list[LocalKey]:
    versions = ObjectVersion.objects.filter(
        Q(is_latest=True) | ~Q(version_id=NULL_VERSION),
        Q() if end is None else Q(key__lt=end),
        bucket=bucket,
        key__gte=start,
        origin_region=settings.RS3GW_REGION,
        placing__lt=STAND_IN,
    ).exclude(state=ObjectState.TOMBSTONE)
    rows = versions.values_list("key").annotate(
        versions=Count("id"),
        markers=Count("id", filter=Q(state=ObjectState.MARKER)),
        size=Sum("size_bytes"),
        newest=Max("last_modified"),
    )
    return [
        LocalKey(
            key=key,
            version_count=count,
            delete_marker_count=markers,
            size_bytes=size,
            written_at=newest,
        )
        for key, count, markers, size, newest in rows.order_by("key")[:limit]
    ]
