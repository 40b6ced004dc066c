"""Chooses the one set of files that a stored body should have now.

That is its final form, with stand-ins for the nodes that are full. If the pieces cannot all be made
for now, it is whole copies. Coding, repair, growth and the way back differ only in this set.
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
    """What should exist of one body.

    Attributes:
        is_plain: No node has, or is to get, anything but one whole copy. Such a file is sent from
            node to node as it is, and needs no particular disk.
    """

    def __init__(
        self, body: BodyState, region: RegionState, present: PresentFiles, room: FileRoom
    ) -> None:
        self._body, self._region, self._present, self._room = body, region, present, room
        self.is_plain = body.is_inline or (body.has_only_first_copies and not self._needs_more)

    @property
    def _needs_more(self) -> bool:
        """Whether it is to be coded, or has fewer nodes with room than it needs copies."""
        if self._body.use is not Use.NEEDED or not self._region.copies:
            return False
        return bool(self._body.slots) or len(self._copy_targets) < self._region.copies

    @cached_property
    def files(self) -> Files:
        """The files of each node."""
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
        return self.files.get(self._region.own, ())

    @property
    def are_coded(self) -> bool:
        return self.files is self.pieces

    @property
    def are_present(self) -> bool:
        """Whether the tables have all `files`, each on another disk."""
        return file_sets.are_held(self.files, self._present.held)

    @cached_property
    def stays_as_it_is(self) -> bool:
        """Whether the map does not apply: the body belongs in the database, or is only kept."""
        if self._body.use is not Use.KEPT:
            return self._body.is_inline
        members = self._region.members
        return self.is_plain or not any(members[node].is_leaving for node in self._present.held)

    @property
    def is_stopgap(self) -> bool:
        """Whether `files` has copies only in case that other nodes do not make their files soon.

        Those nodes seem to have room, but one of their disks may be full.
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
        return self._present.live_copies >= self.copy_count

    def are_enough(self, files: Files) -> bool:
        """Return whether other files may go once these exist. Never, if all nodes keep a copy."""
        region = self._region
        needed = region.factor if self.is_plain else region.copies
        return 0 < needed <= strength(file_sets.as_held(files), region.members, region)

    def can_complete(self, files: Files) -> bool:
        """Return whether the nodes have, or can make, all these files, and they are enough."""
        # The nodes of a plain body were chosen by their room.
        fit = self.is_plain or all(self._room.keeps(n, own) == len(own) for n, own in files.items())
        return fit and self.are_enough(files)

    @property
    def is_final(self) -> bool:
        """Whether the body has exactly the files of the map."""
        holders = holders_of(self._body, self._region)
        if self.is_plain:
            return self._present.held.keys() == set(holders)
        return self._has_exactly(self._seated_pieces or self._copies_on(holders))

    @property
    def is_final_with_stand_ins(self) -> bool:
        """Like `is_final`, but some files may wait on other nodes until theirs have room."""
        if self.is_plain:
            return len(self._present.held) == self.copy_count
        return bool(self.pieces) and self._has_exactly(self.pieces)

    def _has_exactly(self, files: Files) -> bool:
        return self._present.held == file_sets.as_held(files) and self.are_enough(files)

    # Whole copies

    @cached_property
    def _copy_targets(self) -> list[str]:
        return targets(self._body, self._region)

    @cached_property
    def _copies(self) -> Files:
        return self._copies_on(self._copy_targets)

    def _copies_on(self, nodes: Sequence[str]) -> Files:
        members, copies = self._region.members, 0 if self.is_plain else self._region.copies
        return file_sets.copies_on(
            nodes, copies, lambda node: members[node].working_disks, self._present.held
        )

    @cached_property
    def _awaited_copies(self) -> int:
        """The further copies that others owe to an unprotected body, if this node has its own."""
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
        slots = () if self.is_plain else self._body.slots
        return file_sets.pieces_on(slots, self._region.k, self._present.held)

    @cached_property
    def pieces(self) -> Files:
        """The pieces of each node, also while `files` has copies. Empty if it is never coded."""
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
            state, own = region.members[node], present.get(node, ())
            is_waited_for = not state.is_up or not state.is_known or state.is_under_maintenance
            return len(own) if is_waited_for else self._room.files_max(node, region.k, own)

        return stand_ins.planned(present, held, files_max) or present

    @cached_property
    def late_coders(self) -> list[str]:
        """The nodes that do not have all their `pieces` on different disks, by name."""
        held, files = self._present.held, sorted(self.pieces.items())
        return [node for node, own in files if not holdings.has_apart(held.get(node, ()), own)]

    @cached_property
    def is_own_turn(self) -> bool:
        """Whether this node lacks pieces, and need not wait for another node to make its own.

        Nodes use their last room in the order of their names. Otherwise each could fill it with
        pieces of other bodies, and none would be complete. A repair does not wait.
        """
        own = self._region.own
        if own not in self.late_coders[1:]:
            return own in self.late_coders
        is_repair = not self._present.has_whole_copy and not self.is_protected
        return is_repair or self._room.is_ample(own, self.pieces[own])

    @property
    def is_coding_useful(self) -> bool:
        """A second code that stays incomplete must not take room for nothing."""
        k, up = self._region.k, self._region.up
        if self._present.codes == {k} or self.can_complete(self.pieces):
            return True
        reached = sum(self._room.keeps(n, own) for n, own in self.pieces.items() if n in up)
        return reached - k >= self._present.live_copies

    @cached_property
    def _can_be_coded(self) -> bool:
        if not self.pieces or self._present.is_lost:
            return False
        # While a piece has no node, copies would stay beside the pieces, and fill the disks.
        is_tangled = "" not in self.pieces and any(map(self._is_tangled, self.late_coders))
        if is_tangled and self.can_complete(self._copies):
            return False
        return not self._present.has_whole_copy or self.can_complete(self.pieces)

    def _is_tangled(self, node: str) -> bool:
        """Return whether two of a node's pieces share a disk, and spare ones take its other disks.

        Two changes of the map within one move do that. Copies then protect the body, so that the
        spare pieces can go.
        """
        region, holding = self._region, self._present.held.get(node, ())
        disks = [disk for disk in holding if any(piece.k == region.k for piece in disk)]
        wanted = [sum(piece in self.pieces[node] for piece in disk) for disk in disks]
        is_crowded = 0 in wanted and max(wanted) > 1
        return is_crowded and len(disks) >= region.members[node].working_disks

    @property
    def _awaits_coders(self) -> bool:
        is_short = self._present.has_whole_copy and not self.is_protected
        return is_short and bool(self.late_coders) and not self.is_own_turn
