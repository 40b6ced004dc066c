"""Chooses the one node that creates the first login, or the first access key, of a new region.

An empty node cannot tell a new region from one whose other nodes are down. So nothing is created
until every node that it knows of has answered that it has nothing either.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum


class Credential(StrEnum):
    LOGIN = "login"
    KEY = "key"


class Holding(StrEnum):
    """What a node has of one kind of credential."""

    NONE = "none"
    #: The node has none, and creates the first one if it is chosen.
    AWAITED = "awaited"
    #: The node has one, or knows that the region has had one.
    PRESENT = "present"
    #: The node has created the first one, and has printed it.
    CREATED = "created"


@dataclass(frozen=True, slots=True, kw_only=True)
class Report:
    """What a node tells the others. `address` is the one that it advertises."""

    node_id: str
    address: str
    seeds: list[str]
    login: Holding
    key: Holding

    def holding(self, credential: Credential) -> Holding:
        return self.login if credential is Credential.LOGIN else self.key


class Outcome(StrEnum):
    #: The region has the credential.
    EXISTS = "exists"
    #: A silent node may have it.
    UNKNOWN = "unknown"
    #: The region is new, and `Choice.creator` creates it.
    CHOSEN = "chosen"
    #: The region is new, and no node that could be chosen is set up to create it.
    NOBODY = "nobody"


@dataclass(frozen=True, slots=True)
class Choice:
    """An outcome, with the node that creates or has created the credential, if that is known."""

    outcome: Outcome
    creator: Report | None = None


def choose(credential: Credential, own: Report, answers: Mapping[str, Report | None]) -> Choice:
    """Decide who creates a credential. All nodes that wait for it come to the same choice.

    Args:
        answers: By the address that was asked, with None for a silent one. It has this node's
            seeds, their seeds, and so on.
    """
    reports = [own, *filter(None, answers.values())]
    for holding in (Holding.CREATED, Holding.PRESENT):
        if holder := next((one for one in reports if one.holding(credential) is holding), None):
            return Choice(Outcome.EXISTS, holder if holding is Holding.CREATED else None)
    if None in answers.values():
        return Choice(Outcome.UNKNOWN)
    candidates = [
        one for one in _founders(own, answers) if one.holding(credential) is Holding.AWAITED
    ]
    if not candidates:
        return Choice(Outcome.NOBODY)
    return Choice(Outcome.CHOSEN, min(candidates, key=lambda one: (one.address, one.node_id)))


def _founders(own: Report, answers: Mapping[str, Report | None]) -> list[Report]:
    """Return the nodes that know each other by their seeds.

    A node that is nobody's seed is left out, because the others would choose without it.
    """

    def known_to(start: Report) -> dict[str, Report]:
        known, unread = {start.node_id: start}, [start]
        while unread:
            for seed in filter(None, map(answers.get, unread.pop().seeds)):
                if seed.node_id not in known:
                    known[seed.node_id] = seed
                    unread.append(seed)
        return known

    known = {node_id: known_to(report) for node_id, report in known_to(own).items()}
    return [
        others[node_id]
        for node_id, others in known.items()
        if all(node_id in known[other] for other in others)
    ]
