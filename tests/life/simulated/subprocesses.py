"""Starts each command of rs3gw as a simulated process. Files take the place of pipes."""

import math
import os
import signal
import subprocess
from functools import cached_property
from pathlib import Path

from tests.life.simulated.timeline import nameless_file, timeline
from tests.life.simulated.turns import turns
from tests.life.world.hardware import HOST_VARIABLE, own_host

POLL_SECONDS = 0.05


class Popen:
    returncode = None

    def __init__(self, args, *, stdin=None, stdout=None, stderr=None, env=None, cwd=".", **options):
        self.args, self._is_text, self._pipes = args, options.get("text"), {}
        starts = [n for n, word in enumerate(args) if Path(word).name in ("manage.py", "rs3gw")]
        if not starts:
            raise FileNotFoundError(f"A simulated machine has no {args[0]}.")
        streams = [self._path_of(0, stdin), self._path_of(1, stdout)]
        streams.append(streams[1] if stderr == subprocess.STDOUT else self._path_of(2, stderr))
        environment = {HOST_VARIABLE: own_host(), **(env or os.environ)}
        words = list(map(str, args[starts[0] + 1 :]))
        folder, leader = (
            Path(cwd).absolute(),
            0 if options.get("start_new_session") else os.getpid(),
        )
        self.pid = turns.ask_kernel("start", words, environment, folder, streams, leader)

    def _path_of(self, number, stream):
        if stream == subprocess.DEVNULL:
            return os.devnull
        files = Path(f"/proc/{os.getpid()}/fd")
        if stream == subprocess.PIPE:
            return self._pipes.setdefault(number, files / str(nameless_file()))
        return files / str(number if stream is None else stream.fileno())

    @cached_property
    def stdin(self):
        """The process has its first turn only when this one waits."""
        return self._pipes[0].open("wb", buffering=0)

    def poll(self):
        self.returncode = turns.ask_kernel("status", self.pid)
        return self.returncode

    def wait(self, timeout=None):
        deadline = timeline.now + (timeout or math.inf)
        while self.poll() is None:
            if timeline.now > deadline:
                raise subprocess.TimeoutExpired(self.args, timeout)
            turns.sleep(POLL_SECONDS)
        return self.returncode

    def communicate(self, typed=None, timeout=None):
        if typed:
            self._pipes[0].write_bytes(typed.encode() if self._is_text else typed)
        self.wait(timeout)
        read = Path.read_text if self._is_text else Path.read_bytes
        return [read(self._pipes[n]) if n in self._pipes else None for n in (1, 2)]

    def terminate(self):
        turns.ask_kernel("signal", self.pid, signal.SIGTERM, False)

    def kill(self):
        turns.ask_kernel("signal", self.pid, signal.SIGKILL, False)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for path in self._pipes.values():
            os.close(int(path.name))

    def __class_getitem__(cls, _):
        return cls


def execv(_program, args):
    """Run a command of rs3gw in place of this process, with its variables and its streams."""
    streams = [f"/proc/{os.getpid()}/fd/{number}" for number in range(3)]
    words = args[args.index("rs3gw") + 1 :]
    turns.ask_kernel("replace", os.getpid(), words, dict(os.environ), Path.cwd(), streams)
    os._exit(0)


def install():
    os.execv = execv
    subprocess.Popen = Popen
    os.killpg = lambda pid, number: turns.ask_kernel("signal", pid, number, True)
