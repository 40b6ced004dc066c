"""Decides this node's next repair step for one body, such as to fetch, move or delete a file.

A *body* is the stored bytes of an object. Each node of the region (the cluster) normally repairs
only its own files. It compares the files that exist with the *wanted* files, which the placement
map asks for. It makes the wanted files that it lacks, and drops its *spare* (unwanted) files once
all wanted files exist. For example, a body has copies on the nodes A and B, and the map changes to
A and C:

1. A has nothing to do (`WATCH`). C fetches a copy (`FETCH`). B keeps its spare copy (`WAIT`).
2. C lists the new copy in its *table* of files, which the other nodes read.
3. B has A and C confirm their copies, and deletes its own (`DROP`). All is well again (`KEEP`).

Such a body is *plain* (`wanted.is_plain`): it has and needs at most one whole copy on each node,
the file `WHOLE`. Any other body has several copies on one node, or pieces of an erasure code of
which any `k` restore the body. The type `Piece` names every file, even a whole copy (k = 1).

The files with the same k are one *form* of the body. A body has two forms while it is converted,
for example from whole copies to pieces. A node's files of one form must be on different *devices*
(groups of disks that fail together). A plain body has only one file per node, so no such limit.

The census, a background task that visits all bodies, puts the chosen step into the repair queue.
The queue's workers decide again just before they act. This module does no I/O. Start reading at
`Decision.step`, which returns one of these steps:

- `KEEP`: do nothing, because all is well.
- `WATCH`: do nothing, because this node cannot improve the body's state now.
- `WAIT`: drop a spare file later, when the other nodes have made their files.
- `FETCH`: fetch or compute the files that this node lacks.
- `SEND`: hand the files over to other nodes, because this node is leaving the region.
- `MOVE`: move a file to another disk of this node, for example off a *draining* disk, which is a
  disk that is being emptied.
- `DROP`: delete the spare files of a body that is in use.
- `DELETE`: delete the files of an unused body.
- `FORGET`: stop listing a file that is on a failed disk.
- `CHECK`: read a file and verify its bytes.
- `STAT`: only test that the files exist and have the right size.
"""

from collections.abc import Collection, Mapping
from functools import cached_property

from rs3gw.bodies.core import file_sets
from rs3gw.bodies.core.body_facts import BodyState, Place, RegionState, Step, Use
from rs3gw.bodies.core.file_room import FileRoom
from rs3gw.bodies.core.file_sets import Files
from rs3gw.bodies.core.present_files import PresentFiles
from rs3gw.bodies.core.wanted_files import WantedFiles
from rs3gw.storage.core.pieces import WHOLE, Piece


def decide(body: BodyState, region: RegionState) -> Step:
    """Return this node's next step for a body."""
    return Decision(body, region).step


class Decision:
    """This node's next `step` for one body, and the files that the step concerns.

    `step` chooses the step from three results: the files `to_make`, the file `to_move`, and the
    `spare` files to drop. Each of them has its own section below.

    Args:
        region: The region's settings, such as the `k` of the wanted erasure code, and the state of
            each node (`members`). `region.own` is this node's name.

    Attributes:
        body: What this node knows about the body. `body.requested` is a step that an error or a
            background job has asked for, or None.
        present: The files that exist. This node's files are either `present.here` (on working
            disks) or `present.failed` (on failed disks). `body.files` has both kinds.
        wanted: The files that should exist. `wanted.files` has them by node, and `wanted.own` has
            those of this node.
        room: Which disks and nodes have room for further files of the body.
    """

    def __init__(self, body: BodyState, region: RegionState) -> None:
        self.body = body
        self._region = region
        self._own_state = region.members[region.own]
        self.present = PresentFiles(body, region)
        self.room = FileRoom(body, region, self.present)
        self.wanted = WantedFiles(body, region, self.present, self.room)

    @cached_property
    def step(self) -> Step:
        """The next step that this node takes for the body."""
        if self.body.requested is Step.CHECK and self._can_check:
            return Step.CHECK
        if self.body.use is Use.UNUSED:
            return self._step_when_unused()
        if self.body.is_inline and self.body.place is Place.DATABASE:
            # The body is stored in this node's database, and this node has no file of it on a disk.
            return Step.KEEP
        if self._own_state.is_leaving:
            return self._step_when_leaving()
        if self._own_state.is_under_maintenance and self.present.has_file_in(Place.FAILED_DISK):
            # During maintenance a disk may be pulled for a while, so its files are not rebuilt yet.
            return Step.WATCH
        if self.is_settled and not self.body.requested and not self._is_misplaced_on_this_node:
            # A shortcut for the most common case: all files are in the right places.
            return Step.KEEP
        return self._step_when_used()

    def step_with_mark(self) -> Step:
        """Return the next step for a body that has a file marked for dropping.

        A drop first marks the spare files, and then deletes them (see `may_drop`). So a mark shows
        a drop that is under way, or that crashed and must run again. The step is `DROP`, unless a
        check or a send is due or this node has no file left.
        """
        is_check_or_send = self.step in (Step.CHECK, Step.SEND)
        return self.step if is_check_or_send or not self.present.here else Step.DROP

    def _step_when_unused(self) -> Step:
        """Return the next step for a body that nothing refers to.

        Normally that is `DELETE`. But a delete may wait for hours, or for a person, and the rebuild
        or drain of a disk must not wait with it. So files on failed disks are forgotten first, and
        files on draining disks are moved first.
        """
        if self.present.failed:
            return Step.FORGET
        if self.present.has_file_in(Place.DRAINING_DISK) and self.to_move:
            return Step.MOVE
        return Step.DELETE if self.present.here else Step.KEEP

    def _step_when_leaving(self) -> Step:
        """Return the next step on a leaving node, which fetches and drops nothing.

        The node sends a body only when the job that empties the node has `requested` that. Until
        then, it moves only the copies of plain bodies between its disks.
        """
        if self.body.requested is Step.SEND and self._must_send:
            return Step.SEND
        if self.body.requested is Step.STAT and self.present.here:
            return Step.STAT
        return Step.MOVE if self.wanted.is_plain and self.to_move else Step.WATCH

    def _step_when_used(self) -> Step:
        """Return the most urgent step that is due for a body that something refers to.

        The body's use is `NEEDED` or `KEPT`. A kept body needs no files on the nodes, for example
        because it has moved to an external store.

        If no step is due, the result is `WATCH`. An example is a body that lacks only a file that
        another node must make.
        """
        present, wanted = self.present, self.wanted
        # Spare files can go only if the wanted files alone would give the configured redundancy
        # (`are_enough`), and if their nodes can be asked to confirm them.
        can_replace_spare_files = (
            bool(self.spare)
            and wanted.are_enough(wanted.files)
            and self._can_wanted_files_be_confirmed
        )
        # A file on a failed disk stays listed until the body does not depend on that file any more:
        # the files on running nodes give the configured redundancy, or the body needs no files.
        may_forget = bool(present.failed) and (wanted.is_protected or self.body.use is Use.KEPT)
        steps_by_urgency = (
            (Step.STAT, self.body.requested is Step.STAT and bool(present.here)),
            (Step.FETCH, bool(self.to_make)),
            # All wanted files are known to exist, each on a separate disk.
            (Step.DROP, can_replace_spare_files and wanted.are_present),
            (Step.MOVE, self.to_move is not None),
            (Step.FORGET, may_forget),
            # Some wanted files are missing, but their nodes have room to make them.
            (Step.WAIT, can_replace_spare_files and wanted.can_complete(wanted.files)),
            (Step.KEEP, self.is_settled),
        )
        return next((step for step, is_due in steps_by_urgency if is_due), Step.WATCH)

    @property
    def _is_misplaced_on_this_node(self) -> bool:
        """Whether the body must be fetched into the database, or moved off a draining disk."""
        # `is_small` says that the body belongs in the database, and has yet to be fetched there.
        return self.body.is_small or self.present.has_file_in(Place.DRAINING_DISK)

    def disk_for(self, step: Step) -> str:
        """Return the ID of the disk with the file that a step concerns; "" without a file here.

        Each disk has its own worker thread for repairs, so the result also selects the thread.
        """
        # Unless the step concerns a certain file, any file will do, preferably on a working disk.
        own_files = self.present.here or self.present.failed
        piece = self._requested_piece or min(own_files, default=None)
        if step is Step.MOVE and self.to_move:
            piece = self.to_move
        elif step is Step.DROP and self.spare:
            piece = self.spare[0]
        elif step in (Step.FETCH, Step.FORGET) and self.present.failed:
            # A fetch that replaces a failed disk's file counts as work on that disk.
            piece = self.present.failed[0]
        return self.body.files[piece].disk if piece else ""

    # Whether the census must look at the body again

    @cached_property
    def is_settled(self) -> bool:
        """Whether the body's files are on the right nodes, so that the census need not retry it.

        A settled body may still need one simple step on this node, such as a `DELETE` or a `MOVE`.
        The repair queue takes care of that step.
        """
        # A plain body's copy can move off a draining disk to any other disk. Any other file may
        # have to wait for a disk that has no file of the same form, so the census must look again.
        waits_for_drain = not self.wanted.is_plain and self.present.has_file_in(Place.DRAINING_DISK)
        if waits_for_drain or self.present.failed:
            return False
        # Either the placement map does not apply to the body (it is unused or `stays_as_it_is`), or
        # the body has exactly the files that the map asks for (`is_final`).
        return self.body.use is Use.UNUSED or self.wanted.stays_as_it_is or self.wanted.is_final

    @property
    def has_right_count(self) -> bool:
        """Whether the body has the right number of files, even if some are on stand-in nodes.

        A *stand-in* takes the files of a node that the placement map names but that is full. So
        such a body is settled, or only waits until the full node has room again.
        """
        if self.is_settled:
            return True
        if self.present.failed or self.wanted.is_final:
            # Stand-ins are not the cause: a file is on a failed disk, or the files are on the right
            # nodes (`is_final`) and the body is unsettled because of a draining disk.
            return False
        return self.wanted.is_final_with_stand_ins

    # Checks and hand-overs

    @property
    def _requested_piece(self) -> Piece | None:
        """This node's file that a requested check or move concerns; None if there is none."""
        # A plain body has at most one file here, so the disk that the request names is irrelevant.
        candidates = (
            piece
            for piece, file in self.present.here.items()
            if self.wanted.is_plain or file.disk == self.body.requested_disk
        )
        return min(candidates, default=None)

    @property
    def _can_check(self) -> bool:
        """Whether a requested check has anything to read on a working disk.

        - A plain body is checked unless its file is on a failed disk. Even a body without a listed
          file is checked, because the check also looks for a file that the table lacks.
        - Any other body is checked if it has a file on the disk that the request names.
        """
        return not self.present.failed if self.wanted.is_plain else bool(self._requested_piece)

    @property
    def _must_send(self) -> bool:
        """Whether this leaving node has a file of the body that it must hand over to others."""
        # A file on a failed disk may be the body's only file, so it counts until that disk is
        # recorded as replaced, which means that the file is gone for good.
        has_file = any(file.place is not Place.REPLACED_DISK for file in self.body.files.values())
        # A kept body needs no files, so the other nodes may have deleted their pieces. If the rest
        # cannot restore the body (`is_lost`), it is not worth sending.
        is_useless = self.body.use is Use.KEPT and self.present.is_lost and not self.present.failed
        # `order` lists the nodes that may take the body, best first.
        has_receiver = bool(self.body.order)
        return has_file and has_receiver and not is_useless

    # Making files

    @cached_property
    def to_make(self) -> list[Piece]:
        """The missing files that this node should fetch or compute now; all have the same k.

        The list is empty while this node has to wait. There are two cases:

        1. A plain body gets at most one whole copy. So does a lost body, which has too few files
           to be restored even with those on nodes that are down.
        2. Any other body gets as many of its missing files as this node has devices for.
        """
        present, wanted = self.present, self.wanted
        missing = sorted(set(wanted.own) - present.here.keys())
        if wanted.is_plain or present.is_lost:
            # Case 1. The pieces of a lost body cannot be computed, but a whole copy may still be
            # found on a failed disk, in a backup or in another region.
            return [WHOLE] if WHOLE not in present.here and self._should_fetch_copy(missing) else []
        # Case 2. `region.copies` is 0 until an operator has set how many disks or nodes may fail.
        is_redundancy_configured = bool(self._region.copies)
        # `live_copies` is how many whole copies the files on running nodes are worth.
        is_readable = bool(present.live_copies)
        if not missing or not is_redundancy_configured or not is_readable:
            return []
        # A node `is_known` once its whole table of files has been read. Until then, a file may only
        # seem to be missing. A file on a failed disk is certainly missing.
        if not self._own_state.is_known and not present.failed:
            return []
        if wanted.are_coded:
            # The wanted files are pieces. Nearly full nodes take turns to make them, or each might
            # fill up with pieces of different bodies, and no body would get all its pieces.
            # Coding is useful if all pieces can be made, or if even some improve the redundancy.
            should_code_now = wanted.is_own_turn and wanted.is_coding_useful
            if not should_code_now:
                return []
        # Make the files of only one form at a time, and at most one file for each usable device.
        missing = [piece for piece in missing if piece.k == missing[0].k]
        free_devices, devices_with_spare_files = self.devices_for(missing[0])
        return missing[: len(free_devices) + len(devices_with_spare_files)]

    def _should_fetch_copy(self, missing: Collection[Piece]) -> bool:
        """Return whether this node should fetch a whole copy of a plain body or of a lost body.

        While a table of files is only partly read, a file may merely seem to be missing. So the
        fetch normally waits for complete tables.

        Args:
            missing: The wanted files that this node lacks.
        """
        body, members = self.body, self._region.members
        # A failed disk or a requested fetch shows that this node really lacks its file.
        is_surely_missing_here = bool(self.present.failed) or body.requested is Step.FETCH
        if is_surely_missing_here:
            # Fetch a copy if this node should have one, or if the body is unreadable now.
            return WHOLE in missing or not self.present.live_copies
        if WHOLE not in missing:
            return False
        if not self.wanted.is_plain:
            # `to_make` asks about such a body only if it seems lost. But more pieces may be in a
            # table that has not been read yet.
            return all(state.is_known for state in members.values() if state.is_up)
        # The body is plain, and `body.nodes` are the nodes with a copy. The fetch waits until this
        # node's table is complete, unless one of those nodes is no longer in the region.
        counts_as_missing = self._own_state.is_known or not body.nodes.issubset(members)
        # If enough copies exist (one for each node in `wanted.files`) and a leaving node has one of
        # them, that node will send its copy.
        will_be_sent = self.present.live_copies >= len(self.wanted.files) and any(
            members[node].is_leaving for node in body.nodes & self._region.up
        )
        # A small body belongs in the database of every node, and is fetched without waiting.
        return body.is_small or (counts_as_missing and not will_be_sent)

    @property
    def to_make_for_others(self) -> Files:
        """The missing pieces of other nodes that this node computes together with its own.

        That way only one node has to read and encode the body. This applies only while the body is
        converted from another form, and only to nodes that are up and have plenty of room.
        """
        if not self._is_about_to_convert:
            return {}
        members = self._region.members
        # `present.held` has the existing files of every node.
        missing = file_sets.missing_from(self.wanted.pieces, self.present.held)
        return {
            node: pieces
            for node, pieces in missing.items()
            if node != self._region.own and node in self._region.up
            if members[node].is_known and self.room.is_ample(node, pieces)
        }

    @property
    def _is_about_to_convert(self) -> bool:
        """Whether this node is about to make pieces while the body has files of another form."""
        is_coding = self.step is Step.FETCH and self.wanted.are_coded
        # `codes` has the k of each existing form, for example {1} if there are only whole copies.
        return is_coding and self.present.codes != {self._region.k}

    @property
    def is_left_to_another(self) -> bool:
        """Whether this node should wait, because another node is first in line for the same work.

        Two kinds of work read the whole body, and are left to one node:

        1. Encoding the body for all nodes (see `to_make_for_others`).
        2. Reading the new pieces back before the old form is dropped (see `gives_up_form`).
        """
        region, wanted = self._region, self.wanted
        if self._is_about_to_convert and self.room.is_ample(region.own, self.to_make):
            # Work 1, if this node has plenty of room (`is_ample`) for its pieces.
            nodes_with_same_work = wanted.nodes_lacking_pieces
        elif self.step is Step.DROP and self.gives_up_form:
            # Work 2, for which the nodes with files of the old form are in line.
            nodes_with_same_work = self.present.nodes_with_other_form(region.k)
        else:
            return False
        # `body.order` differs from body to body, so the nodes share the work.
        # Nodes with a whole copy come first, because they can read the body from their own disk.
        order = sorted(self.body.order, key=lambda node: node not in self.body.nodes)
        nodes_in_line = (
            node for node in order if node in nodes_with_same_work and node in region.up
        )
        return next(nodes_in_line, region.own) != region.own

    # Moving files

    @cached_property
    def to_move(self) -> Piece | None:
        """The file that should move to another disk of this node; None if no file should or can.

        A file moves if its disk is being drained, if a job asks for the move, or if the file shares
        its device with another wanted file.
        """
        requested = self._requested_piece if self.body.requested is Step.MOVE else None
        for piece, file in sorted(self.present.here.items()):
            is_due = (
                file.place is Place.DRAINING_DISK
                or piece == requested
                or self._shares_device(piece)
            )
            # A plain body's copy can go to any disk. Any other file needs a device that can take
            # it: `any` is True if one of the two sets from `devices_for` is not empty.
            if is_due and (self.wanted.is_plain or any(self.devices_for(piece))):
                return piece
        return None

    def devices_for(self, piece: Piece) -> tuple[set[int], set[int]]:
        """Return the devices of this node that have room for a file, as two sets.

        Returns:
            The numbers of the free devices, which have no other file of the same form; and the
            numbers of the devices whose files of that form are all spare, and will be dropped.
        """
        here, wanted = self.present.here, self.wanted
        device_by_file_of_same_form = {
            other: file.device
            for other, file in here.items()
            if other.k == piece.k and other != piece
        }
        devices_with_room = self.room.own_devices(piece.k)
        free_devices = devices_with_room.difference(device_by_file_of_same_form.values())
        # A spare file may still protect the body until it is dropped. So its device is offered only
        # for a new file, and not for the move of a file that is `here` already. The nodes must also
        # have room for all wanted files.
        if piece in here or not wanted.can_complete(wanted.files):
            return free_devices, set()
        devices_with_wanted_files = {
            device for other, device in device_by_file_of_same_form.items() if other in wanted.own
        }
        return free_devices, devices_with_room - free_devices - devices_with_wanted_files

    def _shares_device(self, piece: Piece) -> bool:
        """Return whether a wanted file shares its device with another wanted file of its form."""
        here = self.present.here
        if len(here) == 1 or piece not in self.wanted.own:
            return False
        others = [p for p in self.wanted.own if p in here and p != piece and p.k == piece.k]
        return any(here[other].device == here[piece].device for other in others)

    # Dropping files

    @cached_property
    def spare(self) -> list[Piece]:
        """This node's files that are not wanted, and can be dropped once the wanted files exist."""
        # A body that is to be erasure-coded keeps whole copies as its wanted files while not all
        # its pieces can be made. The planned pieces (`wanted.pieces`) are not spare even then.
        future_pieces = self.wanted.pieces.get(self._region.own, ())
        return sorted(self.present.here.keys() - {*self.wanted.own, *future_pieces})

    @property
    def gives_up_form(self) -> bool:
        """Whether this node has files of an old form, which the wanted pieces replace.

        Before such files are dropped, the new pieces must be proven to restore the body.
        """
        return self.wanted.are_coded and any(p.k != self._region.k for p in self.body.files)

    @property
    def _can_wanted_files_be_confirmed(self) -> bool:
        """Whether this node and all nodes with wanted files are up, and their tables are known."""
        states = map(self._region.members.get, (self._region.own, *self.wanted.files))
        return all(state and state.is_up and state.is_known for state in states)

    def is_proven_by(self, confirmed: Mapping[str, Collection[Piece]]) -> bool:
        """Return whether the confirmed files include all wanted files, and give full redundancy.

        Args:
            confirmed: By the node's name, the files that the node has found on separate disks.
        """
        files = self.wanted.files
        has_all = all(
            set(confirmed.get(node, ())).issuperset(pieces) for node, pieces in files.items()
        )
        return has_all and self.wanted.are_enough(files)

    def may_drop(self, confirmed: Mapping[str, Collection[Piece]]) -> bool:
        """Return whether this node may now delete the spare files that it has marked.

        The tables and the placement map that a node sees may be out of date, so the step `DROP` is
        only a proposal. The worker makes it safe as follows:

        1. The node *marks* its spare files, and from then on confirms them to no other node.
        2. The node asks the other nodes to confirm that they have the wanted files.
        3. The node deletes its marked files only if this method finds the answers sufficient.

        Suppose that several nodes drop files of the same body, and consider the node that set its
        marks last. All other marks existed before that node asked, so none of the files confirmed
        to it is being dropped. So enough files stay, whatever each node believes.

        Args:
            confirmed: The files that each node has confirmed after the marks were set.
        """
        return self.step is Step.DROP and self.is_proven_by(confirmed)
