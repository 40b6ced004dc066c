"""Workers that wait for the log are woken immediately, and fall back to polling."""

import os
import queue
import threading
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest

from replication.log.sending import lanes, worker_wakeup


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


@pytest.fixture
def queued(settings, tmp_path, monkeypatch):
    """Lanes 7 and 8 wait; return a queue of the lane and the thread of each task that is sent."""
    settings.RS3GW_DATA_DIR = tmp_path
    tasks = queue.SimpleQueue()

    def send_task(_, *, kwargs, **__):
        tasks.put((kwargs["lane_id"], threading.current_thread().name))

    monkeypatch.setattr(lanes, "waiting_lane_ids", lambda *_, **__: [7, 8])
    monkeypatch.setattr(worker_wakeup, "current_app", SimpleNamespace(send_task=send_task))
    return tasks


def test_local_worker_queues_the_tasks_of_other_processes(queued):
    worker_wakeup.WorkerNotifier().start_relay()
    worker_wakeup.WorkerNotifier().notify(0)
    assert {queued.get(timeout=30) for _ in range(2)} == {(7, "relay"), (8, "relay")}


def test_process_queues_its_own_tasks_when_the_worker_has_ended(queued, tmp_path):
    (tmp_path / "run").mkdir()
    os.mkfifo(tmp_path / "run" / "waiting-lanes")
    worker_wakeup.WorkerNotifier().notify(0)
    assert {queued.get(timeout=30) for _ in range(2)} == {(7, "doorbell"), (8, "doorbell")}
