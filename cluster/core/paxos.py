"""Single-decree Paxos: members agree on one value forever (Lamport, "Paxos Made Simple", 2001).

A proposer asks a majority to promise its ballot. It takes over the value of the highest ballot that
any of them has accepted, and only then asks them to accept. Once a majority has accepted a value,
no other value can be accepted. Two proposers can delay each other, but never both win.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace


@dataclass(frozen=True, slots=True, order=True)
class Ballot:
    """One attempt to decide; no two attempts have the same number and node. Number 0 is none."""

    number: int = 0
    node_id: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Vote:
    """What one member has promised and accepted; it must survive a restart."""

    promised: Ballot = Ballot()
    accepted: Ballot = Ballot()
    value: str = ""

    def promise(self, ballot: Ballot) -> Vote | None:
        """Return the vote after promising to ignore earlier ballots; None if it is too late.

        A ballot is promised only once, so that a forgotten attempt is never resumed.
        """
        return replace(self, promised=ballot) if ballot > self.promised else None

    def accept(self, ballot: Ballot, value: str) -> Vote | None:
        """Return the vote after accepting a value; None if a later ballot was promised."""
        if ballot < self.promised:
            return None
        return Vote(promised=ballot, accepted=ballot, value=value)


def value_to_propose(promises: Iterable[Vote], wanted: str) -> str:
    """Return the value to propose to those that promised: one that may be decided already wins."""
    newest = max(promises, key=lambda vote: vote.accepted, default=Vote())
    return newest.value or wanted
