"""Decides in which files, and on which nodes, a *body* (an object's bytes) should be stored now.

The background repair (`body_steps`) compares this plan with the files that exist, and makes or
drops the difference. This module does no I/O.

The placement map assigns each body to some nodes of the region (the cluster). They get either whole
copies, or the pieces of an erasure code, of which any `k` restore the body. A `Piece` names a file
of either kind, and `WHOLE` names a node's first whole copy. A plan (`Files`) looks like this:

    {"a": [WHOLE], "b": [WHOLE]}      whole copies; "a" and "b" are the body's *holders*
    {"a": [p0, p1], "b": [p2, p3]}    four pieces, each on a separate disk

Normally the plan just repeats the map. Most of the code handles three exceptions:

- Node "b" is full. Another node, a *stand-in*, gets its files.
- Not all pieces can be made for now. The body keeps whole copies instead.
- The body has too few copies, and "b" is *late*: it has yet to make its files. Extra whole copies
  protect the body meanwhile, as a *stopgap*.

`WantedFiles` answers the repair's questions in five sections:

1. Which files should exist? Start reading at `files`, which picks the plan of section 3 or 4.
2. Do the files protect the body well enough? See `is_protected` and `are_enough`.
3. Where would whole copies go? See `_copy_plan`.
4. Where would pieces go? See `pieces`.
5. Should the pieces be made now? See `_should_have_pieces` and `is_own_turn`.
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

    Protection is measured in copies. Files are *worth* three copies if three disks must fail before
    the body is lost, as with three whole copies, or six pieces with `k` = 4.

    Args:
        body: What this node knows about the body, including its nodes in the placement map.
        region: The region's settings, and its nodes (`members`). `region.own` is this node's name.
            Two settings say how much redundancy a body needs:
            - `factor` counts nodes: how many holders a body has; 0 for all nodes.
            - `copies` counts disks: how many copies a body must be worth; 0 if this is not set.
        present: The files that exist. `present.held` has each node's files, grouped by disk:
            `{"a": ((p0, p1), (p2,))}` means two pieces on one disk of "a" and a third on another.
        room: Tells how many files fit on a node.

    Attributes:
        is_plain: Whether this is ordinary replication: no node has, or is to get, anything but one
            whole copy. An *inline* body, which is in the database instead of a file, also counts as
            plain. `region.factor` applies to a plain body, and `region.copies` to any other.
    """

    def __init__(
        self, body: BodyState, region: RegionState, present: PresentFiles, room: FileRoom
    ) -> None:
        self._body, self._region, self._present, self._room = body, region, present, room
        # `has_only_first_copies` says that no node has a piece, or a second whole copy.
        self.is_plain = body.is_inline or (
            body.has_only_first_copies and not self._needs_pieces_or_extra_copies
        )

    @property
    def _needs_pieces_or_extra_copies(self) -> bool:
        """Whether the body is to be erasure-coded, or needs several whole copies on one node."""
        # Neither happens unless an object needs the body on the nodes, and `copies` is set.
        if self._body.use is not Use.NEEDED or not self._region.copies:
            return False
        # `slots` has the map's node for each piece. It is empty unless the body is to be coded.
        return bool(self._body.slots) or len(self._holders_or_stand_ins) < self._region.copies

    # 1. Which files should exist?

    @cached_property
    def files(self) -> Files:
        """The wanted files of each node: the pieces if they can be made now, otherwise copies.

        The first case that applies decides:

        1. The body `stays_as_it_is`: a plan for this node alone.
        2. The body should have pieces, and needs no stopgap: the `pieces`.
        3. This node has no late copies to make up for: the `_copy_plan`.
        4. Otherwise: the `_copy_plan`, plus a stopgap copy on this node for each late copy.
        """
        this_node = self._region.own
        if self.stays_as_it_is:
            # This node keeps the files that it has (`body.files`). It needs a whole copy if a small
            # body has yet to reach its database, or if an error or a job has requested a fetch.
            needs_whole_copy = self._body.is_small or self._body.requested is Step.FETCH
            if self.is_plain and needs_whole_copy:
                return {this_node: [WHOLE]}
            return {this_node: sorted(self._body.files)}
        if self._should_have_pieces and not self._needs_stopgap_for_late_pieces:
            return self.pieces
        if not self._stopgap_copy_count:
            return self._copy_plan
        # Case 4. `whole_copies` plans a node's first copy, plus `further` copies on other disks.
        own_further_count = len(self._copy_plan[this_node]) - 1
        own_copies = file_sets.whole_copies(
            self._present.held[this_node], further=own_further_count + self._stopgap_copy_count
        )
        return {**self._copy_plan, this_node: own_copies}

    @property
    def own(self) -> Sequence[Piece]:
        """The wanted files of this node."""
        return self.files.get(self._region.own, ())

    @property
    def are_coded(self) -> bool:
        """Whether the wanted files are the pieces of an erasure code."""
        # `files` returns the cached `pieces` object itself when it chooses the pieces.
        return self.files is self.pieces

    @property
    def are_present(self) -> bool:
        """Whether all wanted files are known to exist, each on a separate disk."""
        return file_sets.are_held(self.files, self._present.held)

    @cached_property
    def stays_as_it_is(self) -> bool:
        """Whether the body's files stay where they are, whatever the placement map says.

        That is so for two kinds of body:

        - An inline body, which is in the database.
        - A body that is only kept (`Use.KEPT`): it is referenced but needs no copies on the nodes,
          as when its object has moved to an external store. If such a body is not plain, its files
          must still move off a node that is leaving the region.
        """
        if self._body.use is not Use.KEPT:
            return self._body.is_inline
        if self.is_plain:
            return True
        members = self._region.members
        has_files_on_leaving_node = any(members[node].is_leaving for node in self._present.held)
        return not has_files_on_leaving_node

    @property
    def is_stopgap(self) -> bool:
        """Whether `files` has extra copies that only bridge the wait for other nodes' files.

        The other nodes seem to have room, but one of their disks may be full, so their files may
        never come. The repair queue gives those nodes some time before it makes the extra copies.
        """
        if self.stays_as_it_is:
            return False
        # The stopgap is whole copies in place of late pieces, or this node's copies in place of
        # other nodes' late copies.
        return (
            self._needs_stopgap_for_late_pieces
            if self._should_have_pieces
            else bool(self._stopgap_copy_count)
        )

    # 2. Do the files protect the body well enough?

    @property
    def copy_count(self) -> int:
        """How many whole copies the body's files should be worth.

        For a plain body, or if `region.copies` is not set, that is one copy for each holder.
        """
        if self._region.copies and not self.is_plain:
            return self._region.copies
        return max(1, len(holders_of(self._body, self._region)))

    @property
    def is_protected(self) -> bool:
        """Whether the files on the nodes that are up are worth at least `copy_count` copies."""
        return self._present.live_copies >= self.copy_count

    def are_enough(self, files: Files) -> bool:
        """Return whether a plan's files protect the body so well that other files may be dropped.

        The measure is the setting itself: `factor` copies for a plain body, and `copies` for any
        other. Unlike `copy_count`, it does not depend on the holders. If the setting is 0 (a copy
        on every node, or `copies` not set), no plan is enough, so no spare file is dropped.
        """
        region = self._region
        needed_copies = region.factor if self.is_plain else region.copies
        if needed_copies <= 0:
            return False
        # Count the files of all members, including those that are down now.
        worth_in_copies = strength(file_sets.as_held(files), live=region.members, region=region)
        return worth_in_copies >= needed_copies

    def can_complete(self, files: Files) -> bool:
        """Return whether the nodes have or can make all files of a plan, and these `are_enough`."""
        # A plain body needs no check of the room, because only nodes with room were chosen for it.
        # `room.count_that_fit` is how many of the wanted files a node has already or has room for.
        do_all_fit = self.is_plain or all(
            self._room.count_that_fit(node, wanted) == len(wanted) for node, wanted in files.items()
        )
        return do_all_fit and self.are_enough(files)

    @property
    def is_final(self) -> bool:
        """Whether the body has exactly the files that the placement map asks for."""
        holders = holders_of(self._body, self._region)
        if self.is_plain:
            return self._present.held.keys() == set(holders)
        # Compare with the pieces. If the map asks for none, compare with whole copies instead.
        return self._has_exactly(self._pieces_by_map or self._plan_copies_on(holders))

    @property
    def is_final_with_stand_ins(self) -> bool:
        """Whether the body has exactly the files that the map asks for, perhaps on stand-ins.

        Such a body at most waits for a full node to have room again. The result is always False
        for a body that is neither plain nor to be erasure-coded.
        """
        if self.is_plain:
            return len(self._present.held) == self.copy_count
        return bool(self.pieces) and self._has_exactly(self.pieces)

    def _has_exactly(self, files: Files) -> bool:
        """Return whether the body has just the files of a plan, and these `are_enough`."""
        return self._present.held == file_sets.as_held(files) and self.are_enough(files)

    # 3. Where would whole copies go?

    @cached_property
    def _holders_or_stand_ins(self) -> list[str]:
        """The nodes that should have a whole copy: the holders, and stand-ins for full holders."""
        return targets(self._body, self._region)

    @cached_property
    def _copy_plan(self) -> Files:
        """The wanted files if the body is stored as whole copies."""
        return self._plan_copies_on(self._holders_or_stand_ins)

    def _plan_copies_on(self, nodes: Sequence[str]) -> Files:
        """Plan whole copies on the given nodes, with several on a node if the nodes are too few."""
        members = self._region.members
        # `copies` is the total to reach. With 0, each of the nodes gets exactly one copy.
        copies = 0 if self.is_plain else self._region.copies
        return file_sets.copies_on(
            nodes, copies, lambda node: members[node].working_disks, self._present.held
        )

    @cached_property
    def _stopgap_copy_count(self) -> int:
        """How many stopgap copies this node should make in place of other nodes' late copies.

        For example, four copies are planned on two nodes. This node has its two, and the other node
        has only one. The result is 1. It is 0 until this node has all its own copies.
        """
        if self.is_plain:
            return 0
        # Copies are awaited only if there are fewer nodes than copies, so that some nodes are to
        # keep several copies on different disks.
        has_node_for_each_copy = len(self._copy_plan) >= self._region.copies
        if has_node_for_each_copy or self.is_protected:
            return 0
        # Only nodes that are up and already have their first copy (`body.nodes`) are counted.
        missing_count_by_node = {
            node: len(wanted) - holdings.disks_with(self._present.held.get(node, ()), wanted)
            for node, wanted in self._copy_plan.items()
            if node in self._body.nodes & self._region.up
        }
        has_all_own_copies = missing_count_by_node.get(self._region.own) == 0
        return sum(missing_count_by_node.values()) if has_all_own_copies else 0

    # 4. Where would pieces go?

    @cached_property
    def _pieces_by_map(self) -> Files:
        """The pieces of each node according to the placement map, without stand-ins.

        A piece for which the map has no node is listed under the node name "".
        """
        slots = () if self.is_plain else self._body.slots
        return file_sets.pieces_on(slots, self._region.k, self._present.held)

    @cached_property
    def pieces(self) -> Files:
        """The pieces that each node should have, with stand-ins for the nodes that lack room.

        This plan exists even while `files` chooses whole copies. It is empty for a body that is not
        to be erasure-coded.

        For example, the map gives p2 to node "c", which is full. If node "d" has p2 already, p2 is
        planned there (steps 1 and 2). Otherwise p2 goes to another node with room (step 3).
        """
        region, mapped, held = self._region, self._pieces_by_map, self._present.held
        # No stand-ins are looked for if a piece has no node in the region, or if all pieces are in
        # place already.
        has_piece_without_node = not mapped.keys() <= region.members.keys()
        if has_piece_without_node or file_sets.are_held(mapped, held):
            return mapped

        # Step 1: choose the nodes whose missing pieces may stay on stand-ins. Normally these are
        # the nodes that lack room.
        replaceable_nodes = {
            node
            for node, wanted in mapped.items()
            if self._room.count_that_fit(node, wanted) < len(wanted)
        }
        # `codes` has the `k` of every present file, with 1 for a whole copy.
        if self._present.codes != {region.k}:
            # The body is being converted, and its old files can go only when all new pieces exist.
            # So use every piece that a stand-in has already, instead of waiting for another node to
            # make it again. That node may be full although it last reported room.
            replaceable_nodes |= mapped.keys() - {region.own}

        # `StandIns` returns plans in which pieces have moved to other nodes, tried in `body.order`.
        # It refuses a move after which the body would survive too few failed nodes or zones.
        zones = {name: state.zone for name, state in region.members.items()}
        stand_ins = StandIns(self._body.order, zones, region.node_copies)
        # Step 2: if a replaceable node lacks a piece that a stand-in has, plan the piece there.
        plan = stand_ins.present(mapped, held, only=replaceable_nodes)

        def files_max(node: str) -> int:
            """Return how many pieces a node can keep.

            A node that is down, under maintenance, or whose list of files has not been read yet
            (`is_known`) is waited for: it keeps its planned pieces and gets no more.
            """
            state, wanted = region.members[node], plan.get(node, ())
            is_waited_for = not state.is_up or not state.is_known or state.is_under_maintenance
            return len(wanted) if is_waited_for else self._room.files_max(node, region.k, wanted)

        # Step 3: find new stand-ins for the pieces that still do not fit. If any of these pieces
        # finds none, the plan of step 2 stays.
        plan_with_new_stand_ins = stand_ins.planned(plan, held, files_max)
        return plan_with_new_stand_ins or plan

    # 5. Should the pieces be made now?

    @cached_property
    def nodes_lacking_pieces(self) -> list[str]:
        """The nodes that still have to make some of their `pieces`, sorted by name.

        Each node computes its own pieces. A piece counts as made only if it does not share a disk
        with another of the node's wanted pieces.
        """
        held = self._present.held
        return [
            node
            for node, wanted in sorted(self.pieces.items())
            if not holdings.has_apart(held.get(node, ()), wanted)
        ]

    @cached_property
    def is_own_turn(self) -> bool:
        """Whether this node lacks pieces, and may make them now without waiting for other nodes.

        Nodes that are nearly full take turns, in the order of their names. Otherwise each node
        could fill its last room with pieces of different bodies, and no body would become complete.
        A node with ample room does not wait, and neither does the repair of lost pieces.
        """
        this_node = self._region.own
        if this_node not in self.nodes_lacking_pieces:
            return False
        first_in_turn = self.nodes_lacking_pieces[0]
        if this_node == first_in_turn:
            return True
        is_repair = not self._present.has_whole_copy and not self.is_protected
        return is_repair or self._room.is_ample(this_node, self.pieces[this_node])

    @property
    def is_coding_useful(self) -> bool:
        """Whether making pieces is worth the room that they take.

        Pieces are worth making if the body exists only in the wanted code, or if all pieces can be
        made. Otherwise they would be an incomplete code beside the body's present form, which is
        useful only if it would protect the body better than the present files do.
        """
        k, up = self._region.k, self._region.up
        if self._present.codes == {k} or self.can_complete(self.pieces):
            return True
        possible_pieces = sum(
            self._room.count_that_fit(node, wanted)
            for node, wanted in self.pieces.items()
            if node in up
        )
        # The body is lost when only k - 1 pieces are left.
        worth_in_copies = possible_pieces - k + 1
        return worth_in_copies > self._present.live_copies

    @cached_property
    def _should_have_pieces(self) -> bool:
        """Whether the body should have pieces now, and not whole copies.

        A body that is to be erasure-coded should have pieces, except in three cases:

        1. The body is lost.
        2. Obsolete pieces block a node's disks, and whole copies fit. The copies then protect the
           body for a while, so that the obsolete pieces can be dropped.
        3. The body still has a whole copy, and not all pieces can be made.
        """
        if not self.pieces or self._present.is_lost:
            return False
        # Case 2 does not apply while a piece has no node (""). The pieces could not become
        # complete, so the copies would stay beside them and fill the disks.
        has_node_for_each_piece = "" not in self.pieces
        is_any_node_blocked = has_node_for_each_piece and any(
            map(self._is_blocked_by_obsolete_pieces, self.nodes_lacking_pieces)
        )
        if is_any_node_blocked and self.can_complete(self._copy_plan):
            return False
        return not self._present.has_whole_copy or self.can_complete(self.pieces)

    def _is_blocked_by_obsolete_pieces(self, node: str) -> bool:
        """Return whether obsolete pieces keep a node from spreading its pieces over its disks.

        For example, a node with two disks should have p0 and p1. Both are on its first disk, and
        neither can move, because the second disk has p2, which the node should no longer have.
        That happens when the placement map changes twice during one move.
        """
        region = self._region
        files_by_disk = self._present.held.get(node, ())
        # For each disk that has pieces of the wanted code: how many of them the node should have.
        wanted_count_per_disk = [
            sum(piece in self.pieces[node] for piece in disk_files)
            for disk_files in files_by_disk
            if any(piece.k == region.k for piece in disk_files)
        ]
        has_disk_with_only_obsolete = 0 in wanted_count_per_disk
        has_shared_disk = any(count > 1 for count in wanted_count_per_disk)
        is_crowded = has_disk_with_only_obsolete and has_shared_disk
        # A node that still has a disk without pieces can move a piece there.
        return is_crowded and len(wanted_count_per_disk) >= region.members[node].working_disks

    @property
    def _needs_stopgap_for_late_pieces(self) -> bool:
        """Whether the body has too few whole copies, and waits for another node to make pieces.

        If this node may make its own pieces now (`is_own_turn`), it does so instead of waiting.
        A body without any whole copy gets no stopgap either: its lost pieces are made again.
        """
        has_too_few_copies = self._present.has_whole_copy and not self.is_protected
        return has_too_few_copies and bool(self.nodes_lacking_pieces) and not self.is_own_turn
