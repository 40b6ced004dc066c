"""The first signal asks, the second insists."""

import subprocess
import sys

import pytest

from rs3gw.common import process_state, stopping
from rs3gw.common.stopping import StopSignals

SIGNAL_TO_ANOTHER_THREAD = """
import signal, threading
from rs3gw.common.stopping import StopSignals
signals = StopSignals()
signals.install()

def send():
    signal.pthread_kill(threading.get_ident(), signal.SIGTERM)

threading.Timer(0.5, send).start()
signals.wait()
"""


@pytest.fixture(autouse=True)
def _forgotten():
    yield
    process_state.reset()


def test_the_first_signal_asks_and_the_second_insists():
    signals = StopSignals()

    signals.receive()
    assert (signals.asked.is_set(), signals.forced.is_set()) == (True, False)
    signals.receive()
    assert signals.forced.is_set()


def test_the_whole_process_knows_that_it_stops():
    assert not stopping.is_stopping()
    stopping.begin()
    assert stopping.is_stopping()


def test_a_signal_that_another_thread_gets_is_heard():
    command = [sys.executable, "-c", SIGNAL_TO_ANOTHER_THREAD]
    assert subprocess.run(command, timeout=60, check=False).returncode == 0
