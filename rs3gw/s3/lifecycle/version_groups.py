"""Groups the versions of each key for lifecycle rules, and adds their effects to responses."""

import json
import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime

from django.conf import settings

from replication.models import StorageClass
from rs3gw.bodies.body_reads import is_inline
from rs3gw.common import cache, clock
from rs3gw.s3 import bucket_settings
from rs3gw.s3.core import object_lock
from rs3gw.s3.lifecycle.core.expiry_decisions import (
    Deletion,
    Expiration,
    LifecycleRule,
    NoncurrentExpiration,
    RuleSet,
    VersionFacts,
    as_rule_set,
    deletions_for_key,
    expiration_header,
    transitioned_class,
)
from rs3gw.s3.lifecycle.core.lifecycle_xml import from_json, is_warmer, referenced_classes
from rs3gw.s3.response import HeaderTarget
from rs3gw.storage import listing
from rs3gw.storage.core import write_causes
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.version_at_time import History
from rs3gw.storage.errors import EntryDamaged
from rs3gw.storage.models import Bucket

PAGE_ROWS = 1000
_NO_RULES = RuleSet()


def lifecycle_rules(bucket: Bucket) -> RuleSet:
    config = bucket_settings.for_bucket(bucket)
    if "lifecycle" not in config.texts:
        return _NO_RULES
    return config.parsed("lifecycle", lambda text: RuleSet(from_json(json.loads(text)["rules"])))


def known_classes(bucket: Bucket) -> set[str]:
    """Return the classes at endpoints, and those that the bucket's rules name already."""
    return {
        *StorageClass.objects.values_list("name", flat=True),
        *referenced_classes(lifecycle_rules(bucket)),
    }


@dataclass(frozen=True, slots=True)
class VersionGroup:
    """Some versions of one key, newest first.

    Attributes:
        newer_noncurrent: Number of noncurrent versions that are newer than these.
        newer_hlc: The timestamp of the version just before these; 0 if there is none.
        is_first: Whether these are the newest versions.
        is_last: Whether these are the oldest ones.
    """

    entries: list[Entry] = field(default_factory=list)
    facts: list[VersionFacts] = field(default_factory=list)
    newer_noncurrent: int = 0
    newer_hlc: int = 0
    is_first: bool = True
    is_last: bool = False

    @property
    def key(self) -> str:
        return self.entries[0].key

    def deletions(
        self, rules: Sequence[LifecycleRule], now: datetime, day_seconds: float
    ) -> list[Deletion]:
        return deletions_for_key(
            rules,
            self.key,
            self.facts,
            now=now,
            day_seconds=day_seconds,
            newer_noncurrent=self.newer_noncurrent,
            is_whole=self.is_first and self.is_last,
        )


def scan_version_groups(
    bucket: Bucket, rules: Sequence[LifecycleRule], now: datetime, after: str = ""
) -> Iterator[VersionGroup]:
    """Yield the versions below the prefixes of some rules, beginning after a key.

    Of a key with many versions, only the newest are read unless a rule acts on noncurrent ones.
    """
    rules = as_rule_set(rules)
    for prefix in rules.disjoint_prefixes():
        start: str | None = after
        while start is not None:
            entries, start = listing.all_versions(bucket, prefix, after=start), None
            for group in group_by_key(entries, now=now):
                if not group.is_last and not _acts_on_noncurrent(rules.for_key(group.key)):
                    yield replace(group, is_last=True)
                    start = group.key
                    break
                yield group


def key_pages(bucket: Bucket, rules: RuleSet, after: str = "") -> Iterator[list[str]]:
    """Yield the keys below the prefixes of some rules, beginning after a key."""
    for prefix in rules.disjoint_prefixes():
        is_passed = after > prefix and not after.startswith(prefix)
        while not is_passed and (keys := listing.next_keys(bucket, prefix, after=after)):
            yield keys
            after = keys[-1]


def groups_of_keys(
    bucket: Bucket, rules: RuleSet, now: datetime, keys: Sequence[str], *, skipped: set[str]
) -> Iterator[VersionGroup]:
    """Like `scan_version_groups`, for up to a page of keys.

    Args:
        skipped: Gets the keys that have a damaged row. Add a key to skip the rest of its versions.
    """
    left, count = sorted(keys), len(keys)
    while left:
        some, done = left[:count], ""
        try:
            for group in group_by_key(listing.versions_of_keys(bucket, some), now=now):
                is_cut = not group.is_last and not _acts_on_noncurrent(rules.for_key(group.key))
                yield replace(group, is_last=True) if is_cut else group
                if group.is_last:
                    done = group.key
                elif is_cut or group.key in skipped:
                    done = group.key
                    break
            else:
                done = some[-1]
        except EntryDamaged:
            if len(some) == 1:
                skipped.add(done := some[0])
            # Read them one by one, so that the damage holds up only its own key.
            count = 1
        left = [key for key in left if key > done]


def _acts_on_noncurrent(rules: Sequence[LifecycleRule]) -> bool:
    return any(rule.noncurrent_expiration or rule.noncurrent_transitions for rule in rules)


def group_by_key(
    entries: Iterator[Entry], *, now: datetime, versions_max: int = PAGE_ROWS
) -> Iterator[VersionGroup]:
    """Yield the versions of each key, in several groups if there are more than `versions_max`.

    A group is yielded after the entry that follows it was read. So the next page was read before
    these versions are deleted, while its marker still existed.
    """
    group = VersionGroup()
    newer: Entry | None = None
    successor: Entry | None = None
    for entry in entries:
        is_same_key = newer is not None and newer.key == entry.key
        if newer is not None and not is_same_key:
            yield replace(group, is_last=True)
            group = VersionGroup()
        elif len(group.entries) >= versions_max:
            yield group
            noncurrent = group.newer_noncurrent + sum(not one.is_latest for one in group.facts)
            group = VersionGroup(
                newer_noncurrent=noncurrent, newer_hlc=group.entries[-1].hlc, is_first=False
            )
        group.entries.append(entry)
        if newer is None or not is_same_key:
            successor = None
        elif not _has_lost_against(newer, entry):
            successor = newer
        group.facts.append(_version_facts(entry, successor, now))
        newer = entry
    if group.entries:
        yield replace(group, is_last=True)


def _has_lost_against(newer: Entry, entry: Entry) -> bool:
    """Return whether `newer` is an expiry that had not seen a version, and so did not hide it."""
    if newer.is_latest or not write_causes.is_expiry(newer):
        return False
    written = entry.as_written()
    return not newer.context.covers(written.actor, written.seq)


def _version_facts(entry: Entry, newer: Entry | None, now: datetime) -> VersionFacts:
    locked_until = _locked_until(entry.headers.lock)
    return VersionFacts(
        version_id=entry.version_id,
        is_latest=entry.is_latest,
        is_delete_marker=entry.is_delete_marker,
        last_modified=entry.last_modified,
        became_noncurrent_at=None if newer is None else newer.last_modified,
        size_bytes=entry.size_bytes,
        tags=entry.headers.tags,
        is_locked=locked_until > now.timestamp(),
        protected_until=locked_until,
    )


def _locked_until(lock: Mapping[str, str]) -> float:
    if lock.get("hold") == "ON":
        return math.inf
    until = object_lock.parse_date(lock.get("until", "")) if lock.get("mode") else None
    return until.timestamp() if until else 0.0


def has_transitions(bucket: Bucket) -> bool:
    """Return whether rules of a bucket change storage classes."""
    return lifecycle_rules(bucket).has_transitions


def with_storage_classes(bucket: Bucket, entries: Sequence[Entry]) -> Sequence[Entry]:
    """Return entries with the storage class that transitions gave them.

    A class at an endpoint shows only once the object is there, as its `tier`.

    Args:
        entries: Sorted by key, newest version first.
    """
    if not has_transitions(bucket):
        return entries
    rules = lifecycle_rules(bucket)
    now = clock.utcnow()
    labelled_entries = []
    for group in group_by_key(iter(entries), now=now):
        for entry, name in transitioned_classes(rules, group, now):
            is_label = name and (is_inline(entry.size_bytes) or not is_remote_storage_class(name))
            headers = replace(entry.headers, storage_class=name) if is_label else entry.headers
            labelled_entries.append(replace(entry, headers=headers))
    return labelled_entries


@cache.cached
def is_remote_storage_class(name: str) -> bool:
    return StorageClass.objects.filter(name=name).exists()


def transitioned_classes(
    rules: Sequence[LifecycleRule], group: VersionGroup, now: datetime
) -> Iterator[tuple[Entry, str]]:
    """Yield each version with the class that transitions give it now; "" for none."""
    newer_noncurrent = group.newer_noncurrent
    for entry, facts in zip(group.entries, group.facts, strict=True):
        name = transitioned_class(
            rules,
            entry.key,
            facts,
            now=now,
            day_seconds=settings.RS3GW_LIFECYCLE_DAY_SECONDS,
            newer_noncurrent=newer_noncurrent,
        )
        newer_noncurrent += not facts.is_latest
        yield entry, name


def can_transition(entry: Entry, tier: StorageClass) -> bool:
    """Return whether a version has yet to move to a class at an endpoint, and can."""
    current_class = entry.headers.tier
    # If the endpoint is this region itself, its copies must not move again.
    if is_inline(entry.size_bytes) or entry.key.startswith(tier.folder):
        return False
    return current_class != tier.name and not is_warmer(tier.name, than=current_class)


def add_expiration_header(response: HeaderTarget, bucket: Bucket, entry: Entry) -> None:
    """Add `x-amz-expiration` to a response about an object that will expire."""
    rules = lifecycle_rules(bucket)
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


def history_expiry_rules(bucket: Bucket) -> tuple[LifecycleRule, ...]:
    """Return the rule that deletes versions older than a bucket's history, if it wants that."""
    history = History.from_text(bucket.history)
    rule = LifecycleRule(
        rule_id="history",
        expiration=Expiration(expired_delete_marker=True),
        noncurrent_expiration=NoncurrentExpiration(days=history.days),
    )
    return (rule,) if history.delete_older else ()


def days_versions_are_kept(bucket: Bucket) -> int | None:
    """Return how long every older version stays at least; None if no rule states such a time."""
    rules = (*lifecycle_rules(bucket), *history_expiry_rules(bucket))
    periods = [
        rule.noncurrent_expiration.days or 0
        for rule in rules
        if rule.is_enabled and rule.noncurrent_expiration
    ]
    if bucket.versioning != "Enabled" or not periods:
        return None
    return max(min(periods), History.from_text(bucket.history).days) or None
