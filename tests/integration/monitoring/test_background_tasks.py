"""Background tasks that hang, fail or do not run are listed, shown on the overview, and alert."""

import shutil
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import replace

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from cluster import selectors as cluster
from cluster import transport
from cluster.errors import PeerUnreachable
from replication.regions import tasks as region_tasks
from replication.regions.failover import report_exchange
from replication.regions.failover.tasks import supervise_failover
from replication.regions.pauses import region_pauses
from rs3gw.alerts import measuring, selectors
from rs3gw.alerts import tasks as alert_tasks
from rs3gw.common import clock, node_confirmation, process_state
from rs3gw.common.background_tasks import declarations, message_threads, run_records, task_states
from rs3gw.common.background_tasks.status_socket import Role, StatusSocket
from rs3gw.monitoring import task_list
from tests.helpers.nodes.cluster import wait_until

END_PAUSES = "rs3gw.console.tasks.end_pauses"
DRAIN = "replication.tasks.drain_lane"


@pytest.fixture
def worker(node):
    """Let this process report as the node's worker."""
    process_state.reset()
    status = StatusSocket(Role.SCHEDULER, Role.CONSUMER)
    status.open()
    yield status
    status.close()


@pytest.fixture
def advance(monkeypatch):
    offset, monotonic, now = [0.0], clock.monotonic, clock.now
    monkeypatch.setattr(clock, "monotonic", lambda: monotonic() + offset[0])
    monkeypatch.setattr(clock, "now", lambda: now() + offset[0])
    return lambda seconds: offset.__setitem__(0, offset[0] + seconds)


def status(name):
    return next(task for task in task_states.local_statuses() if task.name == name)


def overview(console):
    return "".join(console.get("/admin/?live").json()["fragments"].values())


def fail():
    raise RuntimeError("no route to postgres://rs3gw:hunter2@db")


@contextmanager
def hanging(name, arguments=""):
    started, release = threading.Event(), threading.Event()
    with ThreadPoolExecutor(1) as pool:
        task = declarations.find(name)
        pool.submit(run_records.run, task, lambda: started.set() or release.wait(60), arguments)
        assert started.wait(30)
        try:
            yield
        finally:
            release.set()


def test_api_lists_interval_last_run_and_duration(console, worker):
    region_tasks.end_pauses()

    tasks = {task["name"]: task for task in console.get("/api/tasks").json()}

    listed = tasks[END_PAUSES]
    assert (listed["state"], listed["interval_seconds"], listed["runs"]) == ("idle", 10, 1)
    assert listed["last_run_at"]
    assert listed["last_duration_seconds"] > 0
    assert (tasks[DRAIN]["interval_seconds"], tasks[DRAIN]["last_run_at"]) == (None, None)
    assert "background task" not in overview(console)


def test_recording_and_listing_runs_make_no_queries(worker):
    with CaptureQueriesContext(connection) as queries:
        run_records.run(declarations.find(END_PAUSES), lambda: None)
        assert status(END_PAUSES).runs == 1
    assert len(queries) == 0


def test_failing_task_is_shown_without_secrets_until_it_succeeds(console, worker, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(region_pauses, "end_expired", fail)
        for _ in range(3):
            assert status(END_PAUSES).state == "idle"
            with pytest.raises(RuntimeError):
                region_tasks.end_pauses()

    assert f"{END_PAUSES} keeps failing" in overview(console)
    for text in (
        overview(console),
        *(console.get(p).text for p in ("/admin/tasks/", "/api/tasks")),
    ):
        assert "RuntimeError: no route" in text
        assert "hunter2" not in text
    assert f'rs3gw_task_failing{{task="{END_PAUSES}"}} 1.0' in console.get("/metrics").text
    assert ("task_fails", END_PAUSES) in measuring.measure_all()

    region_tasks.end_pauses()
    recovered = status(END_PAUSES)
    assert (recovered.state, recovered.consecutive_failures) == ("idle", 0)
    assert recovered.last_error


def test_success_of_one_lane_does_not_hide_failures_of_another(worker, advance):
    for _ in range(3):
        with suppress(RuntimeError):
            run_records.run(declarations.find(DRAIN), fail, "lane 1")
        run_records.run(declarations.find(DRAIN), lambda: None, "lane 2")
    assert status(DRAIN).state == "failing"
    advance(run_records.FAILURES_KEPT_SECONDS + 1)
    assert status(DRAIN).state == "idle"


def test_hanging_task_is_shown_and_not_started_again(console, worker, advance):
    with hanging(END_PAUSES):
        assert status(END_PAUSES).state == "running"
        assert run_records.run(declarations.find(END_PAUSES), fail) is None
        advance(61)
        assert f"{END_PAUSES} hangs" in overview(console)
        assert f'rs3gw_task_hanging{{task="{END_PAUSES}"}} 1.0' in console.get("/metrics").text
        assert ("task_hangs", END_PAUSES) in measuring.measure_all()
    assert status(END_PAUSES).state == "idle"


def test_hanging_task_does_not_block_celery_worker_thread():
    release, task = threading.Event(), declarations.find(DRAIN)
    assert message_threads.run(task, lambda: "sent") == "sent"
    assert not message_threads.run(replace(task, hangs_after_seconds=0.2), lambda: release.wait(60))
    release.set()
    wait_until(lambda: not message_threads.has_hanging_runs(), 30, "the run ends")


def test_only_so_many_waiting_tasks_free_their_worker_thread(monkeypatch):
    monkeypatch.setattr(message_threads, "ASIDE_MAX", 1)
    release, ended, task = threading.Event(), [], declarations.find(DRAIN)

    def wait_aside():
        ended.append(message_threads.step_aside() and release.wait(60))

    message_threads.run(task, wait_aside)
    message_threads.run(task, wait_aside)
    assert ended == [False]
    release.set()
    message_threads.wait_for_runs_aside(60)
    assert ended == [False, True]


def test_overdue_task_is_late_and_task_without_worker_is_stopped(console, worker, advance):
    advance(101)
    assert status(END_PAUSES).state == "late"
    assert status("rs3gw.audit.tasks.trim").state == "idle"
    assert "are overdue" in overview(console)
    assert ("task_not_running", END_PAUSES) in measuring.measure_all()

    worker.roles = (Role.SCHEDULER,)
    assert status(DRAIN).state == "stopped"
    worker.close()
    assert "does not answer" in console.get("/admin/tasks/").text
    assert f'rs3gw_task_not_running{{task="{END_PAUSES}"}} 1.0' in console.get("/metrics").text


def test_tasks_of_an_unconfirmed_node_are_disabled_and_not_late(worker, advance):
    node_confirmation.mark_unconfirmed()
    advance(200)
    region_tasks.end_pauses()
    assert status(END_PAUSES).state == "disabled"
    node_confirmation.confirm()
    assert (status(END_PAUSES).state, status(END_PAUSES).runs) == ("idle", 0)


def test_failure_of_the_alert_task_raises_an_alert(worker, advance, monkeypatch):
    monkeypatch.setattr(measuring, "measure_all", fail)
    for _ in range(14):
        advance(15)
        with pytest.raises(RuntimeError):
            alert_tasks.watch()
    firing = [(alert.rule.name, alert.state.about) for alert in selectors.firing_alerts()]
    assert ("Rs3gwTaskFails", "rs3gw.alerts.tasks.watch") in firing


def test_hang_of_the_alert_task_raises_an_alert(worker, advance):
    with hanging(alert_tasks.watch.name):
        for _ in range(10):
            advance(15)
            alert_tasks.send()
    assert "Rs3gwTaskHangs" in [alert.rule.name for alert in selectors.firing_alerts()]


def test_failover_supervision_runs_independently_of_pause_expiry(worker, monkeypatch):
    calls = []
    monkeypatch.setattr(region_pauses, "end_expired", fail)
    monkeypatch.setattr(report_exchange, "partners", lambda: calls.append(1) or [])
    supervise_failover()
    assert calls


def test_status_sockets_work_in_long_path_and_stale_ones_are_removed(
    settings, tmp_path, monkeypatch
):
    settings.RS3GW_DATA_DIR = tmp_path / ("long" * 40)
    directory = settings.RS3GW_DATA_DIR / "run" / "tasks"
    directory.mkdir(parents=True)
    monkeypatch.chdir(directory)
    with socket.socket(socket.AF_UNIX) as dead:
        dead.bind("dead.sock")
    assert status(DRAIN).state == "stopped"
    own = StatusSocket(Role.CONSUMER)
    own.open()
    try:
        assert status(DRAIN).state != "stopped"
        assert not (directory / "dead.sock").exists()
        shutil.rmtree(directory)
        assert status(DRAIN).state == "stopped"
    finally:
        own.close()


def test_task_status_of_another_node_is_fetched_from_that_node(console, worker, monkeypatch):
    region_tasks.end_pauses()
    other = replace(cluster.self_info(), node_id="node-2")
    monkeypatch.setattr(cluster, "member", {"node-2": other}.get)
    responses = [task_list.TASKS.answer.encode(task_states.local_statuses()), b'[{"name": 1}]']

    class Client:
        def request(self, *_, **__):
            if not responses:
                raise PeerUnreachable("node-2 does not answer.")
            return transport.PeerResponse(200, None, responses.pop(0))

    monkeypatch.setattr(transport, "client", lambda node: Client())

    [card] = console.get("/admin/tasks/?node=node-2").context["cards"]
    assert [task.name for task, *_ in card["rows"] if task.last_run_at] == [END_PAUSES]
    # The second answer is malformed, and then the node is silent.
    for _ in range(2):
        assert "did not report its tasks" in console.get("/admin/tasks/?node=node-2").text
    assert console.get("/api/tasks?node=node-2").status_code == 503
    assert console.get("/api/tasks?node=nobody").status_code == 404
