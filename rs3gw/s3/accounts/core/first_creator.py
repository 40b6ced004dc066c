"""Chooses the node that creates the first admin login, or the first access key, of a new region.

When several empty nodes start together as a region (a cluster), exactly one of them should generate
and print each of these credentials. A region has no leader. So each node asks the others for a
`Report` (in the module `first_credentials`), and calls `choose`, which gives all of them the same
result. A node finds the others through its *seeds*, the addresses of other nodes in its settings.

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
    """Whether a node holds one kind of credential, and whether it offers to create the first."""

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
        login: Whether the node has a login for the web admin.
        key: Whether the node has an S3 access key.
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

    The candidates are the eligible nodes (see `_eligible_nodes`) that offer to create the
    credential (`Holding.AWAITED`). The candidate whose address sorts first is chosen, so that all
    nodes come to the same choice.

    Args:
        own: This node's report.
        answers: The report from each address that was asked, or None if it did not answer. The
            addresses are this node's seeds, their seeds, and so on.
    """
    reports = [own, *(report for report in answers.values() if report is not None)]
    # Look for the creator first, so that the result can name the node that has printed the secret.
    for report in reports:
        if report.holding(credential) is Holding.CREATED:
            return Choice(Outcome.EXISTS, creator=report)
    if any(report.holding(credential) is Holding.PRESENT for report in reports):
        return Choice(Outcome.EXISTS)
    if None in answers.values():
        return Choice(Outcome.UNKNOWN)
    candidates = [
        report
        for report in _eligible_nodes(own, answers)
        if report.holding(credential) is Holding.AWAITED
    ]
    if not candidates:
        return Choice(Outcome.NOBODY)
    return Choice(
        Outcome.CHOSEN, min(candidates, key=lambda report: (report.address, report.node_id))
    )


def _eligible_nodes(own: Report, answers: Mapping[str, Report | None]) -> list[Report]:
    """Return the nodes that may be chosen to create the cluster's first admin login or S3 key.

    A node is eligible if all the nodes that it knows also know it.

    A node knows the nodes that it reaches by following seeds, directly or through other nodes. For
    example, let A and B be each other's seeds, and let C have the seed A. Then C knows A and B, but
    they do not know C, and would choose without C. So only A and B are eligible, also when C asks.
    """

    def known_to(start: Report) -> dict[str, Report]:
        """Return `start` and all nodes that can be reached from it through seeds, by node ID."""
        known, to_visit = {start.node_id: start}, [start]
        while to_visit:
            for address in to_visit.pop().seeds:
                seed = answers.get(address)
                if seed is not None and seed.node_id not in known:
                    known[seed.node_id] = seed
                    to_visit.append(seed)
        return known

    reports_by_id = known_to(own)
    # For each node that this node knows, the IDs of the nodes that it knows, including its own.
    known_ids = {node_id: set(known_to(report)) for node_id, report in reports_by_id.items()}
    return [
        report
        for node_id, report in reports_by_id.items()
        if all(node_id in known_ids[other_id] for other_id in known_ids[node_id])
    ]
