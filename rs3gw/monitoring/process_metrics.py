"""Adds up the counters that each web process keeps in its own memory.

The process that answers Prometheus wakes all others, and each reports to the supervisor. So
counting a request costs no more than in a single process, and needs no disk.
"""

import contextlib
import logging
import os
import threading
from collections.abc import Iterable, Sequence

from prometheus_client import REGISTRY, Metric
from prometheus_client.samples import Sample

from rs3gw.common import clock, shared_state

logger = logging.getLogger(__name__)
WAIT_SECONDS_MAX = 2.0
POLL_SECONDS = 0.005
# Of these the lowest value counts, not the sum.
NON_ADDITIVE_SUFFIXES = ("_created", "_info", "_start_time_seconds", "_max_fds")


def sum_metrics(families: Iterable[Metric]) -> list[Metric]:
    totals: dict[str, Metric] = {}
    samples: dict[tuple[str, str, frozenset[tuple[str, str]]], Sample] = {}
    for family in families:
        totals.setdefault(family.name, Metric(family.name, family.documentation, family.type))
        for sample in family.samples:
            key = family.name, sample.name, frozenset(sample.labels.items())
            values = [sample.value, samples[key].value] if key in samples else [sample.value]
            value = min(values) if sample.name.endswith(NON_ADDITIVE_SUFFIXES) else sum(values)
            samples[key] = sample._replace(value=value)
    for (name, _, _), sample in samples.items():
        totals[name].samples.append(sample)
    return list(totals.values())


class ProcessReports:
    """The last report of each web process. Dead processes' counters stay, so sums never fall."""

    def __init__(self) -> None:
        self._latest: dict[int, tuple[int, float, Sequence[Metric]]] = {}
        self._of_dead: list[Metric] = []

    def add(self, number: int, pid: int, taken_at: float, families: Sequence[Metric]) -> None:
        former_pid, _, former = self._latest.get(number, (pid, 0.0, ()))
        if former_pid != pid:
            self._of_dead = sum_metrics([*self._of_dead, *(f for f in former if f.type != "gauge")])
        self._latest[number] = pid, taken_at, families

    def have_all_reported(self, since: float) -> bool:
        return all(taken_at >= since for _, taken_at, _ in self._latest.values())

    def families(self) -> list[Metric]:
        return [f for _, _, families in self._latest.values() for f in families] + self._of_dead


_reports = shared_state.in_supervisor(__name__, ProcessReports())
_wakeup_fds: list[int] = []


def create_wakeup_fds(process_count: int) -> None:
    """Create an eventfd per web process; call it before forking."""
    _wakeup_fds.extend(os.eventfd(0) for _ in range(process_count))


def start_reporting(number: int) -> None:
    def report() -> None:
        while os.eventfd_read(_wakeup_fds[number]):
            try:
                _reports.add(number, os.getpid(), clock.monotonic(), list(REGISTRY.collect()))
            except shared_state.SupervisorTimeout, OSError:
                logger.exception("web process %d cannot report its metrics", number)

    with contextlib.suppress(shared_state.SupervisorTimeout):
        _reports.add(number, os.getpid(), clock.monotonic(), ())
    threading.Thread(target=report, name="metrics", daemon=True).start()


def collect() -> Iterable[Metric]:
    """Return the sums; a process that does not report in time counts with its last report."""
    if not _wakeup_fds:
        return REGISTRY.collect()
    asked_at = clock.monotonic()
    for waker in _wakeup_fds:
        os.eventfd_write(waker, 1)
    deadline = asked_at + WAIT_SECONDS_MAX
    while not _reports.have_all_reported(asked_at) and clock.monotonic() < deadline:
        clock.sleep(POLL_SECONDS)
    return sum_metrics(_reports.families())
