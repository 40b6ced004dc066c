"""Lets a test's background calls to peers end before its stand-ins are removed.

A call that started later would fail, and the next test would find that peer marked as failing.
After the last test, it would read a database that is being removed.
"""

import threading

from cluster.rpc.peer_threads import PeerThreads
from replication.log.visibility.promise_requests import renewer

WAIT_SECONDS_MAX = 1.0
_open = set()
_changed = threading.Condition()


def install():
    submit = PeerThreads.submit

    def submit_and_count(threads, key, work):
        def run():
            try:
                work()
            finally:
                with _changed:
                    _open.discard(run)
                    _changed.notify_all()

        with _changed:
            _open.add(run)
        return submit(threads, key, run)

    PeerThreads.submit = submit_and_count


def wait():
    renewer.stop(WAIT_SECONDS_MAX)
    with _changed:
        _changed.wait_for(lambda: not _open, WAIT_SECONDS_MAX)
        _open.clear()
