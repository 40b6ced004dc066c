"""Reads the bodies of some groups of the census, the least protected and the oldest first."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import NamedTuple

from rs3gw.bodies import copy_counts
from rs3gw.bodies.core.copy_tally import Nodes, Tally
from rs3gw.common import database

PAGE_ROWS = 500
_FOLLOWING = (
    "SELECT since_ms, sha256, size_bytes FROM replication_regionbody "
    "WHERE is_needed AND nodes = %s AND since_ms >= %s AND (since_ms > %s OR sha256 > %s) "
    "AND (was_protected OR since_ms <= %s) ORDER BY since_ms, sha256 LIMIT %s"
)
_ALWAYS_MS = 2**62


class CountedBody(NamedTuple):
    """These compare in the order in which they are read."""

    live_copies: int = 0
    nodes: str = ""
    since_ms: int = 0
    sha256: str = ""
    size_bytes: int = 0


START = CountedBody()


@dataclass(frozen=True, slots=True)
class Selection:
    """Some groups, each as its live copies, its nodes, and the time of its last counted body."""

    groups: tuple[tuple[int, str, int], ...]

    @classmethod
    def of(cls, tally: Tally, groups: Iterable[Nodes]) -> Selection:
        until = {n: copy_counts.under_way_after_ms(tally, n) for n in tally.under_way}
        found = (
            (tally.copies_of(n), " ".join(sorted(n)), until.get(n, _ALWAYS_MS)) for n in groups
        )
        return cls(tuple(sorted(found)))

    def bodies(self, after: CountedBody = START) -> Iterator[CountedBody]:
        first_group = after.live_copies, after.nodes
        for copies, nodes, until_ms in self.groups:
            last = after if (copies, nodes) == first_group else START
            while (copies, nodes) >= first_group:
                asked = nodes, last.since_ms, last.since_ms, last.sha256, until_ms, PAGE_ROWS
                page = [
                    CountedBody(copies, nodes, *row)
                    for row in database.fetch_all(_FOLLOWING, asked)
                ]
                yield from page
                if len(page) < PAGE_ROWS:
                    break
                last = page[-1]
