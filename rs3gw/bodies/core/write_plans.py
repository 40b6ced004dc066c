"""Plans which files a write stores on which nodes, and decides when it may be acknowledged.

A *body* is the stored bytes of an object. Its files are whole copies (`k` = 1), or pieces of an
erasure code of which any `k` restore the body. Each file goes to a separate disk.

This module does no I/O. `placing.placer` drives a write with a `WritePlanner`. For example, a body
is to be stored as three pieces, on the nodes A, B and C:

1. `next_files` returns one piece for each of A, B and C, and the placer sends the pieces.
2. A and B store theirs, but C does not answer. The placer records C in the `Obstacles`.
3. `next_files` now gives C's piece to a *stand-in*, the node D, which stores it.
4. `next_files` returns nothing more, and `is_safe` says that the write may be acknowledged.

If a piece finds no stand-in, the outcome depends on the cause:

- If space is lacking, the write is refused with `NoRoom`.
- If nodes or disks have failed, and the stored pieces are not enough, the write stores whole
  copies, which background repair encodes later.

A write has a target and a minimum. Three settings decide them:

- The replication factor (`factor`) is part of the target: how many nodes get a whole copy.
- The *protection* (`plan.protection`) is the rest of the target: how many disks and nodes may fail
  without loss, and which erasure code is used. It is None until an operator sets it.
- The `CopyRule` (`rule`) is the minimum: how many nodes must have the body before the write is
  *safe*, which means that it may be acknowledged.

With a factor of 3 and a rule of 2 copies, a write aims for three nodes, and is safe on two.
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
    """The failures and shortages of space that keep nodes from taking the files of a write.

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


def data_piece_count_for(plan: Plan, size_bytes: int) -> int:
    """Return the `k` that the placement map asks for at this body size; 1 for whole copies."""
    scheme = plan.protection.scheme if plan.protection else None
    return scheme.k if scheme and size_bytes >= CODED_BYTES_MIN else 1


@dataclass(slots=True, kw_only=True)
class WritePlanner:
    """Plans the files of one body for one write.

    Start reading at `next_files` and `is_safe`. Both take `stored`, which maps each node to the
    files that it has so far, grouped by disk. A `Files` maps each node to the files that it should
    have. `disks_with_code(stored[node], k)` counts the node's disks that have a file with this `k`;
    with `k` = 1, these are its disks with a whole copy.

    Attributes:
        plan: The cluster's placement map, which says on which nodes each body belongs. Its
            `protection` has these fields:

            - `copies`: The tolerated disk failures plus one, so 3 if two disks may fail.
            - `node_copies`: The tolerated node failures plus one, so 2 if one node may fail.
            - `scheme`: The erasure code, or None if all bodies are kept as whole copies. A 4+2
              code on three nodes has `k` = 4, `pieces` = 6, and `per_node` = 2 pieces on a node.
        own: The name of this node.
        name: The body's hash, by which the map chooses the body's nodes. While the hash is not
            known, this is a substitute of the same format.
        k: How many pieces restore the body, or 1 if this write stores whole copies.
        factor: The replication factor: over how many nodes whole copies are spread; 0 for all
            nodes. If the protection asks for more copies than that, some nodes get several.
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
            NoRoom: The body would not fit, even if all failed nodes and disks worked again.
        """
        if self.k > 1:
            pieces_by_node = self._assign_pieces(stored)
            if pieces_by_node and file_sets.missing_from(pieces_by_node, stored):
                # The normal case: every piece has a node, and some pieces must still be sent.
                return pieces_by_node
            if pieces_by_node is None:
                # Some piece has no node. This raises if the cause is a lack of space.
                self._require_room_for_pieces(stored)
            # No more pieces are sent: either all are stored, or at least one has no node.
            if self.is_safe(stored):
                return {}
        # The body is not to be encoded, or its stored pieces are not enough: plan whole copies.
        copies = self.copies(stored)
        is_target_met = file_sets.are_held(copies, stored) and self._has_all_copies(copies)
        if not is_target_met:
            # If only failures keep copies out, this passes, and the write stores fewer copies.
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
        space_only = replace(self.obstacles, down=set(), files_max={})
        can_become_safe = replace(self, obstacles=space_only).can_do_without(nodes=(), stored={})
        return not can_become_safe

    def takes_copy(self, node: str) -> bool:
        """Return whether a node is up and has room for a whole copy."""
        return self._capacity_now(node, k=1) > 0

    @property
    def is_alone(self) -> bool:
        """Whether this node is the only node that takes bodies."""
        return self._ranked_nodes == [self.own]

    def depends_on_hash(self) -> bool:
        """Return whether the number of files that each node gets depends on the body's hash.

        If it does not, the write can send the files before the hash is known.
        """
        node_count, protection = len(self._ranked_nodes), self.plan.protection
        if node_count <= 1:
            return False
        if protection and protection.scheme and self.k > 1:
            # `seats` lists the places for pieces, up to `per_node` on each node. With 6 seats and 6
            # pieces, every body fills all seats. With 8 seats, the hash chooses 6 of them.
            return len(protection.seats) > protection.scheme.pieces
        only_some_get_copy = 0 < self.factor < node_count
        # If the copies do not divide evenly, the hash chooses the nodes that get more than others.
        return only_some_get_copy or self._copies_wanted % node_count != 0

    def may_lose(self, files: Files) -> int:
        """Return how many of these files the write may abandon because their disks are slow.

        What must remain is `k` pieces, or as many whole copies as an acknowledgement needs disks.
        """
        # All the files have the same `k`, so any file tells it.
        files_of_any_node = next(iter(files.values()))
        k = files_of_any_node[0].k
        needed = k if k > 1 else self._disks_to_acknowledge
        return sum(map(len, files.values())) - needed

    # Choosing the nodes for pieces and whole copies

    def _assign_pieces(self, stored: Holdings, *, if_repaired: bool = False) -> Files | None:
        """Return a node or a stand-in for every piece; None if any piece finds no place.

        Args:
            if_repaired: Plan as if all nodes were up and all disks worked.
        """
        assert self.plan.protection is not None
        # `slots` names the map's node for each piece, such as ["A", "B", "A"]. `pieces_on` groups
        # the pieces by node, and lets each node keep the pieces that it has stored already.
        pieces_by_node = file_sets.pieces_on(self.plan.protection.slots(self.name), self.k, stored)
        # The map may lack a node for some pieces (the name is then ""), or for all (no slots).
        if "" in pieces_by_node or not pieces_by_node:
            return None
        # `node_copies` rules out stand-ins that would put too many pieces in one node or zone.
        stand_ins = StandIns(self._ranked_nodes, self._zones, self.plan.protection.node_copies)
        capacity_of = self._capacity_if_repaired if if_repaired else self._capacity_now

        def max_pieces_on(node: str) -> int:
            """Return how many pieces a node can keep, which is at least as many as it has."""
            return max(capacity_of(node, self.k), disks_with_code(stored.get(node, ()), self.k))

        # Keep the stand-ins that have their pieces already, and then find new ones for the rest.
        with_present_stand_ins = stand_ins.present(pieces_by_node, stored)
        return stand_ins.planned(with_present_stand_ins, stored, max_pieces_on)

    def copies(self, stored: Holdings) -> Files:
        """Return the whole copies of each node; fewer than wanted if nodes are down or full."""

        def max_copies_on(node: str) -> int:
            """Return how many copies a node can keep, which is at least as many as it has."""
            return max(self._capacity_now(node, 1), disks_with_code(stored.get(node, ()), 1))

        ranked = self._ranked_nodes
        candidates = [node for node in ranked if max_copies_on(node) > 0]
        nodes = file_sets.spread_over_zones(candidates, self._zones, self.factor or len(ranked))
        are_nodes_too_few = len(nodes) < self.rule.copies
        if are_nodes_too_few and self.own not in ranked and max_copies_on(self.own) > 0:
            # The map gives this node no bodies. But the other nodes are too few for the rule, so
            # this node keeps a copy of the write that it has received.
            nodes.append(self.own)
        return file_sets.copies_on(nodes, self._copies_wanted, max_copies_on, stored)

    def _has_all_copies(self, copies: Files) -> bool:
        """Return whether the planned whole copies reach the write's target."""
        return sum(map(len, copies.values())) >= self._copies_wanted

    # Refusing a write for lack of room

    def _require_room_for_pieces(self, stored: Holdings) -> None:
        """Raise `NoRoom` if the pieces find no place for lack of space, and not due to failures."""
        if self.is_accepted or self._assign_pieces(stored, if_repaired=True):
            return
        # Space is the reason only if the pieces would fit on empty nodes. If they would not, the
        # nodes or disks are too few for the erasure code, and the write stores whole copies.
        on_empty_nodes = replace(self, obstacles=Obstacles())
        if on_empty_nodes._assign_pieces({}, if_repaired=True):
            assert self.plan.protection is not None and self.plan.protection.scheme is not None
            scheme = self.plan.protection.scheme
            room_in_pieces = sum(
                min(scheme.per_node, self._capacity_if_repaired(node, self.k))
                for node in self._ranked_nodes
            )
            # The pieces did not fit, so never report room for all of them.
            raise NoRoom(
                fitting=min(room_in_pieces, scheme.pieces - 1), needed=scheme.pieces, files="pieces"
            )

    def _require_room_for_copies(self, stored: Holdings) -> None:
        """Raise `NoRoom` if too few nodes, or too few disks, have space for a whole copy.

        Nodes that are down and disks that have failed count as if they worked. A body that
        `is_accepted` is never refused.
        """
        nodes, protection = self._ranked_nodes, self.plan.protection
        # How many copies each node can keep, which is at least as many as it has.
        capacities = [
            max(self._capacity_if_repaired(node, k=1), disks_with_code(stored.get(node, ()), k=1))
            for node in nodes
        ]
        if protection:
            # Require what the protection asks for, but no more nodes or disks than exist.
            nodes_needed = min(len(nodes), protection.node_copies)
            copies_needed = min(protection.copies, sum(self._disk_count(node, 1) for node in nodes))
        else:
            # If every node is to have a copy (factor 0), room on a majority of them will do.
            majority = len(nodes) // 2 + 1
            nodes_needed = copies_needed = min(len(nodes), self.factor or majority)
        nodes_with_room = sum(1 for capacity in capacities if capacity)
        if self.is_accepted:
            return
        if nodes_with_room < nodes_needed:
            raise NoRoom(fitting=nodes_with_room, needed=nodes_needed)
        if sum(capacities) < copies_needed:
            raise NoRoom(fitting=sum(capacities), needed=copies_needed)

    # Counting how many files a node can take, from the most hopeful count to the strictest

    def _disk_count(self, node: str, k: int) -> int:
        """Return how many disks of a node could take a file with this `k`, failed disks included.

        The plan knows the disks only if a protection is set. A node for which the plan has no disks
        counts as able to keep one whole copy, and no pieces.
        """
        disk_count = self.plan.protection.disk_counts.get(node) if self.plan.protection else None
        if disk_count:
            return disk_count
        return 1 if k == 1 else 0

    def _capacity_if_repaired(self, node: str, k: int) -> int:
        """Return how many files a node has room for, if it were up and all its disks worked."""
        disks_with_room = self._disk_count(node, k) - self.obstacles.full_disks.get((node, k), 0)
        # Each file takes 1/k of the body's size.
        by_free_space = self.obstacles.free_bytes.get(node, math.inf) * k / max(1, self.size_bytes)
        return max(0, int(min(disks_with_room, by_free_space)))

    def _capacity_now(self, node: str, k: int) -> int:
        """Return how many files with this `k` a node can take now, given all obstacles."""
        if node in self.obstacles.down:
            return 0
        capacity, protection = self._capacity_if_repaired(node, k), self.plan.protection
        if protection and protection.disk_counts.get(node):
            # The count so far includes failed disks, so limit it to the working disks.
            full_disks = self.obstacles.full_disks.get((node, k), 0)
            capacity = min(capacity, protection.working_disks.get(node, 0) - full_disks)
        return max(0, min(capacity, self.obstacles.files_max.get((node, k), capacity)))

    # Deciding whether the write may be acknowledged

    def _has_enough_copies(self, stored: Holdings) -> bool:
        """Return whether whole copies are on enough nodes, zones and disks to satisfy the rule."""
        copies_by_node = {node: disks_with_code(holding, 1) for node, holding in stored.items()}
        nodes = {node for node, count in copies_by_node.items() if count}
        satisfies_rule = not missing_copies(self.rule, self._zones, nodes)
        return satisfies_rule and sum(copies_by_node.values()) >= self._disks_to_acknowledge

    def _has_enough_pieces(self, stored: Holdings) -> bool:
        """Return whether the stored pieces are enough to acknowledge the write.

        Pieces are judged by how many failures it takes to lose the body. For example, a 4+2 body
        with two pieces on each of three nodes is lost with 3 disks, or with 2 nodes. It is thus as
        safe as 3 whole copies on 2 nodes. The pieces are enough in either of two cases:

        1. They give the full protection.
        2. They are as safe as the whole copies with which the write would be acknowledged.
        """
        protection = self.plan.protection
        if protection is None:
            return False
        # `group_of` lists the stored files, without duplicates and without files that share a disk,
        # which add no safety. `is_coded` tells pieces from whole copies.
        distinct_pieces = frozenset(
            file for file in holdings.group_of(stored) if holdings.is_coded(file)
        )
        fatal_disk_failures, fatal_node_failures = holdings.failures_to_lose(
            distinct_pieces, stored.keys()
        )
        if (
            fatal_disk_failures >= protection.copies
            and fatal_node_failures >= protection.node_copies
        ):
            # Case 1.
            return True
        # Case 2. Whole copies would need `rule.copies` nodes and as many disks, but at least
        # `_disks_to_acknowledge` disks. Never require more than the full protection.
        nodes_required = min(self.rule.copies, protection.node_copies)
        disks_required = min(max(self.rule.copies, self._disks_to_acknowledge), protection.copies)
        if fatal_disk_failures < disks_required or fatal_node_failures < nodes_required:
            return False
        if self.rule.needs_two_zones:
            return self._fatal_zone_failures(stored) >= min(2, nodes_required)
        return True

    def _fatal_zone_failures(self, stored: Holdings) -> int:
        """Return the smallest number of zones whose loss leaves too few of the stored pieces."""
        pieces = {
            node: [piece for piece in holdings.pieces_in(holding) if piece.k > 1]
            for node, holding in stored.items()
        }
        # A node without a known zone counts as a zone of its own.
        return file_sets.domains_to_lose(pieces, lambda node: self._zones.get(node, node))

    @property
    def _disks_to_acknowledge(self) -> int:
        """The number of disks that must have the body before a write is acknowledged.

        - With several nodes, the number is 1, because `rule` provides the redundancy.
        - On a single node that need not survive a disk failure, the number is 1 too.
        - On a single node that must survive a disk failure, the number is 2. But if the tolerated
          failures can leave the node with one disk, and only one is usable, that disk is enough.
          So a node with two mirrored disks still accepts writes after one of them has failed.
        """
        if self.plan.protection is None or not self.is_alone:
            return 1
        copies_wanted, disk_count = self.plan.protection.copies, self._disk_count(self.own, 1)
        if disk_count > copies_wanted:
            # At least two disks are left after the failures that the protection tolerates.
            return min(2, copies_wanted)
        # The tolerated failures may leave the node with only one disk.
        usable_disks = max(1, self._capacity_now(self.own, 1))
        return min(2, copies_wanted, usable_disks)

    @property
    def _copies_wanted(self) -> int:
        """The number of whole copies that a body should have if it is not erasure-coded."""
        if self.plan.protection:
            return self.plan.protection.copies
        node_count = len(self._ranked_nodes)
        return min(self.factor or node_count, node_count)

    @property
    def _ranked_nodes(self) -> list[str]:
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
