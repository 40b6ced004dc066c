"""Lets a request step aside when its body or its response takes long.

It then gives up its admission slot, and its thread leaves the listener's pool. While it waits for
its client, it holds only that thread, its files and its latest piece of the body.
"""

import math
import select
import socket
from collections.abc import Callable
from functools import partial

from rs3gw.common import clock, crowd
from rs3gw.server.http_limits import ClientGoneError
from rs3gw.server.socket_watch import SocketWatch
from rs3gw.server.transfer_turns import Ticket, Turns

# How long a request may send or receive before it steps aside.
PATIENCE_SECONDS, PATIENCE_IN_CROWD_SECONDS = 0.05, 0.002
TURN_SECONDS = 0.005
TURN_WAIT_SECONDS_MAX = 60.0
BEHIND_SECONDS = 5.0
MOVING_LIMITS = {0.02: 2, 1.0: 64}
# The first turns have a queue of their own, so a small body does not wait behind large ones.
FIRST_TURNS = 4
# Documents and listings are in memory as a whole. The large ones of a port share a limit.
LARGE_BYTES = 512 * 1024
HELD_BYTES_MAX = 256 * 2**20


def is_ready(sock: socket.socket, event: int, timeout_seconds: float) -> bool:
    """Wait for `POLLIN` or `POLLOUT`; return False after the timeout."""
    poller = select.poll()
    poller.register(sock, event)
    return bool(poller.poll(1000 * timeout_seconds))


class Transfers:
    """What the transfers of one port share.

    Attributes:
        starting: Turns to do the work that precedes a body, while others wait to move.
        moving: Turns to send or receive the next pieces, in a crowd.
        finishing: Turns to do the work that follows a complete body.
        release: Gives back what the calling thread does not need while it waits.
        held_bytes: The memory of the waiting transfers that hold much.
        finished_at: Client and time of the complete bodies that wait for a turn, the oldest first.
    """

    def __init__(self, threads: int, release: Callable[[], None]) -> None:
        self.starting = Turns({**MOVING_LIMITS, math.inf: threads})
        self.moving = Turns(MOVING_LIMITS)
        self.finishing = Turns({math.inf: threads})
        self.sockets = SocketWatch()
        self.release = release
        self.held_bytes: dict[Transfer, int] = {}
        self.finished_at: dict[Transfer, tuple[str, float]] = {}

    def make_way(self) -> None:
        """Call it while new connections pile up: any of them may have a small request."""
        self.starting.make_way()
        self.moving.make_way()

    def is_behind(self, client: str) -> bool:
        """Return whether the upload that has waited longest is this client's, and is overdue."""
        oldest = next(iter(self.finished_at.copy().values()), None)
        return (
            oldest is not None
            and oldest[0] == client
            and clock.monotonic() - oldest[1] > BEHIND_SECONDS
        )


class Transfer:
    """The waits of one request. Its methods raise `ClientGoneError` if the port is overloaded.

    Args:
        leave: Gives up the request's slot, and its thread's place in the pool.

    Attributes:
        held_bytes: How much of the body or the response is in memory.
        queued_seconds: Time spent waiting for turns, which is not the client's fault.
    """

    is_aside = False
    held_bytes = 0
    queued_seconds = 0.0
    _turns: Turns | None = None
    _turn_count = 0
    _turn_ends = 0.0
    _began_at: float | None = None

    def __init__(self, port: Transfers, client: str, leave: Callable[[], None]) -> None:
        self._port = port
        self._client = client
        self._leave = leave

    def begin_upload(self) -> None:
        """Step aside at once if transfers wait, so that no small request queues behind this one."""
        if self._port.moving.are_wanted or self._port.starting.are_wanted:
            self.pause()
            self._take(self._port.starting)
            self._begin_turn()

    def wait(
        self, sock: socket.socket, event: int, timeout_seconds: float, delay_seconds: float = 0.0
    ) -> bool:
        """Wait until the socket is ready, but at least for the delay; False after the timeout."""
        if not self.is_aside and is_ready(sock, event, min(timeout_seconds, self._patience())):
            return True
        self.pause()
        if crowd.is_present():
            ticket = self._new_ticket()
            ask = partial(self._port.moving.ask, ticket)
            if self._port.sockets.add(sock.fileno(), event, delay_seconds, ask):
                return self._wait_for_watch(sock, ticket, delay_seconds + timeout_seconds)
        if delay_seconds:
            clock.sleep(delay_seconds)
        result = is_ready(sock, event, timeout_seconds)
        self.resume()
        return result

    def let_others_go(self) -> None:
        """Call it between two pieces: a fast client never makes its transfer wait."""
        if self.is_aside:
            is_due = clock.monotonic() > self._turn_ends and self._port.moving.are_wanted
        else:
            is_due = not self._patience()
        if is_due:
            self.pause()
            self.resume()

    def pause(self) -> None:
        """Give up all that others need, until `resume`."""
        self._give_back()
        if not self.is_aside:
            self.is_aside = True
            crowd.transfers.add(self)
            self._leave()
        if self.held_bytes > LARGE_BYTES:
            held = self._port.held_bytes
            if sum(held.copy().values()) > HELD_BYTES_MAX:
                raise ClientGoneError("slow clients hold too much memory")
            held[self] = self.held_bytes

    def resume(self) -> None:
        if crowd.is_present():
            self._take(self._port.moving)
        self._begin_turn()

    def finish_body(self) -> None:
        """Call it when the request's body is complete."""
        self._began_at = None
        if self.is_aside:
            self.pause()
            self._port.finished_at[self] = self._client, clock.monotonic()
            try:
                self._take(self._port.finishing)
            finally:
                del self._port.finished_at[self]

    def end(self) -> None:
        """Call it after the response, if it has stepped aside."""
        crowd.transfers.discard(self)
        self._give_back()

    def _patience(self) -> float:
        """Return the seconds that are left until it must step aside."""
        now = clock.monotonic()
        if self._began_at is None:
            self._began_at = now
        seconds = PATIENCE_IN_CROWD_SECONDS if crowd.is_present() else PATIENCE_SECONDS
        return max(0.0, self._began_at + seconds - now)

    def _wait_for_watch(self, sock: socket.socket, ticket: Ticket, timeout_seconds: float) -> bool:
        """Sleep until the socket is ready and has its turn; return False after the timeout."""
        is_granted = ticket.wait(timeout_seconds)
        if not is_granted and self._port.sockets.cancel(sock.fileno()):
            self.resume()
            return False
        self._hold(self._port.moving, ticket, is_granted=is_granted)
        self._begin_turn()
        return True

    def _begin_turn(self) -> None:
        self._turn_count += 1
        self._turn_ends = clock.monotonic() + TURN_SECONDS

    def _new_ticket(self) -> Ticket:
        return Ticket(self, (self._client, self._turn_count < FIRST_TURNS))

    def _take(self, turns: Turns) -> None:
        turns.ask(ticket := self._new_ticket())
        self._hold(turns, ticket)

    def _hold(self, turns: Turns, ticket: Ticket, *, is_granted: bool = False) -> None:
        if not is_granted and not turns.wait(ticket, TURN_WAIT_SECONDS_MAX):
            raise ClientGoneError("the node is too busy to continue the transfer")
        self._turns = turns
        self.queued_seconds += clock.monotonic() - ticket.asked_at

    def _give_back(self) -> None:
        self._port.held_bytes.pop(self, None)
        turns, self._turns = self._turns, None
        try:
            self._port.release()
        finally:
            if turns is not None:
                turns.give_back(self)
