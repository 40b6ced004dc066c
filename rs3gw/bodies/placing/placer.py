"""Stores the files of one body on their nodes, and works around the nodes and disks that fail.

A *body* is the stored bytes of an object; the type `Body` is a pair of its SHA-256 and its size.
Its files are whole copies (`k` = 1), or *pieces* of an erasure code of which any `k` restore it.

The code that writes a body creates a `Placer` and calls `complete`, which works in *rounds*:

1. `next_files` asks a `WritePlanner` for a *plan* (`Files`): the files that each node should have.
2. `open_stream` creates a `FileStream`, which sends the missing files to their nodes.
3. `learn` records which files were stored, and which nodes or disks have failed.

For example, the plan is one copy each on the nodes A, B and C. Normally the first round stores all
three. If C fails, a second round reads the body again and sends that copy to D. If there is no D,
the write ends with two copies. If they are enough to acknowledge the write to the client, the write
is *safe*. Otherwise `complete` raises the error of `refusal`.

An upload runs the three steps itself while the client's bytes arrive, and then calls `complete`.

Two duties accompany the rounds:

- Each file needs a row in its node's database. Other nodes write their rows themselves. The rows
  of this node are put off until `record_own_files`, which the caller must call at the end.
- No object refers to the files during the write, so a nearly full node would soon delete them as
  garbage. A long write therefore *renews* its files: it regularly asks the nodes to keep them.
"""

import hashlib
import logging
from collections.abc import Callable, Collection, Iterable, Iterator

from cluster import selectors as cluster_selectors
from rs3gw.bodies import body_reads, write_room
from rs3gw.bodies.core import file_sets, holdings, write_plans
from rs3gw.bodies.core.file_sets import Files
from rs3gw.bodies.core.holdings import Holding
from rs3gw.bodies.core.write_plans import NoRoom, Obstacles, WritePlanner
from rs3gw.bodies.errors import TooFewHolders
from rs3gw.bodies.placing import member_files, planners
from rs3gw.bodies.placing.file_stream import FileStream, Share
from rs3gw.bodies.placing.planners import Need
from rs3gw.common import clock, identity
from rs3gw.storage.core.erasure_code import CodeBroken
from rs3gw.storage.core.pieces import Stripes
from rs3gw.storage.disks import body_locations
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.disks.new_files import NewFiles
from rs3gw.storage.disks.segment_writes import Purpose, Terms
from rs3gw.storage.errors import (
    BodyMismatch,
    BodyMissing,
    BodyStoreDown,
    RegionFull,
    StorageError,
    StorageFull,
)

logger = logging.getLogger(__name__)
# How many rounds a write tries at most. Each failed round rules out some nodes or disks.
ROUNDS_MAX = 8
# How often a write renews its files. A nearly full node deletes an unused file after a minute.
RENEW_SECONDS = 20.0
# A function that yields the body from its start each time it is called.
Read = Callable[[], Iterable[bytes]]


class Placer:
    """Stores the files of one body. Call `record_own_files` at the end, even after an error.

    Attributes:
        need: What the write requires. `rule.copies` is how many nodes must have the body.
            `is_synchronous` is False for an asynchronous write, which may store other nodes' files
            later. `is_patient` is True for background copying, which gives slow nodes much more
            time.
        own: The ID of this node.
        stored: By node ID, the files that the node has safely on disk so far. A `Holding` groups a
            node's files by disk. The caller may pass in the files that exist already.
    """

    def __init__(self, need: Need, stored: holdings.Holdings | None = None) -> None:
        self.need = need
        self.own = identity.load().node_id
        self.stored: dict[str, Holding] = dict(stored or {})
        # The nodes and disks that have failed or were full during this write.
        self._obstacles = Obstacles()
        # The files that this write has stored on this node. Each needs a row in the database.
        self._new_own_files: list[NewFiles] = []
        # The last error of this node's own storage, which `refusal` may pass on to the client.
        self._own_storage_error: OSError | BodyStoreDown | None = None
        # When the nodes last stored or confirmed their files; see `_renew_if_due`.
        self._renewed_at = clock.monotonic()
        # False once erasure coding has failed on this node.
        self._can_erasure_code = True

    def planner(self, name: str, size_bytes: int) -> WritePlanner:
        """Return a planner that knows the cluster's state, and the failures of this write so far.

        `name` is the body's SHA-256, or a temporary name while the hash is not known yet.
        """
        planner = planners.for_body(name, size_bytes, self.need, self._obstacles)
        if not self._can_erasure_code:
            planner.k = 1  # Plan whole copies instead of pieces.
        return planner

    def give_up_coding(self, error: CodeBroken) -> None:
        """Store whole copies from now on, because erasure coding is broken on this node.

        The repair queue of another node can encode the body later.
        """
        logger.error("a body is stored as copies: %s", error)
        self._can_erasure_code = False

    def next_files(self, planner: WritePlanner) -> Files:
        """Return the plan for the next round; empty if no more files can or need be stored.

        The plan may include files that are stored already.

        Raises:
            RegionFull: The cluster (a *region*) has no room for all the body's files.
        """
        if self._is_own_copy_enough(planner):
            return {} if self.stored.get(self.own) else write_plans.only_here(self.own)
        try:
            return planner.next_files(self.stored)
        except NoRoom as error:
            raise RegionFull.of(
                needed=error.needed, with_room=error.fitting, files=error.files
            ) from None

    def _is_own_copy_enough(self, planner: WritePlanner) -> bool:
        """Return whether one copy on this node is enough for now.

        An asynchronous write is acknowledged after one local copy, and its other files are stored
        later. This node must be able to take the copy, and the cluster must have plenty of room.
        """
        must_wait_for_other_nodes = self.need.is_synchronous
        if must_wait_for_other_nodes or not planner.takes_copy(self.own):
            return False
        # If no other node takes bodies, all the files belong here, and are written at once.
        if planner.is_alone:
            return False
        has_no_files_elsewhere = self.stored.keys() <= {self.own}
        return has_no_files_elsewhere and planners.has_ample_room(planner)

    def complete(self, body: Body, read: Read) -> None:
        """Store the missing files of a body, and raise an error unless the write is then safe.

        `read` is called once in each round that sends files. A safe write succeeds even if some
        files are still missing. After an error, the files that were stored stay on their nodes,
        and garbage collection deletes them unless an object comes to use them.

        Raises:
            RegionFull: The cluster has no room for all the body's files.
            TooFewHolders, StorageFull, BodyStoreDown: Too few nodes or disks work.
        """
        sha256, size_bytes = body
        planner = self.planner(sha256, size_bytes)
        for _ in range(ROUNDS_MAX):
            self._renew_if_due(sha256)
            files = self.next_files(planner)
            if not files:
                break
            try:
                is_plan_stored = self._run_round(files, planner, read)
            except CodeBroken as error:
                self.give_up_coding(error)
                is_plan_stored = False
            except BodyMissing:
                # The body cannot be read again, so the files stored so far have to be enough.
                break
            # A stored plan ends the write, unless a renewal is due. The next round then renews the
            # files, and replaces any that a node has deleted meanwhile.
            if is_plan_stored and clock.monotonic() - self._renewed_at < RENEW_SECONDS:
                break
            # A new planner sees the current state of the cluster, and what this round has shown.
            planner = self.planner(sha256, size_bytes)
        if not planner.is_safe(self.stored):
            raise self.refusal(planner)

    def _run_round(self, files: Files, planner: WritePlanner, read: Read) -> bool:
        """Send the planned files that are missing, and return whether the whole plan is stored."""
        missing = file_sets.missing_from(files, self.stored)
        # Leave out the nodes that have all their files. The other nodes keep their whole plan, from
        # which `open_stream` learns which disks their new files must avoid.
        plans_with_missing_files = {
            node: planned for node, planned in files.items() if node in missing
        }
        if plans_with_missing_files:
            stream = self.open_stream(
                plans_with_missing_files, planner, may_lose=planner.may_lose(files)
            )
            # In `complete`, `planner.name` is always the body's real hash.
            stream.send_all(self._chunks_with_renewal(planner.name, read()), planner.name)
            self.learn(stream)
        return file_sets.are_held(files, self.stored)

    def store_exactly(self, files: Files, body: Body, chunks: Iterable[bytes]) -> None:
        """Send the planned files that are missing, in one round and without trying other nodes.

        Background copying to a given node uses this method in place of `complete`.
        A file that a node's disks do not take causes no error. Look at `stored` for the outcome.

        Raises:
            PeerUnreachable: One of the nodes does not answer.
        """
        if not file_sets.missing_from(files, self.stored):
            return
        sha256, size_bytes = body
        stream = self.open_stream(files, self.planner(sha256, size_bytes))
        stream.send_all(chunks, sha256)
        self.learn(stream)
        for share in stream.shares:
            if connection_error := share.result.unreachable:
                raise connection_error

    def _avoid_slow_node(self, node: str) -> None:
        """Leave a node that was too slow out of this write, and tell later writes to avoid it."""
        planners.record_overdue(node)
        self._obstacles.down.add(node)

    def open_stream(
        self,
        files: Files,
        planner: WritePlanner,
        *,
        may_lose: int = 0,
        purpose: Purpose = Purpose.WRITE,
        is_named: bool = True,
        can_read_again: bool = True,
    ) -> FileStream:
        """Return a stream that writes the planned files that are not stored yet.

        Pass the stream to `learn` once it has been sent. This method first commits the database
        rows of the files that this node has stored so far, because the choice of disks reads them.

        Args:
            files: The plan. At least one of its files must be missing.
            may_lose: How many files a node may abandon because their disks are slow.
            purpose: `SPOOL` for a file that only buffers an upload, and is deleted soon.
            is_named: Whether `planner.name` is the body's real hash.
            can_read_again: False if the body arrives only once, so that a further round has to
                restore it from the files of this stream. The stream then drops slow nodes only if
                at least `k` files remain.
        """
        self.record_own_files()
        missing = file_sets.missing_from(files, self.stored)
        # All files of a plan have the same `k`, and therefore the same size.
        any_file, *_ = next(iter(missing.values()))
        file_bytes = Stripes(any_file.k, planner.size_bytes).file_bytes
        # The `Terms` tell each node how to choose the disks for its new files.
        terms = {
            node: Terms(
                name=planner.name,
                file_bytes=file_bytes,
                purpose=purpose,
                # The new files must avoid the disks of the planned files that the node has.
                apart_from=tuple(file for file in files[node] if file not in missing_files),
                may_lose=may_lose,
            )
            for node, missing_files in missing.items()
        }

        def can_drop_slow_nodes(nodes: Collection[str]) -> bool:
            """Return whether the stream may go on without these slow nodes."""
            # `stream` is created below, and calls this function while it sends.
            can_restore_body = can_read_again or stream.file_count(without=nodes) >= stream.k
            return can_restore_body and planner.can_do_without(nodes, self.stored)

        stream = FileStream(
            missing,
            terms,
            expected_bytes=planner.size_bytes,
            is_named=is_named,
            may_give_up=None if self.need.is_patient else can_drop_slow_nodes,
        )
        return stream

    def learn(self, stream: FileStream) -> None:
        """Record which files a stream has stored, and which nodes were too slow or have failed.

        Call this when the stream has ended, or midway when some of its files have failed.

        The stream has a `Share` for each node, with the files that the node was `asked` to write,
        and those of them that are still `being_written`.
        """
        if not self.stored:
            # These are the first files, so start the timer of `_renew_if_due`. `ended_at` is when
            # the last bytes were sent, the earliest time at which a node can have stored a file.
            self._renewed_at = stream.ended_at
        for share in stream.shares:
            if share.is_overdue:
                self._avoid_slow_node(share.node_id)
            elif len(share.being_written) < len(share.asked):
                # The node has finished at least one file, with success or with a failure.
                self._record_node_result(share, stream.k)

    def _record_node_result(self, share: Share, k: int) -> None:
        """Record a node's stored files, and limit later plans if some of its files have failed.

        For example, a node should have three pieces, but stores two because a disk is full. Later
        rounds then plan at most two pieces for that node.
        """
        node, result = share.node_id, share.result
        # The node's plan is the files of this stream, plus those that it had before (`apart_from`).
        planned_count = len(share.asked) + len(share.terms.apart_from)

        # Step 1: record the stored files. `holding` is empty until the node has finished, and then
        # lists all the node's files of this body.
        if result.holding:
            self.stored[node] = result.holding
        # Only this node's result has `new_files`. Other nodes write their own database rows.
        if result.new_files:
            self._new_own_files.append(result.new_files)
        if node == self.own:
            self._own_storage_error = result.error or self._own_storage_error

        # Step 2: check whether any file has failed. `disks_with_code` counts the stored files with
        # this `k`. Files on the same disk count as one, because they fail together.
        stored_count = holdings.disks_with_code(self.stored.get(node, ()), k)
        taken_count = stored_count + len(share.being_written)
        if taken_count >= planned_count:
            return

        # Step 3: some files have failed, so plan no more files for the node than it has taken.
        self._obstacles.files_max[node, k] = taken_count
        is_peer_that_took_nothing = node != self.own and not taken_count
        # `full_disks` is the number of the node's disks that had no room for a file.
        if result.full_disks:
            self._obstacles.full_disks[node, k] = result.full_disks
            # `_obstacles` lasts only for this write, so warn later writes too.
            planners.record_full_disk(node)
            if is_peer_that_took_nothing:
                # For a while, assume that the peer has less free space than this file needs.
                # `file_bytes` is 0 while the body's size is unknown; assume at least one byte.
                write_room.record_refusal(node, size_bytes=max(1, share.terms.file_bytes))
        elif is_peer_that_took_nothing:
            # The peer has taken no file although no disk was full, so treat it as down.
            self._obstacles.down.add(node)

    def _chunks_with_renewal(self, sha256: str, chunks: Iterable[bytes]) -> Iterator[bytes]:
        """Yield the chunks of a body, and call `_renew_if_due` before each chunk."""
        for chunk in chunks:
            self._renew_if_due(sha256)
            yield chunk

    def _renew_if_due(self, sha256: str) -> None:
        """Ask the nodes to keep the files of earlier rounds, if `RENEW_SECONDS` have passed.

        `stored` is replaced by the files that the nodes confirm, so any other file counts as
        missing again.
        """
        if self.stored and clock.monotonic() - self._renewed_at >= RENEW_SECONDS:
            self.record_own_files()
            confirmed_by_body = member_files.keep([sha256], self.stored.keys())
            self.stored = confirmed_by_body[sha256]
            self._renewed_at = clock.monotonic()

    def read_stored(self, body: Body) -> Iterator[bytes]:
        """Read a body back from its stored files; raise `BodyMissing` if the read fails.

        A caller that has no other source of the bytes uses this for the `read` of `complete`.
        """
        self.record_own_files()
        try:
            yield from read_checked(body)
        except BodyMismatch as error:
            raise BodyMissing from error

    def refusal(self, planner: WritePlanner) -> StorageError:
        """Return the error that best tells the client why the write could not be made safe."""
        # This node's own error explains the failure only if the write needed no second node.
        needs_one_node = not cluster_selectors.registered_peers() or self.need.rule.copies == 1
        # `BodyStoreDown` comes from a node that keeps its bodies at an S3 endpoint.
        if needs_one_node and isinstance(self._own_storage_error, BodyStoreDown):
            return self._own_storage_error
        would_lack_room_with_all_nodes_up = planner.is_kept_out_by_room()
        if would_lack_room_with_all_nodes_up:
            return RegionFull()
        if needs_one_node and isinstance(self._own_storage_error, OSError):
            return StorageFull.because("The body cannot be stored safely", self._own_storage_error)
        return TooFewHolders.of(needed=self.need.rule.copies, taken=len(self.stored))

    def record_in_transaction(self) -> None:
        """Add the database rows of this node's new files to the caller's transaction.

        This is an optional shortcut: an upload calls it in the transaction that stores its object,
        so that `record_own_files`, which must still be called, needs no commit of its own.
        """
        for files in self._new_own_files:
            files.record_in_transaction()

    def record_own_files(self) -> None:
        """Commit the database rows of this node's new files, unless they are committed already.

        Errors of the database or the disk are ignored. A file whose row is not committed keeps a
        mark in the data directory, by which a background task finds the file later. A new body on a
        node without peers has no marks; see `NewFiles`.
        """
        for files in self._new_own_files:
            with body_locations.if_possible():
                files.record()


def read_checked(body: Body) -> Iterator[bytes]:
    """Yield a stored body; raise `BodyMismatch` at the end if the bytes do not match its hash."""
    sha256, size_bytes = body
    digest = hashlib.sha256()
    for chunk in body_reads.read_body_range(sha256, size_bytes, 0, size_bytes):
        digest.update(chunk)
        yield chunk
    if digest.hexdigest() != sha256:
        raise BodyMismatch("the bytes that were read do not match its hash")
