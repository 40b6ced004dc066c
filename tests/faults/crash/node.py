"""A node as a process that is made to be killed."""

import contextlib
import os
import signal
import subprocess
import sys
from pathlib import Path

from tests.faults.crash.client import ACCESS_KEY, SECRET_KEY
from tests.helpers.server_process import ServerProcess, without_settings
from tests.helpers.servers import free_port, python_path, write_empty_database

ROOT = Path(__file__).resolve().parents[3]
COLLECT = (
    "import time, django; django.setup(); "
    "from tests.helpers.collector import collect, compare_all; "
    # The files of interrupted writes wait for a person.
    "from rs3gw.storage.disks import location_fill, unknown_files; "
    "location_fill.finish(); compare_all(); unknown_files.release_all(); "
    "now = time.time() + 3600; collect(now=now, grace_seconds=0); "
    "print(collect(now=now, grace_seconds=0))"
)


class CrashNode:
    """One data directory and the web process on it.

    Args:
        directory: Where the node keeps its data.
        database_url: A PostgreSQL server's; empty for SQLite in the directory.
        mutant: Name of a deliberate fault from `broken_manage`, or "".
        settings: Further RS3GW_* variables.
    """

    def __init__(self, directory, *, database_url="", mutant="", settings=None):
        self.directory = Path(directory)
        self.database_url = database_url
        self.is_broken = bool(mutant)
        self.port = free_port()
        self.process = None
        script = Path(__file__).with_name("broken_manage.py") if mutant else ROOT / "manage.py"
        self._manage = [sys.executable, str(script), *([mutant] if mutant else [])]
        self._env = without_settings() | {
            "RS3GW_DATA_DIR": str(self.directory),
            "RS3GW_SECRET_KEY": "crash-tests-only-0123456789abcdef",
            "RS3GW_BIND_ADDR": f"127.0.0.1:{self.port}",
            "RS3GW_INIT_ACCESS_KEY": ACCESS_KEY,
            "RS3GW_INIT_SECRET_KEY": SECRET_KEY,
            "RS3GW_BROKER_URL": "memory://",
            "DJANGO_SETTINGS_MODULE": "rs3gw.settings",
            "PYTHONPATH": python_path(),
            **(settings or {}),
        }
        if database_url:
            self._env["RS3GW_DATABASE_URL"] = database_url

    def migrate(self):
        """Make the tables."""
        database = self.directory / "rs3gw.sqlite3"
        if not self.database_url and not database.exists():
            write_empty_database(database)
            return
        self.manage("migrate", "-v0")

    def manage(self, *words):
        command = [*self._manage, *words]
        subprocess.run(command, env=self._env, check=True, capture_output=True, cwd=ROOT)

    def launch(self, *flags):
        """Start the process without waiting for it."""
        command, log_file = [*self._manage, "serve", "--init", *flags], self.directory / "web.log"
        self.process = ServerProcess(command, env=self._env, log_file=log_file, cwd=ROOT)

    def start(self, *flags):
        """Start the process and wait until it answers."""
        self.launch(*flags)
        self.process.wait_for_answer(f"http://127.0.0.1:{self.port}/healthz/live")

    def kill(self):
        """Kill all its processes, quickly enough to hit an operation, and do not wait."""
        pids = []
        with contextlib.suppress(OSError):
            children = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children")
            pids = children.read_text().split()
        self.process.send_signal(signal.SIGKILL)
        for child in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(child), signal.SIGKILL)

    def wait_dead(self):
        """Wait until the killed process is gone, and fail when it ended by itself."""
        status = self.process.wait(timeout=30)
        assert status == -signal.SIGKILL, f"the node ended with {status}:\n{self.log_tail()}"

    def stop(self):
        """Stop the process in an orderly way, however it is."""
        if self.process:
            self.process.stop()

    def collector(self):
        """Start two sweeps without any grace as a process; the node must be down."""
        return subprocess.Popen(
            [sys.executable, "-c", COLLECT],
            env=self._env,
            cwd=ROOT,
            stdout=subprocess.PIPE,
            text=True,
        )

    def log_tail(self):
        """Return the end of what the node wrote."""
        return self.process.log()[-4000:]
