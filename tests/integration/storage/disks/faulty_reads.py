"""Lets reads of the files on a disk hang or fail."""

import os
import threading
from pathlib import Path

HANG_SECONDS = 120


def path_of(descriptor):
    return Path(f"/proc/self/fd/{descriptor}").readlink()


class FaultyReads:
    """Reads below `folder` that go past `after_bytes` raise `error`, or else hang until `release`.

    With `only_to_sockets`, that holds only for `sendfile` to a client.
    """

    def __init__(self, monkeypatch):
        self.folder, self.after_bytes, self.error, self.only_to_sockets = None, 0, None, False
        self._released = threading.Event()
        pread, sendfile = os.pread, os.sendfile

        def faulty_pread(source, count, start):
            self._read(source, start + count, is_to_socket=False)
            return pread(source, count, start)

        def faulty_sendfile(target, source, start, count):
            self._read(source, start + count, is_to_socket="socket" in path_of(target).name)
            return sendfile(target, source, start, count)

        monkeypatch.setattr(os, "pread", faulty_pread)
        monkeypatch.setattr(os, "sendfile", faulty_sendfile)

    def _read(self, source, end, *, is_to_socket):
        if self.folder is None or not path_of(source).is_relative_to(self.folder):
            return
        if end > self.after_bytes and (is_to_socket or not self.only_to_sockets):
            if self.error is not None:
                raise self.error
            self._released.wait(HANG_SECONDS)

    def release(self):
        self._released.set()
