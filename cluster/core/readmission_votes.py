"""Decides whether the members of a region confirm a node that was restored or copied.

They do if one of them is confirmed itself, knows the node as a member, and the original is gone.
So a single confirmation by a person reaches all nodes of a region that was restored as a whole.
"""

from collections.abc import Sequence
from enum import StrEnum

from cluster.core.membership import MemberRecord, Status


class Verdict(StrEnum):
    ACCEPTED = "accepted"
    # The members had recent contact with the original; it may only be out of this node's reach.
    WAITING = "waiting"
    ORIGINAL_RUNS = "original runs"
    NO_ANSWER = "no answer"
    NOT_A_MEMBER = "not a member"


class Occupant(StrEnum):
    """The node that responds at an address of the original."""

    NONE = "none"
    THIS_NODE = "this node"
    ORIGINAL = "original"


def readmission_verdict(
    records: Sequence[MemberRecord | None], occupants: dict[str, Occupant]
) -> Verdict:
    """Return the verdict.

    Args:
        records: What each confirmed member that responded has under this node's name.
        occupants: The node at each address that the original had.
    """
    if Occupant.ORIGINAL in occupants.values():
        return Verdict.ORIGINAL_RUNS
    if not records:
        return Verdict.NO_ANSWER
    known = [record for record in records if record is not None]
    if not known or max(known, key=MemberRecord.order_key).status == Status.LEFT:
        return Verdict.NOT_A_MEMBER
    is_gone = all(
        record.status in {Status.FAILED, Status.LEFT}
        or occupants.get(record.facts.address) == Occupant.THIS_NODE
        for record in known
    )
    return Verdict.ACCEPTED if is_gone else Verdict.WAITING
