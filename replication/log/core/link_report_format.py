"""Defines the report in which a node describes its replication links, and its JSON encoding.

A link is the replication from one node to another node of its region (a member) or to another
region. Each node reports the state and the backlog of its links to the members, together with its
use of shared bandwidth limits. A paired region gets only sums over all nodes
(`aggregate_region_links`). Reports are sent often, so each link and each limit is encoded as a list
of its fields in the order of their declaration. The parsers treat their input as untrusted.
"""

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from itertools import chain

# Bounds on a received report, so that a faulty sender cannot use up memory: the number of links and
# of limits, and the characters of a destination's name and of an error message.
LINKS_MAX = 500
LIMITS_MAX = 500
NAME_CHARS_MAX = 63
PROBLEM_CHARS_MAX = 200


class LinkStatus(StrEnum):
    """The state of a link, from best to worst: working, paused, held back, or failing."""

    GOES = "goes"
    PAUSED = "paused"
    HELD = "held"
    FAILS = "fails"


@dataclass(frozen=True, slots=True, kw_only=True)
class ReportedLink:
    """The state and the backlog of one link, as the sending node reports them.

    Attributes:
        kind: `member` or `region`, the kind of the destination.
        way: The state of the link.
        waiting: The number of changes that have not arrived yet.
        lag_seconds: The age of the oldest waiting change.
        parked: The number of changes that were refused and need an operator.
        problem: The last error message, or "".
    """

    kind: str
    destination: str
    way: LinkStatus = LinkStatus.GOES
    waiting: int = 0
    waiting_bytes: int = 0
    lag_seconds: float = 0.0
    rate_bytes_per_second: float = 0.0
    parked: int = 0
    problem: str = ""

    def to_json(self) -> list[object]:
        return [getattr(self, name) for name in self.__dataclass_fields__]


@dataclass(frozen=True, slots=True, kw_only=True)
class ReportedLimit:
    """A node's use of one bandwidth limit. Only the nodes of its own region get this.

    Attributes:
        rate_bytes_per_second: The rate at which the node sends under the limit.
        peak_bytes_per_second: The region's highest rate that the node knows of.
        used: The fraction of the limit that the node has used lately.
        need: The fraction of the limit that the node asks for.
        loans: The fractions of the limit that the node lends, by the ID of the borrowing node.
    """

    rate_bytes_per_second: float = 0.0
    peak_bytes_per_second: float = 0.0
    used: float = 0.0
    need: float = 0.0
    loans: Mapping[str, float] = field(default_factory=dict)

    def to_json(self) -> list[object]:
        return [getattr(self, name) for name in self.__dataclass_fields__]


@dataclass(frozen=True, slots=True)
class NodeLinks:
    """The whole report of a node to the other members.

    Attributes:
        limits: The bandwidth limits that the node uses or lends now, by `scope/name`.
        renewed_ms: When the limits were measured, in Unix milliseconds. Loans expire, and this
            time makes the report change, so that gossip repeats it even if the loans are the same.
    """

    links: Sequence[ReportedLink] = ()
    limits: Mapping[str, ReportedLimit] = field(default_factory=dict)
    renewed_ms: int = 0

    def to_json(self) -> list[object]:
        """Encode the report as a JSON list: the links, and then the limits in use, if any."""
        items: list[object] = [link.to_json() for link in self.links]
        if self.limits:
            limits = {name: limit.to_json() for name, limit in self.limits.items()}
            items.append({"limits": limits, "renewed_ms": self.renewed_ms})
        return items


def node_links_from_json(value: object) -> NodeLinks:
    """Parse the JSON in which a member reports its links and its use of bandwidth limits.

    Raises `ValueError` if the JSON has another form.
    """
    if isinstance(value, list) and value and isinstance(value[-1], dict):
        *links, last = value
        renewed_ms = int(_parse_number(last.get("renewed_ms")))
        return NodeLinks(links_from_json(links), _limits_from_json(last.get("limits")), renewed_ms)
    return NodeLinks(links_from_json(value))


def _limits_from_json(value: object) -> dict[str, ReportedLimit]:
    """Parse the reported limits by name. Raises `ValueError` for malformed input."""
    if not isinstance(value, dict) or len(value) > LIMITS_MAX:
        raise ValueError("expected limits by name")
    return {name: _reported_limit(fields) for name, fields in value.items()}


def _reported_limit(fields: object) -> ReportedLimit:
    """Parse the list of fields of one limit. Raises `ValueError` for malformed input."""
    # A later release may add fields.
    if not isinstance(fields, list) or len(fields) < 5 or not isinstance(fields[4], dict):
        raise ValueError("a limit is malformed")
    rate, peak, used, need = map(_parse_number, fields[:4])
    return ReportedLimit(
        rate_bytes_per_second=rate,
        peak_bytes_per_second=peak,
        used=used,
        need=need,
        loans={node_id: _parse_number(loan) for node_id, loan in fields[4].items()},
    )


def links_from_json(value: object) -> list[ReportedLink]:
    """Parse a list of reported links.

    Raises:
        ValueError: The list is malformed or too long.
    """
    if not isinstance(value, list) or len(value) > LINKS_MAX:
        raise ValueError("expected a list of links")
    return [_reported_link(fields) for fields in value]


def _reported_link(fields: object) -> ReportedLink:
    """Parse the list of fields of one link. Raises `ValueError` for malformed input."""
    if not isinstance(fields, list) or len(fields) != len(ReportedLink.__dataclass_fields__):
        raise ValueError("a link is malformed")
    kind, destination, way, *numbers, problem = fields
    has_name = isinstance(destination, str) and 0 < len(destination) <= NAME_CHARS_MAX
    if kind not in ("member", "region") or not has_name or not isinstance(problem, str):
        raise ValueError("a link is malformed")
    waiting, waiting_bytes, lag, rate, parked = map(_parse_number, numbers)
    return ReportedLink(
        kind=kind,
        destination=destination,
        way=LinkStatus(way),
        waiting=int(waiting),
        waiting_bytes=int(waiting_bytes),
        lag_seconds=lag,
        rate_bytes_per_second=rate,
        parked=int(parked),
        problem=problem[:PROBLEM_CHARS_MAX],
    )


def _parse_number(value: object) -> float:
    """Return a JSON value if it is a finite, non-negative number; else raise `ValueError`."""
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise ValueError("expected a number")
    if not math.isfinite(value) or not 0 <= value < 2**63:
        raise ValueError("a number is out of range")
    return value


def aggregate_region_links(
    nodes: Iterable[Sequence[ReportedLink]], may_know: frozenset[str]
) -> list[ReportedLink]:
    """Combine the reports of a region's nodes into one link for each destination region.

    Counts and rates are summed, and the worst state and lag are taken. Error messages are left out,
    because the result goes to another region.

    Args:
        nodes: The links that each node has reported.
        may_know: The destination regions that the asking region may know about.
    """
    by_region: dict[str, list[ReportedLink]] = {}
    for link in chain.from_iterable(nodes):
        if link.kind == "region" and link.destination in may_know:
            by_region.setdefault(link.destination, []).append(link)
    return [
        ReportedLink(
            kind="region",
            destination=name,
            way=max((link.way for link in links), key=list(LinkStatus).index),
            waiting=sum(link.waiting for link in links),
            waiting_bytes=sum(link.waiting_bytes for link in links),
            lag_seconds=max(0.0, *(link.lag_seconds for link in links)),
            rate_bytes_per_second=sum((link.rate_bytes_per_second for link in links), 0.0),
            parked=sum(link.parked for link in links),
        )
        for name, links in sorted(by_region.items())
    ]
