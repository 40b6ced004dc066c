"""Finds gaps and harmful loops in the rules of several regions.

Paired regions exchange the rules of their common buckets. A rule sends only its own region's writes
unless it forwards. So rings end by themselves, and a chain needs a forwarding rule in its middle.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True, order=True)
class Place:
    """A bucket of a region."""

    region: str
    bucket: str

    def __str__(self) -> str:
        return f"{self.bucket} in {self.region}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Edge:
    """A rule as other regions see it; one that `forwards` also sends other regions' writes."""

    source: Place
    target: Place
    forwards: bool = False
    changes_bodies: bool = False

    def to_json(self) -> dict[str, Any]:
        return {
            "from": [self.source.region, self.source.bucket],
            "to": [self.target.region, self.target.bucket],
            "forwards": self.forwards,
            "changes_bodies": self.changes_bodies,
        }

    @classmethod
    def from_json(cls, value: Mapping[str, Any]) -> Edge:
        """Parse an edge; raises `ValueError`, `KeyError` or `TypeError` for a malformed one."""
        (from_region, from_bucket), (to_region, to_bucket) = value["from"], value["to"]
        return cls(
            source=Place(str(from_region), str(from_bucket)),
            target=Place(str(to_region), str(to_bucket)),
            forwards=bool(value["forwards"]),
            changes_bodies=bool(value["changes_bodies"]),
        )


def edges_visible_to(region: str, edges: Iterable[Edge]) -> list[Edge]:
    """Return the edges that a region may see: those of buckets copied to or from it."""
    edges = list(edges)
    ends = {(edge.source, edge.target) for edge in edges}
    common = {place for end in ends for place in end if region in (end[0].region, end[1].region)}
    return [edge for edge in edges if edge.source in common or edge.target in common]


def warnings(edges: Iterable[Edge]) -> list[str]:
    """Return warnings about the combination of these rules, as sentences."""
    ordered = sorted(set(edges), key=lambda edge: (edge.source, edge.target))
    return [
        *_transforming_loop_warnings(ordered),
        *_one_way_warnings(ordered),
        *_broken_chain_warnings(ordered),
    ]


def transforming_loop_problem(edge: Edge, others: Iterable[Edge]) -> str:
    """Return why a rule must not change bodies, "" when it may or does not.

    With a rule in the opposite direction, the transformed copy would replace its original.
    """
    back = [other for other in others if (other.source, other.target) == (edge.target, edge.source)]
    if not back or not (edge.changes_bodies or any(other.changes_bodies for other in back)):
        return ""
    return (
        f"{edge.source} and {edge.target} are copied in both directions: no rule between them may "
        "change the bytes of objects"
    )


def _edges_by_source(edges: list[Edge]) -> dict[Place, list[Edge]]:
    leaving: dict[Place, list[Edge]] = {}
    for edge in edges:
        leaving.setdefault(edge.source, []).append(edge)
    return leaving


def _transforming_loop_warnings(edges: list[Edge]) -> list[str]:
    leaving = _edges_by_source(edges)
    problems = {
        transforming_loop_problem(edge, leaving.get(edge.target, ()))
        for edge in edges
        if edge.changes_bodies
    }
    return sorted(f"{problem}." for problem in problems if problem)


def _one_way_warnings(edges: list[Edge]) -> list[str]:
    """Return the pairs where a third region writes to both and only one direction is copied."""
    pairs = {(edge.source, edge.target) for edge in edges}
    sources = {edge.source for edge in edges}
    return [
        f"{source} is copied to {target}, but writes to the destination are not copied back."
        for source, target in sorted(pairs)
        if (target, source) not in pairs and target in sources
    ]


def _broken_chain_warnings(edges: list[Edge]) -> list[str]:
    """Return the ends of chains whose middle does not forward."""
    direct = {(edge.source, edge.target) for edge in edges}
    problems = set()
    leaving = _edges_by_source(edges)
    for first, second in ((one, two) for one in edges for two in leaving.get(one.target, ())):
        is_chain = first.source != second.target
        if is_chain and not second.forwards and (first.source, second.target) not in direct:
            problems.add(
                f"Data written to {first.source} does not reach {second.target}: turn on "
                f"forwarding in the rule from {second.source}, or add a rule from {first.source}."
            )
    return sorted(problems)
