"""Corrects the wall-clock times in this node's tables: leases, retries, records and tokens.

Every date column counts unless it is named here, so a new table needs no entry. What has happened
gets its real time, and what was to happen later is due at the latest now.
"""

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Any

from django.apps import apps
from django.conf import settings
from django.db.models import DateTimeField, F, Model, QuerySet, Value
from django.db.models.functions import Least

from cluster.core.signing_secrets import GRACE_MS
from replication.clocks.core.time_mapping import TimeMapping
from replication.log.sending.operator_actions import FORCE_SECONDS_MAX
from rs3gw.common import clock

# Times that are stored as numbers: milliseconds if the name says so, else seconds.
NUMBER_COLUMNS = {
    "alerts.AlertMessage": ("next_attempt_at", "created_at", "settled_at"),
    "alerts.AlertStanding": ("since", "told_at", "ended_at"),
    "alerts.Reading": ("since", "until"),
    "notifications.NotificationTarget": ("sending_until", "next_attempt_at", "dropped_at"),
    "replication.BucketReplicationConfig": ("selects_since_ms", "places_since_ms"),
    "replication.DeleteHold": ("window_at", "free_until"),
    "replication.StorageClass": ("counted_ms",),
}
# These lie ahead on purpose.
DEADLINES = frozenset(
    {
        "ends_at",
        "expire_date",
        "expires_at",
        "force_until",
        "kept_until",
        "lifted_until",
        "work_due",
    }
)
# A token keeps its lifetime.
TOKENS = ("cluster.JoinToken", "people.ApiToken", "replication.PairingInvite")
# A chart has one row for each time, so these are deleted.
SAMPLES = ("replication.LinkSample", "replication.NodeSample")
# `stored_timestamps` derives their dates.
STAMPED = ("storage.ObjectVersion", "storage.Bucket")


def correct(mapping: TimeMapping) -> None:
    """Correct all times in the future, in the caller's transaction."""
    now = clock.from_ms(mapping.now_ms)
    for label in SAMPLES:
        _rows(label).filter(at__gt=now).delete()
    for label in TOKENS:
        for token in _rows(label).filter(created_at__gt=now, expires_at__isnull=False):
            created_at = clock.from_ms(mapping.moment_ms(clock.to_ms(token.created_at)))
            expires_at = created_at + (token.expires_at - token.created_at)
            _rows(label).filter(pk=token.pk).update(expires_at=expires_at)
    for label, column, latest in (
        ("sessions.Session", "expire_date", now + timedelta(seconds=settings.SESSION_COOKIE_AGE)),
        ("replication.PeerLink", "force_until", now + timedelta(seconds=FORCE_SECONDS_MAX)),
        ("cluster.ClusterSecret", "ends_at_ms", mapping.now_ms + GRACE_MS),
    ):
        _rows(label).filter(**{f"{column}__gt": latest}).update(**{column: latest})
    for label, columns in NUMBER_COLUMNS.items():
        for column in columns:
            limit = mapping.now_ms if column.endswith("_ms") else mapping.now_ms / 1000
            _rows(label).filter(**{f"{column}__gt": limit}).update(**{column: limit})
    for model, column in _date_columns():
        _correct_column(model._base_manager.all(), column, mapping, now)


def _rows(label: str) -> QuerySet[Any]:
    rows: QuerySet[Any] = apps.get_model(label)._base_manager.all()
    return rows


def _date_columns() -> Iterator[tuple[type[Model], str]]:
    for model in apps.get_models():
        if model._meta.managed and not model._meta.proxy and model._meta.label not in STAMPED:
            for field in model._meta.fields:
                if isinstance(field, DateTimeField) and field.name not in DEADLINES:
                    yield model, field.name


def _correct_column(rows: QuerySet[Any], column: str, mapping: TimeMapping, now: datetime) -> None:
    future = rows.filter(**{f"{column}__gt": now})
    if not future.exists():
        return
    for from_ms, error_ms in mapping.errors():
        moved = Least(F(column) - timedelta(milliseconds=error_ms), Value(now))
        future.filter(**{f"{column}__gte": clock.from_ms(from_ms)}).update(**{column: moved})
    future.update(**{column: now})
