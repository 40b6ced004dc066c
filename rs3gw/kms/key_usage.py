"""Finds what keys protect. It reads the whole index: one by key would slow every write down."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from django.db.models import Max

from replication.regions.failover import key_checks
from rs3gw.backup_status import kept_backups
from rs3gw.common import clock
from rs3gw.kms import services, stored_keys
from rs3gw.kms.stored_keys import Key
from rs3gw.s3 import encryption
from rs3gw.s3.core import object_lock
from rs3gw.storage.models import Bucket, ObjectState, ObjectVersion
from rs3gw.storage.selectors import SERVED_STATES

BACKUPS_NAMED = 3
BATCH_IDS = 20_000
COUNT_SECONDS_MAX = 10.0


@dataclass(slots=True)
class ProtectedBucket:
    """What a key protects in one bucket."""

    bucket: str
    objects: int = 0
    size_bytes: int = 0
    is_default: bool = False


@dataclass(frozen=True, slots=True)
class ProtectedBackup:
    """A kept backup with objects under a key; unless `is_certain`, it does not list its keys."""

    name: str
    made_at: datetime
    is_certain: bool


@dataclass(slots=True)
class Protected:
    """What a key protects in this region."""

    objects: int = 0
    older_versions: int = 0
    locked_objects: int = 0
    is_complete: bool = True
    buckets: list[ProtectedBucket] = field(default_factory=list)
    backups: list[ProtectedBackup] = field(default_factory=list)
    regions: list[str] = field(default_factory=list)
    obstacle: str = ""

    @property
    def is_needed(self) -> bool:
        return bool(self.objects or self.backups or not self.is_complete)

    @property
    def losses(self) -> str:
        """What nobody can read without the key, as part of a sentence."""
        older = f" (older versions among them: {self.older_versions:,})"
        here = f"{self}{older if self.older_versions else ''}"
        if not self.backups:
            return here
        count, names = len(self.backups), [one.name for one in self.backups[:BACKUPS_NAMED]]
        perhaps = "" if any(one.is_certain for one in self.backups) else "perhaps "
        noun = "backups" if count > 1 else "backup"
        if count > BACKUPS_NAMED:
            names.append("...")
        return f"{here} here, and {perhaps}objects in {count:,} kept {noun} ({', '.join(names)})"

    def __str__(self) -> str:
        if not self.objects and not self.is_complete:
            return "an unknown number of objects"
        count = f"{self.objects:,} object{'' if self.objects == 1 else 's'}"
        return count if self.is_complete else f"at least {count}"


def protected_by(key: Key, seconds_max: float = COUNT_SECONDS_MAX) -> Protected:
    """Count all versions. A member gets the buckets of other teams as one without a name."""
    found = Protected(backups=_backups_with(key), regions=key_checks.regions_with_keys())
    owned = services.owned_accounts()
    buckets = {name: ProtectedBucket(name, is_default=True) for name in _default_of(key)}
    now, deadline = clock.utcnow(), clock.monotonic() + seconds_max
    for batch in versions_under(key):
        if clock.monotonic() > deadline:
            found.is_complete = False
            break
        rows = batch.values_list(
            "bucket__name", "bucket__owner", "size_bytes", "headers__lock", "is_latest"
        )
        for name, owner, size_bytes, lock, is_latest in rows:
            shown = name if owned is None or owner in owned else ""
            bucket = buckets.setdefault(shown, ProtectedBucket(shown))
            bucket.objects += 1
            bucket.size_bytes += size_bytes
            found.objects += 1
            found.older_versions += not is_latest
            if lock and (lock.get("hold") == "ON" or object_lock.is_retained(lock, now)):
                found.locked_objects += 1
    found.buckets = [buckets[name] for name in sorted(buckets)]
    return found


def versions_under(key: Key) -> Iterator[Any]:
    """Yield querysets that together have each version under a key."""
    return _batches(headers__encryption__arn=key.value.arn)


def _backups_with(key: Key) -> list[ProtectedBackup]:
    return [
        ProtectedBackup(one.name, one.made_at, is_certain=one.key_arns is not None)
        for one in kept_backups.needing_key(key.value.arn)
        # A backup is dated by its start, and may have run for a while.
        if one.key_arns is not None or (key.created_at - one.made_at).days < 1
    ]


def labels_of(arns: list[str]) -> list[str]:
    """Name these keys, each with what protects it."""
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
