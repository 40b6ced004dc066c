"""Link statistics for a span of time, and how to combine spans.

A longer span has the worst lag and the largest backlog of its minutes, so zooming out never hides
trouble. Only the rate is a mean.
"""

import math
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

MINUTE_SECONDS = 60
QUARTER_SECONDS = 900
# Histogram buckets are 10 % apart, so percentiles are accurate to 5 %.
_CLASS_FACTOR = 1.1
_MIN_AGE_SECONDS = 0.001


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkStats:
    """The statistics of a link, or of all links, in a span of time.

    Attributes:
        p50_seconds: Median age of delivered changes; None if there were none.
        p95_seconds: Their 95th percentile.
        oldest_seconds: Age of the oldest waiting change; 0 if none waited.
        waiting: Number of changes that waited.
        parked: Number of changes that needed an operator.
    """

    p50_seconds: float | None = None
    p95_seconds: float | None = None
    oldest_seconds: float = 0.0
    waiting: int = 0
    waiting_bytes: int = 0
    rate_bytes_per_second: float = 0.0
    parked: int = 0

    @property
    def lag_seconds(self) -> float | None:
        """Return the lag; None if nothing was delivered and nothing waited.

        Delivered changes say nothing about a link that has stopped, and waiting ones nothing about
        a link that was slow but finished. So the worse of the two counts.
        """
        return _max_or_none([self.p95_seconds, self.oldest_seconds or None])


def _max_or_none(values: Iterable[float | None]) -> float | None:
    return max((value for value in values if value is not None), default=None)


def combine_links(links: Sequence[LinkStats]) -> LinkStats:
    """Combine several links in the same span."""
    return LinkStats(
        p50_seconds=_max_or_none(link.p50_seconds for link in links),
        p95_seconds=_max_or_none(link.p95_seconds for link in links),
        oldest_seconds=max((link.oldest_seconds for link in links), default=0.0),
        waiting=sum(link.waiting for link in links),
        waiting_bytes=sum(link.waiting_bytes for link in links),
        rate_bytes_per_second=sum(link.rate_bytes_per_second for link in links),
        parked=sum(link.parked for link in links),
    )


def combine_spans(spans: Sequence[LinkStats]) -> LinkStats:
    """Combine one or more consecutive spans of one link."""
    if len(spans) == 1:
        return spans[0]
    return LinkStats(
        p50_seconds=_max_or_none(span.p50_seconds for span in spans),
        p95_seconds=_max_or_none(span.p95_seconds for span in spans),
        oldest_seconds=max(span.oldest_seconds for span in spans),
        waiting=max(span.waiting for span in spans),
        waiting_bytes=max(span.waiting_bytes for span in spans),
        rate_bytes_per_second=sum(span.rate_bytes_per_second for span in spans) / len(spans),
        parked=max(span.parked for span in spans),
    )


class AgeHistogram:
    """A histogram of the ages of delivered changes; its size does not grow with their number."""

    def __init__(self) -> None:
        self._counts: Counter[int] = Counter()

    def add(self, age_seconds: float) -> None:
        age_seconds = max(_MIN_AGE_SECONDS, age_seconds)
        self._counts[math.ceil(math.log(age_seconds / _MIN_AGE_SECONDS, _CLASS_FACTOR))] += 1

    def add_all(self, others: AgeHistogram) -> None:
        self._counts += others._counts

    def percentile(self, share: float) -> float | None:
        """Return the age at a quantile (> 0, <= 1), or None if the histogram is empty."""
        wanted = math.ceil(share * self._counts.total())
        for number in sorted(self._counts):
            wanted -= self._counts[number]
            if wanted <= 0:
                # The middle of its histogram bucket.
                return float(_MIN_AGE_SECONDS * _CLASS_FACTOR ** max(0.0, number - 0.5))
        return None
