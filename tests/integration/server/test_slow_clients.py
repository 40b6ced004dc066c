"""Requests that wait for their clients leave slots and threads to others, and clients share."""

import contextlib
import os
import ssl
import threading

import pytest

from rs3gw.common import crowd
from rs3gw.server import transfers
from rs3gw.server.app import cluster_admission
from rs3gw.server.devcluster import dev_authority
from rs3gw.server.file_slice import FileSlice
from rs3gw.server.request_admission import Admission, AdmissionConfig
from rs3gw.server.tls import Certificate
from tests.integration.server.blocking_app import shed_response
from tests.integration.server.raw import PATIENCE_SECONDS, Client, Recorder, wait_until

COUNT = crowd.FEW + 4
PIECE = os.urandom(2**16 + 1)
PIECES = 128


def get(path, client="a"):
    return f"GET {path} HTTP/1.1\r\nHost: {client}\r\n\r\n".encode()


def put(length, client="a"):
    return f"PUT /echo HTTP/1.1\r\nHost: {client}\r\nContent-Length: {length}\r\n\r\n".encode()


@pytest.fixture
def admission():
    """One slot; the Host header names the client."""
    return Admission(
        AdmissionConfig(
            running_max=1,
            waiting_max=COUNT,
            wait_seconds=PATIENCE_SECONDS,
            is_limited=lambda _: True,
            shed_app=shed_response,
            on_shed=lambda _: None,
            client_of=lambda request: request.headers["host"],
        )
    )


@pytest.fixture
def app(tmp_path):
    path = tmp_path / "file"
    path.write_bytes(PIECE * PIECES)

    def answer(environ, start_response):
        body = environ["wsgi.input"].read()
        if environ["PATH_INFO"] == "/echo":
            start_response("200 OK", [])
            return [body]
        start_response("200 OK", [("Content-Length", str(len(PIECE) * PIECES))])
        if environ["PATH_INFO"] == "/file":
            return FileSlice(path.open("rb"), 0, len(PIECE) * PIECES)
        return iter([PIECE] * PIECES)

    return answer


@pytest.fixture
def start(servers, tmp_path):
    """A function that starts a server, and returns a function that connects and sends to it."""

    def start_server(app, *, has_tls=False, **options):
        trust = None
        if has_tls:
            files = dev_authority.make(tmp_path / "tls")
            options["certificate"] = Certificate(str(files.cert), str(files.key))
            trust = ssl.create_default_context(cafile=files.ca)
        port = servers.start(app, **{"threads": 1, "progress_timeout_seconds": 600, **options}).port

        def connect(*pieces):
            client = stack.enter_context(Client(port, tls=trust))
            client.send(*pieces)
            return client

        return connect

    with contextlib.ExitStack() as stack:
        yield start_server


@pytest.mark.parametrize("has_tls", [False, True])
@pytest.mark.parametrize("path", ["/file", "/stream"])
def test_waiting_downloads_hold_no_slot_or_thread(start, app, admission, path, has_tls):
    connect = start(app, admission=admission, has_tls=has_tls)
    slow = [connect(get(path)) for _ in range(COUNT)]
    assert connect(get("/echo")).answer().status == 200
    for client in (slow[0], slow[-1]):
        assert client.answer().body == PIECE * PIECES
        assert client.ask(get("/echo")).status == 200
    for client in slow:
        client.socket.close()
    wait_until(lambda: admission.aside_count == admission.running_count == 0, "all have ended")


def test_small_request_passes_uploads_that_wait_to_begin(start, app, admission, monkeypatch):
    may_begin, body = threading.Event(), PIECE * 5
    monkeypatch.setattr(transfers.Turns, "are_wanted", True)

    def slow_to_begin(environ, start_response):
        assert environ["REQUEST_METHOD"] == "GET" or may_begin.wait(PATIENCE_SECONDS)
        return app(environ, start_response)

    connect = start(slow_to_begin, admission=admission)
    uploads = [connect(put(len(body))) for _ in range(3)]
    wait_until(lambda: admission.aside_count == len(uploads), "all have stepped aside")
    assert connect(get("/echo")).answer().status == 200
    may_begin.set()
    for client in uploads:
        client.send(body)
        assert client.answer().body == body
    wait_until(lambda: admission.aside_count == admission.running_count == 0, "all have ended")


@pytest.mark.parametrize("has_tls", [False, True])
@pytest.mark.parametrize("is_limited", [False, True])
def test_waiting_uploads_hold_no_slot_or_thread(start, app, admission, is_limited, has_tls):
    connect = start(app, admission=admission if is_limited else None, has_tls=has_tls)
    slow = [connect(put(len(PIECE) + 2), b"%02d" % number) for number in range(COUNT)]
    assert connect(get("/echo")).answer().status == 200
    for number, client in enumerate(slow):
        assert client.ask(PIECE + get("/echo")).body == b"%02d" % number + PIECE
        assert client.answer().status == 200


@pytest.mark.parametrize("message", [get("/file"), get("/stream"), put(10)])
def test_stalled_transfer_is_cut_off(servers, app, admission, message):
    has_begun = threading.Event()

    def noting(*arguments):
        has_begun.set()
        return app(*arguments)

    listener = servers.start(noting, admission=admission, progress_timeout_seconds=0.1)
    with Client(listener.port) as client:
        client.send(message)
        assert has_begun.wait(PATIENCE_SECONDS)
        wait_until(lambda: listener.open_count() == 0, "the connection is closed")
    assert admission.aside_count == admission.running_count == 0


def test_one_client_cannot_take_all_connections(start, app, admission):
    connect = start(app, admission=admission, connections_max=16, first_request_seconds=600)
    for count in range(1, 13):
        connect(put(10))
        wait_until(lambda count=count: admission.aside_count == count, "the upload waits")
    connect(put(10, "b"))
    connect(put(10, "b"))
    wait_until(lambda: admission.aside_count == 14, "the other client's uploads wait")
    assert connect(get("/echo")).answer().status == 503
    assert connect(get("/echo", "b")).answer().status == 200


def test_memory_of_waiting_documents_is_limited(start, monkeypatch):
    monkeypatch.setattr(transfers, "LARGE_BYTES", 10)
    monkeypatch.setattr(transfers, "HELD_BYTES_MAX", 150)
    recorder = Recorder()
    connect = start(recorder)
    for _ in range(COUNT):
        connect(put(200) + bytes(100))
    assert isinstance(recorder.body(), ConnectionError)
    assert connect(put(200) + bytes(200)).answer().status == 200


def test_reads_of_bodies_leave_threads_for_other_peer_requests(start):
    may_end = threading.Event()

    def slow_disk(environ, start_response):
        assert "/blob/" not in environ["PATH_INFO"] or may_end.wait(2 * PATIENCE_SECONDS)
        start_response("200 OK", [])
        return [b""]

    admission = cluster_admission(threads=2, waiting_max=0)
    connect = start(slow_disk, threads=2, admission=admission)
    first = connect(get("/_cluster/blob/a"))
    wait_until(lambda: admission.running_count == 1, "a body is read")
    assert connect(get("/_cluster/blob/b")).answer().status == 429
    assert connect(get("/_cluster/ping")).answer().status == 200
    may_end.set()
    assert first.answer().status == 200
