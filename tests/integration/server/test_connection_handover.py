"""Connections move between web processes, and threads end when they are not needed."""

import ssl
import threading

from rs3gw.server import http
from rs3gw.server.devcluster import dev_authority
from rs3gw.server.tls import Certificate
from tests.integration.server.blocking_app import GET, Gate
from tests.integration.server.raw import PATIENCE_SECONDS, Client, wait_until


def answer_with_client_port(environ, start_response):
    start_response("200 OK", [])
    return [str(environ["REMOTE_PORT"]).encode()]


def test_moved_connection_stays_open_and_loses_no_pipelined_request(servers):
    listener = servers.start(answer_with_client_port)
    with Client(listener.port) as client:
        # The only process moves the connection to itself, after every response.
        listener.moves.extend([0] * 100)
        client.send(GET * 2, GET[:10])
        answers = [client.answer(b"GET"), client.answer(b"GET"), client.ask(GET[10:])]
        answers += [client.ask(GET) for _ in range(20)]
        assert {answer.body for answer in answers} == {b"%d" % client.socket.getsockname()[1]}
    assert len(listener.moves) == 100 - len(answers)


def test_tls_connection_is_closed_after_its_response_instead_of_moving(servers, tmp_path):
    files = dev_authority.make(tmp_path)
    certificate = Certificate(str(files.cert), str(files.key))
    listener = servers.start(answer_with_client_port, certificate=certificate)
    with Client(listener.port, tls=ssl.create_default_context(cafile=files.ca)) as client:
        assert "connection" not in client.ask(GET).headers
        listener.moves.append(0)
        answer = client.ask(GET)
    assert (answer.status, answer.headers["connection"]) == (200, "close")


def test_ending_process_waits_for_a_request_in_flight(servers):
    gate = Gate()
    listener = servers.start(gate)
    with Client(listener.port) as client:
        client.send(GET)
        assert gate.entered.acquire(timeout=PATIENCE_SECONDS)
        assert not any(listener.hand_over_all() for _ in range(100))
        gate.opened.set()
        assert client.answer(b"GET").body == b"done"
    wait_until(listener.hand_over_all, "no connection is left")


def test_threads_of_a_burst_end(servers, monkeypatch):
    monkeypatch.setattr(http, "SPARE_THREAD_SECONDS", 0.05)
    monkeypatch.setattr(http, "SWEEP_SECONDS_MAX", 0.05)
    gate, ended = Gate(), threading.Semaphore(0)
    listener = servers.start(gate, threads=8, on_thread_end=ended.release)
    clients = [Client(listener.port) for _ in range(8)]
    for client in clients:
        client.send(GET)
        assert gate.entered.acquire(timeout=PATIENCE_SECONDS)
    gate.opened.set()
    for _ in range(8 - http.THREADS_KEPT):
        assert ended.acquire(timeout=PATIENCE_SECONDS)
    for client in clients:
        with client:
            assert [client.answer(b"GET").status, client.ask(GET).status] == [200, 200]
