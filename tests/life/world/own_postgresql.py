"""The PostgreSQL server of one machine. On an empty drive it makes a database, like its image."""

import os
import shutil
import signal
import subprocess
import time
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.helpers.servers import postgres_program

START_SECONDS = 60
OPTIONS = ("shared_buffers=16MB", "min_wal_size=2MB", "max_wal_size=16MB", "max_connections=120")


class Postgresql:
    def __init__(self, computer):
        self._host, self._folder, self._server = computer.host, computer.database.path, None
        self._log = computer.log.with_suffix(".postgresql")
        self.url = f"postgres://postgres@{self._host}:5432/postgres"

    def _run(self, name, *words):
        with self._log.open("a") as log:
            line = [postgres_program(name), *words]
            return subprocess.Popen(line, user="postgres", cwd="/", stdout=log, stderr=log)

    def start(self):
        if (self._server and self._server.poll() is None) or not self._folder.is_mount():
            return
        with suppress(OSError):
            shutil.chown(self._folder, "postgres")
            (self._folder / "postmaster.pid").unlink(missing_ok=True)
            if not any(self._folder.iterdir()):
                self._run("initdb", "-EUTF8", "--wal-segsize=1", self._folder).wait()
                (self._folder / "pg_hba.conf").write_text("host all all 127.0.0.0/8 trust\n")
        options = (f"--{one}" for one in OPTIONS)
        self._server = self._run(
            "postgres", "-D", self._folder, "-h", self._host, "-k", "", *options
        )
        deadline = time.monotonic() + START_SECONDS
        while self._server.poll() is None and self._run("pg_isready", "-h", self._host).wait():
            assert time.monotonic() < deadline, f"start: PostgreSQL at {self._host} is not ready"
            time.sleep(0.2)

    def kill(self):
        """It ends without a checkpoint."""
        if self._server:
            self._server.send_signal(signal.SIGQUIT)
            self._server.wait(START_SECONDS)

    @contextmanager
    def held_still(self):
        self._signal_all(signal.SIGSTOP)
        yield
        self._signal_all(signal.SIGCONT)

    def _signal_all(self, number):
        self._server.send_signal(number)
        for pid in children_of(self._server.pid):
            with suppress(ProcessLookupError):
                os.kill(pid, number)


def children_of(parent):
    for file in Path("/proc").glob("[0-9]*/stat"):
        with suppress(OSError):
            if int(file.read_text().rpartition(")")[2].split()[1]) == parent:
                yield int(file.parent.name)
