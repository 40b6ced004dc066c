"""Finds the version that a key had at a time, and protects the versions of a bucket's history."""

from collections.abc import Sequence
from datetime import datetime, timedelta

from django.conf import settings

from rs3gw.common import clock, hlc
from rs3gw.storage import conflict_strategies, key_heads, rows
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.siblings import latest
from rs3gw.storage.core.version_at_time import History, versions_visible_since
from rs3gw.storage.errors import NoHistory, ProtectedByHistory
from rs3gw.storage.models import Bucket


def max_hlc_at(moment: datetime) -> int:
    """Return the greatest clock value of a write that was made by then."""
    return hlc.pack(max(0, (moment - clock.from_ms(0)) // timedelta(milliseconds=1)) + 1) - 1


def entry_at(bucket: Bucket, key: str, moment: datetime) -> Entry | None:
    """Return the object that readers saw at a time; None if there was none."""
    until = max_hlc_at(moment)
    # A permanently deleted version is hidden at earlier times too.
    heads = key_heads.read_heads(bucket.pk, key, until_hlc=until)
    values = [s for s in heads if s.stamp.hlc <= until or s.is_tombstone]
    winner = latest(values, conflict_strategies.winner_picker(bucket.pk))
    if winner is None or winner.is_delete():
        return None
    return next(iter(rows.read_entries([winner.row_id])), None)


def retention_start(bucket: Bucket) -> datetime:
    """Return the oldest time that the bucket's history covers now."""
    seconds = History.from_text(bucket.history).days * settings.RS3GW_LIFECYCLE_DAY_SECONDS
    return clock.utcnow() - timedelta(seconds=seconds)


def history_complete_since(bucket: Bucket) -> datetime | None:
    """Return the time since which no version is missing; None if history is off."""
    history = History.from_text(bucket.history)
    return max(clock.from_ms(history.since_ms), retention_start(bucket)) if history.days else None


def validate_point_in_time(bucket: Bucket, moment: datetime) -> None:
    """Refuse a time for which a bucket cannot be shown."""
    if not bucket.versioning:
        raise NoHistory(f"{bucket.name} keeps no versions. Turn on its history or versioning.")
    if moment > clock.utcnow():
        raise NoHistory(f"Choose a moment in the past. It is {clock.utcnow():%F %T} UTC now.")
    if History.from_text(bucket.history).delete_older and moment < (
        oldest := retention_start(bucket)
    ):
        raise NoHistory(
            f"The history of {bucket.name} begins at {oldest:%F %T} UTC. Choose a later time."
        )


def protected_version_ids(bucket: Bucket, key: str, version_ids: Sequence[str]) -> set[str]:
    """Return which of these versions of a key the bucket's history needs."""
    oldest = max_hlc_at(retention_start(bucket))
    protected: set[str] = set()
    for start in range(0, len(version_ids), key_heads.NAMED_VERSIONS_MAX):
        some = version_ids[start : start + key_heads.NAMED_VERSIONS_MAX]
        heads = key_heads.read_heads(bucket.pk, key, some, until_hlc=oldest)
        protected |= versions_visible_since(heads, oldest).intersection(some)
    return protected


def check_delete(bucket: Bucket, key: str, version_id: str) -> None:
    """Refuse to delete a version that the bucket's history needs."""
    # An unknown version may be on its way here, and the delete would remove it on every node.
    is_known = bool(key_heads.read_version(bucket.pk, key, version_id))
    if not is_known or protected_version_ids(bucket, key, [version_id]):
        raise ProtectedByHistory
