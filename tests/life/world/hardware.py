"""A machine's clock, cables and power, in memory that the life and its processes share."""

import ctypes
import mmap
import os

from tests.life.world.namespaces import HOME

# Tells a process on which machine it runs.
HOST_VARIABLE = "LIFE_HOST"
CLOCK_CHANGES_MAX = 256


class Hardware(ctypes.Structure):
    _fields_ = (
        ("clock_error_seconds", ctypes.c_double),
        ("clock_change_count", ctypes.c_int),
        # The true time of each change, and the error from then on.
        ("clock_changes", ctypes.c_double * 2 * CLOCK_CHANGES_MAX),
        ("boots", ctypes.c_int),
        # The power fails at the sync that brings this to 0.
        ("syncs_left", ctypes.c_int),
        # The hosts that it cannot reach, separated by spaces.
        ("cut_from", ctypes.c_char * 512),
    )

    @classmethod
    def of(cls, host):
        with (HOME / f"hardware-{host}").open("a+b") as file:
            file.truncate(ctypes.sizeof(cls))
            return cls.from_buffer(mmap.mmap(file.fileno(), 0))

    def set_clock(self, now, error_seconds):
        self.clock_error_seconds = error_seconds
        self.clock_changes[self.clock_change_count][:] = now, error_seconds
        self.clock_change_count += 1

    def clock_error_at(self, moment):
        changes = self.clock_changes[: self.clock_change_count]
        return next((error for at, error in reversed(changes) if at <= moment), 0)

    def reaches(self, host):
        return host.encode() not in self.cut_from.split()

    def count_sync(self):
        """Return whether the power fails before this sync."""
        left = self.syncs_left
        self.syncs_left = max(0, left - 1)
        return left == 1


def own_host():
    return os.environ.get(HOST_VARIABLE, "127.0.0.1")
