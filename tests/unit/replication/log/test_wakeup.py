"""Workers that wait for the log are woken immediately, and fall back to polling."""

import threading
from concurrent.futures import ThreadPoolExecutor

from replication.log.sending import worker_wakeup


def test_wakeup_signal_reaches_all_waiting_workers(settings, tmp_path, monkeypatch):
    settings.RS3GW_DATA_DIR = tmp_path
    # A worker that is not woken runs out of time before it looks again.
    monkeypatch.setattr(worker_wakeup, "POLL_SECONDS", 30)
    has_looked, log = threading.Semaphore(0), []

    def has_grown():
        found = bool(log)
        has_looked.release()
        return found

    with ThreadPoolExecutor(2) as pool:
        waiting = []
        for _ in range(2):
            waiting.append(pool.submit(worker_wakeup.wait_for_log_growth, has_grown, 0, 30))
            assert has_looked.acquire(timeout=30)
        log.append("event")
        worker_wakeup.wake_workers(0)
        assert [one.result() for one in waiting] == [True, True]


def test_workers_poll_the_log_when_wakeup_pipe_is_unavailable(settings, tmp_path):
    settings.RS3GW_DATA_DIR = tmp_path / "missing"
    worker_wakeup.wake_workers(0)
    assert worker_wakeup.wait_for_log_growth([True, False].pop, 0, 30)
    assert not worker_wakeup.wait_for_log_growth(bool, 0, 0.01)
