"""Decides what a node does with its files of a body, where it may have several.

A body has one *wanted* set of files. A node makes those of its own that are missing. It drops any
other only when the whole set exists and gives the full protection, so too few pieces are never a
reason to delete. Coding, repair, growth and the way back to copies differ only in that set.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from functools import cached_property
from itertools import count, islice

from replication.bodies.core import file_sets, holdings
from replication.bodies.core.body_facts import (
    COUNTED_PLACES,
    BodyState,
    Place,
    RegionState,
    Step,
    Use,
)
from replication.bodies.core.copy_targets import holders_of, targets
from replication.bodies.core.holdings import Holding, Holdings, has_apart, pieces_in
from replication.bodies.core.node_room import Room
from rs3gw.storage.core.pieces import CODED_BYTES_MIN, WHOLE, Piece

# By node.
Files = Mapping[str, Sequence[Piece]]


def strength(held: Holdings, live: Collection[str], region: RegionState) -> int:
    return holdings.copies_in(holdings.group_of(held), live, region.copies, region.node_copies)


def is_to_be_coded(body: BodyState, region: RegionState) -> bool:
    return region.k > 1 and body.size_bytes >= CODED_BYTES_MIN


def wants_several_files(body: BodyState, region: RegionState) -> bool:
    """Return whether a body is to be coded, or has fewer nodes with room than it needs copies."""
    if body.use is not Use.NEEDED or not region.copies:
        return False
    return is_to_be_coded(body, region) or len(targets(body, region)) < region.copies


class PieceWork:
    """What is to be done for a body with a `PieceState`."""

    def __init__(self, body: BodyState, region: RegionState) -> None:
        assert body.pieces is not None
        self._body, self._region, self._state = body, region, body.pieces
        self._held = {n: own for n, own in body.pieces.held.items() if n in region.members}
        self.files = body.pieces.files
        self._here = {p: one for p, one in self.files.items() if one.place in COUNTED_PLACES}
        self.failed = sorted(self.files.keys() - self._here.keys())

    def step(self) -> Step:
        body, own = self._body, self._region.members[self._region.own]
        if body.requested is Step.CHECK and self._requested_piece:
            return Step.CHECK
        if body.use is Use.UNUSED:
            return self._step_when_unused()
        if own.is_leaving:
            return Step.SEND if body.requested is Step.SEND and self._must_send() else Step.WATCH
        is_pulled = any(one.place is Place.FAILED_DISK for one in self.files.values())
        return Step.WATCH if is_pulled and own.is_under_maintenance else self._step_for_files()

    def _step_when_unused(self) -> Step:
        """A delete may wait for hours, or for a person. A rebuild or a drain must not wait too."""
        if self.failed:
            return Step.FORGET
        if any(one.place is Place.DRAINING_DISK for one in self._here.values()) and self.to_move:
            return Step.MOVE
        return Step.DELETE if self._here else Step.KEEP

    def _must_send(self) -> bool:
        has_any = any(one.place is not Place.REPLACED_DISK for one in self.files.values())
        # Members that do not keep it have deleted the other pieces.
        is_useless = self._body.use is Use.KEPT and self._is_lost and not self.failed
        return has_any and bool(self._body.order) and not is_useless

    def _step_for_files(self) -> Step:
        has_spare = self.spare and self._is_enough(self.wanted) and self._can_all_prove()
        steps = (
            (Step.STAT, self._body.requested is Step.STAT and self._here),
            (Step.FETCH, self.to_make),
            (Step.DROP, has_spare and self.is_complete),
            (Step.MOVE, self.to_move),
            (Step.FORGET, self.failed and (self._is_protected or self._body.use is Use.KEPT)),
            (Step.WAIT, has_spare and self._can_complete(self.wanted)),
            (Step.KEEP, self.is_settled),
        )
        return next((step for step, is_due in steps if is_due), Step.WATCH)

    def disk_for(self, step: Step) -> str:
        """Return the disk whose worker carries a step out; "" without a file here."""
        piece = self._requested_piece or min(self._here, default=None)
        if step is Step.MOVE and self.to_move:
            piece = self.to_move
        elif step is Step.DROP and self.spare:
            piece = self.spare[0]
        elif step in (Step.FETCH, Step.FORGET) and self.failed:
            piece = self.failed[0]
        return self.files[piece].disk if piece else ""

    @cached_property
    def is_settled(self) -> bool:
        # A file on a draining disk may wait for a disk without another piece.
        if any(one.place is not Place.DISK for one in self.files.values()):
            return False
        if self._body.use is Use.UNUSED or self._stays_as_it_is:
            return True
        final = self._coded or self._copies_on(holders_of(self._body, self._region))
        return self._held == _apart(final) and self._is_enough(final)

    @cached_property
    def wanted(self) -> Files:
        """A body that cannot be coded for now gets whole copies, unless it is only pieces."""
        if self._stays_as_it_is:
            return {self._region.own: sorted(self.files)}
        if self._can_be_coded and not self._awaits_coders:
            return self._coded
        if not self._awaited_copies:
            return self._copies
        own = self._region.own
        further = len(self._copies[own]) - 1 + self._awaited_copies
        return {**self._copies, own: _whole_copies(self._held[own], further)}

    @property
    def is_stopgap(self) -> bool:
        """Whether copies are `wanted` only in case that other nodes do not make their files soon.

        Those seem to have room, but one of their disks may be full.
        """
        if self._stays_as_it_is:
            return False
        return self._awaits_coders if self._can_be_coded else bool(self._awaited_copies)

    @property
    def is_complete(self) -> bool:
        """Whether the tables have all `wanted` files, each on another disk."""
        return all(has_apart(self._held.get(node, ()), own) for node, own in self.wanted.items())

    @cached_property
    def spare(self) -> list[Piece]:
        """This node's files that can go when the `wanted` ones exist."""
        for_later = self._coded.get(self._region.own, ())
        return sorted(self._here.keys() - self._own_wanted.union(for_later))

    @cached_property
    def to_make(self) -> list[Piece]:
        """The missing files for which this node has disks; all have the same k."""
        missing = sorted(self._own_wanted - self._here.keys())
        if self._is_lost:
            return [WHOLE] if self._should_search(missing) else []
        if not missing or not self._region.copies or not self._live_copies:
            return []
        is_known = self._region.members[self._region.own].is_known or self.failed
        is_coded = self.wanted is self._coded
        if not is_known or (is_coded and not (self._is_own_turn and self._is_coding_useful())):
            return []
        missing = [piece for piece in missing if piece.k == missing[0].k]
        return missing[: sum(map(len, self.devices_for(missing[0])))]

    @cached_property
    def to_move(self) -> Piece | None:
        """A file on a draining disk, one that shares its disk, or one for a new disk."""
        asked = self._requested_piece if self._body.requested is Step.MOVE else None
        for piece, file in sorted(self._here.items()):
            is_due = file.place is Place.DRAINING_DISK or piece == asked or self._is_crowded(piece)
            if is_due and any(self.devices_for(piece)):
                return piece
        return None

    def devices_for(self, piece: Piece) -> tuple[set[int], set[int]]:
        """Return the free devices for a file, and those that are free once the spare files go."""
        others = {p: one.device for p, one in self._here.items() if p.k == piece.k and p != piece}
        roomy = self._roomy_devices(piece.k)
        free = roomy.difference(others.values())
        # A spare file may count until it is dropped, so no file moves to its disk.
        if piece in self._here or not self._can_complete(self.wanted):
            return free, set()
        return free, roomy - free - {others[p] for p in self._own_wanted.intersection(others)}

    def room_bytes(self, k: int, room: Room) -> int:
        """Return what new files may take. Those of older bodies leave some room to clients."""
        if not self._body.was_protected or self._body.requested is Step.FETCH:
            return room.free_bytes
        return room.rebuild_bytes if k == 1 else room.coding_bytes

    def is_proven_by(self, confirmed: Mapping[str, Collection[Piece]]) -> bool:
        """Return whether all other files may go, after nodes have read these on different disks."""
        return self._is_enough(self.wanted) and all(
            set(confirmed.get(node, ())).issuperset(own) for node, own in self.wanted.items()
        )

    @cached_property
    def _coded(self) -> Files:
        return file_sets.pieces_on(self._state.slots, self._region.k, self._held)

    @cached_property
    def _copies(self) -> Files:
        return self._copies_on(targets(self._body, self._region))

    @cached_property
    def _stays_as_it_is(self) -> bool:
        is_handed_over = any(self._region.members[node].is_leaving for node in self._held)
        return self._body.use is Use.KEPT and not is_handed_over

    @cached_property
    def _forms(self) -> set[int]:
        return {piece.k for own in self._held.values() for piece in pieces_in(own)}

    @property
    def _has_whole(self) -> bool:
        return 1 in self._forms

    @cached_property
    def _can_be_coded(self) -> bool:
        if not self._coded or self._is_lost:
            return False
        # While a piece has no node, copies would stay beside the pieces, and fill the disks.
        is_tangled = "" not in self._coded and any(map(self._is_tangled, self._late_coders))
        if is_tangled and self._can_complete(self._copies):
            return False
        return not self._has_whole or self._can_complete(self._coded)

    def _is_tangled(self, node: str) -> bool:
        """Return whether two of a node's pieces share a disk, and spare ones take its other disks.

        Two changes of the map within one move do that. Copies then protect the body, so that the
        spare pieces can go.
        """
        disks = [d for d in self._held.get(node, ()) if any(p.k == self._region.k for p in d)]
        wanted = [sum(piece in self._coded[node] for piece in disk) for disk in disks]
        is_crowded = 0 in wanted and max(wanted) > 1
        return is_crowded and len(disks) >= self._region.members[node].working_disks

    @property
    def _awaits_coders(self) -> bool:
        is_short = self._has_whole and not self._is_protected
        return is_short and bool(self._late_coders) and not self._is_own_turn

    @cached_property
    def _awaited_copies(self) -> int:
        """The further copies that others owe to an unprotected body, if this node has its own."""
        if len(self._copies) >= self._region.copies or self._is_protected:
            return 0
        lacking = {
            node: len(own) - holdings.disks_with(self._held.get(node, ()), own)
            for node, own in self._copies.items()
            if node in self._body.nodes & self._region.up
        }
        return sum(lacking.values()) if lacking.get(self._region.own) == 0 else 0

    @cached_property
    def _late_coders(self) -> list[str]:
        files = sorted(self._coded.items())
        return [node for node, own in files if not has_apart(self._held.get(node, ()), own)]

    @cached_property
    def _is_own_turn(self) -> bool:
        """Whether this node lacks pieces, and need not wait for another node to make its own.

        Nodes use their last room in the order of their names. Otherwise each could fill it with
        pieces of other bodies, and none would be complete. A repair does not wait.
        """
        region, late = self._region, self._late_coders
        if region.own not in late[1:]:
            return region.own in late
        size_bytes = self._body.size_bytes // region.k
        ample = sum(size_bytes < room.rebuild_bytes for room in region.devices.values())
        is_repair = not self._has_whole and not self._is_protected
        return is_repair or ample >= len(self._coded[region.own])

    def _copies_on(self, nodes: Sequence[str]) -> Files:
        """Where there are fewer nodes with room than copies, they take turns to keep another."""
        members, copies = self._region.members, self._region.copies
        turns = [n for turn in range(1, copies) for n in nodes if turn < members[n].working_disks]
        further = Counter(turns[: max(0, copies - len(nodes))])
        return {node: _whole_copies(self._held.get(node, ()), further[node]) for node in nodes}

    @cached_property
    def _own_wanted(self) -> set[Piece]:
        return set(self.wanted.get(self._region.own, ()))

    @cached_property
    def _requested_piece(self) -> Piece | None:
        disk = self._state.requested_disk
        return min((piece for piece, one in self._here.items() if one.disk == disk), default=None)

    @cached_property
    def _live_copies(self) -> int:
        return strength(self._held, self._region.up, self._region)

    @property
    def _is_protected(self) -> bool:
        return 0 < self._region.copies <= self._live_copies

    @cached_property
    def _is_lost(self) -> bool:
        return not strength(self._held, self._region.members, self._region)

    def _should_search(self, missing: Collection[Piece]) -> bool:
        """Return whether to ask failed disks, backups and other regions for a lost body."""
        are_known = all(one.is_known for one in self._region.members.values() if one.is_up)
        is_loss_certain = bool(self.failed) or self._body.requested is Step.FETCH
        return WHOLE not in self._here and (is_loss_certain or (WHOLE in missing and are_known))

    def _is_crowded(self, piece: Piece) -> bool:
        others = self._own_wanted.intersection(self._here) - {piece}
        devices = {self._here[one].device for one in others if one.k == piece.k}
        return piece in self._own_wanted and self._here[piece].device in devices

    def _roomy_devices(self, k: int) -> set[int]:
        rooms, size_bytes = self._region.devices.items(), self._body.size_bytes // k
        return {device for device, room in rooms if size_bytes < self.room_bytes(k, room)}

    def _is_enough(self, files: Files) -> bool:
        region = self._region
        return 0 < region.copies <= strength(_apart(files), region.members, region)

    def _can_all_prove(self) -> bool:
        states = [self._region.members.get(node) for node in (self._region.own, *self.wanted)]
        return all(state and state.is_up and state.is_known for state in states)

    def _can_complete(self, files: Files) -> bool:
        are_kept = all(self._keeps(node, own) == len(own) for node, own in files.items())
        return are_kept and self._is_enough(files)

    def _keeps(self, node: str, own: Sequence[Piece]) -> int:
        """Return how many of these files a node has on different disks, or can make now."""
        state, k = self._region.members.get(node), own[0].k
        present = holdings.disks_with(self._held.get(node, ()), own)
        if state is None or not state.is_up:
            return present
        if node == self._region.own:
            used = {one.device for piece, one in self._here.items() if piece in own}
            return min(len(own), len(used | self._roomy_devices(k)))
        fitting = self.room_bytes(k, state.room) * k // max(1, self._body.size_bytes)
        return max(present, min(len(own), state.working_disks, present + fitting))

    def _is_coding_useful(self) -> bool:
        """A second code that stays incomplete must not take room for nothing."""
        k, up = self._region.k, self._region.up
        is_only_code = self._forms == {k}
        reached = sum(self._keeps(node, own) for node, own in self._coded.items() if node in up)
        return is_only_code or self._can_complete(self._coded) or reached - k >= self._live_copies


def _apart(files: Files) -> dict[str, Holding]:
    return {node: tuple((piece,) for piece in own) for node, own in files.items()}


def _whole_copies(holding: Holding, further: int) -> list[Piece]:
    """Return a first copy and so many others; those that exist on a disk of their own stay."""
    apart = [min(disk) for disk in holding if min(disk).k == 1 and WHOLE not in disk]
    others = (Piece(1, number) for number in count(1) if Piece(1, number) not in apart)
    return sorted([WHOLE, *[*apart, *islice(others, further)][:further]])
