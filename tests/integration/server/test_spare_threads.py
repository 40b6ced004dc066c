"""Threads end when they are not needed."""

import threading

from rs3gw.server import http
from tests.integration.server.blocking_app import GET, Gate
from tests.integration.server.raw import PATIENCE_SECONDS, Client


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
