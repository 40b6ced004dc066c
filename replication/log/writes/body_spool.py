"""Holds a body from its first byte until its keepers have it; only its hash tells who they are.

A modest body stays in memory. A larger one goes to a file that is synced only if this node keeps
it. If the disk does not take it, all its bytes go to the member with the most room.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import chain
from weakref import WeakSet

from cluster import selectors as cluster_selectors
from cluster import transport
from cluster.core.node import NodeInfo
from replication.bodies import body_reads, write_room
from replication.bodies.body_endpoints import FORWARDED_BODY_PATH, MODEST_BYTES_MAX
from replication.bodies.transfers import body_offers
from replication.log.errors import WriteRefused
from replication.log.sending import link_breakers
from replication.log.writes.body_forwarding import Forwarding
from rs3gw.common import identity, process_state
from rs3gw.storage.disks.blobs import StagedBody
from rs3gw.storage.disks.incoming_files import IncomingFile, folders_for_writing
from rs3gw.storage.errors import BodyMissing, StorageFull

# In one process; further bodies go to files.
IN_MEMORY_MAX = 32
_UNKNOWN_NAME = "0" * 64
_in_memory: "WeakSet[Spool]" = WeakSet()
process_state.on_reset(_in_memory.clear)


class _SourceFailed(Exception):
    """Carries an error of the client past the code that would take it for one of the member."""


class Spool:
    """The bytes of one body as they are stored: in `data`, in `file`, or at `member`.

    `failure` says why this node's disks have not taken them.
    """

    def __init__(self, expected_bytes: int = 0, forwarding: Forwarding | None = None) -> None:
        self._expected_bytes, self._forwarding = expected_bytes, forwarding
        self.size_bytes = 0
        self.data: bytes | None = None
        self.file: IncomingFile | None = None
        self.failure: OSError | None = None
        self.member: NodeInfo | None = None

    def fill(self, chunks: Iterator[bytes]) -> None:
        head: list[bytes] = []
        rest = map(self._counted, chunks)
        if self._expected_bytes <= MODEST_BYTES_MAX and len(_in_memory) < IN_MEMORY_MAX:
            _in_memory.add(self)
            for chunk in rest:
                head.append(chunk)
                if self.size_bytes > MODEST_BYTES_MAX:
                    break
            else:
                self.data = b"".join(head)
                return
            _in_memory.discard(self)
        self._write(chain((head.pop(0) for _ in range(len(head))), rest))

    def close(self) -> None:
        file, self.file, self.data = self.file, None, None
        _in_memory.discard(self)
        if file is not None:
            file.discard()

    def _counted(self, chunk: bytes) -> bytes:
        self.size_bytes += len(chunk)
        return chunk

    def _write(self, chunks: Iterator[bytes]) -> None:
        on_write = self._forwarding.on_write if self._forwarding else None
        self.file = file = IncomingFile(folders_for_writing(), self._expected_bytes, on_write)
        for chunk in chunks:
            try:
                file.write(chunk)
            except OSError as error:
                self._relay(chain(self._empty_file(file), chunks), error)
                return
            del chunk
        try:
            if self._forwarding:
                # Its streams end where the file does.
                file.flush()
        except OSError as error:
            self._relay(self._empty_file(file), error)

    def _empty_file(self, file: IncomingFile) -> Iterator[bytes]:
        try:
            yield from file.read_back()
        except OSError as error:
            raise StorageFull.because("The body cannot be written", error) from error
        self.close()

    def _relay(self, chunks: Iterable[bytes], why: OSError) -> None:
        self.failure = why
        if self._forwarding:
            self._forwarding.abort()
        size_bytes = max(self._expected_bytes, self.size_bytes)
        node = _member_with_most_room(size_bytes)
        if node is None:
            write_room.require_room(size_bytes)
            raise StorageFull.because("The body cannot be written", why) from why
        path = f"{FORWARDED_BODY_PATH}?size={size_bytes}"
        try:
            transport.client(node).send_stream("PUT", path, _guarded(chunks), None)
        except _SourceFailed as error:
            raise error.args[0] from None
        except transport.PeerError as error:
            if write_room.is_refusal(error):
                write_room.record_refusal(node.node_id, max(size_bytes, self.size_bytes))
                write_room.require_room(max(size_bytes, self.size_bytes))
            reason = "This node is full, and the node that was to store the body has not taken it."
            raise WriteRefused(reason, "Retry.") from error
        self.member = node


def _guarded(chunks: Iterable[bytes]) -> Iterator[bytes]:
    try:
        yield from chunks
    except Exception as error:
        raise _SourceFailed(error) from error


def _member_with_most_room(size_bytes: int) -> NodeInfo | None:
    """Each is asked first, because the bytes can be sent only once."""
    takers = set(write_room.taker_ids()) - {identity.load().node_id}
    takers -= write_room.without_room(takers, size_bytes)
    nodes = link_breakers.usable_members(
        node for node in cluster_selectors.routable() if node.node_id in takers
    )
    for node in sorted(nodes, key=lambda one: -write_room.free_bytes(one.node_id)):
        with suppress(transport.PeerError):
            offered = [(_UNKNOWN_NAME, size_bytes)]
            if not body_offers.offer(transport.client(node), offered, [_UNKNOWN_NAME]).get("full"):
                return node
            write_room.record_refusal(node.node_id, size_bytes)
    return None


class SpooledBody(StagedBody):
    """A large body that becomes a file of this node only if it is installed here.

    Attributes:
        keepers: The members that have it durably, this node too once it `is_here`.
        is_placed: It has the copies that its write mode asks for.
    """

    def __init__(self, digests: StagedBody, spool: Spool) -> None:
        super().__init__(digests.size_bytes, digests.md5_hex, digests.sha256_hex, digests.checksums)
        self.plain_sha256_hex, self.spool = digests.plain_sha256_hex, spool
        self.keepers: set[str] = set()
        self.is_placed = self.is_here = False

    def install(self, *, records_later: bool = False) -> None:
        if not self.is_placed:
            self.keep_here(records_later=records_later)

    def keep_here(self, *, records_later: bool = False) -> None:
        """Store it on this node, or raise `StorageFull`; it can then still go to others."""
        if self.is_here:
            return
        spool = self.spool
        file = spool.file or IncomingFile(folders_for_writing(), spool.size_bytes)
        if spool.failure is not None:
            raise StorageFull.because(
                "The body cannot be written", spool.failure
            ) from spool.failure
        if spool.file is None and spool.data is None:
            raise StorageFull
        try:
            if spool.data is not None:
                file.write(spool.data)
            self.folder, self.temporary = file.finish()
        except OSError as error:
            spool.failure = error
            raise StorageFull.because("The body cannot be written", error) from error
        spool.file = None
        super().install(records_later=records_later)
        self.is_here = True
        self.keepers.add(identity.load().node_id)

    def read(self) -> Iterator[bytes]:
        """Yield its stored bytes, in any thread; raises `BodyMissing`."""
        data, file, size_bytes = self.spool.data, self.spool.file, self.spool.size_bytes
        if data is not None:
            yield data
        elif file is None:
            yield from body_reads.read_body_range(self.sha256_hex, size_bytes, 0, size_bytes)
        else:
            try:
                yield from file.read_back()
            except OSError as error:
                raise BodyMissing from error

    def discard(self) -> None:
        self.spool.close()
        super().discard()
