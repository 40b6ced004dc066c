"""Two kinds of line between the sides `NEAR` and `FAR`. Clients reach both sides without delay."""

import json
import os
import subprocess
import sys
from contextlib import ExitStack
from dataclasses import astuple, dataclass

from tests.faults.chaos.lab.network import Network, enter
from tests.helpers.line import relay

NEAR, FAR = 0, 1
# About what Linux lets a connection have in flight by default.
WINDOW_BYTES = 3 * 2**20


@dataclass(frozen=True, slots=True)
class Counts:
    """What has crossed a line in both directions. A round trip is an answer on any connection."""

    size_bytes: int = 0
    connections: int = 0
    round_trips: int = 0

    def __sub__(self, earlier):
        return Counts(*(a - b for a, b in zip(astuple(self), astuple(earlier), strict=True)))


class Line:
    """A relay on loopback; a context manager.

    A new connection costs a round trip. Nothing is lost, and there is no slow start.
    """

    def __init__(self, round_trip_ms=0, *, mbit=0, window_bytes=WINDOW_BYTES):
        self._process = subprocess.Popen(
            [sys.executable, relay.__file__, str(window_bytes)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        self.shape(round_trip_ms, mbit=mbit)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._process.kill()
        self._process.communicate()

    def host(self, side):
        """Return the address that servers at a side listen on."""
        return relay.HOST

    def command_prefix(self, side):
        """Return the words that run a program at a side."""
        return []

    def forward(self, side, port):
        """Return the `host:port` at which the other side reaches a port of this one."""
        return f"{relay.HOST}:{self._ask('forward', side, port)}"

    def shape(self, round_trip_ms, *, mbit=0):
        """Set the round trip, and the Mbit/s of each direction; 0 is no limit."""
        self._ask("shape", round_trip_ms, mbit)

    def cut(self):
        """End all connections, lose what is on its way, and close new ones until `mend`."""
        self._ask("cut")

    def mend(self):
        self._ask("mend")

    def counts(self):
        return Counts(**self._ask("count"))

    def _ask(self, *command):
        self._process.stdin.write(json.dumps(command) + "\n")
        self._process.stdin.flush()
        return json.loads(self._process.stdout.readline())


class PacketLine:
    """Two network namespaces, between which packets are delayed and lost; needs root and TUN.

    The thread that enters the context moves into the clients' namespace for good.
    """

    def __enter__(self):
        self._network = Network(2, f"line{os.getpid()}")
        with ExitStack() as on_failure:
            on_failure.push(self)
            self._network.up()
            enter(self._network.client)
            on_failure.pop_all()
        return self

    def __exit__(self, *_):
        self._network.down()

    def host(self, side):
        return self._network.address(side)

    def command_prefix(self, side):
        return ["nsenter", f"--net=/run/netns/{self._network.namespaces[side]}"]

    def forward(self, side, port):
        return f"{self.host(side)}:{port}"

    def shape(self, round_trip_ms, *, mbit=0, loss=0):
        """As `Line.shape`; `loss` is the share of the packets that are lost."""
        delay_ms = round_trip_ms / 2
        self._network.between([NEAR], [FAR], delay_ms=delay_ms, kbit=mbit * 1000, loss=loss)

    def cut(self):
        """Drop all packets until `mend`; no side is told."""
        self._network.between([NEAR], [FAR], is_cut=True)

    def mend(self):
        self._network.between([NEAR], [FAR], is_cut=False)
