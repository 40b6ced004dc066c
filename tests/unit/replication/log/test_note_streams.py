"""Notes travel over a connection that the HTTP server has handed over."""

import socket
import struct
from types import SimpleNamespace

import pytest

from replication.log.visibility import note_streams
from rs3gw.common.web.taken_connections import TAKE_CONNECTION
from rs3gw.server.http import HttpServer, ListenerConfig


@pytest.fixture
def stream():
    """An open stream, and the notes that its receiver has recorded."""
    notes = []
    member = SimpleNamespace(node=SimpleNamespace(node_id="other"), record_notes=notes.extend)

    def app(environ, start_response):
        environ[TAKE_CONNECTION](lambda taken: note_streams.start_receiving(member, taken))
        start_response("200 OK", [])
        return []

    server = HttpServer([ListenerConfig(host="127.0.0.1", port=0, app=app, threads=1, name="test")])
    server.start()
    with socket.create_connection(("127.0.0.1", server.listeners[0].port), timeout=60) as sock:
        sock.sendall(b"POST / HTTP/1.1\r\nHost: node\r\nContent-Length: 0\r\n\r\n")
        assert sock.recv(1000).startswith(b"HTTP/1.1 200")
        yield sock, notes
    server.stop(5)


@pytest.mark.parametrize("count", [0, 1, 8000])
def test_each_message_is_recorded_before_it_is_confirmed(stream, count):
    sock, recorded = stream
    notes = [(2**62, slot, slot + 1) for slot in range(count)]
    for turn in (1, 2):
        sock.sendall(count.to_bytes(2) + b"".join(struct.pack("!qHq", *note) for note in notes))

        assert (sock.recv(10), recorded) == (b"+", notes * turn)


def test_message_that_is_too_long_ends_the_stream(stream):
    sock, recorded = stream
    sock.sendall(b"\0\0more")

    assert (sock.recv(10), recorded) == (b"", [])
