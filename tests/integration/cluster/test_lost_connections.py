"""A request outlasts the loss of its connection, and a slow member keeps its connections.

Loopback loses no packets. But the kernel also gives up a connection whose receiver reads nothing,
and reports that in the same way. `tests/faults/chaos/test_end_of_a_cut.py` cuts a network.
"""

import threading
import time
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from cluster import connections, member_sockets
from cluster.errors import ConnectionLost
from cluster.rpc import Endpoint, bytes_of, call
from cluster.transport import PeerClient

LOST_AFTER_SECONDS = 1
# More than the buffers of both ends take.
BODY = bytes(48 * 2**20)
_BYTES = bytes_of("application/octet-stream")
STORE = Endpoint("POST", "/_cluster/store", request=_BYTES, answer=_BYTES, timeout_seconds=60)


class Handler(BaseHTTPRequestHandler):
    """Pauses in the first request as its server says, and answers the number of each request."""

    protocol_version = "HTTP/1.1"

    def do_POST(self):
        self.server.requests += 1
        number = self.server.requests
        if number == 1 and self.server.ended.wait(self.server.pause_before_reading_seconds):
            self.close_connection = True
            return
        self.rfile.read(int(self.headers["Content-Length"]))
        time.sleep(self.server.pause_before_answer_seconds)
        self.send_response(200)
        self.send_header("X-Rs3gw-Level", "8")
        self.send_header("Content-Length", "1")
        self.end_headers()
        self.wfile.write(b"%d" % number)

    def log_message(self, *args):
        pass


@pytest.fixture
def member(monkeypatch):
    monkeypatch.setattr(member_sockets, "LOST_AFTER_SECONDS", LOST_AFTER_SECONDS)
    monkeypatch.setattr(member_sockets, "PROBE_AFTER_SECONDS", LOST_AFTER_SECONDS)
    made = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    made.requests, made.ended, made.daemon_threads = 0, threading.Event(), True
    made.pause_before_reading_seconds = made.pause_before_answer_seconds = 0
    made.client = PeerClient(f"127.0.0.1:{made.server_port}")
    thread = threading.Thread(target=made.serve_forever, kwargs={"poll_interval": 0.01})
    thread.start()
    yield made
    made.ended.set()
    connections.pool.clear()
    made.shutdown()
    thread.join()
    made.server_close()


def test_request_is_sent_again_when_its_connection_is_lost(member):
    member.pause_before_reading_seconds = 600
    assert call(member.client, STORE, BODY) != b"1"


def test_request_that_is_not_idempotent_is_sent_once(member):
    member.pause_before_reading_seconds = 600
    with pytest.raises(ConnectionLost):
        call(member.client, replace(STORE, is_idempotent=False), BODY)
    assert member.requests == 1


def test_member_that_answers_slowly_gets_a_request_once(member):
    member.pause_before_answer_seconds = 3 * LOST_AFTER_SECONDS
    assert call(member.client, STORE, b"small") == b"1"


def test_body_that_cannot_be_repeated_outlasts_a_pause_of_its_receiver(member):
    member.pause_before_reading_seconds = 3 * LOST_AFTER_SECONDS
    assert member.client.send_stream("POST", STORE.path, [BODY], len(BODY)).body == b"1"
