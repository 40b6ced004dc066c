"""A region of one real node and pretended members that hold bodies."""

import contextlib
import hashlib
import http.client
import json
import zlib

from cluster import selectors
from cluster.core import announced_levels
from cluster.models import Node
from cluster.transport import PeerRefused, PeerResponse, PeerUnreachable
from rs3gw.bodies.awaited_objects import REFERENCED_BODIES
from rs3gw.bodies.census import table_reports
from rs3gw.bodies.copy_proofs import PROVE_BODIES
from rs3gw.bodies.sources.member_disks import LOCATE_BODIES
from rs3gw.common import clock
from rs3gw.storage.disks import blobs
from tests.integration import healing_rounds
from tests.integration.replication import span_stand_in

REGION = "us-east-1"


class Member:
    """One pretended member: what lies on its disk, and how it misbehaves."""

    def __init__(self, node_id):
        self.node_id = node_id
        self.address = f"{node_id}:9001"
        self.bodies = {}
        self.referenced = set()
        self.disks, self.slow_disks = {}, []
        self.receiver = span_stand_in.Receiver()
        self.is_down = False
        self.holds_for_good = True
        self.asked = []
        self.on_ask = None
        # Sizes by hash, if its table says something else than its disk.
        self.wrong_table = None
        self._reported, self._positions = {}, {}

    def table(self):
        sizes = {name: len(data) for name, data in self.bodies.items()}
        return sizes if self.wrong_table is None else self.wrong_table

    def status(self):
        token = f"{zlib.crc32(repr(self.table()).encode()):x}"
        return {
            "position": self._positions.setdefault(token, len(self._positions) + 1),
            "token": token,
            "is_whole": True,
            "unreported": 0,
            "loss_position": 0,
        }

    def read_table(self, query):
        status, (after, end) = self.status(), query["range"] or ("", "")
        before, self._reported[status["token"]] = self._reported.get(query["token"]), self.table()
        return {
            "status": status,
            "position": status["position"],
            "token": status["token"],
            "changes": None
            if before is None
            else dict.fromkeys(before.keys() - self.table().keys(), 0)
            | dict(self.table().items() - before.items()),
            "page": {name: size for name, size in self.table().items() if after < name <= end},
            "page_end": end,
        }

    def take(self, *datas):
        for name, data in datas:
            self.bodies[name] = data


class Region:
    """Delivers what the real node sends, and keeps its own table of members."""

    def __init__(self):
        self.members = {}

    def add(self, *node_ids):
        for node_id in node_ids:
            self.members[f"{node_id}:9001"] = Member(node_id)
            create_row(node_id)
        selectors.invalidate_cache()
        return [self.members[f"{node_id}:9001"] for node_id in node_ids]

    def change(self, node_id, **fields):
        Node.objects.filter(node_id=node_id).update(**fields)
        selectors.invalidate_cache()

    def gossip(self):
        for member in self.members.values():
            table_reports.SECTION.receive(member.node_id, member.status())

    def settle(self):
        self.gossip()
        healing_rounds.settle()

    def _member(self, client):
        member = self.members[client.address]
        if member.is_down:
            raise PeerUnreachable(f"{client.address} does not answer")
        return member

    def request(self, client, method, path, *, body=b"", **_):
        member = self._member(client)
        if path == table_reports.READ_TABLE.path:
            return respond(member.read_table(json.loads(body)))
        if path == REFERENCED_BODIES.path:
            return respond(list(member.referenced.intersection(json.loads(body))))
        if path == LOCATE_BODIES.path:
            return respond({"disks": member.disks, "slow": member.slow_disks, "disk_count": 2})
        member.asked.append(path)
        if member.on_ask is not None:
            member.on_ask()
        wanted = json.loads(body)["bodies"]
        present = [sha for sha, size in wanted if len(member.bodies.get(sha, b"")) == size]
        names = "present", "held"
        if path == PROVE_BODIES.path:
            present = [n for n in present if hashlib.sha256(member.bodies[n]).hexdigest() == n]
            names = "intact", "needed"
        return respond({names[0]: present, names[1]: present if member.holds_for_good else []})

    def send_stream(self, client, method, path, chunks, size_bytes, **_):
        member = self._member(client)
        if spans := span_stand_in.spans_in(path):
            answer, complete = member.receiver.take(spans, chunks)
            member.bodies |= complete
            return answer
        data = b"".join(chunks)
        assert len(data) == size_bytes
        member.bodies[path.rpartition("/")[2]] = data
        return PeerResponse(200, http.client.HTTPMessage(), b"{}")

    @contextlib.contextmanager
    def open_stream(self, client, path, *, start=0, length=None, **_):
        member = self._member(client)
        member.asked.append(path)
        if spans := span_stand_in.spans_in(path):
            yield span_stand_in.serve(spans, member.bodies)
            return
        data = member.bodies.get(path.rpartition("/")[2].partition("?")[0])
        if data is None:
            raise PeerRefused(client.address, 404, b"")
        yield iter([data[start : None if length is None else start + length]])


def respond(answer):
    return PeerResponse(200, http.client.HTTPMessage(), json.dumps(answer).encode())


def create_row(node_id, *, is_self=False):
    now = clock.utcnow()
    return Node.objects.create(
        node_id=node_id,
        region=REGION,
        address=f"{node_id}:9001",
        state="active",
        liveness="alive",
        is_member=True,
        is_self=is_self,
        actor=1,
        metadata=announced_levels.own_labels(),
        last_seen=now,
        state_changed_at=now,
    )


def lose(sha256):
    blobs.file_path(sha256).unlink()
