"""The declared tasks. Messages and operators rely on their names."""

import re
from pathlib import Path

import pytest

from rs3gw.celery import app
from rs3gw.common.background_tasks import declarations
from rs3gw.common.background_tasks.next_run import NextRun

ROOT = Path(__file__).parents[3]
RELEASED = {
    "cluster": "gossip heartbeat",
    "replication": "carry close_gaps compare drain_lane forget heal look_again scrub send_canaries "
    "sum_index sweep take_history tidy trim_log work_on_jobs",
    "rs3gw.alerts": "send watch",
    "rs3gw.audit": "trim",
    "rs3gw.console": "end_pauses share_people",
    "rs3gw.s3": "deliver_access_logs expire_objects",
    "rs3gw.storage": "collect_unused_blobs make_room measure_buckets tend_conflicts",
    "rs3gw.usage": "update_history",
}
RELEASED_ENTRIES = (
    "heartbeat gossip sweep close-gaps carry-out-comparisons sum-index work-on-jobs canaries "
    "compare take-history watch-for-alerts send-alerts share-people end-pauses look-again trim-log "
    "forget tidy heal scrub trim-audit-log collect-bodies make-room tend-conflicts measure-buckets "
    "update-usage deliver-access-logs expire-objects"
)


def test_released_tasks_keep_their_names_and_store_no_results():
    app.loader.import_default_modules()

    for package, functions in RELEASED.items():
        for function in functions.split():
            task = app.tasks[f"{package}.tasks.{function}"]
            assert (task.ignore_result, task.acks_late) == (True, True)


def test_beat_schedule_matches_declared_tasks_and_keeps_released_entries():
    declared = [entry.entry_name for task in declarations.load_all() for entry in task.schedule]

    assert sorted(app.conf.beat_schedule) == sorted(declared)
    assert {*RELEASED_ENTRIES.split(), "supervise-failover"} <= set(declared)
    assert app.conf.beat_schedule["compare"]["kwargs"] == {"by_schedule": True}


def test_every_task_is_declared_with_a_description_and_loaded():
    files = [p for name in ("rs3gw", "cluster", "replication") for p in (ROOT / name).rglob("*.py")]
    declaration = re.compile(r"^(?:@background_task|\w+ = background_thread)\(", re.MULTILINE)
    described = {task.name: task for task in declarations.load_all() if task.description}

    assert len(described) == sum(len(declaration.findall(path.read_text())) for path in files)
    assert {name for name in app.tasks if not name.startswith("celery.")} <= described.keys()


@pytest.mark.parametrize(
    ("name", "queue"),
    [
        ("replication.tasks.drain_lane", "replicate"),
        ("replication.tasks.carry", "carry"),
        ("replication.tasks.heal", "maintain"),
        ("cluster.tasks.heartbeat", "maintain"),
    ],
)
def test_task_is_routed_to_queue_that_workers_consume(name, queue):
    assert app.amqp.router.route({}, name)["queue"].name == queue


def test_every_task_returns_its_next_run():
    tasks = [app.tasks[task.name] for task in declarations.load_all() if task.queue]

    assert [task.name for task in tasks if task.run.__annotations__["return"] is not NextRun] == []
