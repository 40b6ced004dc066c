"""The simulated time, which all processes of a life share, and what their clocks make of it."""

import bisect
import mmap
import os
import time
from datetime import UTC, datetime

from tests.life.world.hardware import Hardware

START = datetime(2060, 1, 1, 9, tzinfo=UTC).timestamp()
# Reading a clock takes time, so that a loop that only watches the clock ends.
READ_SECONDS = 4e-6
FILE_TIME_STEP_SECONDS = 0.25
MARKS_MAX = 2**20
real_time_ns, _real_stat = time.time_ns, os.stat
_Map = mmap.mmap


class Timeline:
    """Linux dates files by the real clock. Marks say which simulated time a real one stands for."""

    def __init__(self):
        self.begin()
        self.enter_process(Hardware())

    def begin(self):
        """Start a new time, for this process and those that it forks."""
        self._now, self._mark_count = _shared("d", 1), _shared("q", 1)
        self._real_marks, self._marks = _shared("q", MARKS_MAX), _shared("d", MARKS_MAX)
        self._mark_count[0] = 1
        self._probe = nameless_file()

    def enter_process(self, hardware):
        self.hardware, self._started_at = hardware, self.now

    @property
    def now(self):
        """Seconds since the life began."""
        return self._now[0]

    def advance_to(self, moment):
        self._now[0], count = moment, self._mark_count[0]
        if moment - self._marks[count - 1] >= FILE_TIME_STEP_SECONDS:
            before_ns = real_time_ns()
            # The clock for files may lag by some milliseconds.
            while _real_stat(self._probe).st_ctime_ns <= before_ns:
                os.utime(self._probe)
            self._real_marks[count], self._marks[count] = before_ns + 1, moment
            self._mark_count[0] += 1

    def wall_clock(self):
        self._now[0] += READ_SECONDS
        return START + self._now[0] + self.hardware.clock_error_seconds

    def monotonic(self):
        """It starts anew in each process, like the values that modules have read at import."""
        self._now[0] += READ_SECONDS
        return 10_000 + self._now[0] - self._started_at

    def file_time(self, real_ns):
        if real_ns > real_time_ns():
            # A program has set it, from its simulated clock.
            return real_ns / 1e9
        mark = bisect.bisect(self._real_marks, real_ns, hi=self._mark_count[0]) - 1
        moment = START + self._marks[mark]
        return moment + self.hardware.clock_error_at(moment)


def nameless_file():
    return os.open("/dev/shm", os.O_TMPFILE | os.O_RDWR)


def _shared(kind, count):
    return memoryview(_Map(-1, 8 * count)).cast(kind)


class _Status:
    """The result of `stat` with simulated times. Those in nanoseconds only tell versions apart."""

    def __init__(self, real):
        self._real, self.st_mode, self.st_size = real, real.st_mode, real.st_size

    def __getattr__(self, name):
        if name in ("st_mtime", "st_ctime"):
            return timeline.file_time(getattr(self._real, f"{name}_ns"))
        return getattr(self._real, name)


timeline = Timeline()


def utcnow():
    return datetime.fromtimestamp(timeline.wall_clock(), UTC)


def install():
    time.time, time.monotonic = timeline.wall_clock, timeline.monotonic
    time.time_ns = lambda: int(timeline.wall_clock() * 1e9)
    time.perf_counter = time.thread_time = time.process_time = timeline.monotonic
    time.clock_gettime_ns = lambda _: int((10_000 + timeline.now) * 1e9)
    for name in ("stat", "lstat", "fstat"):
        setattr(os, name, _with_simulated_times(getattr(os, name)))


def _with_simulated_times(stat):
    return lambda *arguments, **options: _Status(stat(*arguments, **options))
