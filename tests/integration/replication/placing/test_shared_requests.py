"""Bodies that are ready for a member at the same time share a request, but not their fate."""

import os
import threading

import pytest

from cluster import round_trips
from cluster.errors import PeerRefused
from rs3gw.bodies.placing import member_files, shared_requests
from rs3gw.bodies.placing.file_endpoints import WRITE_FILES, WRITES_MAX
from rs3gw.storage.core.file_segments import SEGMENT_BYTES
from tests.integration.replication.placing.members import MIB, eventually, whole_body

ANSWER_SECONDS_MAX = 20


class Line:
    """Notes the bodies of each request, and keeps the answer to the first one until `release`."""

    def __init__(self, members):
        self.requests, self.refused, self.release = [], set(), threading.Event()
        self._deliver, members.request = members.request, self._request

    def _request(self, name, method, path, *, body, **options):
        names = [write.terms.name for write in WRITE_FILES.request.decode(body)]
        self.requests.append(names)
        if names is self.requests[0]:
            assert self.release.wait(30)
        if self.refused.intersection(names):
            raise PeerRefused(name, 400, b"The bytes do not match their checksums.")
        return self._deliver(name, method, path, body=body, **options)

    def occupy(self):
        send(bodies(1))
        eventually(lambda: self.requests)

    def counts(self):
        return [len(names) for names in self.requests[1:]]


@pytest.fixture
def line(members, monkeypatch):
    # A body that is held back by mistake makes its test fail, however slow the machine is.
    monkeypatch.setattr(shared_requests, "HOLD_SECONDS_MAX", 60.0)
    made = Line(members)
    yield made
    made.release.set()


def bodies(count, size_bytes=20_000):
    return [whole_body(os.urandom(size_bytes)) for _ in range(count)]


def send(writes, member="first"):
    return [member_files.start_write(member, write, is_patient=False) for write in writes]


def results(futures):
    return [future.result(ANSWER_SECONDS_MAX) for future in futures]


def are_stored(futures):
    return [bool(result.holding) for result in results(futures)]


def test_bodies_that_gather_during_a_request_go_out_in_one(line):
    line.occupy()
    sent = send(bodies(8))
    line.release.set()
    assert all(are_stored(sent))
    assert line.counts() == [8]


def test_bodies_of_a_single_client_are_never_held_back(line):
    line.release.set()
    for write in bodies(4):
        assert are_stored(send([write])) == [True]


@pytest.mark.parametrize(
    ("size_bytes", "fitting"), [(100, WRITES_MAX), (MIB, 2), (SEGMENT_BYTES, 1)]
)
def test_full_request_goes_out_at_once(line, size_bytes, fitting):
    line.occupy()
    sent = send(bodies(fitting + 1, size_bytes))
    assert all(are_stored(sent))
    assert line.counts() == [fitting, 1]


def test_request_that_hangs_holds_back_later_bodies_only_briefly(line, monkeypatch):
    monkeypatch.setattr(shared_requests, "HOLD_SECONDS_MAX", 0.05)
    line.occupy()
    assert all(are_stored(send(bodies(3))))


def test_request_that_hangs_holds_back_nothing_for_another_member(line):
    line.occupy()
    assert all(are_stored(send(bodies(1), "second")))


def test_bodies_for_a_far_member_do_not_wait_for_a_round_trip(line, monkeypatch):
    monkeypatch.setattr(round_trips, "least_seconds_to", lambda _: 0.08)
    line.occupy()
    assert all(are_stored(send(bodies(3))))
    assert line.counts() == [1, 1, 1]


def test_refused_body_does_not_fail_the_others_of_its_request(line):
    line.occupy()
    writes = bodies(3)
    line.refused.add(writes[1].terms.name)
    sent = send(writes)
    line.release.set()
    assert are_stored(sent) == [True, False, True]
    assert line.counts() == [3, 1, 1, 1]


@pytest.mark.parametrize("state", ["full", "down"])
def test_bodies_are_not_repeated_to_a_member_that_is_full_or_down(members, line, state):
    line.occupy()
    getattr(members, state).add("first")
    sent = send(bodies(3))
    line.release.set()
    reasons = [(bool(one.full_disks), bool(one.unreachable)) for one in results(sent)]
    assert reasons == [(state == "full", state == "down")] * 3
    assert line.counts() == [3]
