"""Three pretended members that store files as they are told, or are full, down or hung."""

import hashlib
import io
import json
import os
import threading
from collections import Counter
from dataclasses import replace
from itertools import count
from types import SimpleNamespace

from cluster import transport
from cluster.core.announced_levels import LABEL
from cluster.core.config import ReplicationMode
from replication.log.writes import write_modes
from rs3gw.bodies import body_holders
from rs3gw.bodies.core import holdings
from rs3gw.bodies.placing import arriving_bodies
from rs3gw.bodies.placing.file_endpoints import (
    DISCARD_FILES,
    KEEP_FILES,
    WRITE_FILES,
    SegmentWrite,
)
from rs3gw.common import identity
from rs3gw.common.releases import CURRENT
from rs3gw.storage.core import erasure_code, pieces
from rs3gw.storage.core.file_segments import Cutter
from rs3gw.storage.core.pieces import WHOLE, Stripes
from rs3gw.storage.disks import abandoned_files, blobs, body_locations
from rs3gw.storage.disks.body_folders import data_folder
from rs3gw.storage.disks.segment_writes import TemporaryFile, Terms
from rs3gw.storage.errors import BodyMissing
from tests.helpers.servers import wait_until
from tests.integration.replication.member_nodes import node

MIB = 2**20
PEERS = ["first", "second", "third"]
ASYNC, QUORUM = ReplicationMode.ASYNCHRONOUS, ReplicationMode.QUORUM


def name_of(data):
    return hashlib.sha256(data).hexdigest()


def in_chunks(data):
    return [data[start : start + MIB] for start in range(0, len(data), MIB)]


def whole_body(data):
    """Return the only segment of a whole copy of these bytes."""
    name = name_of(data)
    segment = Cutter([WHOLE], name, 0).cut([data], name)
    return SegmentWrite(segment, None, Terms(name=name, file_bytes=len(data)))


def temporary_files():
    return set(data_folder().incoming.glob("*"))


def eventually(condition):
    wait_until(condition, seconds=10, what="the members' state")


def receive(chunks, mode=QUORUM, **options):
    return arriving_bodies.receive(chunks, lambda: write_modes.need_of(mode), **options)


class Upload(io.BytesIO):
    """A request body that calls a function after its first 3 MiB."""

    def __init__(self, data, midway):
        super().__init__(data)
        self._midway = midway

    def read(self, size):
        if self.tell() == 3 * MIB:
            self._midway()
        return super().read(size)


class Members:
    """A member in `hung` answers when `wake` is set. `files` are by member and hash."""

    def __init__(self):
        self.own = identity.ensure().node_id
        self.nodes = {name: _current_node(name) for name in PEERS}
        self.files, self.temporary, self.rooms = {}, {}, {}
        self.full, self.down, self.hung = set(), set(), set()
        self.received_bytes, self.asked = Counter(), Counter()
        self.wake, self._lock = threading.Event(), threading.Lock()

    def new_data(self, size_bytes):
        """Return a body whose order of nodes is that of `PEERS`, and then this node."""
        filler, plan = os.urandom(size_bytes), body_holders.current_plan()
        digest = hashlib.sha256(filler)
        for ending in (b"%d" % number for number in count()):
            (whole := digest.copy()).update(ending)
            if plan.holders(whole.hexdigest(), 0) == [*PEERS, self.own]:
                return filler + ending
        raise AssertionError

    def write(self, mode, size_bytes=50_000, *, is_signed=False):
        """Return the nodes that have a new body when its object may be committed."""
        data = self.new_data(size_bytes)
        declared = name_of(data) if is_signed else ""
        body = receive(in_chunks(data), mode, expected_bytes=len(data), expected_sha256=declared)
        body.install()
        assert body.stored.keys() == self.files_of(name_of(data)).keys()
        assert self.read(name_of(data), len(data)) == data
        return set(body.stored)

    def files_of(self, sha256):
        found = {name: own for (name, one), own in self.files.copy().items() if one == sha256}
        here = body_locations.files_of([sha256]).get(sha256, {})
        own = {piece: blobs.file_path(piece.file_name(sha256)).read_bytes() for piece in here}
        return found | ({self.own: own} if own else {})

    def read(self, sha256, size_bytes, without=()):
        """Return a body from the files of the nodes that are up, or raise `BodyMissing`."""
        up = (own for n, own in self.files_of(sha256).items() if n not in {*self.down, *without})
        files = {piece: data for own in up for piece, data in own.items()}
        if WHOLE in files:
            return files[WHOLE]
        if not pieces.are_enough(files):
            raise BodyMissing
        layout, blocks = Stripes(min(files).k, size_bytes), {}
        for piece, data in sorted(files.items())[-layout.k :]:
            name, start = piece.file_name(sha256), pieces.HEADER.size
            seed = pieces.seed_in(data[:start], name, size_bytes)
            blocks[piece.number] = pieces.split_blocks(
                name, size_bytes, layout.all, data[start:], seed
            )
        stripe_bytes = layout.k * pieces.BLOCK_BYTES
        return b"".join(
            erasure_code.decode(
                layout.k,
                {number: bytes(own[stripe]) for number, own in blocks.items()},
                min(stripe_bytes, size_bytes - stripe * stripe_bytes),
            )
            for stripe in layout.all
        )

    def request(self, name, method, path, *, body, **_):
        self._reach(name)
        endpoints = {
            WRITE_FILES.path: (WRITE_FILES, self._write_all),
            DISCARD_FILES.path: (DISCARD_FILES, self._discard),
            KEEP_FILES.path: (KEEP_FILES, self._keep),
        }
        endpoint, handle = endpoints[path]
        with self._lock:
            answer = handle(name, endpoint.request.decode(body))
        return transport.PeerResponse(200, {}, json.dumps(answer).encode())

    def _reach(self, name):
        self.asked[name] += 1
        if name in self.hung:
            assert self.wake.wait(30)
        if name in self.down or name in self.hung:
            raise transport.PeerUnreachable

    def _write_all(self, name, requests):
        return [self._write(name, request) for request in requests]

    def _write(self, name, request):
        segment, files = request.segment, request.files
        if files is None:
            files = {p: TemporaryFile(name, abandoned_files.new_name()) for p in segment.data}
            self.temporary |= {file: bytearray() for file in files.values()}
        if name in self.full or not self.temporary.keys() >= {*files.values()}:
            self._discard(name, files.values())
            return {"files": {}, "full_disks": int(name in self.full), "holding": 0}
        for piece, file in files.items():
            data, end = self.temporary[file], segment.offset + segment.size_bytes
            data.extend(bytes(max(0, end - len(data))))
            data[segment.offset : end] = b"".join(segment.data[piece])
            self.received_bytes[name] += segment.size_bytes
        if (ending := segment.ending) is None:
            return {"files": {str(p): f for p, f in files.items()}, "full_disks": 0, "holding": 0}
        for piece, file in files.items():
            data, header = self.temporary.pop(file), ending.headers.get(piece, b"")
            own = self.files.setdefault((name, ending.sha256), {})
            own[piece] = header + data[len(header) :]
        return {"files": {}, "full_disks": 0, "holding": self._report(name, ending.sha256)}

    def _discard(self, _, files):
        for file in files:
            self.temporary.pop(tuple(file), None)
        return {}

    def _keep(self, name, hashes):
        return {one: self._report(name, one) for one in hashes if (name, one) in self.files}

    def _report(self, name, sha256):
        return holdings.to_report(0, tuple((piece,) for piece in sorted(self.files[name, sha256])))


def _current_node(name):
    return replace(node(name), metadata={LABEL: str(CURRENT.value)})


def full_disk(_):
    return SimpleNamespace(free=0, used=2**40, total=2**40)
