"""Describes the files that one body has now, according to the nodes' tables of files.

A body is the stored bytes of an object. Its files are whole copies (`k` = 1), or pieces of an
erasure code of which any `k` restore the body. The members are the nodes of this region.
`body_steps` compares these present files with the wanted files to choose the next repair step.

A `Piece` identifies one file, which may also be a whole copy. `Holdings` maps each node to its
holding, which has a tuple of pieces for each of its disks. In a `RegionState`, `up` names the
members that answer. A `Place` says where this node has a file, and the `COUNTED_PLACES` are those
in which the file still counts: the database, a working disk, or a disk that is being emptied.
"""

from collections.abc import Collection

from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.body_facts import COUNTED_PLACES, BodyState, Place, RegionState
from rs3gw.bodies.core.holdings import Holdings


def strength(held: Holdings, live: Collection[str], region: RegionState) -> int:
    """Return how many whole copies the files on the `live` nodes are worth; 0 if unreadable.

    That is the number of disks that must fail before the body is lost. For example, six pieces of
    which four are needed are worth three copies.

    The region wants `region.copies` copies, spread over `region.node_copies` nodes. If the files
    are on too few nodes, the result stays below `region.copies`, however many disks have them.
    """
    # Only different pieces on different disks count.
    counted_files = holdings.group_of(held)
    return holdings.copies_in(counted_files, live, region.copies, region.node_copies)


class PresentFiles:
    """The files that exist of one body, on this node and on the other members.

    Attributes:
        held: The files on the working disks of each member.
        here: This node's files in the `COUNTED_PLACES`, by piece.
        failed: The pieces that this node had on failed or replaced disks.
        codes: The `k` of each code of which a file exists; 1 stands for whole copies.
        live_copies: How many whole copies the files on the members that are up are worth.
    """

    __slots__ = ("_body", "_region", "codes", "failed", "held", "here", "live_copies")

    def __init__(self, body: BodyState, region: RegionState) -> None:
        self._body, self._region = body, region
        self.held = {node: holding for node, holding in body.held.items() if node in region.members}
        self.here = {
            piece: file for piece, file in body.files.items() if file.place in COUNTED_PLACES
        }
        self.failed = sorted(body.files.keys() - self.here.keys())
        self.codes = {
            piece.k
            for holding in self.held.values()
            for pieces_on_disk in holding
            for piece in pieces_on_disk
        }
        self.live_copies = strength(self.held, region.up, region)

    @property
    def has_whole_copy(self) -> bool:
        """Whether any member has a whole copy of the body."""
        return 1 in self.codes

    @property
    def is_lost(self) -> bool:
        """Whether too few files are left to restore the body.

        The files of members that are down count here, because those members may return.
        """
        if self.live_copies:
            return False
        return strength(self.held, self._region.members, self._region) == 0

    def has_file_in(self, place: Place) -> bool:
        """Return whether this node has a file in this kind of place, such as a failed disk."""
        return any(file.place is place for file in self._body.files.values())

    def nodes_with_other_form(self, k: int) -> list[str]:
        """Return the members that have a file of the body whose code differs from `k`."""
        return [
            node
            for node, holding in self.held.items()
            if any(piece.k != k for piece in holdings.pieces_in(holding))
        ]
