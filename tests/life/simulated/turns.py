"""Lets the threads of a process take turns: one runs until it waits.

When all of them wait, the process tells the kernel until when, and sleeps.
"""

import _thread
import heapq
import math
import os
import pickle
import queue
import signal
import sys
import threading
import time
import traceback
from collections import deque
from contextlib import suppress
from itertools import count

from tests.life.simulated.timeline import timeline

MESSAGE_BYTES_MAX = 2**16
_read, _handlers = os.read, {}


class Waiter:
    """One wait of one thread."""

    __slots__ = ("baton", "is_woken")

    def __init__(self):
        self.baton, self.is_woken = _thread.allocate_lock(), False
        self.baton.acquire()


class Turns:
    def __init__(self):
        self.enter_process(None, None)

    def enter_process(self, channel, epoll):
        """The kernel has the other end of `channel`, and watches `epoll` too."""
        self._channel, self._epoll = channel, epoll
        self._ready, self._timers, self._by_file = deque(), [], {}
        self._order, self._ended_thread = count(), 0

    def ask_kernel(self, *request):
        os.write(self._channel, pickle.dumps(request))
        return pickle.loads(_read(self._channel, MESSAGE_BYTES_MAX))

    def wake(self, waiter):
        if not waiter.is_woken:
            waiter.is_woken = True
            self._ready.append(waiter)

    def wait(self, waiter, seconds=None):
        if seconds is not None and seconds < math.inf:
            heapq.heappush(self._timers, (timeline.now + seconds, next(self._order), waiter))
        self._next().baton.release()
        self._take_turn(waiter)

    def sleep(self, seconds):
        self.wait(Waiter(), seconds)

    def wait_for_files(self, events_by_file, seconds):
        """Wait until one may be ready, or for so long."""
        waiter = Waiter()
        for file, events in events_by_file.items():
            self._by_file.setdefault(file, {})[waiter] = events
            self._watch(file)
        self.wait(waiter, seconds)
        for file in events_by_file:
            del self._by_file[file][waiter]
            self._watch(file)

    def close_file(self, file):
        for waiter in self._by_file.get(file, ()):
            self.wake(waiter)

    def _watch(self, file):
        events = 0
        for wanted in self._by_file[file].values():
            events |= wanted
        # Another thread may have closed it.
        with suppress(OSError):
            try:
                self._epoll.register(file, events) if events else self._epoll.unregister(file)
            except FileExistsError:
                self._epoll.modify(file, events)

    def _next(self):
        timers = self._timers
        while not self._ready:
            while timers and timers[0][2].is_woken:
                heapq.heappop(timers)
            for number in self.ask_kernel("wait", timers[0][0] if timers else math.inf):
                threading.Thread(target=_handle_signal, args=[number]).start()
            for file, _ in sorted(self._epoll.poll(0, 64)):
                for waiter in self._by_file[file]:
                    self.wake(waiter)
            while timers and timers[0][0] <= timeline.now:
                self.wake(heapq.heappop(timers)[2])
        return self._ready.popleft()

    def _take_turn(self, waiter):
        waiter.baton.acquire()
        # A thread frees its locals after its last turn.
        while self._ended_thread and os.access(f"/proc/self/task/{self._ended_thread}", os.F_OK):
            _real_sleep(1e-5)
        self._ended_thread = 0

    def start_thread(self, thread):
        thread.has_ended, waiter = threading.Event(), Waiter()
        thread._ident = _thread.start_new_thread(self._run_thread, (thread, waiter))
        threading._active[thread.ident] = thread
        self.wake(waiter)

    def _run_thread(self, thread, waiter):
        self._take_turn(waiter)
        try:
            thread.run()
        except Exception:
            traceback.print_exc(file=sys.stderr)
        thread.has_ended.set()
        following = self._next()
        del threading._active[thread.ident]
        self._ended_thread = _thread.get_native_id()
        following.baton.release()


def _handle_signal(number):
    if not callable(handler := _handlers.get(number)):
        os._exit(128 + number)
    handler(number, None)


turns, _real_sleep = Turns(), time.sleep


class Lock:
    __slots__ = ("__weakref__", "_is_held", "_waiters")

    def __init__(self):
        self._is_held, self._waiters = False, []

    def acquire(self, blocking=True, timeout=-1):
        if not self._is_held:
            self._is_held = True
            return True
        if not blocking or timeout == 0:
            return False
        self._waiters.append(waiter := Waiter())
        turns.wait(waiter, None if timeout < 0 else timeout)
        if has_timed_out := waiter in self._waiters:
            self._waiters.remove(waiter)
        return not has_timed_out

    def release(self, *_):
        if not self._is_held:
            raise RuntimeError("release unlocked lock")
        if self._waiters:
            turns.wake(self._waiters.pop(0))
        else:
            self._is_held = False

    def locked(self):
        return self._is_held

    __enter__, __exit__, _at_fork_reinit = acquire, release, __init__


def install():
    """Replace the parts of the standard library that block. It offers no public way."""
    threading.Lock = threading._allocate_lock = Lock
    threading.RLock, queue.SimpleQueue = threading._PyRLock, queue._PySimpleQueue
    threading._time = queue.time = timeline.monotonic
    threading.Thread.start = lambda thread: turns.start_thread(thread)
    threading.Thread.join = lambda thread, timeout=None: thread.has_ended.wait(timeout)
    threading.Thread.is_alive = lambda thread: bool(thread.ident) and not thread.has_ended.is_set()
    time.sleep, signal.signal = turns.sleep, _handlers.__setitem__
