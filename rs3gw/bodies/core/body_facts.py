"""What a node knows when it decides about a body, and the steps that it can take.

A *body* is the stored bytes of an object. The region keeps it as whole copies, or as the *pieces*
of an erasure code, of which any `k` restore it. `body_steps` uses these facts to choose the next
repair step for a body.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, StrEnum, auto
from functools import cached_property
from typing import NamedTuple

from rs3gw.bodies.core.holdings import Holdings, are_plain
from rs3gw.bodies.core.node_room import Room
from rs3gw.storage.core.pieces import WHOLE, Piece


class Step(StrEnum):
    # The body is exactly on its holders, or its copies do not matter.
    KEEP = "keep"
    # It is not, but this node can do nothing about that for now.
    WATCH = "watch"
    # This copy is spare as soon as the other nodes have fetched theirs.
    WAIT = "wait"
    FETCH = "fetch"
    SEND = "send"
    MOVE = "move"
    DROP = "drop"
    DELETE = "delete"
    # Delete the row of a file on a failed disk.
    FORGET = "forget"
    CHECK = "check"
    STAT = "stat"


class Use(Enum):
    NEEDED = auto()
    # Something refers to it, but wants no copies on the nodes: it is in a storage class, say.
    KEPT = auto()
    UNUSED = auto()


class Place(Enum):
    """Where this node has a body, by its table."""

    NOWHERE = auto()
    DATABASE = auto()
    DISK = auto()
    DRAINING_DISK = auto()
    FAILED_DISK = auto()
    REPLACED_DISK = auto()


COUNTED_PLACES = (Place.DATABASE, Place.DISK, Place.DRAINING_DISK)


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberState:
    """A member that was not given up. `is_known` is False until all of its table has been read."""

    zone: str
    room: Room
    is_up: bool = True
    is_known: bool = True
    is_leaving: bool = False
    is_under_maintenance: bool = False
    working_disks: int = 1


@dataclass(frozen=True, kw_only=True)
class RegionState:
    """The region as the node `own` sees it; a `factor` of 0 wants a copy on every member.

    Attributes:
        copies: With `node_copies` and `k`, as in `PiecePlan`; 0 until a person has set them.
        devices: The room on each file system of this node that takes writes.
    """

    own: str
    members: Mapping[str, MemberState]
    factor: int
    copies: int = 0
    node_copies: int = 0
    k: int = 1
    devices: Mapping[int, Room] = field(default_factory=dict)

    @cached_property
    def up(self) -> frozenset[str]:
        return frozenset(name for name, state in self.members.items() if state.is_up)


class OwnFile(NamedTuple):
    disk: str
    device: int
    place: Place


# This class is not frozen, because that would slow down the census, which makes one for each write.
@dataclass(slots=True, kw_only=True)
class BodyState:
    """What a node knows about a body.

    Attributes:
        held: The files that each node has on working disks, including this node.
        files: This node's files of the body, including files on failed disks.
        order: The members that take bodies: its holders in the map, then their stand-ins.
        slots: The node for each piece; empty if the body is to be kept as copies.
        is_small: Whether it belongs in the database of every node.
        was_protected: Whether it has had all its copies, so that a new one is a rebuild or a move.
        requested: The step that an error or a job has asked for.
        requested_disk: The disk of the file for which that step was requested.
    """

    size_bytes: int
    use: Use
    held: Holdings
    files: Mapping[Piece, OwnFile]
    order: Sequence[str]
    slots: Sequence[str] = ()
    is_small: bool = False
    was_protected: bool = False
    requested: Step | None = None
    requested_disk: str = ""

    @property
    def nodes(self) -> frozenset[str]:
        """The nodes that have a first whole copy on a working disk."""
        return frozenset([node for node, holding in self.held.items() if WHOLE in holding[0]])

    @property
    def place(self) -> Place:
        """Where this node has its first whole copy."""
        return self.files[WHOLE].place if WHOLE in self.files else Place.NOWHERE

    @property
    def has_only_first_copies(self) -> bool:
        """Whether no node has a piece of the body, or more than one whole copy of it."""
        return self.files.keys() <= {WHOLE} and are_plain(self.held)

    @property
    def is_inline(self) -> bool:
        """Whether this node keeps the body in its database and not in a file, or should do so."""
        return (self.is_small or self.place is Place.DATABASE) and self.files.keys() <= {WHOLE}
