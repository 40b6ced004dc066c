"""Turns the totals of the census into the bodies that lack copies. In doubt, a copy is missing."""

import math
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import reduce

from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.body_placement import Load, Plan

Nodes = frozenset[str]
Groups = Mapping[Nodes, Load]


@dataclass(frozen=True, slots=True, kw_only=True)
class Tally:
    """The region's bodies as the node `own` has counted them.

    Attributes:
        groups: By their `holdings.Group`; without those `under_way`.
        live: The members whose copies count: they are up, and `groups` has their present table.
        unknown: Members that are up, and may have copies that `groups` lacks. If `own` is one,
            whole bodies may be missing there.
        doubtful: How many copies each member may have lost that `groups` still has.
        under_way: Bodies of the last moments, whose copies or reports have not all arrived.
        has_unread: Whether there are changes of files that the census has not counted yet.
        asked: The nodes of those bodies in `groups` for which the members were asked directly.
    """

    own: str
    wanted_copies: int
    node_copies: int = 0
    groups: Groups
    live: Nodes
    unknown: Nodes = frozenset()
    doubtful: Mapping[str, int] = field(default_factory=dict)
    under_way: Groups = field(default_factory=dict)
    has_unread: bool = False
    asked: Mapping[str, Nodes] = field(default_factory=dict)

    @property
    def short(self) -> Load:
        """At most these bodies have fewer copies than wanted, if `is_counted`."""
        return self.at_most_below(self.wanted_copies)

    @property
    def unreadable(self) -> Load:
        """At most these have none."""
        return self.at_most_below(1)

    @property
    def is_counted(self) -> bool:
        """Whether no unread table can change that. One of a new member, say, only adds copies."""
        return not self.unknown or (self.own not in self.unknown and not self.short.bodies)

    def without(self, nodes: Collection[str]) -> Tally:
        return replace(self, live=self.live.difference(nodes))

    def copies_of(self, group: Nodes) -> int:
        """Return how many live copies the bodies of a group have, or are as good as."""
        return holdings.copies_in(group, self.live, self.wanted_copies, self.node_copies)

    def below(self, copies: int) -> dict[Nodes, Load]:
        """Return the groups that have fewer live copies than this."""
        return {n: load for n, load in self.groups.items() if self.copies_of(n) < copies}

    def perhaps_below(self, copies: int) -> Load:
        """Return how many other bodies have fewer, if the `doubtful` copies are the worst ones."""
        doubtful = {name: count for name, count in self.doubtful.items() if name in self.live}
        found = Load()
        for nodes, load in self.groups.items() if doubtful else ():
            losses_needed = self.copies_of(nodes) - copies + 1
            counts = list(filter(None, (doubtful.get(holdings.node_of(one)) for one in nodes)))
            if 0 < losses_needed <= len(counts):
                found = found.plus(_at_most(sum(counts) // losses_needed, load))
        return _at_most(sum(doubtful.values()), found)

    def at_most_below(self, copies: int) -> Load:
        return total_of(self.below(copies).values()).plus(self.perhaps_below(copies))


def wanted_copies(plan: Plan, replication_factor: int) -> int:
    """Return the copies that each body should have. A node that is down does not lower them."""
    if plan.protection:
        return plan.protection.copies
    takers = sum(member.weight > 0 for member in plan.members)
    return max(1, min(replication_factor or takers, takers + len(plan.given_up)))


def bytes_on(groups: Groups, node_id: str, *, files_max: float = math.inf) -> int:
    """Return the size of a member's files, or of so many of each body's."""
    return sum(
        int(load.size_bytes * min(files_max, counts.get(node_id, 0)) / k)
        for group, load in groups.items()
        for k, counts in holdings.counts_in(group).items()
    )


def in_other_form(groups: Groups, k: int, live: Nodes) -> Load:
    """Return the bodies of which a live member has a file with another k."""
    return total_of(
        load
        for group, load in groups.items()
        if any(live & own.keys() for other, own in holdings.counts_in(group).items() if other != k)
    )


def total_of(loads: Iterable[Load]) -> Load:
    return reduce(Load.plus, loads, Load())


def minus(groups: Groups, others: Groups) -> dict[Nodes, Load]:
    left = dict(groups)
    for nodes, load in others.items():
        left[nodes] = left.get(nodes, Load()).plus(Load(-load.bodies, -load.size_bytes))
    return {nodes: load for nodes, load in left.items() if load.bodies > 0}


def _at_most(bodies: int, load: Load) -> Load:
    return load if load.bodies <= bodies else Load(bodies, load.size_bytes * bodies // load.bodies)
