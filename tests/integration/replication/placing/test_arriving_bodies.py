"""A large body goes to its holders while it arrives, and a broken upload leaves nothing."""

import base64
import hashlib
import os
import threading
from types import SimpleNamespace

import pytest

from replication.log.writes import bucket_consistency
from rs3gw.bodies.placing import arriving_bodies
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.request_body import receive_body
from rs3gw.s3.views import exception_response
from rs3gw.storage.errors import StorageError
from tests.integration.replication.placing.members import (
    MIB,
    PEERS,
    QUORUM,
    Upload,
    eventually,
    name_of,
    receive,
    temporary_files,
)

UNSIGNED = "UNSIGNED-PAYLOAD"


@pytest.fixture
def data(members, monkeypatch):
    monkeypatch.setattr(bucket_consistency, "write_mode", lambda _: QUORUM)
    return members.new_data(5 * MIB)


def put(data, declared_sha256, *, midway=lambda: None, headers=None, key=None):
    request = SimpleNamespace(
        bucket="photos",
        headers={"content-length": str(len(data)), **(headers or {})},
        declared_sha256=declared_sha256,
        environ={"wsgi.input": Upload(data, midway)},
    )
    body = receive_body(request, key=key)
    body.install()
    return body


def test_signed_body_reaches_only_its_holders_before_the_client_has_finished(members, data):
    def midway():
        assert members.received_bytes["first"] > MIB

    body = put(data, name_of(data), midway=midway)

    assert body.md5_hex == hashlib.md5(data, usedforsecurity=False).hexdigest()
    assert members.received_bytes == {"first": len(data), "second": len(data)}


@pytest.mark.parametrize("key", [None, b"k" * 32])
def test_unsigned_body_is_sent_as_stored_if_every_member_holds_it(members, data, settings, key):
    def midway():
        assert members.received_bytes.keys() == set(PEERS)

    settings.RS3GW_REPLICATION_FACTOR = 4
    body = put(data, UNSIGNED, midway=midway, key=key)

    assert body.md5_hex == hashlib.md5(data, usedforsecurity=False).hexdigest()
    copies = [one for own in members.files_of(body.sha256_hex).values() for one in own.values()]
    assert list(map(name_of, copies)) == [body.sha256_hex] * 4


@pytest.mark.parametrize("key", [None, b"k" * 32], ids=["unsigned", "encrypted"])
def test_body_whose_holders_are_not_known_yet_waits_here(members, data, key):
    def midway():
        assert not members.asked

    body = put(data, name_of(data) if key else UNSIGNED, midway=midway, key=key)

    assert members.files_of(body.sha256_hex).keys() == {*members.plan.holders(body.sha256_hex, 2)}


@pytest.mark.parametrize("fault", ["disconnect", "wrong md5", "wrong sha256"])
@pytest.mark.parametrize("region_kind", ["members", "coding"])
def test_broken_upload_leaves_nothing_on_any_node(members, data, request, region_kind, fault):
    def midway():
        assert members.temporary
        if fault == "disconnect":
            raise ConnectionResetError

    request.getfixturevalue(region_kind)
    headers = {"content-md5": base64.b64encode(bytes(16)).decode()} if fault == "wrong md5" else {}
    sent = data + b"!" if fault == "wrong sha256" else data
    with pytest.raises((S3Error, ConnectionResetError)):
        put(sent, name_of(data), midway=midway, headers=headers)

    eventually(lambda: not members.temporary)
    assert not members.files
    assert not members.files_of(name_of(sent))
    assert "hash" not in [thread.name for thread in threading.enumerate()]


def test_cut_off_upload_through_a_full_node_stores_nothing(members, fill_disk):
    def upload():
        yield bytes(5 * MIB)
        assert members.temporary
        raise ConnectionResetError

    fill_disk()
    with pytest.raises(ConnectionResetError):
        receive(upload())
    eventually(lambda: not members.temporary)
    assert not members.files


@pytest.mark.parametrize("state", ["full", "down", "hung"])
def test_holder_that_fails_midway_is_replaced(members, data, short_waits, state):
    body = put(data, name_of(data), midway=lambda: getattr(members, state).add("first"))

    assert body.stored.keys() == members.files_of(name_of(data)).keys() == {"second", "third"}


def test_client_learns_that_a_refused_body_was_not_written(members, data):
    members.down = set(PEERS)
    with pytest.raises(StorageError) as refusal:
        put(data, name_of(data))

    request = SimpleNamespace(raw_path="/b/k", method="PUT", request_id="1", is_control=False)
    response = exception_response(request, refusal.value)
    assert (response.status_code, response["x-rs3gw-write-outcome"]) == (503, "none")


def test_only_a_few_bodies_stay_in_memory(members):
    before = temporary_files()
    bodies = [receive([os.urandom(50_000)]) for _ in range(arriving_bodies.IN_MEMORY_MAX + 3)]
    assert len(temporary_files() - before) == 3
    for body in bodies:
        body.install()
        assert name_of(members.read(body.sha256_hex, 50_000)) == body.sha256_hex
