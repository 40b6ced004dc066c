"""Lets a test's background calls to peers end before its stand-ins are removed.

A call that started later would fail, and the next test would find that peer marked as failing.
"""

import threading

WAIT_SECONDS_MAX = 1.0
_open = set()
_changed = threading.Condition()
test_runs = threading.Event()


def install():
    from cluster.rpc.peer_threads import PeerThreads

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
            # That thread goes on for seconds after a test's last request.
            if threading.current_thread().name == "promises" and not test_runs.is_set():
                return False
            _open.add(run)
        return submit(threads, key, run)

    PeerThreads.submit = submit_and_count


def wait():
    with _changed:
        test_runs.clear()
        _changed.wait_for(lambda: not _open, WAIT_SECONDS_MAX)
        _open.clear()
