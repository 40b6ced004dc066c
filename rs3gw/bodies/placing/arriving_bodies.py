"""Receives a new body, and writes its files while it arrives.

A body of one segment stays in memory until its hash is known. A larger one goes straight into its
final files, unless the hash decides who gets them, or too many arrive at once. It then waits in a
*spool*: a whole copy that is synced only if it is wanted, and is otherwise deleted unwritten.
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

# So many bodies of a process may keep a segment in memory while they wait for their clients.
IN_MEMORY_MAX = 24
SPOOL_READ_BYTES = 2**20
# Equal bodies whose hash is not known yet are told by their first bytes.
NAMING_BYTES = 16 * 1024
_in_memory: "WeakSet[Arrival]" = WeakSet()
process_state.on_reset(_in_memory.clear)


def receive(
    chunks: Iterable[bytes],
    need: Callable[[], Need],
    *,
    algorithms: Collection[str] = (),
    key: bytes | None = None,
    expected_bytes: int = 0,
    expected_sha256: str = "",
) -> StagedBody:
    """Like `blobs.stage`, but `install` stores the body in the region, as safely as `need` says.

    Args:
        expected_sha256: What the sender says. The caller must compare it before it installs.

    Raises:
        RegionFull: The region has no room for the body's final form.
    """
    stage = partial(
        blobs.stage, chunks, algorithms=algorithms, key=key, expected_bytes=expected_bytes
    )
    is_small = expected_bytes and key is None and body_reads.is_inline(expected_bytes)
    if is_small or _has_one_place():
        return stage()
    if key is not None:
        expected_bytes = expected_bytes and encrypted_bodies.encrypted_size(expected_bytes)
    return Arrival(need, expected_bytes, "" if key else expected_sha256).stage(stage)


def receive_stored(body: Body, chunks: Iterable[bytes], *, is_accepted: bool) -> StagedBody:
    """Like `blobs.stage_raw`, for a body from another region or a backup; check its hash.

    Its size is 0 if that is not known.
    """
    stage = partial(blobs.stage_raw, chunks, expected_bytes=body[1])
    if (body[1] and body_reads.is_inline(body[1])) or _has_one_place():
        return stage()
    need = partial(planners.need_without_client, is_accepted=is_accepted)
    return Arrival(need, body[1], body[0]).stage(stage)


def restore(body: Body, chunks: Iterable[bytes], *, is_accepted: bool = True) -> None:
    """Store a body from a backup or a storage class; raises `BodyMismatch` or `StorageError`."""
    staged = receive_stored(body, chunks, is_accepted=is_accepted)
    span_streams.install(span_streams.checked(body[0], staged))


def restore_absent(bodies: Collection[Body], *, is_accepted: bool = True) -> None:
    """Bring the large bodies of a version back from wherever it was moved, for a new version."""
    for sha256, _ in bodies:
        blobs.reset_age(sha256)
    large = [body for body in bodies if not body_reads.is_inline(body[1])]
    for body in stored_bodies.absent_from_region(large):
        restore(body, body_reads.read_body_range(*body, 0, body[1]), is_accepted=is_accepted)


def _needs_placer(body: Body) -> bool:
    return not body_reads.is_inline(body[1]) and not _has_one_place()


def _is_in_region(body: Body) -> bool:
    return not stored_bodies.absent_from_region([body])


# For the bodies that another region sends before their events, and for lost ones that it returns.
PUSHED_BY_REGION = span_streams.FinalForm(
    _needs_placer, partial(receive_stored, is_accepted=False), _is_in_region
)
PULLED_FROM_REGION = span_streams.FinalForm(
    _needs_placer,
    partial(receive_stored, is_accepted=True),
    # A member's copy does not count: the queue has just failed to get that.
    lambda body: stored_bodies.is_here(*body),
)


def _has_one_place() -> bool:
    plan = body_holders.current_plan().pieces
    has_choice = plan and plan.copies > 1 and plan.disk_counts.get(identity.load().node_id, 0) > 1
    return not has_choice and write_room.taker_ids() in ([], [identity.load().node_id])


class Arrival:
    """The bytes of one body, from the first until they are placed."""

    def __init__(self, need: Callable[[], Need], expected_bytes: int, expected_sha256: str) -> None:
        self._need, self._expected_bytes, self._sha256 = need, expected_bytes, expected_sha256
        self.placer = Placer(need())
        self._gatherer = Gatherer()
        self._stream: FileStream | None = None
        self._spool: _Spool | None = None

    @property
    def size_bytes(self) -> int:
        return self._gatherer.size_bytes

    def stage(self, stage: Callable[..., StagedBody]) -> StagedBody:
        try:
            digests = stage(sink=self._receive)
        except BaseException:
            self.close()
            raise
        return digests if digests.inline is not None else NewBody(digests, self)

    def _receive(self, chunks: Iterator[bytes]) -> None:
        if len(_in_memory) < IN_MEMORY_MAX:
            _in_memory.add(self)
        else:
            self._gatherer = Gatherer(bytes_max=0)
        for chunk in chunks:
            for some in self._gatherer.add(chunk):
                self._send(some)
                del some
            # The next one may take long to arrive.
            del chunk

    def _send(self, chunks: Sequence[Block]) -> None:
        if self._stream is None:
            self._begin(chunks)
        else:
            self._send_or_refuse(self._stream, chunks)
        if self._spool:
            self._spool.count(chunks)

    def _send_or_refuse(self, stream: FileStream, chunks: Sequence[Block]) -> None:
        try:
            stream.send(chunks)
        except CodeBroken as error:
            raise StorageFull(f"The body cannot be coded. {error}") from error
        if stream.file_count() >= stream.k:
            return
        self.placer.learn(stream)
        if (spool := self._spool) is None:
            raise self._refusal()
        # This node's disk has filled up or failed, so a member takes over.
        self._spool = None
        with spool.file:
            earlier = ([chunk] for chunk in spool.read())
            self._begin(next(earlier))
            for some in chain(earlier, [chunks]):
                self._send(some)

    def _begin(self, chunks: Sequence[Block]) -> None:
        """Choose the files. While their first segment is in memory, others can take their place."""
        name = self._sha256 or _name_by_beginning(chunks, self._expected_bytes)
        for _ in range(ROUNDS_MAX):
            planner = self._planner(name)
            if not (files := self.placer.next_files(planner)):
                break
            is_final = self._can_stream(files, planner)
            if not (files := files if is_final else self._place_for_spool(planner)):
                break
            is_passing = not is_final and self.placer.need.waits and planner.k > 1
            self._stream = stream = self.placer.open_stream(
                files,
                planner,
                may_lose=planner.may_lose(files) if is_final else 0,
                purpose=Purpose.SPOOL if is_passing else Purpose.WRITE,
                is_named=bool(self._sha256),
                can_read_again=False,
            )
            if self._has_begun(stream, chunks, name, is_final=is_final):
                self._spool = None if is_final else _Spool.of(stream, self.placer.own)
                return
            stream.abort()
        raise self._refusal()

    def _has_begun(
        self, stream: FileStream, chunks: Sequence[Block], name: str, *, is_final: bool
    ) -> bool:
        """Send the first segment; return False if other files would do better than those left."""
        try:
            stream.send(chunks)
        except CodeBroken as error:
            self.placer.give_up_coding(error)
            return False
        if all(len(share.pieces) == len(share.asked) for share in stream.shares):
            return True
        self.placer.learn(stream)
        if not is_final:
            return False
        planner = self._planner(name)
        left = {share.node_id: share.pieces for share in stream.shares if share.pieces}
        others = [piece for own in self.placer.next_files(planner).values() for piece in own]
        has_better = sum(piece.k == stream.k for piece in others) > stream.file_count()
        return planner.is_safe(file_sets.as_held(left)) and not has_better

    def _planner(self, name: str) -> WritePlanner:
        return self.placer.planner(name, max(self._expected_bytes, self.size_bytes))

    def _can_stream(self, files: Files, planner: WritePlanner) -> bool:
        if self not in _in_memory or files == write_plans.only_here(self.placer.own):
            return False
        return bool(self._sha256) or not planner.depends_on_hash()

    def _place_for_spool(self, planner: WritePlanner) -> Files:
        """Return this node, or else the member with the most room."""
        members = (n.node_id for n in cluster_selectors.routable())
        by_room = sorted({*members} & {*write_room.taker_ids()}, key=write_room.free_bytes)
        nodes = filter(planner.takes_copy, [self.placer.own, *reversed(by_room)])
        return {node: [WHOLE]} if (node := next(nodes, "")) else {}

    def _refusal(self) -> Exception:
        planner = self._planner(self._sha256 or "0" * 64)
        # It raises the error for a full region.
        self.placer.next_files(planner)
        return self.placer.refusal(planner)

    def place(self, sha256: str) -> None:
        """Store the complete body; raises as `Placer.complete` does."""
        body, placer = (sha256, self.size_bytes), self.placer
        if self._stream is not None:
            # The members may have changed during a long upload.
            placer.need = self._need()
            if not self._spool or WHOLE in placer.next_files(placer.planner(*body)).get(
                placer.own, ()
            ):
                self._finish(self._stream, sha256)
        placer.complete(body, partial(self.read, sha256))

    def _finish(self, stream: FileStream, sha256: str) -> None:
        if any(share.temporary for share in stream.shares):
            try:
                stream.finish(self._gatherer.rest, sha256)
            except CodeBroken as error:
                raise StorageFull(f"The body cannot be coded. {error}") from error
            self.placer.learn(stream)

    def read(self, sha256: str) -> Iterator[bytes]:
        """Yield the body from wherever it is now; raises `BodyMissing`."""
        if self._stream is not None and self._spool is None:
            self._finish(self._stream, sha256)
            yield from self.placer.read_stored((sha256, self.size_bytes))
            return
        if self._spool is not None:
            yield from self._spool.read()
        yield from map(_as_bytes, self._gatherer.rest)

    def close(self) -> None:
        """Free the memory, and delete the files that are not in place."""
        _in_memory.discard(self)
        self._gatherer.rest = []
        if self._stream is not None:
            self._stream.abort()
        if self._spool is not None:
            self._spool.file.close()


def _as_bytes(part: Block) -> bytes:
    whole = part.obj if isinstance(part, memoryview) else part
    return whole if isinstance(whole, bytes) and len(whole) == len(part) else bytes(part)


def _name_by_beginning(chunks: Sequence[Block], expected_bytes: int) -> str:
    digest, missing_bytes = hashlib.sha256(b"%d " % expected_bytes), NAMING_BYTES
    for chunk in chunks:
        digest.update(chunk[:missing_bytes])
        missing_bytes = max(0, missing_bytes - len(chunk))
    return digest.hexdigest()


class _Spool:
    """This node's temporary copy. It stays readable after it was moved into place, or deleted."""

    def __init__(self, file: BodyFile) -> None:
        self.file, self._size_bytes, self._sum = file, 0, 0

    @classmethod
    def of(cls, stream: FileStream, own: str) -> "_Spool | None":
        [share] = stream.shares
        if share.node_id != own or not share.temporary:
            return None
        temporary = share.temporary[WHOLE]
        if (folder := body_locations.folder_of(temporary.disk)) is None:
            return None
        try:
            return cls(folder.run(partial(BodyFile, folder, temporary.path_in(folder))))
        except OSError as error:
            raise StorageFull.because("The body cannot be written", error) from error

    def count(self, chunks: Iterable[Block]) -> None:
        for chunk in chunks:
            self._size_bytes += len(chunk)
            self._sum = block_sums.crc(chunk, self._sum)

    def read(self) -> Iterator[bytes]:
        """After a failed write or sync, the file may have other bytes than it was given."""
        total = 0
        try:
            for start in range(0, self._size_bytes, SPOOL_READ_BYTES):
                size_bytes = min(SPOOL_READ_BYTES, self._size_bytes - start)
                chunk = self.file.run(partial(self._read_at, start, size_bytes))
                total = block_sums.crc(chunk, total)
                yield chunk
        except OSError as error:
            raise BodyMissing from error
        if total != self._sum:
            raise BodyMissing

    def _read_at(self, start: int, size_bytes: int) -> bytes:
        """A transfer to an overdue member may outlast the write, which closes the file."""
        try:
            return os.pread(self.file.fileno(), size_bytes, start)
        except ValueError as error:
            raise BodyMissing from error


class NewBody(StagedBody):
    """A large body that has arrived. `install` stores it on its nodes, which may not include this.

    They keep it only if a row soon refers to it.
    """

    def __init__(self, digests: StagedBody, arrival: Arrival) -> None:
        super().__init__(digests.size_bytes, digests.md5_hex, digests.sha256_hex, digests.checksums)
        self.plain_sha256_hex, self._arrival = digests.plain_sha256_hex, arrival
        self._is_placed = False

    @property
    def stored(self) -> holdings.Holdings:
        """The files that each node has of it."""
        return self._arrival.placer.stored

    @property
    def rule(self) -> CopyRule:
        """What these files satisfy."""
        return self._arrival.placer.need.rule

    @property
    def stored_bytes(self) -> int:
        return self._arrival.size_bytes

    def install(self, *, records_later: bool = False) -> None:
        """Raises as `Placer.complete` does; the body is then thrown away."""
        if not self._is_placed:
            try:
                self._arrival.place(self.sha256_hex)
                self._is_placed = True
            finally:
                self.discard()
                if not self._is_placed:
                    self.ensure_recorded()
            if settings.RS3GW_CLUSTER_ENABLED:
                awaited_objects.expect([self.sha256_hex])
        if not records_later:
            self.ensure_recorded()

    def record_disk(self) -> None:
        self._arrival.placer.record_in_transaction()

    def ensure_recorded(self) -> None:
        self._arrival.placer.record_own_files()

    def read(self) -> Iterator[bytes]:
        """Yield its stored bytes without installing it; raises `BodyMissing`."""
        return self._arrival.read(self.sha256_hex)

    def discard(self) -> None:
        self._arrival.close()
