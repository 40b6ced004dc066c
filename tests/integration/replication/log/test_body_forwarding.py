"""A large body goes to its holders while it arrives, and only once."""

import base64
import hashlib
import http.client
import io
import json
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from types import SimpleNamespace

import pytest
from django.test import Client

from cluster import selectors as cluster_selectors
from cluster import transport
from cluster.core.placement import Member
from cluster.request_signing import UNSIGNED_BODY
from replication.bodies import body_holders
from replication.bodies.body_endpoints import FORWARDED_BODY_PATH
from replication.bodies.core.body_placement import Plan
from replication.bodies.transfers.body_offers import send_bodies
from replication.log.sending import throttling
from replication.log.writes import body_forwarding, new_bodies
from rs3gw.common import identity
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.request_body import receive_body
from rs3gw.storage.disks import blobs, body_locations, disk_probes
from rs3gw.storage.disks.body_folders import data_folder
from tests.integration.cluster.peer_caller import PeerCaller
from tests.integration.replication import span_stand_in
from tests.integration.replication.member_nodes import node
from tests.servers import wait_until

MIB = 2**20
UNSIGNED = "UNSIGNED-PAYLOAD"


def name_of(data):
    return hashlib.sha256(data).hexdigest()


def eventually(condition):
    wait_until(condition, seconds=10, what="the holders' state")


class Holder:
    """A pretended member. Its transfers stand still while `may_receive` is cleared."""

    def __init__(self):
        self.bodies, self.paths = set(), []
        self.received_bytes = self.open_streams = self.questions = 0
        self.refuses_forwarding = False
        self.receiver = span_stand_in.Receiver()
        self.may_receive = threading.Event()
        self.may_receive.set()

    def request(self, method, path, *, body, **_):
        self.questions += 1
        wanted = [name for name, _ in json.loads(body)["bodies"] if name not in self.bodies]
        answer = json.dumps({"wanted": wanted}).encode()
        return transport.PeerResponse(200, http.client.HTTPMessage(), answer)

    def send_stream(self, method, path, chunks, size_bytes, **_):
        if spans := span_stand_in.spans_in(path):
            answer, complete = self.receiver.take(spans, chunks)
            self.bodies |= complete.keys()
            return answer
        self.open_streams += 1
        self.paths.append(path)
        try:
            if self.refuses_forwarding and path == FORWARDED_BODY_PATH:
                raise transport.PeerRefused("holder", 429, b"")
            digest = hashlib.sha256()
            for chunk in chunks:
                assert self.may_receive.wait(30)
                digest.update(bytes(chunk))
                self.received_bytes += len(chunk)
            self.bodies.add(digest.hexdigest())
        finally:
            self.open_streams -= 1


@pytest.fixture
def holders(bucket, settings, monkeypatch):
    settings.RS3GW_REPLICATION_MODE, settings.RS3GW_REPLICATION_FACTOR = "quorum", 2
    found = {"east-2": Holder(), "east-3": Holder()}
    nodes = {name: node(name) for name in found}
    plan = Plan(members=tuple(Member(name) for name in (identity.load().node_id, *found)))
    monkeypatch.setattr(body_holders, "current_plan", lambda: plan)
    monkeypatch.setattr(cluster_selectors, "routable", nodes.values)
    monkeypatch.setattr(cluster_selectors, "member", nodes.get)
    monkeypatch.setattr(body_forwarding.link_breakers, "is_breaker_open", lambda _: False)
    for method in ("request", "send_stream"):

        def deliver(client, *arguments, _method=method, **options):
            return getattr(found[client.name], _method)(*arguments, **options)

        monkeypatch.setattr(transport.PeerClient, method, deliver)
    yield found
    for holder in found.values():
        holder.may_receive.set()
        eventually(lambda holder=holder: not holder.open_streams)


@pytest.fixture
def data(holders):
    """A body whose holders are this node and east-2."""
    filler, wanted = os.urandom(5 * MIB), {identity.load().node_id, "east-2"}
    bodies = (b"%d" % number + filler for number in count())
    return next(one for one in bodies if set(body_holders.holder_ids(name_of(one))) == wanted)


class Upload(io.BytesIO):
    """A request body that calls a function after its first 3 MiB."""

    def __init__(self, data, midway):
        super().__init__(data)
        self._midway = midway

    def read(self, size):
        if self.tell() == 3 * MIB:
            self._midway()
        return super().read(size)


def receive(bucket, data, declared_sha256, *, midway=lambda: None, headers=None, key=None):
    request = SimpleNamespace(
        bucket=bucket,
        headers={"content-length": str(len(data)), **(headers or {})},
        declared_sha256=declared_sha256,
        environ={"wsgi.input": Upload(data, midway)},
    )
    body = receive_body(request, key=key, is_forwarded=True)
    body.install()
    return body


def send_as_a_write_does(data):
    client = transport.client(node("east-2"))
    return send_bodies(client, [(name_of(data), len(data))], throttling.current_pacing())


def test_signed_body_reaches_only_its_holder_before_the_client_has_finished(bucket, holders, data):
    holder = holders["east-2"]

    body = receive(
        bucket, data, name_of(data), midway=lambda: eventually(lambda: holder.received_bytes > MIB)
    )
    send_as_a_write_does(data)

    assert body.md5_hex == hashlib.md5(data, usedforsecurity=False).hexdigest()
    assert (holder.bodies, holder.paths) == ({name_of(data)}, [FORWARDED_BODY_PATH])
    assert not holders["east-3"].paths


@pytest.mark.parametrize("key", [None, b"k" * 32])
def test_unsigned_body_is_forwarded_as_stored_if_every_member_holds_it(
    bucket, holders, data, settings, key
):
    settings.RS3GW_REPLICATION_FACTOR = 3

    body = receive(bucket, data, UNSIGNED, key=key)

    assert body.md5_hex == hashlib.md5(data, usedforsecurity=False).hexdigest()
    eventually(lambda: all(one.bodies == {body.sha256_hex} for one in holders.values()))


def test_node_with_disks_forwards_the_end_of_a_body_too(bucket, holders, data, settings, tmp_path):
    settings.RS3GW_BODY_DIRS = [str(tmp_path / "disk")]
    disk_probes.check_all()
    settings.RS3GW_REPLICATION_FACTOR, data = 3, data[: 4 * MIB + 5]

    receive(bucket, data, UNSIGNED)

    eventually(lambda: all(one.bodies == {name_of(data)} for one in holders.values()))


@pytest.mark.parametrize("case", ["unsigned", "encrypted", "async", "already there"])
def test_body_is_not_forwarded(bucket, holders, data, settings, case):
    holder = holders["east-2"]
    if case == "async":
        settings.RS3GW_REPLICATION_MODE = "async"
    if case == "already there":
        holder.bodies.add(name_of(data))

    declared = UNSIGNED if case == "unsigned" else name_of(data)
    receive(bucket, data, declared, key=b"k" * 32 if case == "encrypted" else None)

    eventually(lambda: holder.questions == (case == "already there"))
    assert not any(one.paths for one in holders.values())


@pytest.mark.parametrize("fault", ["disconnect", "wrong md5", "wrong sha256"])
def test_broken_upload_leaves_nothing_here_or_on_the_holder(bucket, holders, data, fault):
    holder, before = holders["east-2"], set(data_folder().incoming.glob("*"))

    def midway():
        eventually(lambda: holder.received_bytes)
        if fault == "disconnect":
            raise ConnectionResetError

    headers = {"content-md5": base64.b64encode(bytes(16)).decode()} if fault == "wrong md5" else {}
    sent = data + b"!" if fault == "wrong sha256" else data
    with pytest.raises((S3Error, ConnectionResetError)):
        receive(bucket, sent, name_of(data), midway=midway, headers=headers)

    eventually(lambda: not holder.open_streams)
    assert not holder.bodies
    assert set(data_folder().incoming.glob("*")) == before
    assert "hash" not in [thread.name for thread in threading.enumerate()]


def test_stalled_holder_delays_no_upload_and_gets_the_body_once(bucket, holders, data):
    holder = holders["east-2"]
    holder.may_receive.clear()

    receive(bucket, data, name_of(data), midway=lambda: eventually(lambda: holder.paths))
    with ThreadPoolExecutor() as pool:
        writes = [pool.submit(send_as_a_write_does, data) for _ in range(2)]
        eventually(lambda: holder.questions >= 3)
        holder.may_receive.set()

    assert [write.result().wire_bytes for write in writes] == [0, 0]
    assert (holder.bodies, holder.received_bytes) == ({name_of(data)}, len(data))


def test_refused_stream_is_replaced_by_the_usual_transfer(bucket, holders, data):
    holders["east-2"].refuses_forwarding = True

    receive(bucket, data, name_of(data))

    assert send_as_a_write_does(data).plain_bytes == len(data)
    assert holders["east-2"].bodies == {name_of(data)}


def test_unsigned_part_is_sent_before_its_upload_is_completed(bucket, holders, data):
    new_bodies.place(bucket, receive(bucket, data, UNSIGNED))

    eventually(lambda: holders["east-2"].bodies == {name_of(data)})
    assert not holders["east-3"].paths


@pytest.fixture
def caller(region, settings):
    settings.ROOT_URLCONF = "rs3gw.peer_urls"
    return PeerCaller("node-2", settings.RS3GW_CLUSTER_SECRET)


def forward(caller, stream):
    headers = caller.headers("PUT", FORWARDED_BODY_PATH, body_sha256=UNSIGNED_BODY)
    return Client().generic("PUT", FORWARDED_BODY_PATH, headers=headers, **{"wsgi.input": stream})


def test_holder_names_a_forwarded_body_by_its_own_hash(caller):
    data = os.urandom(3 * MIB)

    assert forward(caller, io.BytesIO(data)).status_code == 200
    assert blobs.file_path(name_of(data)).read_bytes() == data


def test_holder_discards_a_stream_that_is_cut_off(caller):
    def disconnect():
        raise ConnectionResetError

    data, before = os.urandom(4 * MIB), set(data_folder().incoming.glob("*"))

    assert forward(caller, Upload(data, disconnect)).status_code == 400
    assert not body_locations.confirm(name_of(data[: 3 * MIB]))
    assert set(data_folder().incoming.glob("*")) == before


def test_holder_keeps_most_threads_free_of_forwarded_bodies(caller, settings):
    statuses = []

    def forward_another():
        statuses.append(forward(caller, Upload(bytes(3 * MIB), forward_another)).status_code)

    forward_another()

    assert statuses == [429] + [200] * (settings.RS3GW_PEER_THREADS // 4)


def test_holder_wants_a_part_again_that_it_is_about_to_delete(caller):
    data = os.urandom(MIB)
    name = name_of(data)
    blobs.stage([data]).install()
    offer = {"bodies": [[name, MIB]], "take": [name]}
    assert caller.post("blobs/wanted", offer).json()["wanted"] == []

    trashed = data_folder().trash_path(name)
    trashed.parent.mkdir(exist_ok=True)
    blobs.file_path(name).replace(trashed)

    assert caller.post("blobs/wanted", offer).json()["wanted"] == [name]
    trashed.unlink()
