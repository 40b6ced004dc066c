"""A quorum write that shares a stored body waits for three copies, wherever they can go."""

import pytest

from replication.core.events import EventKind, ReplicationEvent
from replication.log.errors import WriteIndeterminate
from replication.log.sending.worker_wakeup import WorkerNotifier
from replication.log.writes import write_modes
from rs3gw.bodies.placing import stored_bodies
from rs3gw.common import clock
from rs3gw.storage.core.pieces import WHOLE
from rs3gw.storage.disks import blobs
from tests.integration.replication.placing.members import PEERS, QUORUM, name_of


@pytest.fixture
def body(members, settings):
    """Only this node has it."""
    settings.RS3GW_REPLICATION_FACTOR, data = 3, members.new_data(100_000)
    blobs.stage([data]).install()
    return name_of(data), len(data)


def make_safe(body):
    stored_bodies.make_safe([body], write_modes.need_of(QUORUM))


def test_each_holder_gets_the_body_once(members, body):
    for _ in range(2):
        make_safe(body)
    assert members.received_bytes == dict.fromkeys(PEERS, body[1])


@pytest.mark.parametrize("state", ["full", "down", "hung"])
def test_write_goes_on_soon_without_one_holder(members, body, short_waits, state):
    getattr(members, state).add("first")
    began_at = clock.monotonic()
    make_safe(body)
    assert clock.monotonic() - began_at < 5
    assert members.files_of(body[0]).keys() == {"second", "third", members.own}


def test_two_copies_do_not_acknowledge_a_write(members, body, monkeypatch):
    monkeypatch.setattr(WorkerNotifier, "notify", lambda *_, **__: None)
    members.full = {"first", "second"}
    event = ReplicationEvent(
        kind=EventKind.PUT_OBJECT,
        bucket="b",
        key="k",
        actor=256,
        seq=1,
        body_sha256=body[0],
        body_size_bytes=body[1],
    )
    with pytest.raises(WriteIndeterminate):
        write_modes.replicate_and_wait(event, shard=0, mode=QUORUM)
    assert members.files_of(body[0]).keys() == {"third", members.own}


def test_region_lacks_only_the_bodies_that_no_running_member_keeps(members):
    kept, away, unknown = [(name_of(b"%d" % number), 50_000) for number in range(3)]
    members.files |= {("first", kept[0]): {WHOLE: b""}, ("second", away[0]): {WHOLE: b""}}
    members.down = {"second"}
    bodies = [kept, away, unknown, ("no hash", 50_000)]
    assert stored_bodies.absent_from_region(bodies) == bodies[1:]
