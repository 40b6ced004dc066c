"""Derives the replication status of a version from the progress of its writer's lanes.

Lanes deliver in log order, so one number and a few ranges of exceptions cover all versions of a
writer. A version counts as pending unless it has certainly arrived.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from rs3gw.common import json_codec

Range = tuple[int, int]
_SentReport = dict[str, dict[str, tuple[int, int, tuple[Range, ...], tuple[Range, ...]]]]


class ArrivalStatus(StrEnum):
    """The values of `x-amz-replication-status`."""

    PENDING = "PENDING"
    COMPLETED = "COMPLETED"
    FAILED = "FAILED"
    REPLICA = "REPLICA"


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

    def status_of(self, seq: int, *, rule_since_ms: int) -> ArrivalStatus:
        """Return the status of a change whose rule has selected it since `rule_since_ms`."""
        if _contains(self.failed, seq):
            return ArrivalStatus.FAILED
        is_sent = seq <= self.through and rule_since_ms <= self.rules_at_ms
        is_there = is_sent and not _contains(self.waiting, seq)
        return ArrivalStatus.COMPLETED if is_there else ArrivalStatus.PENDING


def _contains(ranges: Iterable[Range], seq: int) -> bool:
    return any(low <= seq <= high for low, high in ranges)


def overall_status(statuses: Iterable[ArrivalStatus]) -> ArrivalStatus | None:
    """Return one status for all regions that a version goes to, None when it goes to none.

    As with S3: failed as soon as one of them is, completed only when all of them are.
    """
    present = set(statuses)
    for status in (ArrivalStatus.FAILED, ArrivalStatus.PENDING, ArrivalStatus.COMPLETED):
        if status in present:
            return status
    return None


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
