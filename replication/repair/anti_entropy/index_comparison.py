"""Compares this node's index with another node's, and gives each the entries that it lacks.

The search narrows from sections to spans to keys. Changes may be in transit, so young entries are
ignored and each difference is checked twice. Repairs resolve conflicts as events do.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from django.conf import settings

from cluster.core.node import NodeInfo
from cluster.rpc import Endpoint, call
from replication.core import index_digest
from replication.core.index_digest import Cause, Difference, Item
from replication.log.core.batch_encoding import decode_batch
from replication.log.errors import ControlError
from replication.log.member_endpoints import (
    DIGEST,
    ENTRIES_BY_DOT,
    MERGE_ENTRIES,
    MERGE_REGISTERS,
    READ_REGISTERS,
    Dots,
    RegisterQuery,
)
from replication.log.receiving import copy_on_join, future_changes
from replication.log.sending.event_transport import read_frontiers
from replication.log.status.selectors import frontiers
from replication.models import Comparison
from replication.repair import index_repair
from replication.repair.anti_entropy import index_queries, key_comparison
from replication.repair.anti_entropy.index_queries import CONTROL, KEYS_MAX, RANGES_MAX, IndexQuery
from replication.repair.core.sum_arithmetic import SPAN_ENTRIES, Range, differing_ranges
from rs3gw.common import clock, hlc

TIMEOUT_SECONDS = 120.0
DOTS_PER_BATCH = 200
SUSPECTS_PER_BATCH = 10_000
RECHECK_DELAY_SECONDS = 1.0
SUMS_WAIT_SECONDS_MAX = 1800.0


def compare_with(
    node: NodeInfo, job: Comparison, repairs_max: int, progress: Callable[[], None]
) -> None:
    """Compare this node's index with another node's, and write the findings into the job.

    `progress` is called before each step and may raise to end early. Registers are compared only
    together with all buckets.

    Raises:
        PeerError: The node stopped responding; what was repaired stays repaired.
        ControlError: One of the nodes is still computing its sums.
    """
    _Comparer(node, job, repairs_max, progress).run()


class _Comparer:
    def __init__(
        self,
        node: NodeInfo,
        job: Comparison,
        repairs_max: int,
        progress: Callable[[], None],
    ) -> None:
        self._node, self._job = node, job
        self._repairs_max, self._progress = repairs_max, progress
        self._through = hlc.pack(clock.now_ms() - int(settings.RS3GW_COMPARE_MARGIN_SECONDS * 1000))
        self._done_spans: set[Range] = set()

    def run(self) -> None:
        job = self._job
        if not job.bucket:
            job.is_control_equal = self._compare_control()
        job.done, job.total = 0, len(index_queries.compared_buckets(job.bucket))
        self._compare_sections(self._differing_sections())
        job.done = job.total

    def _call[T, Answer](self, endpoint: Endpoint[T, Answer], request: T) -> Answer:
        return call(self._node, endpoint, request, timeout_seconds=TIMEOUT_SECONDS)

    def _query_both_nodes(self, **fields: Any) -> tuple[Any, Any]:
        """Return the local and the remote result of a query."""
        self._progress()
        fields["through"] = self._through
        there = self._call(DIGEST, fields)
        return index_queries.run_query(IndexQuery(**fields)), there

    def _compare_control(self) -> bool:
        """Return whether registers and buckets are the same, after a repair if one is allowed."""
        is_equal = self._is_control_equal()
        if not is_equal:
            clock.sleep(RECHECK_DELAY_SECONDS)
            is_equal = self._is_control_equal()
        if not is_equal and self._repairs_max:
            snapshot = self._call(READ_REGISTERS, RegisterQuery())
            copy_on_join.merge_control_snapshot(future_changes.acceptable_settings(snapshot))
            self._call(MERGE_REGISTERS, copy_on_join.control_snapshot())
            is_equal = self._is_control_equal()
        repairs = bool(self._repairs_max)
        return key_comparison.are_secrets_equal(self._node, repairs=repairs) and is_equal

    def _is_control_equal(self) -> bool:
        here, there = self._query_both_nodes(bucket=CONTROL, wants_revisions=True)
        return bool(here == there)

    def _differing_sections(self) -> list[Range]:
        """Wait until both nodes have sums, and compare them."""
        ends_at = clock.monotonic() + SUMS_WAIT_SECONDS_MAX
        while True:
            here, there = self._query_both_nodes(wants_sections=True)
            self._job.last_error = ""
            if here["sums"] is not None and there["sums"] is not None:
                return differing_ranges(here["sums"], there["sums"])
            node = "This node" if here["sums"] is None else self._job.peer
            self._job.last_error = f"{node} is still computing the sums of its index."
            if clock.monotonic() >= ends_at:
                raise ControlError(f"{self._job.last_error} Compare again later.")
            clock.sleep(RECHECK_DELAY_SECONDS)

    def _compare_sections(self, sections: Sequence[Range]) -> None:
        for number, chunk in enumerate(_chunks(sections, RANGES_MAX)):
            self._job.done = self._job.total * number * RANGES_MAX // len(sections)
            spans = self._differing_spans(chunk)
            if len(spans) > RANGES_MAX:
                # Under load most of them differ only by changes that are in transit.
                clock.sleep(RECHECK_DELAY_SECONDS)
                spans &= self._differing_spans(chunk)
            self._compare_spans(sorted(spans))

    def _differing_spans(self, sections: Sequence[Range]) -> set[Range]:
        here, there = self._query_both_nodes(sections=sections)
        return set(differing_ranges(here["sums"], there["sums"]))

    def _compare_spans(self, spans: Sequence[Range]) -> None:
        suspects: dict[str, set[str]] = defaultdict(set)
        read: list[Range] = []
        for chunk in _chunks(spans, RANGES_MAX):
            here, there = self._query_both_nodes(bucket=self._job.bucket, spans=chunk)
            for bucket, key, *_ in set(here["items"]) ^ set(map(tuple, there["items"])):
                suspects[bucket].add(key)
            read += chunk
            if chunk[-1] == spans[-1] or sum(map(len, suspects.values())) >= SUSPECTS_PER_BATCH:
                self._confirm_and_repair(
                    [
                        {"bucket": bucket, "keys": keys}
                        for bucket in sorted(suspects)
                        for keys in _chunks(sorted(suspects[bucket]), KEYS_MAX)
                    ]
                )
                self._done_spans.update(read)
                suspects.clear()
                read.clear()

    def _confirm_and_repair(self, questions: Iterable[Mapping[str, Any]]) -> None:
        """Query entries twice; count and repair the keys that differ the same way both times."""
        job = self._job
        suspects = [(asked, found) for asked in questions if (found := self._differences(asked))]
        if suspects:
            clock.sleep(RECHECK_DELAY_SECONDS)
        for question, first in suspects:
            lasting = sorted(first & self._differences(question), key=lambda one: one.key)
            for difference in lasting:
                job.note_difference(difference.cause, question["bucket"], difference.key)
            chosen = lasting[: max(0, self._repairs_max - job.keys_repaired)]
            for chunk in _chunks(chosen, DOTS_PER_BATCH):
                self._repair(chunk)
            job.keys_in_flight += len(first) - len(lasting)
            job.keys_differing += len(lasting)
            job.keys_repaired += len(chosen)
            job.keys_left += len(lasting) - len(chosen)

    def _differences(self, question: Mapping[str, Any]) -> set[Difference]:
        """Return differing keys, except forgotten deletes and keys that an earlier span showed."""
        applied_there, applied_here = read_frontiers(self._node), frontiers()
        here, there = (
            [Item(*row) for row in one["items"]] for one in self._query_both_nodes(**question)
        )
        unequal = index_digest.compare(
            here, there, applied_here=applied_here, applied_there=applied_there
        )
        return {
            one
            for one in unequal
            if one.cause != Cause.COLLECTED
            and self._done_spans.isdisjoint(
                (item.actor, item.seq // SPAN_ENTRIES) for item in one.only_here + one.only_there
            )
        }

    def _repair(self, differences: Sequence[Difference]) -> None:
        wanted = sorted({(item.actor, item.seq) for one in differences for item in one.only_there})
        # This node may have the entry in a damaged row, under another key.
        index_repair.repair_dots(wanted)
        for dots in _chunks(wanted, DOTS_PER_BATCH):
            endpoint = ENTRIES_BY_DOT.parsed_by(decode_batch)
            batch = self._call(endpoint, Dots(dots=list(dots)))
            index_repair.merge_with_repair(future_changes.acceptable_entries(batch))
        lacking = sorted({(item.actor, item.seq) for one in differences for item in one.only_here})
        for dots in _chunks(lacking, DOTS_PER_BATCH):
            self._call(MERGE_ENTRIES, copy_on_join.encode_entries_by_dot(dots))


def _chunks[T](values: Sequence[T], size: int) -> Iterator[Sequence[T]]:
    return (values[start : start + size] for start in range(0, len(values), size))
