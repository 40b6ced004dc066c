"""A load generator that costs little: prepared requests over raw sockets, in processes apart.

Every request is made and signed before the clock runs; while it runs, a process only sends bytes
and finds the end of each answer.
"""

import multiprocessing
import selectors
import socket
import time
from dataclasses import dataclass, replace

PROCESSES = 2
READ_BYTES = 1 << 20
SILENCE_SECONDS_MAX = 30
# Only pages of XML come in chunks, and nothing in them looks like this.
LAST_CHUNK = b"\r\n0\r\n\r\n"
_context = multiprocessing.get_context("fork")


@dataclass(frozen=True, slots=True)
class Load:
    """What the connections send.

    Attributes:
        requests: For each connection, its requests in order, each whole or as a list of pieces.
        seconds: How long they repeat; None to send each once.
        repeats: Whether a connection that has time left starts its requests again.
    """

    requests: list[list[bytes | list[bytes]]]
    seconds: float | None = None
    repeats: bool = True


@dataclass(frozen=True, slots=True)
class Result:
    """What came of a load.

    Attributes:
        answers: Complete answers on each connection.
        failures: Those of them whose status was not 2xx.
        seconds: From the first request to the last answer.
    """

    answers: list[int]
    failures: int
    seconds: float

    @property
    def per_second(self):
        """Answers a second."""
        return sum(self.answers) / self.seconds


class _Connection:
    """One keep-alive connection; it is opened again when the server closes it."""

    def __init__(self, port, requests, *, repeats):
        self._port, self._requests = port, requests
        self._repeats = repeats
        self._next = 0
        self.answers = self.failures = 0
        self.sock = None
        self._buffer = bytearray()
        self._left = self._unsent = None
        self._is_chunked = False

    def begin(self):
        """Send the next request; return False when there is none."""
        if self._next >= len(self._requests):
            if not self._repeats:
                return False
            self._next = 0
        if self.sock is None:
            self.sock = socket.create_connection(("127.0.0.1", self._port))
            self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.sock.setblocking(False)
        request = self._requests[self._next]
        self._pieces = map(memoryview, request if isinstance(request, list) else [request])
        self._unsent = next(self._pieces)
        self._is_head = self._unsent[:5] == b"HEAD "
        self._next += 1
        self._buffer.clear()
        self._left = None
        self.write()
        return True

    def write(self):
        """Send what the kernel takes; return whether all is sent."""
        try:
            while self._unsent:
                sent = self.sock.send(self._unsent)
                self._unsent = self._unsent[sent:] or next(self._pieces, None)
        except BlockingIOError:
            return False
        # Otherwise a server that sends head and body apart waits 40 ms for a delayed ACK. The
        # kernel clears the option whenever data is sent.
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)
        return True

    def read(self, scratch):
        """Take what arrived; return whether the answer is complete."""
        try:
            size = self.sock.recv_into(scratch)
        except BlockingIOError:
            return False
        if size == 0:
            return self._ended()
        if self._left is not None and not self._is_chunked:
            self._left -= size
            return self._left <= 0 and self._finish()
        self._buffer += scratch[:size]
        if self._left is None:
            end = self._buffer.find(b"\r\n\r\n")
            if end < 0:
                return False
            self._left = self._length(bytes(self._buffer[:end]).lower())
            self._left -= len(self._buffer) - end - 4
        if self._is_chunked:
            return self._buffer.endswith(LAST_CHUNK) and self._finish()
        return self._left <= 0 and self._finish()

    def _length(self, head):
        status = head[9:12]
        self._is_good = status[:1] == b"2"
        self._closes = head.startswith(b"http/1.0") or b"\r\nconnection: close" in head
        has_body = not self._is_head and status not in (b"204", b"304")
        self._is_chunked = has_body and b"\r\ntransfer-encoding: chunked" in head
        if not has_body or self._is_chunked:
            return 0
        marker = head.find(b"\r\ncontent-length:")
        assert marker >= 0, f"an answer without a length: {head!r}"
        return int(head[marker + 17 :].split(b"\r\n", 1)[0])

    def _finish(self):
        self.answers += 1
        self.failures += not self._is_good
        return True

    def _ended(self):
        raise AssertionError(f"closed in the middle of an answer: {bytes(self._buffer[:200])!r}")

    def close_if_asked(self, selector):
        """Close the connection when the answer said so; the next request opens another."""
        if self._closes:
            selector.unregister(self.sock)
            self.sock.close()
            self.sock = None


class LoadError(Exception):
    """The server did not answer as one does."""


def _drive(ports, load, start, results):
    try:
        results.put(_answers(ports, load, start))
    except (AssertionError, OSError) as error:
        results.put(LoadError(str(error)))


def _answers(ports, load, start):
    repeats = load.repeats and load.seconds is not None
    connections = [
        _Connection(port, requests, repeats=repeats)
        for port, requests in zip(ports, load.requests, strict=True)
    ]
    scratch = memoryview(bytearray(READ_BYTES))
    start.wait()
    began = time.monotonic()
    deadline = began + (load.seconds or 600)
    selector = selectors.EpollSelector()
    both = selectors.EVENT_READ | selectors.EVENT_WRITE
    for connection in connections:
        connection.begin()
        selector.register(connection.sock, both if connection._unsent else 1, connection)
    open_count = len(connections)
    while open_count:
        ready = selector.select(SILENCE_SECONDS_MAX)
        assert ready, f"no answer for {SILENCE_SECONDS_MAX} s"
        for key, events in ready:
            connection = key.data
            if events & selectors.EVENT_WRITE and connection.write():
                selector.modify(connection.sock, selectors.EVENT_READ, connection)
            if not events & selectors.EVENT_READ or not connection.read(scratch):
                continue
            connection.close_if_asked(selector)
            was_open = connection.sock is not None
            if time.monotonic() >= deadline or not connection.begin():
                open_count -= 1
                if was_open:
                    selector.unregister(connection.sock)
            elif not was_open:
                selector.register(connection.sock, both if connection._unsent else 1, connection)
            elif connection._unsent:
                selector.modify(connection.sock, both, connection)
    return (
        [connection.answers for connection in connections],
        sum(connection.failures for connection in connections),
        began,
        time.monotonic(),
    )


def run_on(ports, load):
    """Send a load from `PROCESSES` processes, each connection to its port; return the result.

    Raises:
        LoadError: The server hung up or fell silent.
    """
    start = _context.Event()
    count = min(PROCESSES, len(load.requests))
    running = []
    for index in range(count):
        part = replace(load, requests=load.requests[index::count])
        results = _context.SimpleQueue()
        arguments = (ports[index::count], part, start, results)
        process = _context.Process(target=_drive, args=arguments, daemon=True)
        process.start()
        running.append((process, results))
    start.set()
    found = [results.get() for _, results in running]
    for process, _ in running:
        process.join()
    for one in found:
        if isinstance(one, LoadError):
            raise one
    answers = [0] * len(load.requests)
    for index, (counts, *_) in enumerate(found):
        answers[index::count] = counts
    _, failures, began, ended = zip(*found, strict=True)
    return Result(answers, sum(failures), max(ended) - min(began))
