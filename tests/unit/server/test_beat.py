"""Ticks run on schedule despite clock changes and failed or hanging ticks."""

import threading

import pytest
from celery import Celery, current_app

from rs3gw.common import check_hours, clock, commit_detection, database, traffic_tables
from rs3gw.common.background_tasks import declarations, run_records
from rs3gw.common.background_tasks.declarations import Declaration, Every
from rs3gw.common.background_tasks.next_run import AGAIN, IDLE, NextRun
from rs3gw.server import beat as beat_module
from rs3gw.server.beat import Beat
from tests.helpers.nodes.cluster import wait_until

INTERVAL_SECONDS = 5.0


class Clocks:
    """A wall clock that can be set, and a monotonic clock."""

    def __init__(self):
        self.wall_seconds, self.steady_seconds = 1_800_000_000.0, 50.0


class InlineExecutor:
    """An executor that runs everything in the calling thread."""

    def __init__(self, *_, **__):
        pass

    def submit(self, work, *arguments):
        work(*arguments)


@pytest.fixture
def clocks(monkeypatch):
    found = Clocks()
    monkeypatch.setattr(clock, "now", lambda: found.wall_seconds)
    monkeypatch.setattr(clock, "monotonic", lambda: found.steady_seconds)
    return found


@pytest.fixture
def committed(monkeypatch):
    """A stub of the database state: a list whose length changes with a commit."""
    found = []
    monkeypatch.setattr(commit_detection, "quiet_marker", lambda: len(found))
    monkeypatch.setattr(
        commit_detection, "quiet_settings_marker", lambda: len(found) - found.count("traffic")
    )
    monkeypatch.setattr(commit_detection, "is_marker_in_memory", lambda: True)
    monkeypatch.setattr(database, "release_connections", lambda: None)
    return found


@pytest.fixture
def runs():
    return []


@pytest.fixture
def application(runs):
    made = Celery("ticks", set_as_current=False, broker_url="memory://", fixups=[])

    @made.task(name="look", shared=False)
    def look():
        runs.append(clock.monotonic())
        return look.answers.pop(0) if look.answers else AGAIN

    look.answers = []
    options = {"queue": "maintain", "expires": 4.5}
    made.conf.beat_schedule = {
        "look": {"task": "look", "schedule": INTERVAL_SECONDS, "options": options}
    }
    return made


@pytest.fixture
def beat(application, clocks, committed, monkeypatch):
    monkeypatch.setattr(beat_module, "ThreadPoolExecutor", InlineExecutor)
    return Beat(application, 4)


def pass_time(beat, clocks, seconds):
    for _ in range(seconds):
        clocks.wall_seconds += 1.0
        clocks.steady_seconds += 1.0
        beat.start_due()


def test_periodic_task_runs_at_its_interval(beat, clocks, runs):
    pass_time(beat, clocks, 50)
    assert len(runs) == 10
    assert beat.start_due() == INTERVAL_SECONDS


@pytest.mark.parametrize("step_seconds", [-3600, 3600, -86_400])
def test_periodic_task_keeps_running_when_wall_clock_jumps(beat, clocks, runs, step_seconds):
    pass_time(beat, clocks, 20)
    clocks.wall_seconds += step_seconds
    pass_time(beat, clocks, 50)
    assert len(runs) == 14


def test_missed_periodic_runs_are_skipped(beat, clocks, runs):
    clocks.steady_seconds += 3600
    beat.start_due()
    beat.start_due()
    assert len(runs) == 1


def test_hanging_tasks_run_once_and_do_not_starve_the_others(application, clocks, committed, runs):
    release, started = threading.Event(), []

    @application.task(name="hang", shared=False)
    def hang(number):
        started.append(number)
        release.wait(60)

    look = application.conf.beat_schedule["look"]
    hanging = {f"hang-{n}": {**look, "task": "hang", "kwargs": {"number": n}} for n in range(6)}
    application.conf.beat_schedule = {**hanging, "look": look}
    beat = Beat(application, 2)
    try:
        pass_time(beat, clocks, 5)
        wait_until(lambda: len(started) == 2, 30, "two tasks start")
        assert runs == []
        wait_until(lambda: pass_time(beat, clocks, 5) or len(runs) >= 3, 30, "the last task runs")
        wait_until(lambda: sorted(started) == list(range(6)), 30, "each task starts once")
    finally:
        release.set()
        beat.stop()


def test_task_runs_when_the_database_is_down(beat, clocks, runs, monkeypatch):
    monkeypatch.setattr(commit_detection, "is_marker_in_memory", lambda: False)
    monkeypatch.setattr(commit_detection, "quiet_marker", lambda: 1 / 0)
    pass_time(beat, clocks, 10)
    assert len(runs) == 2


def test_idle_task_is_skipped_until_next_commit(beat, application, clocks, committed, runs):
    application.tasks["look"].answers += [IDLE, IDLE, AGAIN]
    pass_time(beat, clocks, 20)
    assert len(runs) == 1
    committed.append("a change")
    pass_time(beat, clocks, 10)
    assert len(runs) == 2
    pass_time(beat, clocks, int(beat_module.IDLE_SECONDS_MAX))
    assert len(runs) == 4


@pytest.mark.parametrize("table", ["storage_objectversion", "storage_bucket"])
def test_traffic_wakes_only_a_task_that_reads_it(
    application, clocks, committed, monkeypatch, table
):
    monkeypatch.setattr(beat_module, "ThreadPoolExecutor", InlineExecutor)
    reads = []

    @application.task(name="read", shared=False)
    def read():
        reads.append(traffic_tables.record_statement(f"SELECT 1 FROM {table}"))
        return IDLE

    look = application.conf.beat_schedule["look"]
    application.conf.beat_schedule = {"read": {**look, "task": "read", "kwargs": {}}}
    beat = Beat(application, 1)
    pass_time(beat, clocks, 20)
    committed.append("traffic")
    pass_time(beat, clocks, 20)
    assert len(reads) == 1 + (table == "storage_objectversion")


def test_idle_task_runs_at_the_time_that_it_named(beat, application, clocks, runs):
    application.tasks["look"].answers += [NextRun(60), IDLE]
    pass_time(beat, clocks, 600)
    assert [at - runs[0] for at in runs] == [0, 60]


def test_skipped_task_does_not_count_as_late(beat, application, clocks):
    application.tasks["look"].answers += [IDLE]
    pass_time(beat, clocks, 600)
    assert run_records.reports()["look"].idle_seconds <= INTERVAL_SECONDS


def test_check_waits_for_the_check_hours(
    application, clocks, committed, runs, settings, monkeypatch
):
    monkeypatch.setattr(beat_module, "ThreadPoolExecutor", InlineExecutor)
    schedule = (Every(INTERVAL_SECONDS, "look", is_check=True),)
    declared = Declaration(name="look", description="", schedule=schedule)
    monkeypatch.setattr(declarations, "find", lambda _: declared)
    # The clocks start at 08:00 UTC.
    settings.RS3GW_CHECK_PERIODS = check_hours.parse("hours", ["8:05-8:06"])
    beat, started_at = Beat(application, 4), clock.monotonic()
    pass_time(beat, clocks, 600)
    assert [at - started_at for at in runs] == list(range(300, 360, 5))


def test_every_thread_uses_the_nodes_celery_app():
    found = []
    thread = threading.Thread(target=lambda: found.append(current_app.main))
    thread.start()
    thread.join()
    assert found == ["rs3gw"]


def test_periodic_task_runs_again_after_failure(application, committed):
    came_again = threading.Event()
    failures = [RuntimeError("nobody expected this")]

    @application.task(name="fail", shared=False)
    def fail():
        if failures:
            raise failures.pop()
        came_again.set()

    options = {"queue": "pulse", "expires": 5.0}
    application.conf.beat_schedule = {
        "fail": {"task": "fail", "schedule": 0.01, "options": options}
    }
    beat = Beat(application, 1)
    beat.start()
    assert came_again.wait(30)
    beat.stop()
