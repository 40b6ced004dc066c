"""Sums up which files of one body exist in the cluster, and how many failures they survive.

A *body* is the stored bytes of an object. Its files are whole copies, or pieces of an erasure code
of which any `k` restore the body. A `Piece` identifies a file of either kind; a whole copy has
`k` = 1. The cluster is called the *region*, and its nodes are its *members*.

`body_steps` compares these present files with the wanted files to choose the next repair step. This
module only computes on what the nodes have recorded, and reads no disk.
"""

from collections.abc import Collection

from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.body_facts import COUNTED_PLACES, BodyState, Place, RegionState
from rs3gw.bodies.core.holdings import Holdings


def strength(held: Holdings, live: Collection[str], region: RegionState) -> int:
    """Return how many whole copies a body's files are worth; 0 if they cannot restore the body.

    The result is the number of disks that must fail before the body is lost. For example, six
    pieces of which four are needed are worth three copies.

    The region wants files that are worth `region.copies` copies, and that are lost only if
    `region.node_copies` nodes fail. If fewer failed nodes would lose the body, the result stays
    below `region.copies`, however many disks have files.

    Args:
        held: For each node, the body's files on each of its disks.
        live: The nodes whose files count.
    """
    # `group_of` keeps only the files that add safety: different pieces on different disks.
    counted_files = holdings.group_of(held)
    return holdings.copies_in(counted_files, live, region.copies, region.node_copies)


class PresentFiles:
    """The files that exist of one body, on this node and on the other members.

    Attributes:
        held: For each member, its "holding": one tuple of `Piece`s for each working disk.
        here: This node's usable files, by `Piece`. Such a file is in one of the `COUNTED_PLACES`:
            the database, a working disk, or a disk that is being emptied.
        failed: The `Piece` of each file that this node had on a failed or replaced disk.
        codes: The distinct values of `k` among the files in `held`. There are several while the
            body is being converted, for example {1, 4} for whole copies and pieces with `k` = 4.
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
        """Return the members that have a file of the body with another `k` than the given one."""
        return [
            node
            for node, holding in self.held.items()
            if any(piece.k != k for piece in holdings.pieces_in(holding))
        ]
