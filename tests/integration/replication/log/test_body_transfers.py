"""Bodies share requests or are split among them, and an interrupted transfer resumes."""

import contextlib
import hashlib
import os

import pytest
from django.test import Client

from cluster.request_signing import UNSIGNED_BODY
from cluster.transport import PeerRefused, PeerResponse, PeerUnreachable
from replication.regions.connections import region_writes
from rs3gw.bodies import body_reads
from rs3gw.bodies.core.body_spans import Span, format_spans, parse_spans
from rs3gw.bodies.core.transfer_window import REQUEST_BYTES_MAX, TransferWindow
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.bodies.transfers import body_offers, span_streams, transfer_runs
from rs3gw.bodies.transfers.body_offers import send_bodies
from rs3gw.bodies.transfers.body_transfers import CarriedBatch, Pull
from rs3gw.bodies.transfers.stream_encoding import StreamEncoding
from rs3gw.bodies.transfers.transfer_runs import Pacing
from rs3gw.storage.disks import blobs, body_locations
from rs3gw.storage.errors import BodyMissing
from tests.integration.cluster.peer_caller import PeerCaller

MIB = 2**20
SECRET, SCOPE = "p" * 43, "pair:eu-west-1"


class Stream:
    """What a server reads of a request; the line is cut when its bytes are used up."""

    def __init__(self, line, chunks):
        self.line, self.chunks = line, iter(chunks)

    def read(self, size=-1):
        if self.line.sent_bytes >= self.line.cut_at_bytes:
            raise ConnectionResetError
        chunk = next(self.chunks, b"")
        self.line.sent_bytes += len(chunk)
        return chunk

    readline = read


class Line:
    """Brings the requests of another region to this node; `held` has that region's bodies."""

    name = address = "there:1"

    def __init__(self):
        self.caller = PeerCaller("far-1", SECRET)
        self.held, self.paths = {}, []
        self.sent_bytes, self.cut_at_bytes = 0, float("inf")

    def add(self, size_bytes):
        data = os.urandom(size_bytes)
        self.held[name := hashlib.sha256(data).hexdigest()] = data
        return name, size_bytes

    def read(self, sha256, size_bytes, start, length, **_):
        if sha256 not in self.held:
            raise BodyMissing
        for first in range(start, start + length, 65_536):
            yield self.held[sha256][first : min(first + 65_536, start + length)]

    def request(self, method, path, *, body=b"", **_):
        headers = self.caller.headers(method, path, body, scope=SCOPE)
        return self._answer(self.caller.send(method, path, body, headers))

    def send_stream(self, method, path, chunks, size_bytes, *, content_type="", **_):
        self.paths.append(path)
        headers = self.caller.headers(method, path, scope=SCOPE, body_sha256=UNSIGNED_BODY)
        environ = {"wsgi.input": Stream(self, chunks), "CONTENT_TYPE": content_type}
        answer = Client().generic(method, path, headers=headers, **environ)
        if self.sent_bytes >= self.cut_at_bytes:
            raise PeerUnreachable
        return self._answer(answer)

    def _answer(self, answer):
        if answer.status_code >= 400:
            raise PeerRefused(self.address, answer.status_code, answer.content)
        return PeerResponse(answer.status_code, answer.headers, answer.content)

    def has_arrived(self, body):
        name = body[0]
        return (
            body_locations.confirm(name) and blobs.file_path(name).read_bytes() == self.held[name]
        )


@pytest.fixture
def line(region, settings, monkeypatch):
    settings.ROOT_URLCONF = "rs3gw.peer_urls"
    region_writes.save_region(name="eu-west-1", endpoints=["127.0.0.2:9"], pairing_key=SECRET)
    made = Line()
    monkeypatch.setattr(body_reads, "read_body_range", made.read)
    return made


@pytest.mark.parametrize("coding", [None, StreamEncoding(3, SECRET)])
def test_modest_bodies_share_requests_and_are_sent_once(line, coding):
    photos = [line.add(20_000) for _ in range(100)]

    for _ in range(2):
        send_bodies(line, photos + photos, Pacing(), coding)

    assert all(map(line.has_arrived, photos))
    assert len(line.paths) < 10


@pytest.mark.parametrize("cut_at_bytes", [150_000, float("inf")])
def test_each_file_that_has_arrived_has_its_row(line, cut_at_bytes):
    photos, line.cut_at_bytes = [line.add(40_000) for _ in range(10)], cut_at_bytes

    with contextlib.suppress(PeerUnreachable):
        send_bodies(line, photos, Pacing())

    arrived = [body for body in photos if blobs.file_path(body[0]).exists()]
    assert arrived and body_locations.bodies_on("data") == sorted(arrived)


def test_file_that_a_crash_left_without_a_row_gets_it_at_the_next_offer(line):
    name, size_bytes = photo = line.add(40_000)
    blobs.stage([line.held[name]]).install(records_later=True)

    answer = body_offers.offer(line, [photo])

    assert (answer["provable"], body_locations.row_of(name)) == ([name], ("data", size_bytes))


@pytest.mark.parametrize("size_bytes", [7 * MIB + 1, 65 * MIB])
def test_large_body_is_split_among_requests(line, size_bytes):
    film = line.add(size_bytes)

    sent = send_bodies(line, [film], Pacing())

    assert line.has_arrived(film) and len(line.paths) > 2
    assert (sent.plain_bytes, sent.wire_bytes) == (size_bytes, line.sent_bytes)


def test_lone_body_with_its_batch_is_spread_over_connections(line, monkeypatch):
    """One connection carries 3 MiB in a round trip, so a request of that size would need two."""
    monkeypatch.setattr(TransferWindow, "next_request_bytes", lambda *_: REQUEST_BYTES_MAX)
    send = line.send_stream
    line.send_stream = lambda method, path, *more, **_: send(method, path.split("&")[0], *more)
    photo = line.add(3 * MIB)

    send_bodies(line, [photo], Pacing(), are_new=True, carried=CarriedBatch("batch"))

    lengths = [span.length for path in line.paths for span in parse_spans(path.split("=")[1])]
    assert lengths == [MIB] * 3 and line.has_arrived(photo)


@pytest.mark.parametrize("text", ["x", "AAAA", "%C3%A4"])
def test_unreadable_carried_batch_is_refused(line, text):
    with pytest.raises(PeerRefused) as refusal:
        send_bodies(line, [line.add(40_000)], Pacing(), carried=CarriedBatch(text))

    assert refusal.value.status == 400


def test_first_parts_stay_young_while_the_last_are_sent(line, monkeypatch):
    monkeypatch.setattr(body_offers, "RENEW_SECONDS", 0.0)
    first, last = line.add(40_000), line.add(40_000)
    send_bodies(line, [first], Pacing())

    def for_long(chunks, _):
        os.utime(blobs.file_path(first[0]), (1, 1))
        return chunks

    send_bodies(line, [first, last], Pacing(paced=for_long))

    assert blobs.file_path(first[0]).stat().st_mtime > 1


def test_transfer_resumes_after_the_line_was_cut(line):
    film = line.add(8 * MIB)
    for line.cut_at_bytes in (MIB, 5 * MIB):
        with pytest.raises(PeerUnreachable):
            send_bodies(line, [film], Pacing())
        assert not line.has_arrived(film)

    line.cut_at_bytes = float("inf")
    send_bodies(line, [film], Pacing())

    assert line.has_arrived(film) and line.sent_bytes < 8.01 * MIB


def test_transfer_resumes_in_the_next_turn(line):
    film = line.add(8 * MIB)
    with pytest.raises(TransferInterrupted):
        send_bodies(line, [film], Pacing(must_end=lambda: line.sent_bytes > 0))

    send_bodies(line, [film], Pacing())

    assert line.has_arrived(film) and line.sent_bytes < 8.01 * MIB


@pytest.mark.parametrize("size_bytes", [50_000, 5 * MIB])
def test_lost_and_damaged_bodies_do_not_hold_up_others(line, size_bytes):
    lost, damaged, good = offered = [line.add(size_bytes) for _ in range(3)]
    del line.held[lost[0]]
    line.held[damaged[0]] = bytes(size_bytes)

    send_bodies(line, offered, Pacing())

    assert line.has_arrived(good)
    assert not body_locations.confirm(lost[0]) and not body_locations.confirm(damaged[0])


def test_body_that_is_under_way_is_not_sent_by_a_second_sender(line):
    shared, other = line.add(50_000), line.add(50_000)

    def meanwhile(chunks, _):
        with pytest.raises(TransferInterrupted):
            send_bodies(line, [shared, other], Pacing(must_end=lambda: line.has_arrived(other)))
        return chunks

    send_bodies(line, [shared], Pacing(paced=meanwhile))

    assert line.has_arrived(shared) and line.has_arrived(other) and line.sent_bytes < 101_000


def test_piece_cannot_change_a_body_that_is_stored(line):
    photo = line.add(50_000)
    send_bodies(line, [photo], Pacing())
    spans = [Span(*photo, 10, 4)]

    stream = span_streams.encode(spans, lambda _: [b"oops"], None)
    line.send_stream("PUT", f"/_cluster/bodies?spans={format_spans(spans)}", stream, None)

    assert line.has_arrived(photo)


@pytest.mark.parametrize(
    ("method", "spans", "status"),
    [
        ("PUT", "", 400),
        ("PUT", "../x.9.0.9", 400),
        ("PUT", "a" * 64 + ".9.5.5", 400),
        ("PUT", "-".join(["a" * 64 + ".9.0.9"] * 65), 400),
        ("PUT", "a" * 64 + ".9.0.3", 400),
        ("PUT", "a" * 64 + f".{10**14}.0.4", 503),
        ("GET", "a" * 64 + ".9.0.9", 403),
    ],
    ids=["none", "no hash", "past the end", "too many", "too long", "no room", "a region reads"],
)
def test_wrong_request_is_refused(line, method, spans, status):
    stream = StreamEncoding().encode([b"four"], "")
    with pytest.raises(PeerRefused) as refusal:
        line.send_stream(method, f"/_cluster/bodies?spans={spans}", stream, None)
    assert refusal.value.status == status


def test_member_fetches_bodies_of_all_sizes(line, settings, tmp_path):
    here, there = settings.RS3GW_DATA_DIR, tmp_path / "member"
    there.mkdir()
    *held, lost = wanted = [line.add(size) for size in (20_000, 30_000, 7 * MIB, 40_000)]
    member = PeerCaller("node-2", settings.RS3GW_CLUSTER_SECRET)

    @contextlib.contextmanager
    def open_stream(path, **_):
        settings.RS3GW_DATA_DIR = there
        for name, _ in held:
            blobs.stage_raw([line.held[name]]).install()
        chunks = list(member.send("GET", path).streaming_content)
        settings.RS3GW_DATA_DIR = here
        yield chunks

    line.open_stream = open_stream
    pull = Pull(line, wanted)
    transfer_runs.run([pull], Pacing())

    assert pull.take_stored() == held and all(map(line.has_arrived, held))
    assert list(pull.failed) == [lost[0]] and pull.error is None
