"""Threads, limits and shutdown of a server, over real sockets."""

import contextlib
import socket
import threading
import time

from hypothesis import given, settings
from hypothesis import strategies as st

from cluster import member_sockets
from rs3gw.server.http import HttpServer, ListenerConfig
from tests.helpers.servers import patience
from tests.integration.server.blocking_app import GET, Gate
from tests.integration.server.raw import PATIENCE_SECONDS, Client, Recorder, Servers, wait_until


def test_busy_clients_do_not_starve_the_others(servers):
    listener = servers.start(Recorder(), threads=2)
    ending = threading.Event()

    def hammer():
        with Client(listener.port) as client:
            while not ending.is_set():
                client.ask(GET)

    threads = [threading.Thread(target=hammer) for _ in range(6)]
    for thread in threads:
        thread.start()
    try:
        for _ in range(5):
            with Client(listener.port) as client:
                started = time.monotonic()
                assert client.ask(GET).status == 200
                assert time.monotonic() - started < 5 * patience()
    finally:
        ending.set()
        for thread in threads:
            thread.join()


def test_idle_connections_use_no_thread(servers):
    listener = servers.start(Recorder(), threads=1)
    idle = [Client(listener.port) for _ in range(50)]
    for client in idle:
        assert client.ask(GET).status == 200
    for client in idle:
        assert client.ask(GET).status == 200
        client.socket.close()


def test_busy_listener_does_not_starve_other_listener():
    gate, peers = Gate(), Recorder()
    configs = [
        ListenerConfig(host="127.0.0.1", port=0, app=app, threads=2, name=name)
        for name, app in (("s3", gate), ("cluster", peers))
    ]
    server = HttpServer(configs)
    server.start()
    s3, cluster = server.listeners
    with contextlib.ExitStack() as stack:
        waiting = [stack.enter_context(Client(s3.port)) for _ in range(4)]
        for client in waiting:
            client.send(GET)
        for _ in range(2):
            assert gate.entered.acquire(timeout=PATIENCE_SECONDS)
        assert stack.enter_context(Client(cluster.port)).ask(GET).status == 200
        gate.opened.set()
        assert [client.answer().body for client in waiting] == [b"done"] * 4
    server.stop(1)


def test_connection_over_limit_is_asked_to_retry(servers):
    gate = Gate()
    listener = servers.start(gate, connections_max=3, first_request_seconds=PATIENCE_SECONDS)
    with contextlib.ExitStack() as stack:
        running, begun, new = (stack.enter_context(Client(listener.port)) for _ in range(3))
        running.send(GET)
        begun.send(GET[:9])
        assert gate.entered.acquire(timeout=PATIENCE_SECONDS)
        refused = stack.enter_context(Client(listener.port))
        refused.send(GET)
        answer = refused.answer()
        assert (answer.status, answer.headers["retry-after"]) == (503, "1")
        assert refused.is_closed()
        gate.opened.set()
        assert [a.status for a in (running.answer(), begun.ask(GET[9:]), new.ask(GET))] == [200] * 3
    wait_until(lambda: listener.open_count() == 0, "the connections are forgotten")
    with Client(listener.port) as client:
        assert client.ask(GET).status == 200


def test_longest_idle_connection_is_evicted_for_new_one(servers):
    limits = {"connections_max": 3, "first_request_seconds": 0, "linger_seconds": 0}
    listener = servers.start(Recorder(), threads=1, **limits)
    with contextlib.ExitStack() as stack:
        begun, silent, used = (stack.enter_context(Client(listener.port)) for _ in range(3))
        begun.send(GET[:9])
        assert used.ask(GET).status == 200
        first = stack.enter_context(Client(listener.port))
        assert first.ask(GET).status == 200
        assert silent.is_closed()
        assert stack.enter_context(Client(listener.port)).ask(GET).status == 200
        assert used.is_closed()
        assert (begun.ask(GET[9:]).status, first.ask(GET).status) == (200, 200)


def test_shutdown_waits_for_running_request(servers):
    gate = Gate()
    listener = servers.start(gate)
    with Client(listener.port) as client, Client(listener.port) as idle:
        client.send(GET)
        assert gate.entered.acquire(timeout=PATIENCE_SECONDS)
        stopping = threading.Thread(target=listener.stop, args=(PATIENCE_SECONDS,))
        stopping.start()
        assert idle.is_closed()
        with (
            contextlib.suppress(ConnectionError),
            socket.create_connection(("127.0.0.1", listener.port)),
        ):
            raise AssertionError("a stopping server took a connection")
        assert stopping.is_alive()
        gate.opened.set()
        answer = client.answer()
        assert (answer.body, answer.headers["connection"]) == (b"done", "close")
        stopping.join(PATIENCE_SECONDS)
        assert not stopping.is_alive()


def test_hanging_request_does_not_block_shutdown(servers):
    app = Recorder()
    listener = servers.start(app)
    with Client(listener.port) as client:
        client.send(b"PUT /a HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\nabc")
        app.environ()
        started = time.monotonic()
        listener.stop(0.1)
        assert time.monotonic() - started < 5 * patience()
        assert client.is_closed()
        assert isinstance(app.body(), ConnectionError)


def test_cleanup_callback_runs_when_each_thread_ends(servers):
    ended, gate = threading.Semaphore(0), Gate()
    listener = servers.start(gate, threads=3, on_thread_end=ended.release)
    for _ in range(3):
        with Client(listener.port) as client:
            client.send(GET)
            assert gate.entered.acquire(timeout=PATIENCE_SECONDS)
    gate.opened.set()
    listener.stop(1)
    for _ in range(3):
        assert ended.acquire(timeout=PATIENCE_SECONDS)


PIECES = st.sampled_from(
    [
        GET,
        b"PUT /a HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\n",
        b"PUT /a HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n",
        b"PUT /a HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 3\r\n\r\n",
        b"HEAD /%zz?\xff HTTP/1.0\r\n",
        b"abc",
        b"3\r\nabc\r\n0\r\n\r\n",
        b"\r\n",
        b"\x00",
    ]
)
HOSTILE = st.lists(st.one_of(PIECES, st.binary(max_size=40)), min_size=1, max_size=12)


def test_arbitrary_bytes_never_hang_or_crash_server(caplog):
    started = Servers()
    listener = started.start(
        Recorder(), threads=2, head_timeout_seconds=0.2, progress_timeout_seconds=0.2
    )

    @settings(max_examples=150, deadline=None)
    @given(pieces=HOSTILE)
    def attack(pieces):
        with Client(listener.port) as hostile, contextlib.suppress(ConnectionError):
            hostile.send(*pieces)
            hostile.socket.shutdown(socket.SHUT_WR)
            hostile.rest()
        with Client(listener.port) as client:
            assert client.ask(GET).status == 200

    try:
        attack()
        wait_until(lambda: listener.open_count() == 0, "every connection is forgotten")
        assert "a connection failed" not in caplog.text
    finally:
        started.stop()


def test_request_that_its_client_has_abandoned_before_it_was_accepted_is_skipped():
    app = Recorder()
    server = HttpServer([ListenerConfig(host="127.0.0.1", port=0, app=app, threads=1, name="test")])
    port = server.listeners[0].port
    with Client(port) as client:
        client.send(b"GET /abandoned HTTP/1.1\r\nHost: a\r\n\r\n")
        member_sockets.discard_unsent(client.socket)
    server.start()
    try:
        with Client(port) as client:
            assert client.ask(b"GET /awaited HTTP/1.1\r\nHost: a\r\n\r\n").status == 200
    finally:
        server.stop(PATIENCE_SECONDS)

    assert [environ["PATH_INFO"] for environ in app.environs.queue] == ["/awaited"]
