"""Finds what keys protect. It reads the whole index: one by key would slow every write down."""

import math
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from django.db.models import Max

from rs3gw.common import clock
from rs3gw.common.crypto.named_keys import ALGORITHM
from rs3gw.kms import services, stored_keys
from rs3gw.kms.stored_keys import Key
from rs3gw.s3 import encryption
from rs3gw.s3.core import object_lock
from rs3gw.storage.models import Bucket, ObjectState, ObjectVersion
from rs3gw.storage.selectors import SERVED_STATES

BATCH_IDS = 20_000
COUNT_SECONDS_MAX = 10.0


@dataclass(slots=True)
class ProtectedBucket:
    """What a key protects in one bucket."""

    bucket: str
    objects: int = 0
    size_bytes: int = 0
    is_default: bool = False


@dataclass(slots=True)
class Protected:
    """What a key protects in this region."""

    objects: int = 0
    locked_objects: int = 0
    is_complete: bool = True
    buckets: list[ProtectedBucket] = field(default_factory=list)

    def __str__(self) -> str:
        count = f"{self.objects:,} object{'' if self.objects == 1 else 's'}"
        return count if self.is_complete else f"at least {count}"


def protected_by(key: Key, seconds_max: float = COUNT_SECONDS_MAX) -> Protected:
    """Count all versions. A member gets the buckets of other teams as one without a name."""
    found, owned = Protected(), services.owned_accounts()
    buckets = {name: ProtectedBucket(name, is_default=True) for name in _default_of(key)}
    now, deadline = clock.utcnow(), clock.monotonic() + seconds_max
    for batch in _batches(headers__encryption__arn=key.value.arn):
        if clock.monotonic() > deadline:
            found.is_complete = False
            break
        rows = batch.values_list("bucket__name", "bucket__owner", "size_bytes", "headers__lock")
        for name, owner, size_bytes, lock in rows:
            shown = name if owned is None or owner in owned else ""
            bucket = buckets.setdefault(shown, ProtectedBucket(shown))
            bucket.objects += 1
            bucket.size_bytes += size_bytes
            found.objects += 1
            if lock and (lock.get("hold") == "ON" or object_lock.is_retained(lock, now)):
                found.locked_objects += 1
    found.buckets = [buckets[name] for name in sorted(buckets)]
    return found


def has_locked_objects(key: Key) -> bool:
    return bool(protected_by(key, math.inf).locked_objects)


def labels_in_use() -> list[str]:
    """Name the keys that any object needs, each with what protects it."""
    arns: set[str] = set()
    for batch in _batches(headers__encryption__alg=ALGORITHM):
        arns.update(batch.values_list("headers__encryption__arn", flat=True).distinct())
    return [
        f"{key.label} ({f'{name} in Vault' if (name := key.value.vault_key) else 'keyring'})"
        for key in stored_keys.all_keys()
        if key.value.arn in arns
    ]


def _batches(**where: str) -> Iterator[Any]:
    rows = ObjectVersion.objects.filter(state=ObjectState.LIVE, **where)
    last = ObjectVersion.objects.aggregate(last=Max("pk"))["last"] or 0
    for first in range(0, last + 1, BATCH_IDS):
        yield rows.filter(pk__gte=first, pk__lt=first + BATCH_IDS)


def _default_of(key: Key) -> Iterator[str]:
    """Yield the names of the buckets that encrypt new objects with a key."""
    for bucket in Bucket.objects.filter(owner=key.owner, state__in=SERVED_STATES):
        if encryption.default_key_arn(bucket) == key.value.arn:
            yield bucket.name
