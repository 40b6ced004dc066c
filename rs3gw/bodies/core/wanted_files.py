"""Chooses the set of files that a stored body should have now, on all nodes of the region.

A body is the stored bytes of an object. Its files are whole copies, or pieces of an erasure code of
which any `k` restore the body; `WHOLE` is a node's first whole copy. The placement map names the
nodes for these files: the *holders* for copies, and one *slot* for each piece. The files that the
map asks for are the body's *final form*.

The wanted set is the final form, except that other nodes *stand in* for nodes that are full. If the
pieces cannot all be made for now, the wanted set consists of whole copies.

`body_steps` compares the wanted set with the present files, and makes or drops the difference. So
one mechanism serves for encoding, for repair, for a growing region and for the return to copies.
This module is pure, and does no I/O.
"""

from collections.abc import Sequence
from functools import cached_property

from rs3gw.bodies.core import file_sets, holdings
from rs3gw.bodies.core.body_facts import BodyState, RegionState, Step, Use
from rs3gw.bodies.core.copy_targets import holders_of, targets
from rs3gw.bodies.core.file_room import FileRoom
from rs3gw.bodies.core.file_sets import Files, StandIns
from rs3gw.bodies.core.present_files import PresentFiles, strength
from rs3gw.storage.core.pieces import WHOLE, Piece


class WantedFiles:
    """The files that should exist of one body, and how the present files compare with them.

    Attributes:
        is_plain: Whether no node has, or is to get, anything but one whole copy. Such a file is
            sent from node to node as it is, and needs no particular disk.
    """

    def __init__(
        self, body: BodyState, region: RegionState, present: PresentFiles, room: FileRoom
    ) -> None:
        self._body, self._region, self._present, self._room = body, region, present, room
        self.is_plain = body.is_inline or (body.has_only_first_copies and not self._needs_more)

    @property
    def _needs_more(self) -> bool:
        """Whether the body needs more than one whole copy on each of its nodes.

        That is so if the body is to be erasure-coded, or if fewer nodes have room than the body
        needs copies.
        """
        if self._body.use is not Use.NEEDED or not self._region.copies:
            return False
        return bool(self._body.slots) or len(self._copy_targets) < self._region.copies

    @cached_property
    def files(self) -> Files:
        """The wanted files of each node: the pieces if they can be made now, otherwise copies."""
        own = self._region.own
        if self.stays_as_it_is:
            is_asked_for = self._body.is_small or self._body.requested is Step.FETCH
            return {own: [WHOLE] if self.is_plain and is_asked_for else sorted(self._body.files)}
        if self._can_be_coded and not self._awaits_coders:
            return self.pieces
        if not self._awaited_copies:
            return self._copies
        further = len(self._copies[own]) - 1 + self._awaited_copies
        return {**self._copies, own: file_sets.whole_copies(self._present.held[own], further)}

    @property
    def own(self) -> Sequence[Piece]:
        """The wanted files of this node."""
        return self.files.get(self._region.own, ())

    @property
    def are_coded(self) -> bool:
        """Whether the wanted files are the pieces of an erasure code."""
        return self.files is self.pieces

    @property
    def are_present(self) -> bool:
        """Whether the nodes' tables list all wanted files, each on a separate disk."""
        return file_sets.are_held(self.files, self._present.held)

    @cached_property
    def stays_as_it_is(self) -> bool:
        """Whether the placement map does not apply to the body.

        That is so for a small body, which belongs in the database. It is also so for a body that is
        only *kept*, for example because its object has moved to a storage class, unless its pieces
        must be taken off a leaving node.
        """
        if self._body.use is not Use.KEPT:
            return self._body.is_inline
        members = self._region.members
        return self.is_plain or not any(members[node].is_leaving for node in self._present.held)

    @property
    def is_stopgap(self) -> bool:
        """Whether `files` has extra copies only in case other nodes do not make their files soon.

        Those nodes seem to have room, but one of their disks may be full. The repair queue waits
        before it makes such copies.
        """
        if self.stays_as_it_is:
            return False
        return self._awaits_coders if self._can_be_coded else bool(self._awaited_copies)

    # Protection

    @property
    def copy_count(self) -> int:
        """How many whole copies the body's files should be worth."""
        by_goal = 0 if self.is_plain else self._region.copies
        return by_goal or max(1, len(holders_of(self._body, self._region)))

    @property
    def is_protected(self) -> bool:
        """Whether the files on the nodes that are up are worth at least `copy_count` copies."""
        return self._present.live_copies >= self.copy_count

    def are_enough(self, files: Files) -> bool:
        """Return whether these files alone give the full protection, so that others may be dropped.

        The answer is always False if every node is to keep a copy.
        """
        region = self._region
        needed = region.factor if self.is_plain else region.copies
        return 0 < needed <= strength(file_sets.as_held(files), region.members, region)

    def can_complete(self, files: Files) -> bool:
        """Return whether the nodes have or can make all these files, and the files are enough."""
        # The nodes of a plain body were chosen by their room.
        fit = self.is_plain or all(self._room.keeps(n, own) == len(own) for n, own in files.items())
        return fit and self.are_enough(files)

    @property
    def is_final(self) -> bool:
        """Whether the body has exactly the files that the placement map asks for."""
        holders = holders_of(self._body, self._region)
        if self.is_plain:
            return self._present.held.keys() == set(holders)
        return self._has_exactly(self._seated_pieces or self._copies_on(holders))

    @property
    def is_final_with_stand_ins(self) -> bool:
        """Whether the body has exactly its final files, if files on stand-ins count too."""
        if self.is_plain:
            return len(self._present.held) == self.copy_count
        return bool(self.pieces) and self._has_exactly(self.pieces)

    def _has_exactly(self, files: Files) -> bool:
        """Return whether the body has these files and no others, and the files are enough."""
        return self._present.held == file_sets.as_held(files) and self.are_enough(files)

    # Whole copies

    @cached_property
    def _copy_targets(self) -> list[str]:
        """The nodes that should have a whole copy: the holders, and stand-ins for full holders."""
        return targets(self._body, self._region)

    @cached_property
    def _copies(self) -> Files:
        """The wanted files if the body is kept as whole copies."""
        return self._copies_on(self._copy_targets)

    def _copies_on(self, nodes: Sequence[str]) -> Files:
        """Plan whole copies on these nodes, with several on a node if the nodes are too few."""
        members, copies = self._region.members, 0 if self.is_plain else self._region.copies
        return file_sets.copies_on(
            nodes, copies, lambda node: members[node].working_disks, self._present.held
        )

    @cached_property
    def _awaited_copies(self) -> int:
        """How many additional copies of an unprotected body the other nodes have yet to make.

        This node can make those copies in their place, as a stopgap. The result is 0 until this
        node has all its own copies.
        """
        if self.is_plain or len(self._copies) >= self._region.copies or self.is_protected:
            return 0
        lacking = {
            node: len(own) - holdings.disks_with(self._present.held.get(node, ()), own)
            for node, own in self._copies.items()
            if node in self._body.nodes & self._region.up
        }
        return sum(lacking.values()) if lacking.get(self._region.own) == 0 else 0

    # Pieces

    @cached_property
    def _seated_pieces(self) -> Files:
        """The pieces of each node according to the placement map, without stand-ins."""
        slots = () if self.is_plain else self._body.slots
        return file_sets.pieces_on(slots, self._region.k, self._present.held)

    @cached_property
    def pieces(self) -> Files:
        """The pieces that each node should have, with stand-ins for the nodes that lack room.

        They are given even while `files` has whole copies. The result is empty for a body that is
        not to be erasure-coded. The node name "" stands for slots that have no node.
        """
        region, seated, held = self._region, self._seated_pieces, self._present.held
        has_all_nodes = seated.keys() <= region.members.keys()
        if not has_all_nodes or file_sets.are_held(seated, held):
            return seated
        replaced = {n for n, own in seated.items() if self._room.keeps(n, own) < len(own)}
        if self._present.codes != {region.k}:
            # The other form should go, and a node that has lately been full may still look empty.
            replaced |= seated.keys() - {region.own}
        zones = {name: state.zone for name, state in region.members.items()}
        stand_ins = StandIns(self._body.order, zones, region.node_copies)
        present = stand_ins.present(seated, held, replaced)

        def files_max(node: str) -> int:
            """Return how many pieces a node can keep. An absent node keeps its planned pieces."""
            state, own = region.members[node], present.get(node, ())
            is_waited_for = not state.is_up or not state.is_known or state.is_under_maintenance
            return len(own) if is_waited_for else self._room.files_max(node, region.k, own)

        return stand_ins.planned(present, held, files_max) or present

    @cached_property
    def late_coders(self) -> list[str]:
        """The nodes that do not yet have all their `pieces` on separate disks, sorted by name."""
        held, files = self._present.held, sorted(self.pieces.items())
        return [node for node, own in files if not holdings.has_apart(held.get(node, ()), own)]

    @cached_property
    def is_own_turn(self) -> bool:
        """Whether this node lacks pieces, and may make them now without waiting for other nodes.

        Nodes that are nearly full take turns, in the order of their names. Otherwise each node
        could fill its last room with pieces of different bodies, and no body would become complete.
        A node with ample room does not wait, and neither does the repair of lost pieces.
        """
        own = self._region.own
        if own not in self.late_coders[1:]:
            return own in self.late_coders
        is_repair = not self._present.has_whole_copy and not self.is_protected
        return is_repair or self._room.is_ample(own, self.pieces[own])

    @property
    def is_coding_useful(self) -> bool:
        """Whether making pieces is worth the room that they take.

        It is if the body has no other form, or if all pieces can be made. An incomplete second code
        is made only if it would protect the body better than the present files do.
        """
        k, up = self._region.k, self._region.up
        if self._present.codes == {k} or self.can_complete(self.pieces):
            return True
        reached = sum(self._room.keeps(n, own) for n, own in self.pieces.items() if n in up)
        return reached - k >= self._present.live_copies

    @cached_property
    def _can_be_coded(self) -> bool:
        """Whether the body should have pieces now, and not whole copies."""
        if not self.pieces or self._present.is_lost:
            return False
        # While a piece has no node, copies would stay beside the pieces, and fill the disks.
        is_tangled = "" not in self.pieces and any(map(self._is_tangled, self.late_coders))
        if is_tangled and self.can_complete(self._copies):
            return False
        return not self._present.has_whole_copy or self.can_complete(self.pieces)

    def _is_tangled(self, node: str) -> bool:
        """Return whether a node cannot spread its pieces out, because spare pieces are in the way.

        Two of the node's wanted pieces share a disk, and pieces that are no longer wanted occupy
        its other disks. That happens when the placement map changes twice during one move. Whole
        copies then protect the body for a while, so that the spare pieces can be dropped.
        """
        region, holding = self._region, self._present.held.get(node, ())
        disks = [disk for disk in holding if any(piece.k == region.k for piece in disk)]
        wanted = [sum(piece in self.pieces[node] for piece in disk) for disk in disks]
        is_crowded = 0 in wanted and max(wanted) > 1
        return is_crowded and len(disks) >= region.members[node].working_disks

    @property
    def _awaits_coders(self) -> bool:
        """Whether the body has too few whole copies, and waits for another node to make pieces."""
        is_short = self._present.has_whole_copy and not self.is_protected
        return is_short and bool(self.late_coders) and not self.is_own_turn
