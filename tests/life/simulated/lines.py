"""Sockets and pipes that wait in simulated time.

TCP has timers in real time, so a Unix socket with the name `host:port` takes its place.
"""

import errno
import math
import os
import select
import selectors
import socket
import struct
from select import POLLIN, POLLOUT

from tests.life.simulated.timeline import timeline
from tests.life.simulated.turns import turns
from tests.life.world.hardware import own_host

_Socket, _poll, _read, _sendfile = socket.socket, select.poll, os.read, os.sendfile
_KERNEL_TIMEOUTS = {socket.SO_RCVTIMEO: POLLIN, socket.SO_SNDTIMEO: POLLOUT}
_DONT_WAIT = int(socket.MSG_DONTWAIT)


class Socket(_Socket):
    _seconds, _peer, _address = None, ("127.0.0.1", 1), ("127.0.0.1", 1)

    def __init__(self, family=-1, type=-1, proto=-1, fileno=None):
        super().__init__(socket.AF_UNIX, type, 0, fileno)
        super().setblocking(False)
        self._kernel_seconds = {}

    def settimeout(self, seconds):
        self._seconds = seconds

    def gettimeout(self):
        return self._seconds

    def setblocking(self, is_blocking):
        self._seconds = None if is_blocking else 0

    def setsockopt(self, level, option, value):
        if level == socket.SOL_SOCKET and option in _KERNEL_TIMEOUTS:
            seconds, micros = struct.unpack("@ll", value)
            self._kernel_seconds[_KERNEL_TIMEOUTS[option]] = seconds + micros / 1e6 or math.inf

    def bind(self, address):
        if isinstance(address, tuple):
            host = address[0] if own_host() == "127.0.0.1" else own_host()
            self._address = host, address[1] or 10_000 + os.getpid()
            address = "\0{}:{}".format(*self._address)
        super().bind(address)

    def connect(self, address):
        if isinstance(address, tuple):
            host = own_host() if address[0] == "127.0.0.1" else address[0]
            self._peer, address = address, f"\0{host}:{address[1]}"
            self._require_line()
        super().connect(address)

    def _require_line(self):
        if not timeline.hardware.reaches(self._peer[0]):
            raise OSError(errno.EHOSTUNREACH, os.strerror(errno.EHOSTUNREACH))

    def getsockname(self):
        return self._address

    def getpeername(self):
        return self._peer

    def accept(self):
        return Socket(fileno=self._when_ready(POLLIN, 0, self._accept)[0]), self._peer

    def recv(self, size, flags=0):
        return self._when_ready(POLLIN, flags, super().recv, size, flags)

    def recv_into(self, buffer, size=0, flags=0):
        return self._when_ready(POLLIN, flags, super().recv_into, buffer, size, flags)

    def send(self, data, flags=0):
        return self._when_ready(POLLOUT, flags, super().send, data)

    def sendall(self, data, flags=0):
        rest = memoryview(data)
        while rest:
            rest = rest[self.send(rest, flags) :]

    def close(self):
        turns.close_file(self.fileno())
        super().close()

    def _when_ready(self, event, flags, call, *arguments):
        seconds = self._seconds
        if seconds is None:
            seconds = self._kernel_seconds.get(event, math.inf)
        deadline = timeline.now + (0 if flags & _DONT_WAIT else seconds)
        while True:
            self._require_line()
            try:
                return call(*arguments)
            except BlockingIOError:
                if timeline.now >= deadline:
                    if self._seconds and not flags & _DONT_WAIT:
                        raise TimeoutError("timed out") from None
                    raise
            turns.wait_for_files({self.fileno(): event}, deadline - timeline.now)


class Poll:
    def __init__(self):
        self._real, self._events = _poll(), {}

    def register(self, file, events):
        self._real.register(file, events)
        self._events[file if isinstance(file, int) else file.fileno()] = events

    def unregister(self, file):
        self._real.unregister(file)
        del self._events[file]

    def poll(self, milliseconds=None):
        deadline = math.inf if milliseconds is None else timeline.now + milliseconds / 1000
        while not (ready := self._real.poll(0)) and timeline.now < deadline:
            turns.wait_for_files(dict(self._events), deadline - timeline.now)
        return ready


class Selector(selectors.PollSelector):
    _selector_cls = Poll


def _wait_for(file, event):
    poller = Poll()
    poller.register(file, event)
    poller.poll()


def read(file, size):
    _wait_for(file, POLLIN)
    return _read(file, size)


def sendfile(target, *source):
    _wait_for(target, POLLOUT)
    return _sendfile(target, *source)


def install():
    socket.socket, select.poll, selectors.DefaultSelector = Socket, Poll, Selector
    os.set_blocking = lambda *_: None
    os.read, os.sendfile = read, sendfile
    os.eventfd_read = lambda file: int.from_bytes(read(file, 8), "little")
