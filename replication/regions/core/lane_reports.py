"""What a node reports of its lanes to other regions.

Lanes deliver in log order, so one number and a few ranges of exceptions cover all changes of a
writer.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from rs3gw.common import json_codec

Range = tuple[int, int]
_SentReport = dict[str, dict[str, tuple[int, int, tuple[Range, ...], tuple[Range, ...]]]]


@dataclass(frozen=True, slots=True)
class Progress:
    """How much of one writer's changes was sent to one region.

    Attributes:
        through: Every change up to this number was sent, or is in one of the ranges.
        waiting: Inclusive ranges of those that are sent again later.
        failed: Those that were given up, or that wait for a person.
        rules_at_ms: The lanes follow all rule changes up to this time, in ms since 1970.
    """

    through: int = 0
    waiting: tuple[Range, ...] = ()
    failed: tuple[Range, ...] = ()
    rules_at_ms: int = 0

    def has_failed(self, seq: int) -> bool:
        return _contains(self.failed, seq)

    def has_sent(self, seq: int, *, rule_since_ms: int) -> bool:
        """Return whether a change was sent, under a rule that selects it since `rule_since_ms`."""
        is_passed = seq <= self.through and rule_since_ms <= self.rules_at_ms
        return is_passed and not _contains(self.waiting, seq) and not self.has_failed(seq)

    @property
    def all_sent_through(self) -> int:
        """The number up to which no change is left to send."""
        return min([self.through, *(low - 1 for low, _ in (*self.waiting, *self.failed))])


def _contains(ranges: Sequence[Range], seq: int) -> bool:
    return bool(ranges) and any(low <= seq <= high for low, high in ranges)


def regions_with_progress(
    before: Mapping[str, Mapping[int, Progress]], after: Mapping[str, Mapping[int, Progress]]
) -> list[str]:
    """Return the regions for which a node reports more progress than before."""
    return [
        region
        for region, writers in after.items()
        if any(
            progress.through > before[region][actor].through
            for actor, progress in writers.items()
            if actor in before.get(region, {})
        )
    ]


def report_to_json(report: Mapping[str, Mapping[int, Progress]]) -> dict[str, dict[str, Any]]:
    """Return progress by region and writer as JSON."""
    return {
        region: {
            str(actor): [one.through, one.rules_at_ms, list(one.waiting), list(one.failed)]
            for actor, one in writers.items()
        }
        for region, writers in report.items()
    }


def report_from_json(value: object) -> dict[str, dict[int, Progress]]:
    """Parse what `report_to_json` wrote; raises `ValueError`."""
    return {
        region: {
            int(actor): Progress(through, waiting, failed, rules_at_ms)
            for actor, (through, rules_at_ms, waiting, failed) in writers.items()
        }
        for region, writers in json_codec.decode(_SentReport, value).items()
    }
