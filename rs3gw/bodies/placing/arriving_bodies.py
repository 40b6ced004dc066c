"""Receives the bytes of a new object, and writes them to the cluster's nodes while they arrive.

An object's stored bytes are its *body*, named by their SHA-256; `Body` is the pair (hash, size).
The cluster (the *region*) keeps a body as several files: whole copies, or pieces of an erasure code
of which any `k` restore the body. Only a tiny body is kept *inline* in the database instead.

An S3 upload goes like this:

1. `receive` reads the bytes. An `Arrival` gathers them into *segments* of about 2 MiB, and sends
   each segment to temporary files on the nodes. The result is a *staged* body, a `NewBody`.
2. The caller checks the staged body's digests.
3. The caller calls `NewBody.install` to move the files into place, or `discard` to delete them.

The difficulty is that the hash may decide which nodes get the files, but is often not known before
the last byte. Step 1 then writes a *spool*, a single whole copy from which step 3 makes the final
files. So a body takes one of four routes:

    Route         When                                   Step 1 writes      Step 3 writes
    in memory     the body fits into one segment         nothing            all files
    direct        the nodes are known (3 copies on 3)    the final files    their last segment
    local spool   the hash chooses (2 copies on 3)       a spool here       files from the spool
    remote spool  the same, but this node has no room    a spool elsewhere  files from the spool

`Arrival._can_write_directly` lists two further reasons for a spool.

Bodies from other regions and from backups take the same steps, but start at `receive_stored`.
`restore` does all three steps for such a body.
"""

import hashlib
import os
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import partial
from itertools import chain
from weakref import WeakSet

from django.conf import settings

from cluster import selectors as cluster_selectors
from rs3gw.bodies import awaited_objects, body_holders, body_reads, write_room
from rs3gw.bodies.core import file_sets, holdings, write_plans
from rs3gw.bodies.core.file_sets import Files
from rs3gw.bodies.core.write_plans import CopyRule, WritePlanner
from rs3gw.bodies.placing import planners, stored_bodies
from rs3gw.bodies.placing.file_stream import FileStream
from rs3gw.bodies.placing.placer import ROUNDS_MAX, Placer
from rs3gw.bodies.placing.planners import Need
from rs3gw.bodies.transfers import span_streams
from rs3gw.common import identity, process_state
from rs3gw.storage.core import block_sums, encrypted_bodies
from rs3gw.storage.core.erasure_code import CodeBroken
from rs3gw.storage.core.file_segments import Gatherer
from rs3gw.storage.core.pieces import WHOLE, Block
from rs3gw.storage.disks import blobs, body_locations
from rs3gw.storage.disks.blobs import StagedBody
from rs3gw.storage.disks.body_folders import BodyFile
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.disks.segment_writes import Purpose
from rs3gw.storage.errors import BodyMissing, StorageFull

# How many bodies in one process may each keep a segment in memory while they wait for their
# clients. That bounds this memory to about 50 MiB. Further bodies go to a spool chunk by chunk.
IN_MEMORY_MAX = 24
# The size of the chunks in which a spool is read back.
SPOOL_READ_BYTES = 2**20
# While a body's hash is not known, its nodes and disks are chosen by a provisional name, which is
# computed from this many of its first bytes. So equal bodies still get the same nodes and disks.
NAMING_BYTES = 16 * 1024
# The arrivals, at most `IN_MEMORY_MAX`, that may keep a segment in memory.
_buffering_arrivals: WeakSet[Arrival] = WeakSet()
process_state.on_reset(_buffering_arrivals.clear)


def receive(
    chunks: Iterable[bytes],
    need: Callable[[], Need],
    *,
    algorithms: Collection[str] = (),
    key: bytes | None = None,
    expected_bytes: int = 0,
    expected_sha256: str = "",
) -> StagedBody:
    """Read a client's upload, and return a staged body that is ready for `install`.

    `blobs.stage` reads the bytes, computes their digests and encrypts them. By itself, it keeps the
    body on this node. That suffices for an inline body, and in a region that stores each body as a
    single file. Otherwise an `Arrival` takes the bytes from it, and distributes them.

    Args:
        need: Returns how many nodes must have the body, and which nodes can be reached. It is
            called again at the end of a long upload.
        algorithms: The checksums to compute besides MD5 and SHA-256.
        key: The key with which to encrypt the body; None to store it unencrypted.
        expected_bytes: The size that the sender has announced; 0 if it is not known.
        expected_sha256: The hash that the sender has announced, if any. The caller must compare it
            with the real hash before it installs the body.

    Raises:
        RegionFull: The region has no room for the body's copies or pieces.
    """
    read_and_hash = partial(
        blobs.stage, chunks, algorithms=algorithms, key=key, expected_bytes=expected_bytes
    )
    is_known_inline = expected_bytes != 0 and key is None and body_reads.is_inline(expected_bytes)
    if is_known_inline or _keeps_one_local_file():
        return read_and_hash()
    if key is not None and expected_bytes:
        expected_bytes = encrypted_bodies.encrypted_size(expected_bytes)
    # The announced hash is that of the plain bytes, so it does not name an encrypted body.
    return Arrival(need, expected_bytes, "" if key else expected_sha256).stage(read_and_hash)


def receive_stored(body: Body, chunks: Iterable[bytes], *, is_accepted: bool) -> StagedBody:
    """Read a body from another region or a backup, and return it as a staged body.

    The bytes are stored as they come, without encryption. The caller must check their hash.

    Args:
        body: The expected hash and size. The size is 0 if it is not known.
        is_accepted: Whether an object already refers to the body, which is then not refused for
            lack of room.
    """
    sha256, size_bytes = body
    read_and_hash = partial(blobs.stage_raw, chunks, expected_bytes=size_bytes)
    if (size_bytes and body_reads.is_inline(size_bytes)) or _keeps_one_local_file():
        return read_and_hash()
    need = partial(planners.need_without_client, is_accepted=is_accepted)
    return Arrival(need, size_bytes, sha256).stage(read_and_hash)


def restore(body: Body, chunks: Iterable[bytes], *, is_accepted: bool = True) -> None:
    """Check the hash of a body from a backup or a storage class, and store it in the region.

    Args:
        is_accepted: Whether an object already refers to the body, which is then not refused for
            lack of room.

    Raises:
        BodyMismatch: The bytes do not have the expected hash.
        StorageError: The body cannot be read or stored.
    """
    sha256, _ = body
    staged = receive_stored(body, chunks, is_accepted=is_accepted)
    span_streams.install(span_streams.checked(sha256, staged))


def restore_absent(bodies: Collection[Body], *, is_accepted: bool = True) -> None:
    """Store the given bodies on the region's nodes again, if the nodes lack them.

    Call this before a new object version refers to the bodies of an existing one. The bytes are
    read from wherever they were moved, such as a storage class. Inline bodies are skipped.
    `is_accepted` is passed on to `restore`.
    """
    # Keep the garbage collector from deleting this node's files before the new version exists.
    for sha256, _ in bodies:
        blobs.reset_age(sha256)
    non_inline_bodies = [
        (sha256, size) for sha256, size in bodies if not body_reads.is_inline(size)
    ]
    for sha256, size_bytes in stored_bodies.absent_from_region(non_inline_bodies):
        chunks = body_reads.read_body_range(sha256, size_bytes, 0, size_bytes)
        restore((sha256, size_bytes), chunks, is_accepted=is_accepted)


def _needs_distribution(body: Body) -> bool:
    """Return whether a body needs more than a row in the database or a single file on this node."""
    _, size_bytes = body
    return not body_reads.is_inline(size_bytes) and not _keeps_one_local_file()


def _is_in_region(body: Body) -> bool:
    """Return whether the region's nodes have enough files to read a body."""
    return not stored_bodies.absent_from_region([body])


# The next two constants let the transfers between regions use `receive_stored`. A transfer calls
# `stage` for each body that `applies` selects. `is_stored` says whether the body is there already.

# For the bodies that another region sends ahead of their objects.
PUSHED_BY_REGION = span_streams.FinalForm(
    applies=_needs_distribution,
    stage=partial(receive_stored, is_accepted=False),
    is_stored=_is_in_region,
)
# For the lost bodies that this node fetches back from another region.
PULLED_FROM_REGION = span_streams.FinalForm(
    applies=_needs_distribution,
    stage=partial(receive_stored, is_accepted=True),
    # Only a copy on this node counts, because the repair queue fetches from another region only
    # after it has failed to get the body from the other nodes of its own region.
    is_stored=lambda body: stored_bodies.is_here(*body),
)


def _keeps_one_local_file() -> bool:
    """Return whether every body is kept as just one file on this node, and needs no plan."""
    # `protection` is None unless the operator has set how many disks and nodes may fail. To survive
    # the failure of N disks, `protection.copies` is N + 1.
    protection = body_holders.current_plan().protection
    own_id = identity.load().node_id
    if protection and protection.copies > 1 and protection.disk_counts.get(own_id, 0) > 1:
        # The body gets files on several disks of this node.
        return False
    # `taker_ids` lists the nodes that accept new bodies. No other node may be among them.
    return write_room.taker_ids() in ([], [own_id])


class Arrival:
    """Handles the bytes of one body, from the first chunk until all its files are stored.

    `stage` reads the body (step 1). The `NewBody` that it returns calls `place` (step 3) and
    `close`.

    Two attributes show the body's route:

        Route         `_stream` writes   `_local_spool`
        in memory     (is None)          None
        direct        the final files    None
        local spool   the spool          reads the spool back
        remote spool  the spool          None

    A remote spool is thus handled like a final file: it is finished before it is read back.

    Three helpers do the work:

    - A `WritePlanner` makes a *plan* (type `Files`): the files that each node should get, such as
      `{"node-1": [WHOLE]}` for one whole copy.
    - A `FileStream` writes the files of one plan, segment by segment. A file that fails drops out
      of the stream. Its `shares` have the state of the write, one for each node.
    - The `Placer` creates both. `placer.learn(stream)` records which files were stored or have
      failed, and `placer.next_files` then returns the plan to try next. `placer.own` is this
      node's ID.
    """

    def __init__(self, need: Callable[[], Need], expected_bytes: int, expected_sha256: str) -> None:
        # `receive` describes the arguments. The hash is "" if it is not known in advance.
        self._get_need, self._expected_bytes, self._expected_sha256 = (
            need,
            expected_bytes,
            expected_sha256,
        )
        self.placer = Placer(need())
        # Collects chunks into segments. Its `rest` is the bytes that it has not passed on yet.
        self._gatherer = Gatherer()
        # Both are None until the first segment is sent.
        self._stream: FileStream | None = None
        self._local_spool: _SpoolReader | None = None

    @property
    def size_bytes(self) -> int:
        """How many bytes have arrived so far."""
        return self._gatherer.size_bytes

    def stage(self, stage: Callable[..., StagedBody]) -> StagedBody:
        """Read the whole body, and return it as a staged body.

        Args:
            stage: The caller's `read_and_hash`, which is `blobs.stage` or `blobs.stage_raw` bound
                to the sender's bytes. It computes the digests, and calls `_consume_chunks` with the
                bytes unless the body is inline.
        """
        try:
            staged = stage(sink=self._consume_chunks)
        except BaseException:
            self.close()
            raise
        # A body that has turned out to be inline is complete as it is, and needs no files.
        return staged if staged.inline is not None else NewBody(staged, self)

    def _consume_chunks(self, chunks: Iterator[bytes]) -> None:
        """Gather the arriving chunks into segments, and send each full segment.

        The bytes of the last segment stay in the gatherer until `place` is called.
        """
        if len(_buffering_arrivals) < IN_MEMORY_MAX:
            _buffering_arrivals.add(self)
        else:
            # This gatherer holds nothing back, and passes each chunk on at once.
            self._gatherer = Gatherer(bytes_max=0)
        for chunk in chunks:
            for segment in self._gatherer.add(chunk):
                self._send_segment(segment)
                del segment
            # Free the segment and the chunk now, because the next chunk may take long to arrive.
            del chunk

    def _send_segment(self, chunks: Sequence[Block]) -> None:
        """Write one segment to the final files or the spool, and start the stream if necessary."""
        if self._stream is None:
            self._start_stream(chunks)
        else:
            self._send_later_segment(self._stream, chunks)
        if self._local_spool:
            self._local_spool.note_written(chunks)

    def _send_later_segment(self, stream: FileStream, chunks: Sequence[Block]) -> None:
        """Write a segment after the first; raise an error if too few files can still be written.

        If a local spool has failed, its bytes are read back and sent to a new stream. On the other
        routes the upload fails, because this node no longer has the earlier segments.
        """
        try:
            stream.send(chunks)
        except CodeBroken as error:
            # The library for erasure coding is missing or computes wrong bytes.
            raise StorageFull(f"The body cannot be coded. {error}") from error
        # Failed files have dropped out of the stream. Any `k` of the others restore the body.
        if stream.file_count() >= stream.k:
            return
        self.placer.learn(stream)
        failed_spool = self._local_spool
        if failed_spool is None:
            raise self._cannot_store_error()
        # The spool's disk has filled up or failed. Begin anew with the bytes that the spool has.
        self._local_spool = None
        with failed_spool.file:
            # Each chunk that is read back from the spool is sent as a segment of its own.
            spooled_segments = ([chunk] for chunk in failed_spool.read())
            self._start_stream(next(spooled_segments))
            for segment in chain(spooled_segments, [chunks]):
                self._send_segment(segment)

    def _start_stream(self, chunks: Sequence[Block]) -> None:
        """Open a stream to the final files or to a spool, and write the first segment.

        Each round makes a plan, chooses the route, and sends the first segment. That segment is
        still in memory, so after a failure the next round can try other nodes and disks. An error
        is raised if no plan is left, or after `ROUNDS_MAX` rounds.
        """
        name = self._expected_sha256 or _provisional_name(chunks, self._expected_bytes)
        for _ in range(ROUNDS_MAX):
            planner = self._new_planner(name)
            files = self.placer.next_files(planner)
            if not files:
                break
            is_direct = self._can_write_directly(files, planner)
            if not is_direct:
                files = self._plan_spool(planner)
            if not files:
                break
            # `Purpose.SPOOL` avoids early writeback of a file that will soon be deleted. A spool is
            # short-lived if the final files are pieces (`k` > 1), and the client waits for
            # them. Any other spool may stay as one of the body's whole copies.
            is_short_lived_spool = (
                not is_direct and self.placer.need.is_synchronous and planner.k > 1
            )
            self._stream = stream = self.placer.open_stream(
                files,
                planner,
                # How many files may be abandoned because their disks are slow.
                may_lose=planner.may_lose(files) if is_direct else 0,
                purpose=Purpose.SPOOL if is_short_lived_spool else Purpose.WRITE,
                # Whether `name` is the real hash.
                is_named=bool(self._expected_sha256),
                # The sender's bytes arrive only once, so the stream must wait for a slow node
                # whose files are needed to restore the body.
                can_read_again=False,
            )
            if self._try_first_segment(stream, chunks, name, is_direct=is_direct):
                self._local_spool = None if is_direct else _SpoolReader.of(stream, self.placer.own)
                return
            stream.abort()
        raise self._cannot_store_error()

    def _try_first_segment(
        self, stream: FileStream, chunks: Sequence[Block], name: str, *, is_direct: bool
    ) -> bool:
        """Send the first segment, and return whether the write can go on with this stream.

        The answer is False, so that the caller tries a new plan, in these cases:

        - Erasure coding has failed. The next plan has whole copies.
        - The spool has failed.
        - Some final files have failed, and either the surviving files are too few to acknowledge
          the write (`is_safe`), or a new plan would have more files.
        """
        try:
            stream.send(chunks)
        except CodeBroken as error:
            self.placer.give_up_coding(error)
            return False
        # No file has failed if each node is still writing all files that it was asked to write.
        if all(len(share.being_written) == len(share.asked) for share in stream.shares):
            return True
        self.placer.learn(stream)
        if not is_direct:
            # A spool is a single file, so nothing is left of this stream.
            return False
        planner = self._new_planner(name)
        surviving_files = {
            share.node_id: share.being_written for share in stream.shares if share.being_written
        }
        new_plan = self.placer.next_files(planner)
        # A new plan may switch between pieces and whole copies. Count only the stream's kind.
        new_plan_file_count = sum(
            piece.k == stream.k for pieces in new_plan.values() for piece in pieces
        )
        has_better_plan = new_plan_file_count > stream.file_count()
        # `as_held` describes the files as if they were stored already.
        return planner.is_safe(file_sets.as_held(surviving_files)) and not has_better_plan

    def _new_planner(self, name: str) -> WritePlanner:
        """Return a planner for the expected size, or for the size so far if that is larger."""
        return self.placer.planner(name, max(self._expected_bytes, self.size_bytes))

    def _can_write_directly(self, files: Files, planner: WritePlanner) -> bool:
        """Return whether the body can go straight into the planned files, without a spool.

        A spool is needed in three cases:

        - This arrival may not keep a segment in memory (see `IN_MEMORY_MAX`).
        - The plan is just one copy on this node. The spool then becomes that copy.
        - The plan depends on the hash, which is not known yet.
        """
        if self not in _buffering_arrivals or files == write_plans.only_here(self.placer.own):
            return False
        return bool(self._expected_sha256) or not planner.depends_on_hash()

    def _plan_spool(self, planner: WritePlanner) -> Files:
        """Return a plan for the spool: one whole copy, on this node if possible.

        The other nodes are tried in the order of most free space. The plan is empty if none fits.
        """
        reachable = {node.node_id for node in cluster_selectors.routable()}
        nodes_by_free_space = sorted(
            reachable & set(write_room.taker_ids()), key=write_room.free_bytes
        )
        for node in [self.placer.own, *reversed(nodes_by_free_space)]:
            if planner.takes_copy(node):
                return {node: [WHOLE]}
        return {}

    def _cannot_store_error(self) -> Exception:
        """Return the error that explains to the client why the body cannot be stored.

        Raises:
            RegionFull: The cause is a lack of room. The placer raises this error directly.
        """
        # If the hash is not known, any name of the same form serves to find the cause.
        planner = self._new_planner(self._expected_sha256 or "0" * 64)
        # The plan is not used. The call is made only to raise `RegionFull`.
        self.placer.next_files(planner)
        return self.placer.refusal(planner)

    def place(self, sha256: str) -> None:
        """Complete the files of the fully received body, and store any that are still missing.

        First, the stream is finished, which turns its temporary files into stored files. The
        exception is a local spool that the final plan does not keep as this node's copy. Such a
        spool stays temporary, and is only read back.

        Then `Placer.complete` writes the missing files, with the bytes from `read`. It raises an
        error if the region is full, or if too few nodes or disks work.
        """
        body, placer = (sha256, self.size_bytes), self.placer
        if self._stream is not None:
            # The region's nodes may have changed during a long upload.
            placer.need = self._get_need()
            if not self._local_spool or self._should_keep_spool_as_copy(body):
                self._finish(self._stream, sha256)
        placer.complete(body, partial(self.read, sha256))

    def _should_keep_spool_as_copy(self, body: Body) -> bool:
        """Return whether the plan for the real hash has a whole copy on this node."""
        files = self.placer.next_files(self.placer.planner(*body))
        return WHOLE in files.get(self.placer.own, ())

    def _finish(self, stream: FileStream, sha256: str) -> None:
        """Send the last segment, and have the nodes sync their files and move them into place.

        Until then, the nodes write to temporary files. A stream that has none left has finished or
        failed already, and is left alone.
        """
        if any(share.temporary for share in stream.shares):
            try:
                stream.finish(self._gatherer.rest, sha256)
            except CodeBroken as error:
                raise StorageFull(f"The body cannot be coded. {error}") from error
            self.placer.learn(stream)

    def read(self, sha256: str) -> Iterator[bytes]:
        """Yield the body from its stored files, or else from its spool and from memory.

        Only a local spool can be read while it is unfinished. Any other stream is finished first,
        so a read moves that stream's files into place even before `install`.

        Raises:
            BodyMissing: The bytes cannot be read back.
        """
        if self._stream is not None and self._local_spool is None:
            # The route is direct, or a remote spool.
            self._finish(self._stream, sha256)
            yield from self.placer.read_stored((sha256, self.size_bytes))
            return
        # The route is a local spool, or in memory. The last segment comes from memory, because the
        # spool's reader leaves that segment out even if the spool was finished.
        if self._local_spool is not None:
            yield from self._local_spool.read()
        yield from map(_as_bytes, self._gatherer.rest)

    def close(self) -> None:
        """Free the memory, and delete the temporary files that were not moved into place."""
        _buffering_arrivals.discard(self)
        self._gatherer.rest = []
        if self._stream is not None:
            self._stream.abort()
        if self._local_spool is not None:
            self._local_spool.file.close()


def _as_bytes(block: Block) -> bytes:
    """Return a block as `bytes`; a view of a whole `bytes` object is not copied."""
    buffer = block.obj if isinstance(block, memoryview) else block
    return buffer if isinstance(buffer, bytes) and len(buffer) == len(block) else bytes(block)


def _provisional_name(chunks: Sequence[Block], expected_bytes: int) -> str:
    """Return a provisional name for a body: a hash of its size and of its first bytes."""
    digest, missing_bytes = hashlib.sha256(b"%d " % expected_bytes), NAMING_BYTES
    for chunk in chunks:
        digest.update(chunk[:missing_bytes])
        missing_bytes = max(0, missing_bytes - len(chunk))
    return digest.hexdigest()


class _SpoolReader:
    """Reads back a local spool, and verifies its bytes against what was written.

    The file is kept open, so it stays readable after it was moved into place or deleted.
    `folder.run` and `file.run` call a function, but raise `OSError` if the disk hangs meanwhile.
    """

    def __init__(self, file: BodyFile) -> None:
        self.file, self._size_bytes, self._expected_checksum = file, 0, 0

    @classmethod
    def of(cls, stream: FileStream, own_id: str) -> _SpoolReader | None:
        """Return a reader of a stream's spool; None unless the spool is on this node's disks."""
        [share] = stream.shares
        if share.node_id != own_id or not share.temporary:
            return None
        temporary = share.temporary[WHOLE]
        if (folder := body_locations.folder_of(temporary.disk)) is None:
            return None
        try:
            return cls(folder.run(partial(BodyFile, folder, temporary.path_in(folder))))
        except OSError as error:
            raise StorageFull.because("The body cannot be written", error) from error

    def note_written(self, chunks: Iterable[Block]) -> None:
        """Update the spool's expected size and checksum with newly written chunks."""
        for chunk in chunks:
            self._size_bytes += len(chunk)
            self._expected_checksum = block_sums.crc(chunk, self._expected_checksum)

    def read(self) -> Iterator[bytes]:
        """Yield the bytes of the spool; raise `BodyMissing` if they are unreadable or wrong.

        The checksum is compared at the end, because after a failed write or sync the file may have
        other bytes than it was given.
        """
        checksum = 0
        try:
            for start in range(0, self._size_bytes, SPOOL_READ_BYTES):
                size_bytes = min(SPOOL_READ_BYTES, self._size_bytes - start)
                chunk = self.file.run(partial(self._read_at, start, size_bytes))
                checksum = block_sums.crc(chunk, checksum)
                yield chunk
        except OSError as error:
            raise BodyMissing from error
        if checksum != self._expected_checksum:
            raise BodyMissing

    def _read_at(self, start: int, size_bytes: int) -> bytes:
        """Read a range of the spool; raise `BodyMissing` if the file is closed already.

        That happens when a transfer to a slow node outlasts the write, which closes the file.
        """
        try:
            return os.pread(self.file.fileno(), size_bytes, start)
        except ValueError as error:
            raise BodyMissing from error


class NewBody(StagedBody):
    """The staged body of an `Arrival`: fully received, and waiting for `install` or `discard`.

    `install` stores the body on its nodes, which need not include this node. The nodes keep the
    files only if an object or an upload soon refers to the body.

    `digests` is the result of `blobs.stage` or `blobs.stage_raw`, with the body's size and hashes.
    """

    def __init__(self, digests: StagedBody, arrival: Arrival) -> None:
        super().__init__(digests.size_bytes, digests.md5_hex, digests.sha256_hex, digests.checksums)
        self.plain_sha256_hex, self._arrival = digests.plain_sha256_hex, arrival
        self._is_placed = False

    @property
    def stored(self) -> holdings.Holdings:
        """The files that each node has stored of the body."""
        return self._arrival.placer.stored

    @property
    def rule(self) -> CopyRule:
        """How many nodes and failure zones must have the body before the write is acknowledged."""
        return self._arrival.placer.need.rule

    @property
    def stored_bytes(self) -> int:
        """The size of the body as it is stored, that is, after any encryption."""
        return self._arrival.size_bytes

    def install(self, *, records_later: bool = False) -> None:
        """Store the body's files on their nodes, and record this node's files in its database.

        The memory and the temporary files are freed in any case, so a failed call is final.

        Args:
            records_later: Do not commit the database rows of this node's files yet. The caller
                then calls `record_disk` in its own transaction, and `ensure_recorded` afterwards.
        """
        if not self._is_placed:
            try:
                self._arrival.place(self.sha256_hex)
                self._is_placed = True
            finally:
                # This deletes only temporary files, and none that were moved into place.
                self.discard()
                if not self._is_placed:
                    # Some files may be in place, and need rows for the garbage collector.
                    self.ensure_recorded()
            if settings.RS3GW_CLUSTER_ENABLED:
                # An object is about to refer to this body, so the body must not count as deleted,
                # even if a deleted object had the same bytes.
                awaited_objects.expect([self.sha256_hex])
        if not records_later:
            self.ensure_recorded()

    def record_disk(self) -> None:
        """Add the database rows of this node's new files to the caller's transaction."""
        self._arrival.placer.record_in_transaction()

    def ensure_recorded(self) -> None:
        """Commit the database rows of this node's new files, unless they are committed already."""
        self._arrival.placer.record_own_files()

    def read(self) -> Iterator[bytes]:
        """Yield the stored bytes of the body, even before `install`; may raise `BodyMissing`."""
        return self._arrival.read(self.sha256_hex)

    def discard(self) -> None:
        """Free the body's memory, and delete its temporary files."""
        self._arrival.close()
