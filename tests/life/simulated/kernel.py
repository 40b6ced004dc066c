"""Lets the processes of a life take turns. When all of them wait, the time leaps ahead."""

import math
import os
import pickle
import random
import select
import signal
import socket
import sys
import traceback
from dataclasses import dataclass, field

from tests.life.simulated import syncs
from tests.life.simulated.timeline import timeline
from tests.life.simulated.turns import MESSAGE_BYTES_MAX, turns
from tests.life.world.hardware import HOST_VARIABLE, Hardware, own_host

TURN_SECONDS, PAUSE_SECONDS_MIN = 0.00005, 0.01
_read, _poll, _set_blocking = os.read, select.poll, os.set_blocking


@dataclass(eq=False)
class Process:
    pid: int
    group: int
    channel: int
    epoll: select.epoll
    wakes_at: float = 0.0
    is_stopped: bool = False
    signals: list[int] = field(default_factory=list)


class Kernel:
    """`start`, `replace`, `skip`, `status` and `signal` are the requests of processes."""

    def __init__(self, seed, run_program):
        self._rng, self._run_program = random.Random(seed), run_program
        self._processes, self._statuses, self._poller = {}, {}, _poll()
        self._skips_to, self._successors = 0.0, {}

    def run(self, first):
        """Run a function as the first process, until it ends."""
        timeline.begin()
        pid = self._fork(first, own_host())
        while pid in self._processes:
            running = [one for one in self._processes.values() if not one.is_stopped]
            with_input, now = dict(self._poller.poll(0)), timeline.now
            ready = [p for p in running if p.wakes_at <= now or p.epoll.fileno() in with_input]
            if ready:
                timeline.advance_to(now + TURN_SECONDS)
                self._give_turn(self._rng.choice(ready))
            else:
                wakes_at = min(one.wakes_at for one in running)
                assert wakes_at < math.inf, "All processes wait for ever."
                is_pause = wakes_at - now >= PAUSE_SECONDS_MIN
                timeline.advance_to(max(wakes_at, self._skips_to) if is_pause else wakes_at)

    def _give_turn(self, process):
        answer, process.signals = process.signals, []
        while True:
            os.write(process.channel, pickle.dumps(answer))
            if not (message := _read(process.channel, MESSAGE_BYTES_MAX)):
                self._reap(process)
                return
            name, *arguments = pickle.loads(message)
            if name == "wait":
                [process.wakes_at] = arguments
                return
            answer = getattr(self, name)(*arguments)

    def start(self, words, environment, folder, streams, leader):
        def program():
            sys.orig_argv = [sys.executable, "rs3gw", *words]
            self._run_program(words, environment, folder)

        flags = (os.O_RDONLY, os.O_WRONLY | os.O_APPEND, os.O_WRONLY | os.O_APPEND)
        files = list(map(os.open, streams, flags, strict=False))
        pid = self._fork(program, environment[HOST_VARIABLE], files)
        self._processes[pid].group = self._processes[leader or pid].group
        for file in files:
            os.close(file)
        return pid

    def replace(self, pid, *command):
        """Start a process in place of one that is about to end, as `execv` does.

        The new process has another ID, but `status` and `signal` also find it by the old one.
        """
        successor = self._successors[pid] = self.start(*command, pid)
        self._processes[successor].signals = self._processes[pid].signals
        for process in self._processes.values():
            if process.group == pid:
                process.group = successor

    def _present(self, pid):
        while pid in self._successors:
            pid = self._successors[pid]
        return pid

    def skip(self, seconds):
        """It waits for a pause: a sync that lasted for days would be an accident."""
        self._skips_to = timeline.now + seconds

    def status(self, pid):
        return self._statuses.get(self._present(pid))

    def signal(self, pid, number, is_for_group):
        if target := self._processes.get(self._present(pid)):
            group = [one for one in self._processes.values() if one.group == target.group]
            for process in group if is_for_group else [target]:
                process.is_stopped = number == signal.SIGSTOP
                if number not in (signal.SIGSTOP, signal.SIGCONT):
                    process.signals.append(number)
                    process.wakes_at = 0.0

    def _fork(self, program, host, streams=()):
        ours, theirs = (end.detach() for end in socket.socketpair(type=socket.SOCK_SEQPACKET))
        for end in (ours, theirs):
            _set_blocking(end, True)
        epoll, seed = select.epoll(), self._rng.random()
        if not (pid := os.fork()):
            for number, file in enumerate(streams):
                os.dup2(file, number)
            signals = pickle.loads(_read(theirs, MESSAGE_BYTES_MAX))
            turns.enter_process(theirs, epoll)
            timeline.enter_process(Hardware.of(host))
            random.seed(seed)
            signal.signal(signal.SIGKILL, syncs.lose_power)
            os._exit(syncs.POWER_LOST if signals else _exit_status(program))
        os.close(theirs)
        self._poller.register(epoll, select.POLLIN)
        self._processes[pid] = Process(pid, pid, ours, epoll)
        return pid

    def _reap(self, process):
        status = self._statuses[process.pid] = os.waitstatus_to_exitcode(
            os.waitpid(process.pid, 0)[1]
        )
        if status == syncs.POWER_LOST and process.group == process.pid:
            self.signal(process.pid, signal.SIGKILL, is_for_group=True)
        del self._processes[process.pid]
        self._poller.unregister(process.epoll)
        process.epoll.close()
        os.close(process.channel)


def _exit_status(program):
    try:
        program()
    except SystemExit as ending:
        if not isinstance(ending.code, str):
            return ending.code or 0
        sys.stderr.write(f"{ending.code}\n")
        return 1
    except BaseException:
        traceback.print_exc()
        return 1
    finally:
        sys.stdout.flush()
        sys.stderr.flush()
    return 0
