"""The periods in which a rule, or other rules on its route, copied on other terms than today.

A rule's present terms hold since its `places_since_ms`. The earlier periods decide which earlier
deletes its destination is owed, and whether the copies there may have an outdated form.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from replication.core.rule_options import OPTIONS, RuleOptions, options_from_json

PERIODS_MAX = 50
# The options that decide which changes are copied, to where, and in which form.
TERMS = (
    *("filter", "forwards", "delete_markers", "version_deletes", "expiries", "on_exit"),
    *("destination_bucket", "storage_class", "transforms"),
)


def terms_of(options: RuleOptions) -> RuleOptions:
    """Return the options that a period records, with defaults for the others."""
    return RuleOptions(**{name: getattr(options, name) for name in TERMS})


def without_deletes(terms: RuleOptions) -> RuleOptions:
    return replace(terms, delete_markers=False, version_deletes=False, expiries=False)


@dataclass(frozen=True, slots=True)
class Period:
    """A time in which a rule was on, from `since_ms` up to but not including `until_ms`."""

    since_ms: int
    until_ms: int
    terms: RuleOptions

    def to_json(self) -> list[Any]:
        changed = {
            name: OPTIONS[name].to_json(value)
            for name in TERMS
            if (value := getattr(self.terms, name)) != OPTIONS[name].default
        }
        return [self.since_ms, self.until_ms, changed]


@dataclass(frozen=True, slots=True, kw_only=True)
class RulePast:
    """What earlier edits mean for a rule.

    Attributes:
        periods: The oldest first. They overlap where several rules were on.
        reshaped_ms: When the existing copies were ordered to take the present form; 0 for never.
        kept_ms: When an editor chose to leave them in their earlier form instead; 0 for never.
    """

    periods: tuple[Period, ...] = ()
    reshaped_ms: int = 0
    kept_ms: int = 0

    def with_periods(self, added: Iterable[Period]) -> RulePast:
        """Return this past with more periods.

        Beyond `PERIODS_MAX`, the oldest become one that may have copied anything but a delete.
        """
        joined: list[Period] = []
        for period in sorted([*self.periods, *added], key=lambda one: one.since_ms):
            for index, earlier in enumerate(joined):
                if earlier.until_ms >= period.since_ms and earlier.terms == period.terms:
                    until_ms = max(earlier.until_ms, period.until_ms)
                    joined[index] = replace(earlier, until_ms=until_ms)
                    break
            else:
                joined.append(period)
        if len(joined) > PERIODS_MAX:
            oldest, newer = joined[: 1 - PERIODS_MAX], joined[1 - PERIODS_MAX :]
            anything = without_deletes(RuleOptions(forwards=True))
            until_ms = max(one.until_ms for one in oldest)
            joined = [Period(oldest[0].since_ms, until_ms, anything), *newer]
        return replace(self, periods=tuple(joined))

    def to_json(self) -> dict[str, Any]:
        value = {
            "periods": [one.to_json() for one in self.periods],
            "reshaped_ms": self.reshaped_ms,
            "kept_ms": self.kept_ms,
        }
        return {name: content for name, content in value.items() if content}

    @classmethod
    def from_json(cls, value: Mapping[str, Any]) -> RulePast:
        """Read what `to_json` wrote; raises `ValueError` or `TypeError`."""
        periods = tuple(
            Period(int(since_ms), int(until_ms), RuleOptions(**options_from_json(terms)))
            for since_ms, until_ms, terms in value.get("periods", ())
        )
        return cls(
            periods=periods,
            reshaped_ms=int(value.get("reshaped_ms", 0)),
            kept_ms=int(value.get("kept_ms", 0)),
        )

    @classmethod
    def of_register(cls, register: Mapping[str, Any], options: RuleOptions) -> RulePast:
        """Read the past in a rule's register.

        A rule that was stored without one and is off may have made copies at any earlier time.
        """
        if "past" in register:
            return cls.from_json(dict(register["past"]))
        if options.is_enabled or register.get("revision") == 1:
            return cls()
        until_ms = int(register.get("selects_since_ms", 0)) or 2**47
        return cls(periods=(Period(0, until_ms, without_deletes(terms_of(options))),))
