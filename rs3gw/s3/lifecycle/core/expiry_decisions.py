"""Decide which versions of an object lifecycle rules delete, and when.

Nothing here deletes: `lifecycle.expiry_run` carries the decisions out.
"""

import math
from bisect import bisect_right
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from email.utils import formatdate
from enum import StrEnum
from functools import cached_property
from urllib.parse import quote

DAY_SECONDS = 86_400
# End of the year 9999, the last second of an HTTP date.
HTTP_DATE_MAX_SECONDS = 253_402_300_799


@dataclass(frozen=True, slots=True, kw_only=True)
class LifecycleFilter:
    """Matches objects that fulfil everything that is set; the size bounds are exclusive.

    `is_and` tells whether the client wrote it as an And.
    """

    prefix: str | None = None
    tags: tuple[tuple[str, str], ...] = ()
    larger_than_bytes: int | None = None
    smaller_than_bytes: int | None = None
    is_and: bool = False

    def has_tags_or_sizes(self) -> bool:
        """Such a filter matches no delete marker and no upload, because they have neither."""
        bounds = (self.larger_than_bytes, self.smaller_than_bytes)
        return bool(self.tags) or bounds != (None, None)

    def matches_tags_and_size(self, tags: Mapping[str, str], size_bytes: int) -> bool:
        if self.larger_than_bytes is not None and size_bytes <= self.larger_than_bytes:
            return False
        if self.smaller_than_bytes is not None and size_bytes >= self.smaller_than_bytes:
            return False
        return all(tags.get(name) == value for name, value in self.tags)


@dataclass(frozen=True, slots=True, kw_only=True)
class Expiration:
    """When current versions expire; exactly one field is set."""

    days: int | None = None
    date: datetime | None = None
    expired_delete_marker: bool | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class NoncurrentExpiration:
    """When noncurrent versions are deleted; at least one is set.

    Attributes:
        days: Since the version became noncurrent.
        newer_versions: How many of the newest noncurrent versions are kept at any age.
    """

    days: int | None = None
    newer_versions: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Transition:
    """When versions change their storage class: after `days` >= 0, or from a date."""

    storage_class: str
    days: int | None = None
    date: datetime | None = None
    newer_versions: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class LifecycleRule:
    """One rule; it has either a filter or the older prefix. `abort_days` is for uploads."""

    rule_id: str
    is_enabled: bool = True
    prefix: str | None = None
    filter: LifecycleFilter | None = None
    expiration: Expiration | None = None
    noncurrent_expiration: NoncurrentExpiration | None = None
    abort_days: int | None = None
    transitions: tuple[Transition, ...] = ()
    noncurrent_transitions: tuple[Transition, ...] = ()

    def effective_filter(self) -> LifecycleFilter:
        """Return the filter, also of a rule that has only the older Prefix."""
        return self.filter or LifecycleFilter(prefix=self.prefix)

    def key_prefix(self) -> str:
        return self.effective_filter().prefix or ""


class RuleSet(tuple[LifecycleRule, ...]):
    """Rules in their order, with an index by prefix."""

    @cached_property
    def _positions_by_prefix(self) -> Mapping[str, Sequence[int]]:
        positions: dict[str, list[int]] = {}
        for position, rule in enumerate(self):
            if rule.is_enabled:
                positions.setdefault(rule.key_prefix(), []).append(position)
        return positions

    @cached_property
    def _prefix_lengths(self) -> Sequence[int]:
        return sorted({len(prefix) for prefix in self._positions_by_prefix})

    @cached_property
    def has_transitions(self) -> bool:
        return any(rule.transitions or rule.noncurrent_transitions for rule in self)

    def for_key(self, key: str) -> list[LifecycleRule]:
        """Return the enabled rules whose prefix matches a key, in their order."""
        lengths = self._prefix_lengths[: bisect_right(self._prefix_lengths, len(key))]
        found = [at for size in lengths for at in self._positions_by_prefix.get(key[:size], ())]
        return [self[position] for position in sorted(found)]

    def disjoint_prefixes(self) -> list[str]:
        """Return the fewest prefixes that cover the keys of all enabled rules, in key order."""
        prefixes: list[str] = []
        for prefix in sorted(self._positions_by_prefix):
            if not prefixes or not prefix.startswith(prefixes[-1]):
                prefixes.append(prefix)
        return prefixes


def as_rule_set(rules: Iterable[LifecycleRule]) -> RuleSet:
    """Return rules with their index; pass a `RuleSet` for each key, so that it is built once."""
    return rules if isinstance(rules, RuleSet) else RuleSet(rules)


@dataclass(frozen=True, slots=True, kw_only=True)
class VersionFacts:
    """The attributes of one version that lifecycle rules evaluate.

    Attributes:
        became_noncurrent_at: When the next newer version was written; None for the current one.
        is_locked: Whether a retention period or a legal hold protects it now.
        protected_until: When that ends, in seconds since 1970; infinite for a legal hold.
    """

    version_id: str
    is_latest: bool
    last_modified: datetime
    is_delete_marker: bool = False
    became_noncurrent_at: datetime | None = None
    size_bytes: int = 0
    tags: Mapping[str, str] = field(default_factory=dict)
    is_locked: bool = False
    protected_until: float = 0.0


class DeletionKind(StrEnum):
    EXPIRE_CURRENT = "expire_current"
    DELETE_NONCURRENT = "delete_noncurrent"
    DELETE_MARKER = "delete_marker"


@dataclass(frozen=True, slots=True, kw_only=True)
class Deletion:
    """One deletion, and the rule that demands it.

    EXPIRE_CURRENT deletes the key as a client would, by a delete marker where the bucket has
    versions. The other kinds delete the version permanently.

    Attributes:
        newer_versions: It is due only while so many newer noncurrent versions exist.
    """

    kind: DeletionKind
    version_id: str
    rule_id: str
    newer_versions: int = 0


def deletions_for_key(  # noqa: PLR0913  (the facts of one decision)
    rules: Iterable[LifecycleRule],
    key: str,
    versions: Sequence[VersionFacts],
    *,
    now: datetime,
    day_seconds: float,
    newer_noncurrent: int = 0,
    is_whole: bool = True,
) -> list[Deletion]:
    """Return which versions of a key to delete.

    Args:
        versions: Newest first.
        day_seconds: Length of a day; 86,400 also rounds up to midnight UTC, as S3 does.
        newer_noncurrent: Number of noncurrent versions that are newer than these.
        is_whole: Whether these are all versions of the key.
    """
    active = as_rule_set(rules).for_key(key)
    is_alone = is_whole and newer_noncurrent == 0 and len(versions) == 1
    time = _Clock(now.timestamp(), day_seconds)
    deletions = []
    for facts in versions if active else ():
        deletion = _decide_version(active, facts, time, newer_noncurrent, is_alone=is_alone)
        newer_noncurrent += not facts.is_latest
        if deletion is not None:
            deletions.append(deletion)
    return deletions


def first_deletion_time(
    rules: Sequence[LifecycleRule],
    versions: Sequence[VersionFacts],
    *,
    day_seconds: float,
    newer_noncurrent: int = 0,
    is_whole: bool = True,
) -> float:
    """Return from when `deletions_for_key` deletes any of these versions; infinite for never.

    Args:
        rules: The enabled rules whose prefix matches their key.
    """
    is_alone = is_whole and newer_noncurrent == 0 and len(versions) == 1
    first = math.inf
    for facts in versions:
        is_permanent = _deletion_kind(facts) != DeletionKind.EXPIRE_CURRENT
        for rule in _matching_rules(rules, facts):
            due = _deletion_time(rule, facts, day_seconds, newer_noncurrent, is_alone=is_alone)
            first = min(first, max(due, facts.protected_until) if is_permanent else due)
        newer_noncurrent += not facts.is_latest
    return first


@dataclass(frozen=True, slots=True)
class _Clock:
    now: float
    day_seconds: float

    def is_days_old(self, since: datetime, days: int) -> bool:
        return self.now >= _due_time(since, days, self.day_seconds)


def _due_time(since: datetime, days: int, day_seconds: float) -> float:
    """Return when something becomes `days` old, in seconds since 1970."""
    due = since.timestamp() + days * day_seconds
    return math.ceil(due / DAY_SECONDS) * DAY_SECONDS if day_seconds == DAY_SECONDS else due


def _decide_version(
    rules: Iterable[LifecycleRule],
    facts: VersionFacts,
    time: _Clock,
    newer_noncurrent: int,
    *,
    is_alone: bool,
) -> Deletion | None:
    kind = _deletion_kind(facts)
    if facts.is_locked and kind != DeletionKind.EXPIRE_CURRENT:
        return None
    for rule in _matching_rules(rules, facts):
        due = _deletion_time(rule, facts, time.day_seconds, newer_noncurrent, is_alone=is_alone)
        if time.now >= due:
            older = None if facts.is_latest else rule.noncurrent_expiration
            kept = (older.newer_versions or 0) if older else 0
            return Deletion(
                kind=kind, version_id=facts.version_id, rule_id=rule.rule_id, newer_versions=kept
            )
    return None


def _deletion_kind(facts: VersionFacts) -> DeletionKind:
    if not facts.is_latest:
        return DeletionKind.DELETE_NONCURRENT
    return DeletionKind.DELETE_MARKER if facts.is_delete_marker else DeletionKind.EXPIRE_CURRENT


def _matching_rules(rules: Iterable[LifecycleRule], facts: VersionFacts) -> Iterator[LifecycleRule]:
    """Yield the rules whose filter a version matches; their prefix was checked before."""
    for rule in rules:
        rule_filter = rule.filter
        if rule_filter is None:
            yield rule
        elif facts.is_delete_marker:
            if not rule_filter.has_tags_or_sizes():
                yield rule
        elif rule_filter.matches_tags_and_size(facts.tags, facts.size_bytes):
            yield rule


def _deletion_time(
    rule: LifecycleRule,
    facts: VersionFacts,
    day_seconds: float,
    newer_noncurrent: int,
    *,
    is_alone: bool,
) -> float:
    """Return from when a rule deletes a version that it matches; infinite for never."""
    if not facts.is_latest:
        return _noncurrent_time(rule, facts, day_seconds, newer_noncurrent)
    expiration = rule.expiration
    if expiration is None or (facts.is_delete_marker and not is_alone):
        return math.inf
    if facts.is_delete_marker and expiration.expired_delete_marker:
        return 0.0
    if expiration.date is not None:
        return expiration.date.timestamp()
    if expiration.days is None:
        return math.inf
    return _due_time(facts.last_modified, expiration.days, day_seconds)


def _noncurrent_time(
    rule: LifecycleRule, facts: VersionFacts, day_seconds: float, newer_noncurrent: int
) -> float:
    expiration = rule.noncurrent_expiration
    if expiration is None or facts.became_noncurrent_at is None:
        return math.inf
    if newer_noncurrent < (expiration.newer_versions or 0):
        return math.inf
    return _due_time(facts.became_noncurrent_at, expiration.days or 0, day_seconds)


def should_abort_upload(
    rules: Iterable[LifecycleRule],
    key: str,
    initiated_at: datetime,
    *,
    now: datetime,
    day_seconds: float,
) -> bool:
    """Return whether an unfinished multipart upload must be aborted."""
    time = _Clock(now.timestamp(), day_seconds)
    return any(
        rule.abort_days is not None
        and not rule.effective_filter().has_tags_or_sizes()
        and time.is_days_old(initiated_at, rule.abort_days)
        for rule in as_rule_set(rules).for_key(key)
    )


def expiration_header(
    rules: Iterable[LifecycleRule],
    key: str,
    tags: Mapping[str, str],
    size_bytes: int,
    last_modified: datetime,
    day_seconds: float = DAY_SECONDS,
) -> str:
    """Return the value of `x-amz-expiration` for a current version; "" when it does not expire."""
    facts = VersionFacts(
        version_id="",
        is_latest=True,
        last_modified=last_modified,
        tags=tags,
        size_bytes=size_bytes,
    )
    expiries = []
    for rule in _matching_rules(as_rule_set(rules).for_key(key), facts):
        expiration = rule.expiration
        if expiration is not None and expiration.date is not None:
            expiries.append((expiration.date.timestamp(), rule.rule_id))
        elif expiration is not None and expiration.days is not None:
            expiries.append((_due_time(last_modified, expiration.days, day_seconds), rule.rule_id))
    if not expiries:
        return ""
    due, rule_id = min(expiries)
    date = formatdate(min(due, HTTP_DATE_MAX_SECONDS), usegmt=True)
    return f'expiry-date="{date}", rule-id="{quote(rule_id, safe="")}"'


def transitioned_class(
    rules: Iterable[LifecycleRule],
    key: str,
    facts: VersionFacts,
    *,
    now: datetime,
    day_seconds: float,
    newer_noncurrent: int = 0,
) -> str:
    """Return the class that transitions have given to a version; "" for none."""
    steps = transition_steps(
        as_rule_set(rules).for_key(key),
        facts,
        day_seconds=day_seconds,
        newer_noncurrent=newer_noncurrent,
    )
    return next((name for due, name in reversed(steps) if now.timestamp() >= due), "")


def transition_steps(
    rules: Sequence[LifecycleRule],
    facts: VersionFacts,
    *,
    day_seconds: float,
    newer_noncurrent: int,
) -> list[tuple[float, str]]:
    """Return the time and class of each transition that a key's rules give a version, in order."""
    steps = []
    for rule in () if facts.is_delete_marker else _matching_rules(rules, facts):
        since = facts.last_modified if facts.is_latest else facts.became_noncurrent_at
        for step in rule.transitions if facts.is_latest else rule.noncurrent_transitions:
            if since is None or newer_noncurrent < (step.newer_versions or 0):
                continue
            if step.date is not None:
                due = step.date.timestamp()
            else:
                due = _due_time(since, step.days or 0, day_seconds)
            steps.append((due, step.days or 0, step.storage_class))
    return [(due, name) for due, _, name in sorted(steps)]


def deleting_rules(rules: Iterable[LifecycleRule]) -> RuleSet:
    """Return the enabled rules that delete versions, without their other actions."""
    return RuleSet(
        replace(rule, abort_days=None, transitions=(), noncurrent_transitions=())
        for rule in rules
        if rule.is_enabled and (rule.expiration or rule.noncurrent_expiration)
    )


def rules_transitioning_to(rules: Iterable[LifecycleRule], names: Container[str]) -> RuleSet:
    """Return the enabled rules with transitions to these classes, without their other actions."""
    moving = []
    for rule in rules:
        current = tuple(step for step in rule.transitions if step.storage_class in names)
        older = tuple(step for step in rule.noncurrent_transitions if step.storage_class in names)
        if rule.is_enabled and (current or older):
            plain = LifecycleRule(rule_id=rule.rule_id, prefix=rule.prefix, filter=rule.filter)
            moving.append(replace(plain, transitions=current, noncurrent_transitions=older))
    return RuleSet(moving)
