"""What a node does with the files that another member sends it."""

import errno
import os
import threading
from datetime import timedelta
from types import SimpleNamespace

import pytest

from cluster import selectors as cluster_selectors
from replication.models import DropMark
from rs3gw.bodies.placing import own_files
from rs3gw.bodies.placing.file_endpoints import WRITE_FILES, SegmentWrite
from rs3gw.common import clock, database
from rs3gw.storage import commit
from rs3gw.storage.core.file_segments import Cutter
from rs3gw.storage.core.pieces import WHOLE, Piece, Stripes
from rs3gw.storage.disks import blobs, body_locations, piece_files
from rs3gw.storage.disks.body_folders import Wait, data_folder
from rs3gw.storage.disks.segment_writes import TemporaryFile, Terms
from tests.helpers.collector import collect
from tests.integration.cluster.peer_caller import PeerCaller
from tests.integration.replication.placing.members import (
    MIB,
    eventually,
    in_chunks,
    name_of,
    temporary_files,
    whole_body,
)


@pytest.fixture
def caller(region, settings):
    settings.ROOT_URLCONF = "rs3gw.peer_urls"
    return PeerCaller("node-2", settings.RS3GW_CLUSTER_SECRET)


class Writer:
    """Sends one file of a body of three segments, whose hash it learns at the end."""

    def __init__(self, caller, piece=WHOLE):
        self.data, self.files, self._caller = os.urandom(3 * MIB), None, caller
        cutter, (first, second, last) = Cutter([piece], "no hash", 0), in_chunks(self.data)
        self.name = piece.file_name(name_of(self.data))
        self.segments = [cutter.cut([first]), cutter.cut([second])]
        self.segments.append(cutter.cut([last], name_of(self.data)))

    def encoded(self, number):
        write = SegmentWrite(self.segments[number], self.files, Terms(name="no hash", file_bytes=0))
        return WRITE_FILES.request.encode([write])

    def send(self, *numbers):
        for number in numbers:
            [answer] = self._caller.send("POST", WRITE_FILES.path, self.encoded(number)).json()
            self.files = {Piece.parse(p): TemporaryFile(*f) for p, f in answer["files"].items()}
        return answer


def test_copy_is_stored_with_its_last_segment(caller):
    writer = Writer(caller)
    assert not writer.send(0, 1)["holding"]
    assert writer.send(2)["holding"]
    assert blobs.file_path(writer.name).read_bytes() == writer.data
    assert body_locations.recorded_size(writer.name) == len(writer.data)


def test_bodies_of_one_request_are_stored_and_answered_in_their_order(caller):
    bodies = [os.urandom(50_000 + number) for number in range(5)]
    writes = [
        SegmentWrite(
            Cutter([WHOLE], name_of(data), 0).cut([data], name_of(data)),
            None,
            Terms(name=name_of(data), file_bytes=len(data) if data != bodies[3] else 2**60),
        )
        for data in bodies
    ]
    answers = caller.send("POST", WRITE_FILES.path, WRITE_FILES.request.encode(writes)).json()
    assert [(bool(one["holding"]), one["full_disks"]) for one in answers] == [
        (data != bodies[3], int(data == bodies[3])) for data in bodies
    ]
    sizes = [body_locations.recorded_size(name_of(data)) for data in bodies]
    assert sizes == [50_000, 50_001, 50_002, None, 50_004]


def test_body_whose_sync_fails_is_not_confirmed_but_the_others_of_its_request_are(
    caller, monkeypatch
):
    bodies, sync = [os.urandom(50_000 + number) for number in range(3)], os.fsync

    def fail_for_the_second(descriptor):
        if os.fstat(descriptor).st_size == len(bodies[1]):
            raise OSError(errno.EIO, "Input/output error")
        sync(descriptor)

    monkeypatch.setattr(os, "fsync", fail_for_the_second)
    assert are_stored_together(caller, bodies) == [True, False, True]
    assert not blobs.is_on_disk(name_of(bodies[1]))


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("slow", [0, 2])
def test_body_on_a_slow_disk_does_not_hold_up_the_others_of_its_request(caller, monkeypatch, slow):
    bodies, sync = [os.urandom(50_000 + number) for number in range(3)], os.fsync
    is_free, late = threading.Event(), bodies[slow]

    def hang_for_one(descriptor):
        if os.fstat(descriptor).st_size == len(late):
            assert is_free.wait(30)
        sync(descriptor)

    monkeypatch.setattr(os, "fsync", hang_for_one)
    monkeypatch.setattr(own_files, "disk_list", SimpleNamespace(all_disks=lambda: ["a", "b"]))
    try:
        assert are_stored_together(caller, bodies) == [data != late for data in bodies]
    finally:
        is_free.set()
    # The late file gets its row too, so that the collector finds it.
    eventually(lambda: body_locations.recorded_size(name_of(late)) == len(late))


@pytest.mark.django_db(transaction=True)
def test_request_that_gets_no_thread_is_answered_and_writes_nothing_later(caller, monkeypatch):
    bodies, queued, written = [os.urandom(50_000) for _ in range(2)], [], []
    monkeypatch.setattr(own_files, "disk_list", SimpleNamespace(all_disks=lambda: ["a", "b"]))
    threads = own_files.peer_threads.threads
    monkeypatch.setattr(threads, "submit", lambda _, work: queued.append(work) or True)
    monkeypatch.setattr(own_files, "write", lambda _: written.append(True))
    assert are_stored_together(caller, bodies) == [False, False]
    for work in queued:
        work()
    assert (len(queued), written) == (2, [])


def test_quick_disk_needs_no_thread_and_one_commit_for_a_request(caller, monkeypatch):
    commits, run = [], commit.run
    monkeypatch.setattr(own_files, "SEQUENTIAL_SECONDS_MAX", 60.0)
    monkeypatch.setattr(own_files.peer_threads, "start", lambda *_: pytest.fail("a thread began"))
    monkeypatch.setattr(commit, "run", lambda change: commits.append(change) or run(change))
    # Commit callbacks do not run within the transaction of a test.
    monkeypatch.setattr(database.thread_connection(), "on_commit", lambda callback: callback())
    assert all(are_stored_together(caller, [os.urandom(50_000) for _ in range(5)]))
    assert len(commits) == 1


@pytest.mark.django_db(transaction=True)
def test_only_disk_syncs_the_other_bodies_at_once_after_a_slow_first(caller, monkeypatch):
    bodies, sync = [os.urandom(50_000 + number) for number in range(4)], os.fsync
    all_are_syncing = threading.Barrier(len(bodies) - 1, timeout=20)

    def sync_slowly(descriptor):
        number = os.fstat(descriptor).st_size - len(bodies[0])
        if number == 0:
            clock.sleep(2 * own_files.SEQUENTIAL_SECONDS_MAX)
        elif 0 < number < len(bodies):
            all_are_syncing.wait()
        sync(descriptor)

    monkeypatch.setattr(os, "fsync", sync_slowly)
    monkeypatch.setattr(own_files, "BEHIND_SECONDS", 20.0)
    assert all(are_stored_together(caller, bodies))


def are_stored_together(caller, bodies):
    encoded = WRITE_FILES.request.encode(list(map(whole_body, bodies)))
    return [bool(one["holding"]) for one in caller.send("POST", WRITE_FILES.path, encoded).json()]


def test_piece_that_began_without_its_hash_reads_back(caller):
    writer = Writer(caller, Piece(2, 0))
    writer.send(0, 1, 2)
    layout = Stripes(2, len(writer.data))
    blocks = piece_files.read_blocks(
        data_folder(), writer.name, len(writer.data), layout.all, Wait.FULLY
    )
    assert blocks[0] == writer.data[: len(blocks[0])]


def test_segment_that_has_changed_on_its_way_is_refused(caller):
    encoded, before = Writer(caller).encoded(0), temporary_files()
    changed = encoded[:-1] + bytes([encoded[-1] ^ 1])
    assert caller.send("POST", WRITE_FILES.path, changed).status_code == 400
    assert temporary_files() == before


def test_discarded_file_is_deleted_and_never_completed(caller):
    writer, before = Writer(caller), temporary_files()
    writer.send(0, 1)
    caller.post("files/discard", list(writer.files.values()))
    eventually(lambda: temporary_files() == before)
    assert not writer.send(2)["holding"]
    assert not blobs.is_on_disk(writer.name)


def test_only_temporary_files_can_be_discarded(caller):
    assert caller.post("files/discard", [["", "../index"]]).status_code == 400


def test_full_disk_takes_no_file_and_says_so(caller, fill_disk):
    fill_disk()
    assert Writer(caller).send(0) == {"files": {}, "full_disks": 1, "holding": 0}


def installed_body():
    body = blobs.stage([os.urandom(50_000)])
    body.install()
    return body.sha256_hex


def test_write_counts_on_no_copy_that_is_marked_or_only_in_the_table(caller):
    kept, marked, gone = names = [installed_body() for _ in range(3)]
    DropMark.objects.create(sha256=marked, marked_at=clock.utcnow())
    blobs.file_path(gone).unlink()
    assert caller.post("files/keep", names).json().keys() == {kept}


@pytest.mark.parametrize(("down_for_seconds", "stays"), [(0, True), (3600, False)])
def test_unused_file_waits_for_a_node_that_failed_as_it_arrived(
    db, monkeypatch, down_for_seconds, stays
):
    name, seen_at = installed_body(), clock.utcnow() - timedelta(seconds=down_for_seconds)
    writer = SimpleNamespace(is_routable=False, last_seen=seen_at)
    monkeypatch.setattr(cluster_selectors, "registered_peers", lambda: [writer])
    collect(now=clock.now() + 86_400, grace_seconds=60)
    assert blobs.file_path(name).exists() == stays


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
