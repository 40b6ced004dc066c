"""Shutdown of the web process: unready, draining, stopped, without needless delay."""

import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
from django.test import RequestFactory

from rs3gw.common import process_state
from rs3gw.common.stopping import StopSignals
from rs3gw.monitoring import health_checks
from rs3gw.server import web_process
from rs3gw.server.http import HttpServer, ListenerConfig
from tests.integration.server.blocking_app import GET, Gate
from tests.integration.server.raw import PATIENCE_SECONDS, Client, Recorder, wait_until

LONG_SECONDS = 60


@pytest.fixture(autouse=True)
def _reset_process_state():
    yield
    process_state.reset()


class RecordingServer:
    """A server that records the calls that it receives."""

    def __init__(self, words):
        self.words = words
        self.listeners = [self]

    def wait_for_requests(self, seconds, abort):
        pass

    def retire(self):
        self.words.append("retire")

    def stop(self, seconds, abort):
        self.words.append("stop at once" if abort.is_set() else "stop")


@pytest.fixture
def words(monkeypatch):
    said = []
    monkeypatch.setattr(web_process.joining, "announce_stop", lambda: said.append("tell"))
    monkeypatch.setattr(web_process.selectors, "peers", list)
    return said


def test_peers_are_notified_before_ports_close(words, settings):
    settings.RS3GW_CLUSTER_ENABLED, settings.RS3GW_DRAIN_SECONDS = True, 0

    web_process.drain_and_stop(RecordingServer(words), StopSignals())

    assert words == ["retire", "tell", "stop"]
    answer = health_checks.readiness(RequestFactory().get("/healthz/ready"))
    assert (answer.status_code, answer.content) == (503, b"stopping")


def test_standalone_node_skips_drain_period(words, settings):
    settings.RS3GW_CLUSTER_ENABLED, settings.RS3GW_DRAIN_SECONDS = False, LONG_SECONDS

    web_process.drain_and_stop(RecordingServer(words), StopSignals())

    assert words == ["retire", "stop"]


def test_second_signal_ends_drain_period(words, settings):
    settings.RS3GW_CLUSTER_ENABLED, settings.RS3GW_DRAIN_SECONDS = True, LONG_SECONDS
    signals = StopSignals()
    signals.receive()
    signals.receive()

    web_process.drain_and_stop(RecordingServer(words), signals)

    assert words == ["retire", "tell", "stop at once"]


def test_failure_to_notify_peers_does_not_block_shutdown(words, settings, monkeypatch):
    settings.RS3GW_CLUSTER_ENABLED, settings.RS3GW_DRAIN_SECONDS = True, 0

    def fail():
        raise web_process.DatabaseError("gone")

    monkeypatch.setattr(web_process.joining, "announce_stop", fail)
    web_process.drain_and_stop(RecordingServer(words), StopSignals())

    assert words == ["retire", "stop"]


def is_listening(listener):
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", listener.port)) == 0


@pytest.mark.parametrize("is_alone", [True, False])
def test_upload_ends_before_the_node_stops(words, settings, monkeypatch, is_alone):
    settings.RS3GW_CLUSTER_ENABLED, settings.RS3GW_DRAIN_SECONDS = True, 0
    peer = SimpleNamespace(is_routable=not is_alone)
    monkeypatch.setattr(web_process.selectors, "peers", lambda: [peer])
    monkeypatch.setattr(web_process, "FINISH_SECONDS_MAX", 0)
    app = Recorder()
    config = ListenerConfig(host="127.0.0.1", port=0, app=app, threads=2, name="test")
    server = HttpServer([config, config])
    server.start()
    s3_port, cluster_port = server.listeners
    with ThreadPoolExecutor(1) as pool, Client(s3_port.port) as upload:
        upload.send(b"PUT /a HTTP/1.1\r\nHost: a\r\nContent-Length: 6\r\n\r\nabc")
        app.environ()
        stopped = pool.submit(web_process.drain_and_stop, server, StopSignals())
        wait_until(lambda: words and (is_alone or not is_listening(s3_port)), "it stops")

        for port in server.listeners if is_alone else [cluster_port]:
            with Client(port.port) as later:
                assert later.ask(GET).status == 200
        assert upload.ask(b"def").status == 200
        stopped.result(PATIENCE_SECONDS)
    assert not any(map(is_listening, server.listeners))


def test_draining_server_responds_with_connection_close(servers):
    listener = servers.start(Recorder(), threads=2)
    with Client(listener.port) as kept, Client(listener.port) as new:
        assert kept.ask(GET).headers.get("connection", "keep-alive") == "keep-alive"
        listener.retire()

        assert kept.ask(GET).headers["connection"] == "close"
        assert new.ask(GET).headers["connection"] == "close"


def test_forced_stop_does_not_wait_for_requests(servers):
    gate, abort = Gate(), threading.Event()
    listener = servers.start(gate, threads=1)
    with Client(listener.port) as client:
        client.send(GET)
        assert gate.entered.acquire(timeout=PATIENCE_SECONDS)
        abort.set()
        started = time.monotonic()
        stopper = threading.Thread(target=listener.stop, args=(LONG_SECONDS, abort))
        stopper.start()
        stopper.join(PATIENCE_SECONDS)
        assert not stopper.is_alive()
        assert time.monotonic() - started < PATIENCE_SECONDS
        gate.opened.set()
