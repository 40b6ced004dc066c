"""`rs3gw` as a real process, with the address, clock and power of its machine."""

import os
import signal
import socket
import sys
import time
from datetime import UTC, datetime
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[3]))
sys.path.insert(0, os.environ.get("LIFE_RELEASE", sys.path[0]))

from rs3gw.__main__ import main
from rs3gw.common import clock
from tests.life.world.hardware import Hardware, own_host

hardware = Hardware.of(own_host())


def connect_from_own_address(event, arguments):
    if event == "socket.connect" and arguments[0].family == socket.AF_INET:
        arguments[0].bind((own_host(), 0))


def unless_power_fails(sync):
    def checked(file):
        if hardware.count_sync():
            os.killpg(0, signal.SIGKILL)
        sync(file)

    return checked


sys.addaudithook(connect_from_own_address)
os.fsync, os.fdatasync = unless_power_fails(os.fsync), unless_power_fails(os.fdatasync)
clock.now = lambda: time.time() + hardware.clock_error_seconds
clock.now_ms = lambda: int(1000 * clock.now())
clock.utcnow = lambda: datetime.fromtimestamp(clock.now(), UTC)
main()
