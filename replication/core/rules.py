"""Replication rules.

A bucket goes to one bucket of a region. If several rules target it, the one with the highest
priority that selects an object decides how it is sent, as with Amazon's rules. Rules of the same
priority are ordered by name. `replication.core.owed` says what they send.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any

from replication.core.rule_options import (
    OPTION_NAMES,
    OPTIONS,
    RuleOptions,
    options_from_json,
    stored_options,
)
from replication.core.rule_past import RulePast
from rs3gw.common import hlc

# In the `encryption` of an object on its way: the key that its rule names at the destination.
REPLICA_KEY = "replica_key"


class OnDeselect(StrEnum):
    """What happens to copies of objects that an edited rule no longer selects."""

    KEEP = "keep"
    REMOVE = "remove"


class ExistingCopies(StrEnum):
    """What happens to existing copies when a rule gets other transforms."""

    UPDATE = "update"
    KEEP = "keep"


@dataclass(frozen=True, slots=True, kw_only=True)
class Rule(RuleOptions):
    """A rule: the objects of a bucket go to a region.

    `RuleOptions` declares what a user chooses. The node sets the attributes below.

    Attributes:
        owner: The account whose bucket it was made for; "" until there is such a bucket.
        is_mirror: Whether a mirror keeps it; it then outranks the bucket's other rules.
        since_hlc: Only objects written from this time on are sent; 0 for all.
        selects_since_ms: When its selection last changed, in ms since 1970.
        places_since_ms: When its present terms began: it was edited so that it copies something
            else, or was switched on or off, or resumed. Lanes alone deliver only later changes.
    """

    name: str
    bucket: str
    region: str
    owner: str = ""
    is_mirror: bool = False
    since_hlc: int = 0
    revision: int = 0
    selects_since_ms: int = 0
    places_since_ms: int = 0
    past: RulePast = field(default_factory=RulePast)

    @property
    def target_bucket(self) -> str:
        return self.destination_bucket or self.bucket

    @property
    def has_limit(self) -> bool:
        return bool(self.bandwidth_bytes_per_second or self.schedule)

    @property
    def replica_key(self) -> str:
        """Return the destination's key for objects with a named key; "" if they keep theirs."""
        return next((str(one["name"]) for one in self.transforms if one.get("kind") == "key"), "")

    def shares_route_with(self, other: Rule) -> bool:
        """Return whether both rules replicate the same owner's bucket to the same region."""
        is_same_owner = self.owner == other.owner or not (self.owner and other.owner)
        return is_same_owner and (self.bucket, self.region) == (other.bucket, other.region)

    def selection(self) -> tuple[object, ...]:
        """Return everything that decides which changes are sent where, but not how."""
        place = (self.bucket, self.region, self.target_bucket)
        deletes = (self.delete_markers, self.version_deletes, self.expiries)
        kinds = (*deletes, self.replica_changes, self.forwards)
        states = (self.is_enabled, self.is_paused, self.is_mirror)
        return (*place, self.filter, self.renames, *kinds, *states)

    def has_place_of(self, terms: RuleOptions) -> bool:
        """Return whether other terms for this bucket put its objects under the same keys there."""
        is_same_bucket = (terms.destination_bucket or self.bucket) == self.target_bucket
        return is_same_bucket and terms.renames == self.renames

    def options(self) -> dict[str, Any]:
        """Return the options as `save_rule` takes them."""
        return {name: getattr(self, name) for name in OPTION_NAMES}

    def to_json(self) -> dict[str, Any]:
        """Return the options as they are stored in the rule's register."""
        return {name: option.to_json(getattr(self, name)) for name, option in OPTIONS.items()}

    @classmethod
    def from_json(cls, name: str, value: Mapping[str, Any]) -> Rule:
        """Read a rule from its register; missing options have their defaults.

        Raises:
            ValueError, KeyError, TypeError: The value is not a rule.
        """
        options = options_from_json(stored_options(name, value))
        return cls(
            name=name,
            bucket=str(value["bucket"]),
            region=str(value["region"]),
            owner=str(value.get("owner", "")),
            since_hlc=int(value.get("since_hlc", 0)),
            places_since_ms=int(value.get("places_since_ms", 0)),
            past=RulePast.of_register(value, RuleOptions(**options)),
            **options,
        )


def sort_by_priority(rules: Iterable[Rule]) -> list[Rule]:
    return sorted(rules, key=lambda rule: (not rule.is_mirror, -rule.priority, rule.name))


def last_selection_change_hlc(rules: Iterable[Rule], tagged_hlc: int = 0) -> int:
    """Return the time of the last change that decided whether a region gets an object.

    That is an edit of the `rules` from its bucket to the region, or a change of its tags.
    """
    return max([tagged_hlc, *(hlc.pack(rule.places_since_ms) for rule in rules)])


def may_widen_selection(former: Rule | None, rule: Rule) -> bool:
    """Return whether a rule may select objects that it did not select before it was saved."""
    if not rule.is_enabled:
        return False
    if former is None or not former.is_enabled or rule.since_hlc < former.since_hlc:
        return True
    if rule.is_mirror and not former.is_mirror:
        # A mirror also sends the settings that other rules leave in their region.
        return True
    # A pause does not change the selection.
    return replace(former, is_paused=rule.is_paused).selection() != rule.selection()
