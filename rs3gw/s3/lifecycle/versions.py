"""The versions of each key as lifecycle rules need them, and what the rules mean for readers."""

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from django.conf import settings

from replication.log.bodies import is_inline
from replication.models import StorageClass
from rs3gw.common import cache, clock
from rs3gw.s3 import bucket_settings
from rs3gw.s3.core import object_lock
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.lifecycle.core.documents import from_json, named_classes
from rs3gw.s3.lifecycle.core.rules import (
    Expiration,
    LifecycleRule,
    NoncurrentExpiration,
    VersionFacts,
    expiration_header,
    storage_class,
)
from rs3gw.s3.response import Described
from rs3gw.storage.core.history import History
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket

PAGE_ROWS = 1000


def rules_of(bucket: Bucket) -> tuple[LifecycleRule, ...]:
    config = bucket_settings.of(bucket)
    if "lifecycle" not in config.texts:
        return ()
    return config.parsed("lifecycle", lambda text: from_json(json.loads(text)["rules"]))


def known_classes(bucket: Bucket) -> set[str]:
    """Return the classes at endpoints, and those that the bucket's rules name already."""
    return {*StorageClass.objects.values_list("name", flat=True), *named_classes(rules_of(bucket))}


@dataclass(frozen=True, slots=True)
class Part:
    """Some versions of one key, newest first.

    Attributes:
        newer_noncurrent: Number of noncurrent versions that are newer than these.
        is_first: Whether these are the newest versions.
        is_last: Whether these are the oldest ones.
    """

    entries: list[Entry]
    facts: list[VersionFacts]
    newer_noncurrent: int
    is_first: bool
    is_last: bool


def parts_of(
    entries: Iterator[Entry], *, now: datetime, versions_max: int = PAGE_ROWS
) -> Iterator[Part]:
    """Yield the versions of each key, in several parts when there are more than `versions_max`.

    A part is yielded after the entry behind it was read. So the next page was read before these
    versions are deleted, while its marker still existed.
    """
    part = Part([], [], 0, is_first=True, is_last=False)
    newer: Entry | None = None
    for entry in entries:
        is_same_key = newer is not None and newer.key == entry.key
        if newer is not None and not is_same_key:
            yield replace(part, is_last=True)
            part = Part([], [], 0, is_first=True, is_last=False)
        elif len(part.entries) >= versions_max:
            yield part
            noncurrent = sum(not facts.is_latest for facts in part.facts)
            part = Part([], [], part.newer_noncurrent + noncurrent, is_first=False, is_last=False)
        part.entries.append(entry)
        part.facts.append(_facts(entry, newer if is_same_key else None, now))
        newer = entry
    if part.entries:
        yield replace(part, is_last=True)


def _facts(entry: Entry, newer: Entry | None, now: datetime) -> VersionFacts:
    return VersionFacts(
        version_id=entry.version_id,
        is_latest=entry.is_latest,
        is_delete_marker=entry.is_delete_marker,
        last_modified=entry.last_modified,
        became_noncurrent_at=None if newer is None else newer.last_modified,
        size_bytes=entry.size_bytes,
        tags=entry.headers.tags,
        is_locked=_is_locked(entry, now),
    )


def _is_locked(entry: Entry, now: datetime) -> bool:
    try:
        object_lock.check_delete(entry.headers.lock, now, bypasses=False)
    except S3Error:
        return True
    return False


def changes_classes(bucket: Bucket) -> bool:
    """Return whether rules of a bucket change storage classes."""
    rules = rules_of(bucket)
    return any(rule.transitions or rule.noncurrent_transitions for rule in rules)


def labelled(bucket: Bucket, entries: Sequence[Entry]) -> Sequence[Entry]:
    """Return entries with the storage class that transitions gave them.

    A class at an endpoint shows only once the object is there, as its `tier`.

    Args:
        entries: Sorted by key, newest version first.
    """
    if not changes_classes(bucket):
        return entries
    rules = rules_of(bucket)
    now = clock.utcnow()
    found = []
    for part in parts_of(iter(entries), now=now):
        for entry, name in classes_of(rules, part, now):
            is_label = name and (is_inline(entry.size_bytes) or not has_endpoint(name))
            headers = replace(entry.headers, storage_class=name) if is_label else entry.headers
            found.append(replace(entry, headers=headers))
    return found


@cache.cached
def has_endpoint(name: str) -> bool:
    return StorageClass.objects.filter(name=name).exists()


def classes_of(
    rules: Sequence[LifecycleRule], part: Part, now: datetime
) -> Iterator[tuple[Entry, str]]:
    """Yield each version with the class that transitions give it now; "" for none."""
    newer_noncurrent = part.newer_noncurrent
    for entry, facts in zip(part.entries, part.facts, strict=True):
        name = storage_class(
            rules,
            entry.key,
            facts,
            now=now,
            day_seconds=settings.RS3GW_LIFECYCLE_DAY_SECONDS,
            newer_noncurrent=newer_noncurrent,
        )
        newer_noncurrent += not facts.is_latest
        yield entry, name


def describe_expiration(response: Described, bucket: Bucket, entry: Entry) -> None:
    """Add `x-amz-expiration` to an answer about an object that will expire."""
    rules = rules_of(bucket)
    if not rules or not entry.is_latest or entry.is_delete_marker:
        return
    value = expiration_header(
        rules,
        entry.key,
        entry.headers.tags,
        entry.size_bytes,
        entry.last_modified,
        settings.RS3GW_LIFECYCLE_DAY_SECONDS,
    )
    if value:
        response["x-amz-expiration"] = value


def history_rules(bucket: Bucket) -> tuple[LifecycleRule, ...]:
    """Return the rule that deletes versions older than a bucket's history, if it wants that."""
    kept = History.from_text(bucket.history)
    rule = LifecycleRule(
        rule_id="history",
        expiration=Expiration(expired_delete_marker=True),
        noncurrent_expiration=NoncurrentExpiration(days=kept.days),
    )
    return (rule,) if kept.delete_older else ()
