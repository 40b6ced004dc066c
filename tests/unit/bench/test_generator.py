"""The load generator counts complete responses of any framing and never hangs."""

import socket
import threading

import pytest

from tests.tools.bench import generator

REQUEST = b"GET / HTTP/1.1\r\nHost: test\r\n\r\n"
PLAIN = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n"
REFUSED = b"HTTP/1.1 503 Slow Down\r\nContent-Length: 0\r\n\r\n"
CLOSING = b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"


@pytest.fixture
def serve():
    """Return a function that starts a server with one answer and returns its port."""
    listeners = []

    def start(answer):
        listener = socket.create_server(("127.0.0.1", 0))
        listeners.append(listener)
        threading.Thread(target=_accept, args=(listener, answer), daemon=True).start()
        return listener.getsockname()[1]

    yield start
    for listener in listeners:
        # Closing alone would leave the thread in `accept`.
        listener.shutdown(socket.SHUT_RDWR)
        listener.close()


def send(port, load):
    return generator.run_on([port] * len(load.requests), load)


def _accept(listener, answer):
    while True:
        try:
            connection, _ = listener.accept()
        except OSError:
            return
        threading.Thread(target=_answer, args=(connection, answer), daemon=True).start()


def _answer(connection, answer):
    with connection:
        while connection.recv(65536):
            # In two pieces, as a network may bring it.
            connection.sendall(answer[:-3])
            connection.sendall(answer[-3:])
            if answer in (CLOSING, b"HTTP"):
                return


@pytest.mark.parametrize("answer", [PLAIN, CHUNKED, CLOSING])
def test_load_generator_counts_every_response_once(serve, answer):
    result = send(serve(answer), generator.Load([[REQUEST] * 3, [REQUEST] * 2, [REQUEST]]))
    assert (result.answers, result.failures) == ([3, 2, 1], 0)


def test_error_response_counts_as_failure(serve):
    result = send(serve(REFUSED), generator.Load([[REQUEST] * 4]))
    assert (result.answers, result.failures) == ([4], 4)


def test_response_to_head_ends_without_its_body(serve):
    load = generator.Load([[REQUEST.replace(b"GET", b"HEAD")] * 2])
    assert send(serve(PLAIN.removesuffix(b"ok")), load).answers == [2]


def test_closed_connection_raises_load_error(serve):
    with pytest.raises(generator.LoadError, match="closed in the middle"):
        send(serve(b"HTTP"), generator.Load([[REQUEST]]))


def test_request_in_pieces_arrives_whole():
    pieces = [REQUEST, b"a" * 2**23, b"end"]
    with socket.create_server(("127.0.0.1", 0)) as listener:

        def answer():
            with listener.accept()[0] as connection, connection.makefile("rb") as file:
                is_whole = all(file.read(len(piece)) == piece for piece in pieces)
                connection.sendall(PLAIN if is_whole else REFUSED)

        threading.Thread(target=answer, daemon=True).start()
        result = send(listener.getsockname()[1], generator.Load([[pieces]]))
    assert (result.answers, result.failures) == ([1], 0)
