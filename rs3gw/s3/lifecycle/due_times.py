"""Computes when a bucket's rules next act on its keys."""

import hashlib
import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from replication.models import StorageClass
from rs3gw.common import clock, hlc
from rs3gw.s3.lifecycle.core import expiry_decisions
from rs3gw.s3.lifecycle.core.expiry_decisions import RuleSet, VersionFacts
from rs3gw.s3.lifecycle.version_groups import (
    VersionGroup,
    can_transition,
    history_expiry_rules,
    lifecycle_rules,
)
from rs3gw.s3.models import LifecycleAction
from rs3gw.storage.core.version_at_time import History
from rs3gw.storage.models import Bucket


@dataclass(frozen=True, kw_only=True)
class Plan:
    """The rules of one bucket for one action; `targets` are the classes that they move to."""

    bucket: Bucket
    action: LifecycleAction
    rules: RuleSet
    day_seconds: float
    targets: Mapping[str, StorageClass]

    @cached_property
    def basis(self) -> str:
        """A digest of all that due times depend on, besides the versions of their key."""
        bucket = self.bucket
        parts = (
            sorted(repr(replace(rule, rule_id="")) for rule in self.rules),
            sorted((name, tier.folder) for name, tier in self.targets.items()),
            (float(self.day_seconds), self._history_seconds),
            (bucket.incarnation.hex, bucket.resolution),
        )
        return hashlib.sha256(repr(parts).encode()).hexdigest()

    @cached_property
    def _history_seconds(self) -> float:
        if self.action != LifecycleAction.EXPIRE:
            return 0.0
        return float(History.from_text(self.bucket.history).days * self.day_seconds)

    def due_at(self, group: VersionGroup) -> float:
        """Return when the first of these versions is due; infinite for never."""
        if self.action == LifecycleAction.MOVE:
            return min(self._move_times(group), default=math.inf)
        return expiry_decisions.first_deletion_time(
            self.rules.for_key(group.key),
            list(self._with_history(group)) if self._history_seconds else group.facts,
            day_seconds=self.day_seconds,
            newer_noncurrent=group.newer_noncurrent,
            is_whole=group.is_first and group.is_last,
        )

    def _with_history(self, group: VersionGroup) -> Iterator[VersionFacts]:
        """Yield each version with the earliest time at which the history may release it."""
        newer_hlc = group.newer_hlc
        for entry, facts in zip(group.entries, group.facts, strict=True):
            since_hlc = entry.hlc if entry.is_delete_marker else max(entry.hlc, newer_hlc)
            until = hlc.physical_ms(since_hlc) / 1000 + self._history_seconds
            yield replace(facts, protected_until=max(facts.protected_until, until))
            newer_hlc = entry.hlc

    def _move_times(self, group: VersionGroup) -> Iterator[float]:
        rules, now = self.rules.for_key(group.key), clock.now()
        newer_noncurrent = group.newer_noncurrent
        for entry, facts in zip(group.entries, group.facts, strict=True):
            steps = expiry_decisions.transition_steps(
                rules, facts, day_seconds=self.day_seconds, newer_noncurrent=newer_noncurrent
            )
            newer_noncurrent += not facts.is_latest
            for due, name in reversed(steps):
                if can_transition(entry, self.targets[name]):
                    yield due
                elif due <= now:
                    # The version is past the earlier steps.
                    break


def transition_targets() -> dict[str, StorageClass]:
    """Return the classes that take objects, by name."""
    # Paused classes count too, or their objects would move back to an earlier step of the rule.
    return {tier.name: tier for tier in StorageClass.objects.filter(brings_back=False).reverse()}


def plans_of(buckets: Sequence[Bucket], day_seconds: float) -> Iterator[Plan]:
    """Yield a plan for each action that the rules of these buckets ask for."""
    targets = transition_targets()
    for bucket in buckets:
        rules = lifecycle_rules(bucket) + history_expiry_rules(bucket)
        for action, chosen in (
            (LifecycleAction.EXPIRE, expiry_decisions.deleting_rules(rules)),
            (LifecycleAction.MOVE, expiry_decisions.rules_transitioning_to(rules, targets)),
        ):
            steps = (s for rule in chosen for s in rule.transitions + rule.noncurrent_transitions)
            if chosen:
                yield Plan(
                    bucket=bucket,
                    action=action,
                    rules=chosen,
                    day_seconds=day_seconds,
                    targets={step.storage_class: targets[step.storage_class] for step in steps},
                )
