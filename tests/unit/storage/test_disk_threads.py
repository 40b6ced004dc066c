"""The calls of a hanging disk hold up no other disk."""

import threading

from rs3gw.storage.disks.disk_threads import THREADS_MAX, threads_of


def test_other_disk_answers_while_many_calls_hang():
    released = threading.Event()
    calls = [threads_of("a").submit(lambda: released.wait(30)) for _ in range(3 * THREADS_MAX)]
    try:
        assert threads_of("b").submit(int).wait(10)
    finally:
        released.set()
    assert all(call.wait(20) for call in calls)
