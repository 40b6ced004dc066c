"""A threaded WSGI server for several ports, which forked processes can share.

Each listener has threads of its own, so that S3 clients and peers cannot starve each other: a
write on one node waits for the cluster port of another. A thread stays with a connection while
requests follow each other quickly; a connection that is idle, slow with its head, or closing
waits in a selector and costs no thread. At the limit of connections, idle ones make way for new.

Threads start when they are needed, and end when they are not. One whose request takes long to send
or receive leaves the pool for that time: see `transfers`.
"""

import logging
import math
import queue
import selectors
import socket
import threading
from collections.abc import Callable
from dataclasses import dataclass

from rs3gw.common import clock, crowd, shared_state
from rs3gw.server.connection import Connection, ListenerState, NextStep
from rs3gw.server.http_limits import ClientGoneError, ServerLimits, WsgiApp
from rs3gw.server.request_admission import Admission
from rs3gw.server.socket_io import Channel, buffers
from rs3gw.server.tls import Encryption
from rs3gw.server.transfers import Transfers
from rs3gw.server.wsgi_exchange import base_environ

logger = logging.getLogger(__name__)
BACKLOG = 4096
SWEEP_SECONDS_MAX = 5.0
CLOSING_CONNECTIONS_MAX = 256
ACCEPT_RETRY_SECONDS = 0.05
# How long a process leaves a new connection to one that has fewer.
YIELD_SECONDS = 0.005
# With this many connections waiting to be accepted or read, long transfers make way.
PILE_COUNT = 4
POLL_SECONDS = 0.01
JOIN_SECONDS = 1.0
WARNING_SECONDS = 60.0
# Threads that were not needed for this long end, except for the last ones.
SPARE_THREAD_SECONDS = 15.0
THREADS_KEPT = 2
# With this part of the connections in use, a client that has half of them gets no more.
NEARLY_FULL = 7 / 8
BUSY = (
    b"HTTP/1.1 503 Service Unavailable\r\nRetry-After: 1\r\nContent-Length: 0\r\n"
    b"Connection: close\r\n\r\n"
)


def _noop() -> None:
    return


@dataclass(frozen=True, slots=True, kw_only=True)
class ListenerConfig:
    """One port: its address, WSGI application and number of threads.

    Attributes:
        certificate: None for plain HTTP.
        admission: None if only the number of threads limits requests.
        processes: How many processes may share the port; each has `threads`.
        on_thread_end: Called in each thread before it exits, to release its resources.
        on_wait: Called in a thread before it waits for a slow client, for the same purpose.
    """

    host: str
    port: int
    app: WsgiApp
    threads: int
    name: str
    limits: ServerLimits = ServerLimits()
    certificate: Encryption | None = None
    admission: Admission | None = None
    processes: int = 1
    on_thread_end: Callable[[], None] = _noop
    on_wait: Callable[[], None] = _noop


class Listener(ListenerState):
    """One port of the server."""

    def __init__(self, config: ListenerConfig) -> None:
        self._config = config
        family = socket.AF_INET6 if ":" in config.host else socket.AF_INET
        address = config.host, config.port
        self._socket = socket.create_server(address, family=family, backlog=BACKLOG)
        self._socket.setblocking(False)
        self.port: int = self._socket.getsockname()[1]
        self._open_counts = shared_state.shared_integers(config.processes)
        # As of each process's last sweep.
        self._idle_counts = shared_state.shared_integers(config.processes)
        # While this process leaves a connection to others: until when, and `_accepted` then.
        self._yielded: tuple[float, int] | None = None
        self._accepted = shared_state.shared_integers()
        # How many it accepts if the others have taken none meanwhile.
        self._takeover_count = 1
        self._worker_count = self._busy_peak = 0
        self._peak_since = self._warns_at = 0.0
        self.ready = queue.SimpleQueue()
        self._served: queue.SimpleQueue[tuple[Connection, NextStep]] = queue.SimpleQueue()
        # In the order in which they were parked.
        self._parked: dict[Connection, None] = {}
        self._busy: set[Connection] = set()
        self._closing: set[Connection] = set()
        self._lock = threading.Lock()
        self._stopping = threading.Event()
        self._threads: set[threading.Thread] = set()
        # The threads that have left the pool. Their connections are still in `_busy`.
        self._aside: set[int] = set()
        self.transfers = Transfers(config.threads, self._release_for_wait)
        scheme = "https" if config.certificate else "http"
        self._base = base_environ(scheme, config.host, self.port, is_forked=config.processes > 1)
        self._new_channel = config.certificate.channel if config.certificate else Channel
        self.admission = config.admission
        limits = config.limits
        shortest = min(limits.idle_timeout_seconds, limits.head_timeout_seconds)
        self._slow_sweep_seconds = min(SWEEP_SECONDS_MAX, max(POLL_SECONDS, shortest / 4))
        shortest = min(shortest, limits.closing_seconds * 4)
        if config.admission is not None:
            config.admission.connections_share = self._connections_share
            config.admission.is_behind = self.transfers.is_behind
            shortest = min(shortest, config.admission.config.wait_seconds)
        self._sweep_seconds = min(SWEEP_SECONDS_MAX, max(POLL_SECONDS, shortest / 4))

    def start(self, process: int = 0) -> None:
        """Start to accept connections, in the process with this number."""
        self._process = process
        self._open_counts[process] = self._idle_counts[process] = 0
        self._wake_in, self._wake_out = socket.socketpair()
        self._wake_in.setblocking(False)
        self._wake_out.setblocking(False)
        self._selector_thread = self._start_thread(self._select)

    def _start_thread(self, target: Callable[[], None]) -> threading.Thread:
        name = f"{self._config.name}-{len(self._threads)}"
        thread = threading.Thread(target=target, name=name, daemon=True)
        thread.start()
        self._threads.add(thread)
        return thread

    def retire(self) -> None:
        """Keep serving, but close each connection after its next response."""
        self.is_closing = True

    def wait_for_requests(self, seconds_max: float, abort: threading.Event) -> None:
        """After `retire`, wait for the requests that run now, but not for later ones."""
        deadline = clock.monotonic() + seconds_max
        running = self._busy.copy()
        while running and clock.monotonic() < deadline and not abort.wait(POLL_SECONDS):
            with self._lock:
                running &= self._busy

    def stop(self, drain_seconds: float, abort: threading.Event | None = None) -> None:
        """Stop accepting, wait for running requests until `drain_seconds` or `abort`, and close."""
        abort = abort or threading.Event()
        with self._lock:
            if self._stopping.is_set():
                return
            self._stopping.set()
            self.is_closing = True
        deadline = clock.monotonic() + drain_seconds
        self._wake()
        self._selector_thread.join(drain_seconds + JOIN_SECONDS)
        while self._busy and clock.monotonic() < deadline and not abort.is_set():
            clock.sleep(POLL_SECONDS)
        with self._lock:
            for connection in self._busy:
                connection.abort()
        for _ in range(self._config.threads):
            self.ready.put(None)
        deadline = clock.monotonic() + JOIN_SECONDS * self._config.threads
        for thread in self._threads.copy():
            thread.join(min(JOIN_SECONDS, deadline - clock.monotonic()))
        while not self._served.empty():
            self._served.get()[0].close()
        self._close_unserved()
        self._wake_in.close()
        self._wake_out.close()

    def close(self) -> None:
        """Close the port in a process that did not call `start`."""
        self._socket.close()

    def release(self) -> None:
        """Stop listening on the port, even if another process that has it open hangs."""
        self._socket.shutdown(socket.SHUT_RDWR)

    def _close_unserved(self) -> None:
        """Close the connections that still waited for a thread when the last one ended."""
        if any(thread.is_alive() for thread in self._threads.copy()):
            return
        with self._lock:
            unserved = list(self._busy)
            self._busy.clear()
        for connection in unserved:
            connection.close()

    def open_count(self) -> int:
        """Return this process's number of connections, and publish it to the other processes."""
        with self._lock:
            count = len(self._parked) + len(self._busy) + self._served.qsize()
            self._open_counts[self._process] = count
        return count

    def _connections_share(self) -> float:
        count_max = self._config.limits.connections_max
        if sum(self._open_counts) - sum(self._idle_counts) < NEARLY_FULL * count_max:
            return math.inf
        return count_max / self._config.processes / 2

    def _wake(self) -> None:
        try:
            self._wake_in.send(b"x")
        except BlockingIOError:
            logger.debug("the selector is awake already")

    # --- the selector's thread -------------------------------------------------------------

    def _select(self) -> None:
        with selectors.DefaultSelector() as selector:
            selector.register(self._socket, selectors.EVENT_READ, self._accept_or_yield)
            selector.register(self._wake_out, selectors.EVENT_READ, self._collect_served)
            swept_at = clock.monotonic()
            while not self._stopping.is_set():
                sweep_at = self._next_sweep(swept_at)
                wake_at = self._yielded[0] if self._yielded else sweep_at
                timeout = None if wake_at is None else max(0.0, wake_at - clock.monotonic())
                self._poll_once(selector, timeout)
                if self._yielded and clock.monotonic() >= self._yielded[0]:
                    self._resume_accepting(selector)
                if sweep_at is not None and clock.monotonic() >= sweep_at:
                    self._sweep(selector)
                    swept_at = clock.monotonic()
            # What has arrived by now is still served.
            self._accept_up_to(selector, BACKLOG)
            if not self._yielded:
                selector.unregister(self._socket)
            self._socket.close()
            self._poll_once(selector, 0)
            for connection in (*self._parked, *self._closing):
                connection.close()

    def _next_sweep(self, swept_at: float) -> float | None:
        """Return when to look for timeouts; an idle process sleeps for as long as it can."""
        is_filling = sum(self._open_counts) * 4 >= self._config.limits.connections_max
        if self._closing or is_filling or (self.admission and self.admission.running_count):
            return swept_at + self._sweep_seconds
        if len(self._busy) > 1:
            return swept_at + self._sweep_seconds
        if self._parked or self._busy or self._worker_count > THREADS_KEPT:
            return swept_at + self._slow_sweep_seconds
        return None

    def _poll_once(self, selector: selectors.BaseSelector, timeout_seconds: float | None) -> None:
        for key, _ in selector.select(timeout_seconds):
            connection = key.data
            if not isinstance(connection, Connection):
                connection(selector)
            elif connection in self._closing:
                if not connection.discard_input():
                    self._drop_connection(selector, connection)
            else:
                selector.unregister(connection)
                del self._parked[connection]
                self._dispatch(connection)

    def _dispatch(self, connection: Connection) -> None:
        with self._lock:
            self._busy.add(connection)
        self.ready.put(connection)
        self._add_worker()

    def _add_worker(self) -> bool:
        """Start a thread if the pool needs one; return False if the system refuses."""
        with self._lock:
            busy_count = max(1, len(self._busy) - len(self._aside))
            self._busy_peak = max(self._busy_peak, busy_count)
            # Each thread has buffers and a database connection, so none starts in advance.
            if self._worker_count >= min(busy_count, self._config.threads):
                return True
            self._worker_count += 1
        try:
            self._start_thread(self._work)
        except RuntimeError:
            with self._lock:
                self._worker_count -= 1
            if clock.monotonic() >= self._warns_at:
                self._warns_at = clock.monotonic() + WARNING_SECONDS
                logger.warning("cannot start a thread: raise TasksMax, pids_limit or ulimit -u")
            return False
        return True

    def _drop_connection(self, selector: selectors.BaseSelector, connection: Connection) -> None:
        selector.unregister(connection)
        self._parked.pop(connection, None)
        self._closing.discard(connection)
        connection.close()

    def _accept_or_yield(self, selector: selectors.BaseSelector) -> None:
        """Accept a connection, unless another process has clearly fewer.

        Clients keep their connections, so left to the kernel one process would often get most work.
        """
        fewest = min(self._open_counts)
        # Taking strict turns would be too slow for a crowd that arrives.
        if self.open_count() <= fewest + max(1, fewest // 8):
            self._takeover_count = 1
            if not crowd.is_present():
                self._accept(selector)
            elif self._accept_up_to(selector, PILE_COUNT):
                self.transfers.make_way()
        else:
            selector.unregister(self._socket)
            self._yielded = clock.monotonic() + YIELD_SECONDS, self._accepted[0]

    def _resume_accepting(self, selector: selectors.BaseSelector) -> None:
        assert self._yielded is not None
        if self._yielded[1] != self._accepted[0]:
            self._takeover_count = 1
        elif self._accept_up_to(selector, self._takeover_count):
            # The others may be dead or frozen. If they are only late, most is left for them.
            self._takeover_count = min(BACKLOG, 2 * self._takeover_count)
        self._yielded = None
        selector.register(self._socket, selectors.EVENT_READ, self._accept_or_yield)

    def _accept_up_to(self, selector: selectors.BaseSelector, count: int) -> bool:
        """Accept waiting connections; return whether there were that many."""
        return all(self._accept(selector) for _ in range(count))

    def _accept(self, selector: selectors.BaseSelector) -> bool:
        """Accept one connection; return False if none waits."""
        try:
            sock, peer = self._socket.accept()
        except BlockingIOError, InterruptedError, ConnectionAbortedError:
            return False
        except OSError:
            # Usually the process is out of file descriptors; retry in a moment.
            logger.exception("a connection cannot be accepted")
            clock.sleep(ACCEPT_RETRY_SECONDS)
            return False
        self._accepted[0] += 1
        limits = self._config.limits
        try:
            # This raises if the client has reset the connection while it waited to be accepted.
            # Its request could still be read, and a node that was frozen finds thousands of them.
            sock.getpeername()
            channel = self._new_channel(sock, limits.progress_timeout_seconds)
        except OSError:
            sock.close()
            return True
        connection = Connection(channel, peer[:2], self._base, limits)
        if sum(self._open_counts) >= limits.connections_max and not self._make_room(selector):
            self._close_connection(selector, connection, connection.send_final(BUSY))
        else:
            self._park(selector, connection)
            self.open_count()
        return True

    def _make_room(self, selector: selectors.BaseSelector) -> bool:
        """Close an idle connection, or count on another process to close one in its next sweep."""
        if self._close_idle(selector):
            return True
        self._idle_counts[self._process] = 0
        idle_count = sum(map(min, self._idle_counts, self._open_counts, strict=False))
        return sum(self._open_counts) - idle_count < self._config.limits.connections_max

    def _close_idle(self, selector: selectors.BaseSelector) -> bool:
        """Close the connection that has been idle longest; return False if none is idle."""
        idle = next((c for c in self._parked if c.is_idle and not c.has_input()), None)
        if idle is not None:
            self._drop_connection(selector, idle)
            self.open_count()
        return idle is not None

    def _park(self, selector: selectors.BaseSelector, connection: Connection) -> None:
        selector.register(connection, selectors.EVENT_READ, connection)
        self._parked[connection] = None

    def _close_connection(
        self, selector: selectors.BaseSelector, connection: Connection, step: NextStep
    ) -> None:
        self.open_count()
        lingers = step is NextStep.LINGERING_CLOSE and not self._stopping.is_set()
        if len(self._closing) >= CLOSING_CONNECTIONS_MAX or not lingers:
            connection.close()
        elif connection.begin_close():
            selector.register(connection, selectors.EVENT_READ, connection)
            self._closing.add(connection)
        else:
            connection.close()

    def _collect_served(self, selector: selectors.BaseSelector) -> None:
        """Take back the connections that the threads have served."""
        self._wake_out.recv(4096)
        while not self._served.empty():
            connection, step = self._served.get()
            if step is NextStep.PARK:
                self._park(selector, connection)
            else:
                self._close_connection(selector, connection, step)

    def _sweep(self, selector: selectors.BaseSelector) -> None:
        """Reject or close the connections that have timed out."""
        for waiter in self.admission.take_overdue() if self.admission else []:
            self.ready.put(waiter)
        oldest = clock.monotonic() - self._config.limits.closing_seconds
        for connection in [c for c in self._closing if c.waits_since < oldest]:
            self._drop_connection(selector, connection)
        for connection in [c for c in self._parked if c.is_overdue]:
            selector.unregister(connection)
            del self._parked[connection]
            self._close_connection(selector, connection, connection.time_out())
        while sum(self._open_counts) > self._config.limits.connections_max:
            if not self._close_idle(selector):
                break
        self._idle_counts[self._process] = sum(c.is_idle for c in self._parked)
        self._end_spare_threads()

    def _end_spare_threads(self) -> None:
        if clock.monotonic() - self._peak_since < SPARE_THREAD_SECONDS:
            return
        with self._lock:
            while self._worker_count > max(THREADS_KEPT, self._busy_peak):
                self._worker_count -= 1
                self.ready.put(None)
            self._busy_peak = len(self._busy) - len(self._aside)
        self._threads -= {thread for thread in self._threads.copy() if not thread.is_alive()}
        self._peak_since = clock.monotonic()

    # --- the worker threads ------------------------------------------------------------------

    def _work(self) -> None:
        try:
            while (connection := self.ready.get()) is not None:
                step = self._serve(connection)
                stays = threading.get_ident() not in self._aside or self._return_to_pool()
                self._pass_on(connection, step)
                if not stays:
                    return
        finally:
            self._config.on_thread_end()

    def leave_pool(self) -> None:
        if self.ready.qsize() >= PILE_COUNT:
            self.transfers.make_way()
        with self._lock:
            self._aside.add(threading.get_ident())
            self._worker_count -= 1
        if not self._add_worker() and not self._worker_count:
            raise ClientGoneError("the last thread is needed for other requests")

    def _return_to_pool(self) -> bool:
        """Return False if the pool does not need this thread."""
        with self._lock:
            self._aside.remove(threading.get_ident())
            has_room = self._worker_count < self._config.threads
            self._worker_count += has_room
        return has_room

    def _release_for_wait(self) -> None:
        buffers.release()
        self._config.on_wait()

    def _serve(self, connection: Connection) -> NextStep:
        try:
            return connection.serve(self._config.app, self)
        except Exception:
            logger.exception("a connection failed")
            return NextStep.CLOSE

    def _pass_on(self, connection: Connection, step: NextStep) -> None:
        if step is NextStep.QUEUE and self.admission and self.admission.queue(connection):
            return
        if step in (NextStep.AGAIN, NextStep.QUEUE):
            self.ready.put(connection)
            return
        with self._lock:
            self._busy.discard(connection)
            is_over = step in (NextStep.CLOSE, NextStep.TAKEN) or self._stopping.is_set()
            if not is_over:
                self._served.put((connection, step))
        if is_over:
            self.open_count()
            if step is not NextStep.TAKEN:
                connection.close()
        else:
            self._wake()


class HttpServer:
    """All listeners of a process."""

    def __init__(self, configs: list[ListenerConfig]) -> None:
        self.listeners = [Listener(config) for config in configs]

    def add(self, config: ListenerConfig) -> None:
        """Open one more port, before `start`; raises `OSError` if it cannot be opened."""
        self.listeners.append(Listener(config))

    def start(self, process: int = 0) -> None:
        """Start serving in the process with this number; returns at once."""
        for listener in self.listeners:
            listener.start(process)

    def close(self) -> None:
        for listener in self.listeners:
            listener.close()

    def release(self) -> None:
        """Stop listening on all ports, so that a restarted node can open them again."""
        for listener in self.listeners:
            listener.release()

    def retire(self) -> None:
        for listener in self.listeners:
            listener.retire()

    def stop(self, drain_seconds: float, abort: threading.Event | None = None) -> None:
        """Drain and stop every listener; `abort` ends the wait."""
        threads = [
            threading.Thread(target=listener.stop, args=(drain_seconds, abort))
            for listener in self.listeners
        ]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
