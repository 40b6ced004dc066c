"""Shutdown of the web process: unready, draining, stopped, without needless delay."""

import threading
import time

import pytest
from django.test import RequestFactory

from rs3gw.common import process_state
from rs3gw.common.stopping import StopSignals
from rs3gw.monitoring import health_checks
from rs3gw.server import web_process
from tests.integration.server.blocking_app import GET, Gate
from tests.integration.server.raw import PATIENCE_SECONDS, Client, Recorder

LONG_SECONDS = 60


@pytest.fixture(autouse=True)
def _reset_process_state():
    yield
    process_state.reset()


class RecordingServer:
    """A server that records the calls that it receives."""

    def __init__(self, words):
        self.words = words

    def retire(self):
        self.words.append("retire")

    def stop(self, seconds, abort):
        self.words.append("stop at once" if abort.is_set() else "stop")


@pytest.fixture
def words(monkeypatch):
    said = []
    monkeypatch.setattr(web_process.joining, "announce_stop", lambda: said.append("tell"))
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
