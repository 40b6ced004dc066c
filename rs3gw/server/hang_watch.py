"""Notices that the data directory or the database hangs, and tells the other members.

A system call on a hanging disk cannot be interrupted, and a slow request proves nothing. So a slow
request only starts test writes in a thread of their own, and the verdict holds while those do not
end. An idle node tests nothing, and the watching thread touches neither disk nor database.
"""

import logging
import os
import tempfile
import threading
from contextlib import suppress
from functools import partial

from django.conf import settings
from django.db import Error as DatabaseError
from django.db import connection

from cluster import last_members
from cluster.rpc import call
from cluster.rpc.membership_endpoints import HANG, HangNotice
from cluster.rpc.peer_threads import threads
from cluster.transport import PeerClient
from rs3gw.common import clock, hangs, write_failures
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.hangs import Part
from rs3gw.storage import commit, write_health

logger = logging.getLogger(__name__)
TICK_SECONDS = 1.0
SLOW_REQUEST_SECONDS = 1.5
# Time is counted in ticks, so that a machine that was paused does not seem to hang.
TICKS_BETWEEN_TESTS = 3
HANG_TICKS_MIN = 5
NOTICE_TICKS = 3
# A member waits only for this part of RS3GW_DISK_TIMEOUT, because others can take its clients.
MEMBER_FRACTION = 0.3


class HangWatch:
    """The watch of one web process; call `tick` every `TICK_SECONDS`."""

    def __init__(self) -> None:
        hangs.is_watching.set()
        self._members = last_members.addresses()
        self._test: threading.Thread | None = None
        self._tested_part = Part.DISK
        self._ticks = TICKS_BETWEEN_TESTS
        self._commits = commit.completed.count
        self._has_test_passed = False
        self._is_hanging = False

    def tick(self) -> None:
        self._ticks += 1
        has_progress, self._commits = commit.completed.count > self._commits, commit.completed.count
        if self._test is not None and self._test.is_alive():
            if has_progress and self._tested_part is Part.DATABASE and not self._is_hanging:
                # The test only waits in a long queue.
                self._ticks = 0
        elif self._test is not None:
            self._end_test()
        elif self._ticks >= TICKS_BETWEEN_TESTS and _has_slow_request():
            self._start_test()
        if self._test is not None and (self._is_hanging or self._ticks >= self._hang_ticks()):
            self._declare()

    def _hang_ticks(self) -> float:
        seconds: float = settings.RS3GW_DISK_TIMEOUT_SECONDS
        return max(HANG_TICKS_MIN, seconds * (MEMBER_FRACTION if self._members else 1))

    def _start_test(self) -> None:
        test = threading.Thread(target=self._write, name="test-write", daemon=True)
        self._ticks, self._has_test_passed = 0, False
        test.start()
        self._test = test

    def _end_test(self) -> None:
        """End the verdict after a test. A quick failure does so too: `write_health` reports it."""
        if self._is_hanging and not self._has_test_passed and self._ticks > HANG_TICKS_MIN:
            # It has only timed out.
            self._start_test()
            return
        if self._is_hanging:
            logger.warning("the %s no longer hangs", self._tested_part.name.lower())
            write_failures.declare_hang(None)
        self._test, self._ticks, self._is_hanging = None, 0, False

    def _write(self) -> None:
        try:
            self._tested_part = Part.DISK
            with suppress(OSError):
                self._members = last_members.addresses()
                _write_file()
            self._tested_part = Part.DATABASE
            with suppress(DatabaseError, OSError, Rs3gwError):
                write_health.write_row(is_patient=True)
                self._has_test_passed = True
        finally:
            connection.close()

    def _declare(self) -> None:
        part, is_new = self._tested_part, not self._is_hanging
        self._is_hanging = True
        write_failures.declare_hang(part)
        if is_new or self._ticks % NOTICE_TICKS == 0:
            notice = HangNotice(part=part.name.lower(), text=part.describe())
            for address in self._members:
                threads.submit((address, HANG.method, HANG.path), partial(_tell, address, notice))
        if is_new:
            # The log may be on the same disk.
            message = "this node refuses writes until one succeeds: %s"
            threading.Thread(
                target=logger.error, args=(message, part.describe()), daemon=True
            ).start()


def _has_slow_request() -> bool:
    now = clock.monotonic()
    return now - min(hangs.under_way.copy(), default=now) >= SLOW_REQUEST_SECONDS


def _write_file() -> None:
    with tempfile.TemporaryFile(dir=settings.RS3GW_DATA_DIR, buffering=0) as file:
        file.write(b"x")
        os.fsync(file.fileno())


def _tell(address: str, notice: HangNotice) -> None:
    with suppress(Rs3gwError):
        call(PeerClient(address, waits_for_sync=False), HANG, notice)


def start() -> None:
    """Watch from now on, in this web process."""
    watch = HangWatch()

    def run() -> None:
        while True:
            clock.sleep(TICK_SECONDS)
            # The system may refuse another thread for a while.
            with suppress(RuntimeError):
                watch.tick()

    threading.Thread(target=run, name="hang-watch", daemon=True).start()
