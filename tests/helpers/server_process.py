"""Starts, watches and ends the process of a node or of another server."""

import os
import signal
import subprocess
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import psutil
import requests

from tests.helpers.servers import ENDS_WITH_US, wait_until

START_SECONDS = 180
STOP_SECONDS = 60


def without_settings():
    """Return this process's environment without its settings of rs3gw."""
    return {name: text for name, text in os.environ.items() if not name.startswith("RS3GW_")}


def is_running(pid):
    """Return whether a process is there and not a zombie."""
    try:
        text = Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return False
    return text.rpartition(")")[2].split()[0] not in "ZX"


class ServerProcess(subprocess.Popen):
    """A process that appends to a log file, and ends with the run."""

    def __init__(self, command, *, env, log_file, cwd=None):
        self._log_file = log_file
        with log_file.open("ab") as log:
            streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
            # Linux shares the processor by session, so busy nodes do not starve one that starts.
            super().__init__(
                [*ENDS_WITH_US, *command], env=env, cwd=cwd, start_new_session=True, **streams
            )

    def log(self):
        return self._log_file.read_text(errors="replace")

    def answers(self, url, ca_file=None):
        """Return whether a GET succeeds; fail with the log if the process has ended."""
        assert self.poll() is None, self.log()[-8000:]
        try:
            return requests.get(url, timeout=5, verify=ca_file or True).ok
        except requests.exceptions.SSLError:
            raise
        except requests.RequestException:
            return False

    def wait_for_answer(self, url, ca_file=None):
        wait_until(lambda: self.answers(url, ca_file), seconds=START_SECONDS, what=url)

    def stop(self):
        """Ask it to end; if it does not, kill it and fail."""
        self.terminate()
        try:
            wait_until(lambda: self.poll() is not None, seconds=STOP_SECONDS, what="it stops")
        finally:
            self.kill_all()

    def kill_all(self):
        """End it and all its children at once, as a loss of power would."""
        if self.poll() is not None:
            return
        # It must not start another process meanwhile.
        self.send_signal(signal.SIGSTOP)
        family = self._family()
        for process in reversed(family):
            with suppress(psutil.NoSuchProcess):
                process.kill()
        self.wait()
        pids = [process.pid for process in family]
        wait_until(lambda: not any(map(is_running, pids)), seconds=20, what="its children end")

    @contextmanager
    def frozen(self):
        with ExitStack() as thaw:
            for process in self._family():
                process.suspend()
                thaw.callback(process.resume)
            yield

    def _family(self):
        with suppress(psutil.NoSuchProcess):
            first = psutil.Process(self.pid)
            return [first, *first.children(recursive=True)]
        return []
