"""Chooses the node that creates the first admin login, or the first access key, of a new region.

When several empty nodes start together, exactly one of them should generate and print each of these
credentials. There is no leader, so every node collects the same reports (`first_credentials`) and
applies the same rule. The nodes find each other through their seeds, the addresses of other nodes
in their settings.

An empty node cannot tell a new region from a region whose other nodes are down. So nothing is
created until every node that it knows of has answered that it has no such credential either.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum


class Credential(StrEnum):
    """The two credentials that a new region needs: a login for the admin, and an S3 access key."""

    LOGIN = "login"
    KEY = "key"


class Holding(StrEnum):
    """The state of one kind of credential on one node."""

    # The node has no such credential, and is not set up to create the first one.
    NONE = "none"
    #: The node has no such credential, and will create the first one if it is chosen.
    AWAITED = "awaited"
    #: The node has such a credential, or knows that the region has had one.
    PRESENT = "present"
    #: The node has created the region's first credential, and has printed it.
    CREATED = "created"


@dataclass(frozen=True, slots=True, kw_only=True)
class Report:
    """A node's answer to the question whether it has the first credentials.

    Attributes:
        address: The address that the node advertises to other nodes.
        seeds: The addresses of the other nodes in its settings.
    """

    node_id: str
    address: str
    seeds: list[str]
    login: Holding
    key: Holding

    def holding(self, credential: Credential) -> Holding:
        """Return the node's state for one kind of credential."""
        return self.login if credential is Credential.LOGIN else self.key


class Outcome(StrEnum):
    """The possible results of `choose`."""

    #: The region has the credential already.
    EXISTS = "exists"
    #: A node has not answered, and that node may have the credential.
    UNKNOWN = "unknown"
    #: The region is new, and the node `Choice.creator` creates the credential.
    CHOSEN = "chosen"
    #: The region is new, but none of the eligible nodes is set up to create the credential.
    NOBODY = "nobody"


@dataclass(frozen=True, slots=True)
class Choice:
    """An outcome, with the node that creates or has created the credential, if that is known."""

    outcome: Outcome
    creator: Report | None = None


def choose(credential: Credential, own: Report, answers: Mapping[str, Report | None]) -> Choice:
    """Decide whether a credential must be created, and by which node.

    Among the eligible nodes that await the credential, the one with the lowest address is chosen.
    So all waiting nodes come to the same choice.

    Args:
        own: This node's report.
        answers: The report from each address that was asked, or None if it did not answer. The
            addresses are this node's seeds, their seeds, and so on.
    """
    reports = [own, *(report for report in answers.values() if report is not None)]
    # Look for the creator first, so that the result can name the node that has printed the secret.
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
    """Return the nodes that are eligible to be chosen, because they all know each other.

    A node knows the nodes that it reaches by following seeds, directly or through other nodes. A
    node is eligible if every node that it knows also knows it. A node that is nobody's seed is thus
    left out, because the others would choose without it.
    """

    def known_to(start: Report) -> dict[str, Report]:
        """Return `start` and all nodes that can be reached from it through seeds, by node ID."""
        known, unread = {start.node_id: start}, [start]
        while unread:
            for address in unread.pop().seeds:
                seed = answers.get(address)
                if seed is not None and seed.node_id not in known:
                    known[seed.node_id] = seed
                    unread.append(seed)
        return known

    # For each node that this node knows, the nodes that it knows in turn, including itself.
    known = {node_id: known_to(report) for node_id, report in known_to(own).items()}
    return [
        others[node_id]
        for node_id, others in known.items()
        if all(node_id in known[other] for other in others)
    ]
