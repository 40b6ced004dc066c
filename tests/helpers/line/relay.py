"""The process behind `Line`: forwards TCP connections on loopback, late and at a limited rate.

It reads one JSON command a line from its standard input, and answers each with one line.
"""

import asyncio
import json
import sys
from collections import Counter, deque

HOST = "127.0.0.1"
READ_BYTES = 256 * 1024
# A connection stops reading when the line is booked this far ahead, so connections take turns.
QUEUE_SECONDS = 0.04


class End(asyncio.Protocol):
    """One of the two sockets of a connection. What it reads is written to `other` later."""

    def __init__(self, relay, side, *, other=None, target_port=0):
        self._relay, self._side, self._target_port = relay, side, target_port
        self._loop = asyncio.get_running_loop()
        self.other = other
        self.transport = None
        self.awaits_answer = False
        self.has_ended = False
        self._travelling = deque()
        self._unacknowledged_bytes = 0
        self._obstacles = set()

    def connection_made(self, transport):
        self.transport = transport
        self._relay.ends.add(self)
        if self._relay.is_cut:
            transport.abort()
        elif self.other is None:
            self._relay.counts["connections"] += 1
            self.block("handshake", is_blocked=True)
            self._connecting = self._loop.create_task(self._connect())

    async def _connect(self):
        await asyncio.sleep(2 * self._relay.delay_seconds)
        far = End(self._relay, 1 - self._side, other=self)
        try:
            await self._loop.create_connection(lambda: far, HOST, self._target_port)
        except OSError:
            self.transport.abort()
            return
        self.other = far
        if self.transport.is_closing():
            far.transport.abort()
        self.block("handshake", is_blocked=False)

    def block(self, obstacle, *, is_blocked):
        """Stop reading while there is any obstacle."""
        (self._obstacles.add if is_blocked else self._obstacles.discard)(obstacle)
        if self._obstacles:
            self.transport.pause_reading()
            return
        room_bytes = self._relay.window_bytes - self._unacknowledged_bytes
        turn_bytes = int(self._relay.bytes_per_second * QUEUE_SECONDS / 8) or READ_BYTES
        self.transport.max_size = min(READ_BYTES, room_bytes, turn_bytes)
        self.transport.resume_reading()

    def pause_writing(self):
        self.other.block("receiver", is_blocked=True)

    def resume_writing(self):
        self.other.block("receiver", is_blocked=False)

    def data_received(self, data):
        if self._target_port:
            self.awaits_answer = True
        elif self.other.awaits_answer:
            self.other.awaits_answer = False
            self._relay.counts["round_trips"] += 1
        now = self._loop.time()
        sent_at = self._relay.book(self._side, len(data), now)
        if sent_at - now > QUEUE_SECONDS:
            self.block("rate", is_blocked=True)
            self._loop.call_at(
                sent_at - QUEUE_SECONDS, lambda: self.block("rate", is_blocked=False)
            )
        self._add_unacknowledged(len(data))
        self._travel(sent_at, lambda: self._deliver(data))

    def eof_received(self):
        self.block("end", is_blocked=True)
        self._travel(self._loop.time(), self._deliver_end)
        return True

    def connection_lost(self, exc):
        self._relay.ends.discard(self)
        if self.other is not None:
            self._travel(self._loop.time(), self.other.transport.close)

    def _add_unacknowledged(self, size_bytes):
        self._unacknowledged_bytes += size_bytes
        self.block("window", is_blocked=self._unacknowledged_bytes >= self._relay.window_bytes)

    def _travel(self, sent_at, arrive):
        self._travelling.append((sent_at + self._relay.delay_seconds, arrive))
        if len(self._travelling) == 1:
            self._arrive_due()

    def _arrive_due(self):
        while self._travelling and self._travelling[0][0] <= self._loop.time():
            _, arrive = self._travelling.popleft()
            if not self.other.transport.is_closing():
                arrive()
        if self._travelling:
            self._loop.call_at(self._travelling[0][0], self._arrive_due)

    def _deliver(self, data):
        self._relay.counts["size_bytes"] += len(data)
        self.other.transport.write(data)
        self._loop.call_later(self._relay.delay_seconds, self._add_unacknowledged, -len(data))

    def _deliver_end(self):
        self.has_ended = True
        if self.other.has_ended:
            self.other.transport.close()
            return
        try:
            self.other.transport.write_eof()
        except OSError:
            self.other.transport.abort()


class Relay:
    """What all connections share. Its coroutines are the commands."""

    def __init__(self, window_bytes):
        self.window_bytes = window_bytes
        self.delay_seconds = 0.0
        self.bytes_per_second = 0
        self.is_cut = False
        self.counts = Counter()
        self.ends = set()
        self._free_at = [0.0, 0.0]

    def book(self, side, size_bytes, now):
        """Return when the last of these bytes has left a side."""
        if not self.bytes_per_second:
            return now
        self._free_at[side] = max(now, self._free_at[side]) + size_bytes / self.bytes_per_second
        return self._free_at[side]

    async def forward(self, side, port):
        server = await asyncio.get_running_loop().create_server(
            lambda: End(self, 1 - side, target_port=port), HOST, 0, backlog=1024
        )
        return server.sockets[0].getsockname()[1]

    async def shape(self, round_trip_ms, mbit):
        self.delay_seconds, self.bytes_per_second = round_trip_ms / 2000, mbit * 125_000

    async def cut(self):
        self.is_cut = True
        for end in list(self.ends):
            end.transport.abort()

    async def mend(self):
        self.is_cut = False

    async def count(self):
        return self.counts


async def serve(relay):
    """Carry out commands until standard input ends."""
    while line := await asyncio.to_thread(sys.stdin.readline):
        name, *arguments = json.loads(line)
        sys.stdout.write(json.dumps(await getattr(relay, name)(*arguments)) + "\n")
        sys.stdout.flush()


if __name__ == "__main__":
    asyncio.run(serve(Relay(int(sys.argv[1]))))
