"""Counts the objects that a rule would copy, before it is saved."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from replication.core.filters import ObjectProperties
from replication.core.rules import Rule, sort_by_priority

SAMPLES_MAX = 10


@dataclass(frozen=True, slots=True)
class Sample:
    """One object and why it is sent or not."""

    key: str
    size_bytes: int
    reason: str


@dataclass(slots=True)
class Tally:
    """Counts of the objects checked so far against an unsaved rule.

    Attributes:
        others: Other rules from the same bucket to the same region.
        objects: Objects that match; `left_out` counts the others.
        overlaps: Objects that match but that another rule sends, by its name.
        unmatched: Examples, with different reasons where possible.
    """

    rule: Rule
    others: Sequence[Rule] = ()
    objects: int = 0
    size_bytes: int = 0
    left_out: int = 0
    overlaps: dict[str, int] = field(default_factory=dict)
    matched: list[Sample] = field(default_factory=list)
    unmatched: list[Sample] = field(default_factory=list)

    def add(self, facts: ObjectProperties) -> None:
        reason = self.rule.filter.mismatch(facts)
        if reason:
            self.left_out += 1
            is_new = all(sample.reason != reason for sample in self.unmatched)
            if is_new and len(self.unmatched) < SAMPLES_MAX:
                self.unmatched.append(Sample(facts.key, facts.size_bytes, reason))
            return
        decides = winning_rule(self.rule, self.others, facts)
        if decides is not self.rule:
            self.overlaps[decides.name] = self.overlaps.get(decides.name, 0) + 1
            return
        self.objects += 1
        self.size_bytes += facts.size_bytes
        if len(self.matched) < SAMPLES_MAX:
            self.matched.append(Sample(facts.key, facts.size_bytes, "it matches"))


def winning_rule(rule: Rule, others: Sequence[Rule], facts: ObjectProperties) -> Rule:
    """Return the rule that wins for an object, among `rule` and the others to its region."""
    rivals = [other for other in others if other.is_enabled]
    ranked = sort_by_priority([rule, *rivals])
    return next(one for one in ranked if one is rule or one.filter.accepts(facts))


@dataclass(slots=True)
class Leaving:
    """Copied objects that no rule selects after an edit; there may be more unless `is_complete`."""

    objects: int = 0
    size_bytes: int = 0
    sample: list[str] = field(default_factory=list)
    is_complete: bool = True

    @property
    def is_any(self) -> bool:
        """Return whether there are such objects, or may be."""
        return self.objects > 0 or not self.is_complete

    def add(self, facts: ObjectProperties) -> None:
        self.objects += 1
        self.size_bytes += facts.size_bytes
        if len(self.sample) < SAMPLES_MAX:
            self.sample.append(facts.key)

    def __str__(self) -> str:
        if not self.objects and not self.is_complete:
            return "An unknown number of objects"
        many = "1 object" if self.objects == 1 else f"{self.objects:,} objects"
        return many if self.is_complete else f"At least {many}"


def time_left_seconds(wire_bytes: int, rate_bytes_per_second: float) -> float | None:
    """Return the transfer time of these bytes; None when the rate is unknown."""
    return wire_bytes / rate_bytes_per_second if rate_bytes_per_second > 0 else None
