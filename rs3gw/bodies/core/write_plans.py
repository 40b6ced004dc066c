"""Plans which files a write stores on which nodes, and decides when it may be acknowledged.

A *body* is the stored bytes of an object. Its files are whole copies (`k` = 1), or pieces of an
erasure code of which any `k` restore the body. Each file goes to a separate disk.

A write aims at the body's *final form*: the files that the cluster's placement map asks for. Where
a node is full or down, another node *stands in* and takes that node's files. If some pieces still
find no place, the outcome depends on the cause:

- If space is lacking, the write is refused with `NoRoom`.
- If nodes or disks have failed, the write stores whole copies, which background repair encodes
  later.

This module does no I/O. `placing.placer` calls `WritePlanner.next_files`, sends the files, and
calls it again with what the nodes have answered. Begin reading at that method.

Two types recur. `Files` maps each node to the files that the write wants it to have. `Holdings`,
always in the argument `stored`, maps each node to the files that it has so far, grouped by disk.
"""

import math
from collections.abc import Collection, Mapping
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field, replace

from rs3gw.bodies.core import file_sets, holdings
from rs3gw.bodies.core.body_placement import Plan
from rs3gw.bodies.core.file_sets import Files, StandIns
from rs3gw.bodies.core.holdings import Holdings, disks_with_code
from rs3gw.storage.core.pieces import CODED_BYTES_MIN, WHOLE


@dataclass(frozen=True, slots=True)
class CopyRule:
    """What a write must achieve before the client gets its answer.

    Attributes:
        copies: How many nodes must have the body. Several copies on one node count as one.
        needs_two_zones: Whether these nodes must be in at least two zones. A zone is a group of
            nodes that can fail together, such as a rack.
    """

    copies: int
    needs_two_zones: bool = False


@dataclass(slots=True)
class Obstacles:
    """What keeps nodes from taking files: known in advance, or learnt from their answers.

    Attributes:
        down: The nodes that do not answer.
        free_bytes: The free space that each node has reported. A node that is not named is assumed
            to have room.
        full_disks: By node and `k`, how many of the node's disks have no room for such a file.
        files_max: By node and `k`, how many files the node took when it was asked for more. The
            node is not asked for more than that again.
    """

    down: set[str] = field(default_factory=set)
    free_bytes: Mapping[str, int] = field(default_factory=dict)
    full_disks: dict[tuple[str, int], int] = field(default_factory=dict)
    files_max: dict[tuple[str, int], int] = field(default_factory=dict)


class NoRoom(Exception):
    """The cluster has room for only `fitting` of the `needed` copies or pieces of a body.

    `files` is the word for the message: "copies" or "pieces".
    """

    def __init__(self, *, fitting: int, needed: int, files: str = "copies") -> None:
        self.fitting, self.needed, self.files = fitting, needed, files


def code_for(plan: Plan, size_bytes: int) -> int:
    """Return the `k` of the final form of a body of this size; 1 for whole copies."""
    scheme = plan.pieces.scheme if plan.pieces else None
    return scheme.k if scheme and size_bytes >= CODED_BYTES_MIN else 1


@dataclass(slots=True, kw_only=True)
class WritePlanner:
    """Plans the files of one body for one write.

    Attributes:
        plan: The placement map of the cluster (the "region"). `plan.pieces` describes the
            *protection*, which is how many disks and nodes may fail, and is None until an operator
            has set that. Despite its name it applies to whole copies too. Its main fields are:

            - `copies`: one more than the number of disks that may fail. `node_copies` is the same
              for nodes.
            - `scheme`: the erasure code, or None if all bodies are kept as whole copies. A body has
              `scheme.pieces` pieces, of which any `scheme.k` restore it.
        own: The name of this node.
        name: The body's hash, by which the map chooses the body's nodes. While the hash is not
            known, this is a substitute of the same format.
        k: The `k` of the body's final form, or 1 if the body has to be stored as copies for now.
        factor: The replication factor: how many nodes get a whole copy; 0 for all nodes.
        rule: What the write must achieve before it is acknowledged.
        is_accepted: Whether an object already refers to the body. Such a body is never refused for
            lack of room, and takes whatever room there is.
    """

    plan: Plan
    own: str
    name: str
    size_bytes: int
    k: int
    factor: int
    rule: CopyRule
    obstacles: Obstacles
    is_accepted: bool = False

    def next_files(self, stored: Holdings) -> Files:
        """Return the files that each node should have next; empty if there is no more to send.

        The result is a complete set of pieces or of copies, including those that are stored
        already. An empty result does not mean success: `is_safe` decides that.

        Raises:
            NoRoom: The final form would not fit, even if all failed nodes and disks worked again.
        """
        if self.k > 1:
            pieces = self._pieces(stored)
            if pieces and file_sets.missing_from(pieces, stored):
                return pieces
            # No pieces are left to send: either all are stored, or (None) some find no place. In
            # the second case, a lack of space raises `NoRoom`. With any other cause the write goes
            # on, because the files of earlier calls may be enough, and whole copies may fit.
            if pieces is None:
                self._require_room_for_pieces(stored)
            if self.is_safe(stored):
                return {}
        # The body is not to be encoded, or its pieces are not enough: plan whole copies.
        copies = self.copies(stored)
        # Room matters only if copies are still unsent, or if fewer were planned than are wanted.
        # A plan that is short only because of failures raises nothing, and is returned as it is.
        is_complete = file_sets.are_held(copies, stored) and self._has_all_copies(copies)
        if not is_complete:
            self._require_room_for_copies(stored)
        return copies if file_sets.missing_from(copies, stored) else {}

    def is_safe(self, stored: Holdings) -> bool:
        """Return whether the stored files are enough to acknowledge the write."""
        return self._has_enough_copies(stored) or self._has_enough_pieces(stored)

    def can_do_without(self, nodes: Collection[str], stored: Holdings) -> bool:
        """Return whether the write can become safe if these nodes take no further files."""
        with_nodes_down = replace(self.obstacles, down=self.obstacles.down.union(nodes))
        try:
            files = replace(self, obstacles=with_nodes_down).next_files(stored)
        except NoRoom:
            return False
        # Suppose that all of `files` get stored. A node in `files` then has its planned files, and
        # any other node has the files that it has now.
        stored_afterwards = {**stored, **file_sets.as_held(files)}
        return self.is_safe(stored_afterwards)

    def is_kept_out_by_room(self) -> bool:
        """Return whether the write would fail for lack of room even if all nodes were up."""
        # Drop the obstacles that failures cause, and keep those that show a lack of space.
        repaired = replace(self.obstacles, down=set(), files_max={})
        can_become_safe = replace(self, obstacles=repaired).can_do_without(nodes=(), stored={})
        return not can_become_safe

    def takes_copy(self, node: str) -> bool:
        """Return whether a node is up and has room for a whole copy."""
        return self._usable(node, k=1) > 0

    @property
    def is_alone(self) -> bool:
        """Whether this node is the only node that takes bodies."""
        return self._order == [self.own]

    def depends_on_hash(self) -> bool:
        """Return whether the number of files that each node gets depends on the body's hash.

        If it does not, the write can send the files before the hash is known.
        """
        node_count, piece_plan = len(self._order), self.plan.pieces
        if node_count <= 1:
            return False
        if piece_plan and piece_plan.scheme and self.k > 1:
            # A node has one "seat" for each piece of a body that it may hold. With as many seats as
            # pieces, every body fills all seats. With more seats, the hash chooses among them.
            return len(piece_plan.seats) > piece_plan.scheme.pieces
        only_some_get_copy = 0 < self.factor < node_count
        # If the copies do not divide evenly, the hash chooses the nodes that get more than others.
        return only_some_get_copy or self._copy_count % node_count != 0

    def may_lose(self, files: Files) -> int:
        """Return how many of these files the write may abandon because their disks are slow.

        What must remain is `k` pieces, or as many whole copies as an acknowledgement needs disks.
        """
        # All the files have the same `k`, so any file tells it.
        files_of_any_node = next(iter(files.values()))
        k = files_of_any_node[0].k
        needed = k if k > 1 else self._disks_min
        return sum(map(len, files.values())) - needed

    # Planning pieces and whole copies

    def _pieces(self, stored: Holdings, *, if_repaired: bool = False) -> Files | None:
        """Return the pieces of each node, with stand-ins; None if not all pieces find a place.

        Args:
            if_repaired: Plan as if all nodes were up and all disks worked.
        """
        assert self.plan.pieces is not None
        # `slots` gives the node that the map names for each piece, and `pieces_on` groups the
        # pieces by node.
        by_map = file_sets.pieces_on(self.plan.pieces.slots(self.name), self.k, stored)
        # The map gives the name "" for a piece for which it has no node.
        if "" in by_map or not by_map:
            return None
        stand_ins = StandIns(self._order, self._zones, self.plan.pieces.node_copies)
        room_for_files = self._with_room if if_repaired else self._usable

        def fitting(node: str) -> int:
            """Return how many pieces a node can keep, which is at least as many as it has."""
            return max(room_for_files(node, self.k), disks_with_code(stored.get(node, ()), self.k))

        # Keep the stand-ins that have their pieces already, and then find new ones for the rest.
        with_present_stand_ins = stand_ins.present(by_map, stored)
        return stand_ins.planned(with_present_stand_ins, stored, fitting)

    def copies(self, stored: Holdings) -> Files:
        """Return the whole copies of each node; fewer than wanted if nodes are down or full."""

        def fitting(node: str) -> int:
            """Return how many copies a node can keep, which is at least as many as it has."""
            return max(self._usable(node, 1), disks_with_code(stored.get(node, ()), 1))

        order = self._order
        candidates = [node for node in order if fitting(node) > 0]
        nodes = file_sets.spread_over_zones(candidates, self._zones, self.factor or len(order))
        lacks_nodes = len(nodes) < self.rule.copies
        if lacks_nodes and self.own not in order and fitting(self.own) > 0:
            # The map gives this node no bodies. But the other nodes are too few for the rule, so
            # this node keeps a copy of the write that it has received.
            nodes.append(self.own)
        return file_sets.copies_on(nodes, self._copy_count, fitting, stored)

    def _has_all_copies(self, copies: Files) -> bool:
        """Return whether the planned copies are as many as the body should have."""
        return sum(map(len, copies.values())) >= self._copy_count

    # Counting the room on nodes and disks
    #
    # Three methods count a node's files, each more strictly than the one before. `_disks` ignores
    # all obstacles. `_with_room` allows for a lack of space, and decides on `NoRoom`. `_usable`
    # also allows for failures, and decides what is sent.

    def _require_room_for_pieces(self, stored: Holdings) -> None:
        """Raise `NoRoom` if the pieces find no place for lack of space, and not due to failures."""
        if self.is_accepted or self._pieces(stored, if_repaired=True):
            return
        # Space is the reason only if the pieces would fit on empty nodes. If they would not, the
        # nodes or disks are too few for the erasure code, and the write stores whole copies.
        on_empty_nodes = replace(self, obstacles=Obstacles())
        if on_empty_nodes._pieces({}, if_repaired=True):
            assert self.plan.pieces is not None and self.plan.pieces.scheme is not None
            scheme = self.plan.pieces.scheme
            fitting = sum(
                min(scheme.per_node, self._with_room(node, self.k)) for node in self._order
            )
            # The pieces did not fit, so never report room for all of them.
            raise NoRoom(
                fitting=min(fitting, scheme.pieces - 1), needed=scheme.pieces, files="pieces"
            )

    def _require_room_for_copies(self, stored: Holdings) -> None:
        """Raise `NoRoom` if too few nodes, or too few disks, have space for a whole copy.

        Nodes that are down and disks that have failed count as if they worked.
        """
        order, piece_plan = self._order, self.plan.pieces
        # How many copies each node can keep, which is at least as many as it has.
        rooms = [
            max(self._with_room(node, k=1), disks_with_code(stored.get(node, ()), k=1))
            for node in order
        ]
        if piece_plan:
            # Require what the protection asks for, but no more nodes or disks than exist.
            nodes_needed = min(len(order), piece_plan.node_copies)
            copies_needed = min(piece_plan.copies, sum(self._disks(node, 1) for node in order))
        else:
            # If every node is to have a copy (factor 0), room on a majority of them will do.
            majority = len(order) // 2 + 1
            nodes_needed = copies_needed = min(len(order), self.factor or majority)
        nodes_with_room = sum(1 for room in rooms if room)
        if self.is_accepted:
            return
        if nodes_with_room < nodes_needed:
            raise NoRoom(fitting=nodes_with_room, needed=nodes_needed)
        if sum(rooms) < copies_needed:
            raise NoRoom(fitting=sum(rooms), needed=copies_needed)

    def _disks(self, node: str, k: int) -> int:
        """Return how many disks of a node could take a file with this `k`, failed disks included.

        The plan knows the disks only if a protection is set. A node for which the plan has no disks
        counts as able to keep one whole copy, and no pieces.
        """
        disk_count = self.plan.pieces.disk_counts.get(node) if self.plan.pieces else None
        if disk_count:
            return disk_count
        return 1 if k == 1 else 0

    def _with_room(self, node: str, k: int) -> int:
        """Return how many files a node has room for, if it were up and all its disks worked."""
        disks = self._disks(node, k) - self.obstacles.full_disks.get((node, k), 0)
        # Each file takes 1/k of the body's size.
        by_free_space = self.obstacles.free_bytes.get(node, math.inf) * k / max(1, self.size_bytes)
        return max(0, int(min(disks, by_free_space)))

    def _usable(self, node: str, k: int) -> int:
        """Return how many files with this `k` a node can take now, given all obstacles."""
        if node in self.obstacles.down:
            return 0
        usable, piece_plan = self._with_room(node, k), self.plan.pieces
        if piece_plan and piece_plan.disk_counts.get(node):
            # `_with_room` counts failed disks too, so limit its result to the working disks.
            full = self.obstacles.full_disks.get((node, k), 0)
            usable = min(usable, piece_plan.working_disks.get(node, 0) - full)
        return max(0, min(usable, self.obstacles.files_max.get((node, k), usable)))

    # Deciding whether the write may be acknowledged

    def _has_enough_copies(self, stored: Holdings) -> bool:
        """Return whether whole copies are on enough nodes, zones and disks to satisfy the rule."""
        disks = {node: disks_with_code(holding, 1) for node, holding in stored.items()}
        nodes = {node for node, count in disks.items() if count}
        is_spread = not missing_copies(self.rule, self._zones, nodes)
        return is_spread and sum(disks.values()) >= self._disks_min

    def _has_enough_pieces(self, stored: Holdings) -> bool:
        """Return whether the stored pieces are enough to acknowledge the write.

        They are if they give the region's full protection, or if they survive as many failures as
        the whole copies that the rule asks for.
        """
        piece_plan = self.plan.pieces
        if piece_plan is None:
            return False
        # `group_of` returns a short string (a "word") for each stored file that adds safety, which
        # means different files on different disks. Keep the pieces, and drop the whole copies.
        coded = frozenset(word for word in holdings.group_of(stored) if holdings.is_coded(word))
        # How many disks, or nodes, must fail before the body is lost. For n whole copies that
        # number is n, so it can be compared with a number of copies.
        disks_to_lose, nodes_to_lose = holdings.failures_to_lose(coded, stored.keys())
        if disks_to_lose >= piece_plan.copies and nodes_to_lose >= piece_plan.node_copies:
            return True
        # Ask for what the rule asks for, but never for more than the full protection.
        nodes_min = min(self.rule.copies, piece_plan.node_copies)
        disks_min = min(max(self.rule.copies, self._disks_min), piece_plan.copies)
        if disks_to_lose < disks_min or nodes_to_lose < nodes_min:
            return False
        if self.rule.needs_two_zones:
            return self._zones_to_lose(stored) >= min(2, nodes_min)
        return True

    def _zones_to_lose(self, stored: Holdings) -> int:
        """Return the smallest number of zones whose loss leaves too few of the stored pieces."""
        pieces = {
            node: [piece for piece in holdings.pieces_in(holding) if piece.k > 1]
            for node, holding in stored.items()
        }
        # A node without a known zone counts as a zone of its own.
        return file_sets.domains_to_lose(pieces, lambda node: self._zones.get(node, node))

    @property
    def _disks_min(self) -> int:
        """On how many disks a write must be before it is acknowledged.

        The answer is 1, except on a single node that is to survive the failure of disks. Such a
        node needs 2, unless the failures that it is meant to survive have left it only one usable
        disk. For example, with two disks of which one may fail, it goes on writing to the last one.
        """
        if self.plan.pieces is None or not self.is_alone:
            return 1
        copies, disks = self.plan.pieces.copies, self._disks(self.own, 1)
        if disks > copies:
            # Even after the `copies - 1` failures that are allowed for, two disks are left. So the
            # number is not lowered if further disks fail. `copies` is 1 if no disk may fail.
            return min(2, copies)
        usable_disks = max(1, self._usable(self.own, 1))
        return min(2, copies, usable_disks)

    @property
    def _copy_count(self) -> int:
        """How many whole copies a body should have if it is not erasure-coded."""
        if self.plan.pieces:
            return self.plan.pieces.copies
        node_count = len(self._order)
        return min(self.factor or node_count, node_count)

    @property
    def _order(self) -> list[str]:
        """All nodes that take bodies, as the map ranks them for this body, the best first."""
        # The count 0 asks for all nodes, and not just for those that get a copy.
        return self.plan.holders(self.name, 0)

    @property
    def _zones(self) -> Mapping[str, str]:
        return self.plan.zones


def missing_copies(rule: CopyRule, zones: Mapping[str, str], nodes: AbstractSet[str]) -> int:
    """Return how many more copies a rule asks for, besides the copies on these nodes."""
    lacks_zone = rule.needs_two_zones and len(set(map(zones.get, nodes))) < 2
    return max(rule.copies - len(nodes), 1 if lacks_zone else 0)


def only_here(own: str) -> Files:
    """Return the `Files` of a write that stores just one whole copy, on the node `own`."""
    return {own: [WHOLE]}
