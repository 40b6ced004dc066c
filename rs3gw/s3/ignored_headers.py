"""Count the `x-amz-*` headers that a node ignores, and log each name once."""

import logging
import re
from collections.abc import Iterable
from contextlib import suppress
from functools import lru_cache

from rs3gw.common import shared_state
from rs3gw.s3 import request_counters

logger = logging.getLogger(__name__)
# Clients choose the names, so the number of labels and log lines is capped.
NAMES_MAX = 100
OTHER = "other"
_PLAIN_NAME = re.compile(r"[a-z0-9_.-]{1,80}")


class Labels:
    """The labels that the metric has on this node."""

    def __init__(self) -> None:
        self._used: set[str] = set()

    def assign(self, name: str) -> tuple[str, bool]:
        """Return the label of a header, and whether it is used for the first time."""
        label = name if name in self._used or len(self._used) < NAMES_MAX else OTHER
        is_new = label not in self._used
        self._used.add(label)
        return label, is_new


_labels = shared_state.in_supervisor(__name__, Labels())


def count_ignored(names: Iterable[str]) -> None:
    for name in names:
        # A request must not fail for the sake of a metric.
        with suppress(shared_state.SupervisorTimeout):
            label = _metric_label(name if _PLAIN_NAME.fullmatch(name) else OTHER)
            request_counters.IGNORED_HEADERS.labels(label).inc()


@lru_cache(maxsize=4 * NAMES_MAX)
def _metric_label(name: str) -> str:
    """Return the label of a header; log the header if its label is new."""
    label, is_new = _labels.assign(name)
    if is_new:
        logger.warning("ignoring an unknown header: %s", label)
    return label
