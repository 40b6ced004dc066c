"""The first signal requests a stop, the second forces it."""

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
def _reset_process_state():
    yield
    process_state.reset()


def test_first_signal_requests_stop_and_second_forces_it():
    signals = StopSignals()

    signals.receive()
    assert (signals.asked.is_set(), signals.forced.is_set()) == (True, False)
    signals.receive()
    assert signals.forced.is_set()


def test_stop_flag_is_process_wide():
    assert not stopping.is_stopping()
    stopping.begin()
    assert stopping.is_stopping()


def test_signal_delivered_to_another_thread_is_handled():
    command = [sys.executable, "-c", SIGNAL_TO_ANOTHER_THREAD]
    assert subprocess.run(command, timeout=60, check=False).returncode == 0
