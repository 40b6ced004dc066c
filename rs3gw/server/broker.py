"""The embedded broker: a private Redis on a Unix socket, for nodes without RS3GW_BROKER_URL.

Its messages only wake workers, so it persists nothing. The workers of a node share it. It dies with
the worker that started it, and another worker then starts a new one. A machine without
Redis uses `pipe_transport` instead.
"""

import logging
import os
import socket
import subprocess
import threading
from collections import deque
from pathlib import Path
from typing import IO

from rs3gw.common import clock, path_checks
from rs3gw.common.environment.broker_url import socket_path
from rs3gw.common.logs.log_format import fields
from rs3gw.server.supervisor import die_with_parent

logger = logging.getLogger(__name__)
START_SECONDS = 10.0
WATCH_SECONDS = 0.5
BACKOFF_SECONDS_MAX = 10.0
MEMORY_MAX = "64mb"
# When the broker exits unexpectedly, the warning quotes this many of its last lines.
LAST_LINES_MAX = 5


class EmbeddedBroker:
    """The broker's process and the thread that watches it."""

    def __init__(self, data_dir: Path, program: str) -> None:
        self._program = program
        self._socket = socket_path(data_dir)
        self._pid_file = data_dir / "run" / "broker.pid"
        self._process: subprocess.Popen[bytes] | None = None
        self._has_exited = False
        self._last_lines: deque[str] = deque(maxlen=LAST_LINES_MAX)
        self._stopping = threading.Event()

    def start(self) -> None:
        """Start the broker and its watchdog thread; return when it listens or has failed."""
        # The parent-death signal is bound to a thread, so the watchdog starts every process.
        threading.Thread(target=self._watch, name="broker-watch", daemon=True).start()
        deadline = clock.monotonic() + START_SECONDS
        while not (self._has_exited or self._is_listening()) and clock.monotonic() < deadline:
            clock.sleep(0.01)

    def stop(self) -> None:
        self._stopping.set()
        if self._process is not None:
            self._process.terminate()

    def _is_listening(self) -> bool:
        with socket.socket(socket.AF_UNIX) as probe:
            probe.settimeout(1.0)
            return probe.connect_ex(str(self._socket)) == 0

    def _launch(self) -> subprocess.Popen[bytes]:
        self._socket.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        self._pid_file.parent.mkdir(parents=True, exist_ok=True)
        self._socket.unlink(missing_ok=True)
        command = [self._program, "--port", "0", "--unixsocket", str(self._socket)]
        command += ["--unixsocketperm", "600", "--save", "", "--appendonly", "no"]
        command += ["--maxmemory", MEMORY_MAX, "--maxmemory-policy", "allkeys-lru"]
        command += ["--dir", str(self._socket.parent), "--loglevel", "warning", "--hz", "2"]
        # Redis exits if the locale is not installed, such as one that ssh has forwarded.
        variables = os.environ | {"LC_ALL": "C"}
        self._process = subprocess.Popen(  # noqa: S603  (no user input)
            command,
            env=variables,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            preexec_fn=die_with_parent,
        )
        self._pid_file.write_text(str(self._process.pid))
        return self._process

    def _wait_for(self, process: subprocess.Popen[bytes]) -> None:
        """Wait until the broker exits, and log what it prints."""
        assert process.stdout is not None
        self._last_lines.clear()
        with process.stdout as output:
            os.set_blocking(output.fileno(), False)
            self._wait_for_exit(process, output)
            self._log_output(output)

    def _log_output(self, output: IO[bytes]) -> None:
        """Pass the broker's new lines to the node's log, so that they get the log's format.

        They are logged at the level `debug`, because at every start Redis prints a banner, and
        advice on saving data that does not apply to this broker.
        """
        for line in (output.read() or b"").decode(errors="replace").splitlines():
            logger.debug("Redis says: %s", line)
            self._last_lines.append(line)

    def _wait_for_exit(self, process: subprocess.Popen[bytes], output: IO[bytes]) -> None:
        """Wait until the broker exits; terminate it if its socket file was deleted."""
        must_listen_at = clock.monotonic() + START_SECONDS
        while process.poll() is None:
            self._stopping.wait(WATCH_SECONDS)
            self._log_output(output)
            if path_checks.seems_to_exist(self._socket):
                must_listen_at = 0.0
            elif clock.monotonic() > must_listen_at:
                process.terminate()
                process.wait()

    def _watch(self) -> None:
        backoff_seconds = 0.0
        while not self._stopping.is_set():
            if self._is_listening():
                # Another worker of this node has started one.
                self._stopping.wait(WATCH_SECONDS)
                continue
            started = clock.monotonic()
            try:
                self._wait_for(self._launch())
            except OSError as error:
                logger.warning("the embedded broker cannot be started: %s", error)
            self._has_exited = True
            if self._stopping.is_set():
                return
            logger.warning(
                "the embedded broker exited; restarting it",
                extra=fields(last_lines="\n".join(self._last_lines)),
            )
            if clock.monotonic() - started > 10:
                backoff_seconds = 0.0
            backoff_seconds = min(BACKOFF_SECONDS_MAX, max(WATCH_SECONDS, backoff_seconds * 2))
            self._stopping.wait(backoff_seconds)
