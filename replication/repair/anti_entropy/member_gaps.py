"""Checks that every running member has this node's versions, when it answers for its region."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any

from cluster import selectors as cluster
from cluster.core.node import NodeInfo
from cluster.errors import PeerError
from cluster.rpc import call
from replication.log.member_endpoints import DIGEST, MERGE_ENTRIES
from replication.log.receiving import copy_on_join
from replication.repair.anti_entropy import index_queries, index_sums
from replication.repair.anti_entropy.index_comparison import DOTS_PER_BATCH
from replication.repair.anti_entropy.index_queries import RANGES_MAX, IndexQuery
from replication.repair.core.sum_arithmetic import differing_ranges
from rs3gw.common import clock
from rs3gw.storage import rows
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import ObjectVersion

TIMEOUT_SECONDS = 5.0
SEARCH_SECONDS_MAX = 15.0
_ALL_TIMES = 2**62


def fill(bucket: str, entries: Sequence[Entry]) -> list[Entry]:
    """Send the members the versions that they lack; return those that one of them still lacks.

    Counting without sending would take a change that is on its way for a gap.
    """
    versions = [entry for entry in entries if not entry.is_tombstone]
    left = []
    for node in (node for node in cluster.routable() if not node.is_self):
        # A member that does not answer counts as down.
        with suppress(PeerError):
            for start in range(0, len(versions), DOTS_PER_BATCH):
                left += _fill_at(node, bucket, versions[start : start + DOTS_PER_BATCH])
    return left


def fill_all() -> bool:
    """Do so for the whole index, by its sums; return whether no member lacks a version now."""
    deadline = clock.monotonic() + SEARCH_SECONDS_MAX
    try:
        return all(_fill_by_sums(node, deadline) for node in cluster.routable() if not node.is_self)
    except PeerError:
        return False


def _fill_by_sums(node: NodeInfo, deadline: float) -> bool:
    def query(**fields: Any) -> Any:
        fields["through"] = _ALL_TIMES
        return call(node, DIGEST, fields, timeout_seconds=SEARCH_SECONDS_MAX)

    sections = query(wants_sections=True)["sums"]
    if sections is None:
        return False
    for section in differing_ranges(index_sums.section_sums(), sections):
        spans = differing_ranges(index_sums.span_sums([section]), query(sections=[section])["sums"])
        for start in range(0, len(spans), RANGES_MAX):
            some = spans[start : start + RANGES_MAX]
            here = index_queries.run_query(IndexQuery(_ALL_TIMES, spans=some))["items"]
            lacking = set(here) - set(map(tuple, query(spans=some)["items"]))
            if any(_fill_at(node, *batch) for batch in _versions_by_bucket(lacking)):
                return False
            if clock.monotonic() > deadline:
                return False
    return True


def _versions_by_bucket(items: set[Any]) -> Iterator[tuple[str, Sequence[Entry]]]:
    found: dict[tuple[str, int], list[int]] = defaultdict(list)
    for bucket, _, _, actor, seq, state, _ in items:
        if state in ("live", "marker"):
            found[bucket, actor].append(seq)
    for (bucket, actor), seqs in found.items():
        for start in range(0, len(seqs), DOTS_PER_BATCH):
            some = seqs[start : start + DOTS_PER_BATCH]
            versions = ObjectVersion.objects.filter(actor=actor, seq__in=some)
            if ids := list(versions.values_list("pk", flat=True)):
                yield bucket, rows.intact_entries(rows.read_rows(ids))


def _fill_at(node: NodeInfo, bucket: str, entries: Sequence[Entry]) -> list[Entry]:
    question = {"through": _ALL_TIMES, "bucket": bucket, "keys": [one.key for one in entries]}

    def read_dots() -> dict[tuple[int, int], tuple[str, str]]:
        items = call(node, DIGEST, question, timeout_seconds=TIMEOUT_SECONDS)["items"]
        return {(actor, seq): (key, version_id) for key, version_id, actor, seq, *_ in items}

    there = read_dots()
    lacking = {(one.actor, one.seq): one for one in entries if (one.actor, one.seq) not in there}
    if not lacking:
        return []
    batch = copy_on_join.encode_entries_by_dot(list(lacking))
    with suppress(PeerError):
        call(node, MERGE_ENTRIES, batch, timeout_seconds=TIMEOUT_SECONDS)
    there = read_dots()

    def is_there(entry: Entry) -> bool:
        """A later write or delete of the version will do."""
        return any(
            place == (entry.key, entry.version_id) and not entry.context.covers(*dot)
            for dot, place in there.items()
        )

    # What was replaced here meanwhile was not sent.
    here = index_queries.run_query(IndexQuery.from_json(question))["items"]
    kept = {(actor, seq) for _, _, actor, seq, *_ in here} - there.keys()
    return [one for dot, one in lacking.items() if dot in kept and not is_there(one)]
