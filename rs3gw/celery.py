"""The Celery application and its beat schedule.

`manage.py worker` is all that a node needs. `celery -A rs3gw worker` adds further workers, and
`celery -A rs3gw beat` runs the schedule (`rs3gw.server.beat`) where no `manage.py worker` does.

A message only says that there is something to do: losing, repeating or delaying one is harmless.
So no results are kept, and nothing waits long for the broker.
"""

import os
from typing import Any

import django
from celery import Celery, Task
from celery.signals import import_modules, task_postrun, task_prerun
from django.conf import settings
from kombu import Queue
from kombu.transport import TRANSPORT_ALIASES

from rs3gw.common import confirmation, trust
from rs3gw.common.database import release_connections
from rs3gw.common.logs import request_ids

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rs3gw.settings")
TRANSPORT_ALIASES["pipe"] = "rs3gw.server.pipe_transport:Transport"

BROKER_TIMEOUT_SECONDS = 2.0
MAIN = "rs3gw"
APPS = [
    "cluster",
    "replication",
    "rs3gw.alerts",
    "rs3gw.audit",
    "rs3gw.console",
    "rs3gw.storage",
    "rs3gw.s3",
    "rs3gw.usage",
]


# The only tasks of a restored or copied node: they delete nothing and tell other servers nothing.
HARMLESS_TASKS = frozenset(
    {
        # It only asks the members whether they confirm this node.
        "cluster.tasks.gossip",
        "replication.tasks.sum_index",
        "rs3gw.storage.tasks.measure_buckets",
    }
)


class NodeTask(Task):  # type: ignore[type-arg]
    """The base of all tasks: on an unconfirmed node, only `HARMLESS_TASKS` run."""

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        if self.name in HARMLESS_TASKS or confirmation.is_confirmed():
            return super().__call__(*args, **kwargs)
        return None


def _tick(task: str, queue: str, interval_seconds: float) -> dict[str, object]:
    """Return a schedule entry; a run that has not begun when the next is due is dropped.

    Args:
        task: Name of the task.
        queue: Tasks of one queue share threads.
        interval_seconds: How often it runs.
    """
    return {
        "task": task,
        "schedule": interval_seconds,
        "options": {"queue": queue, "expires": max(0.05, interval_seconds * 0.9)},
    }


def make_app(name: str) -> Celery:
    """Return a Celery application with the tasks and the schedule of a node.

    The worker process makes two: an application knows only one choice of queues to consume, and
    lanes must not wait behind large bodies.
    """
    # Celery's stubs know fixups by name only.
    fixups: Any = [_set_up_django]
    application: Celery = Celery(
        name, set_as_current=name == MAIN, fixups=fixups, task_cls=NodeTask
    )
    if name == MAIN:
        # For all threads, such as the one that rings the doorbell; `current` is for one only.
        application.set_default()
    application.conf.update(_configuration())
    application.autodiscover_tasks(APPS)
    return application


def _set_up_django(application: Celery) -> None:
    """Load Django before the tasks are imported, also under the `celery` command.

    This replaces Celery's fixup for Django, which closes the thread's database connection before
    and after each task. A connection to SQLite that is opened anew reads the whole schema.
    """
    import_modules.connect(lambda **_: django.setup(), sender=application, weak=False)


def _configuration() -> dict[str, object]:
    return {
        "broker_url": trust.redis_url(settings.CELERY_BROKER_URL),
        "broker_connection_retry_on_startup": True,
        "broker_connection_max_retries": None,
        "broker_connection_timeout": BROKER_TIMEOUT_SECONDS,
        "broker_transport_options": {
            "socket_timeout": 10.0,
            "socket_connect_timeout": BROKER_TIMEOUT_SECONDS,
            "retry_policy": {"max_retries": 0, "timeout": BROKER_TIMEOUT_SECONDS},
            "directory": str(settings.RS3GW_DATA_DIR / "run"),
        },
        "task_acks_late": True,
        "task_reject_on_worker_lost": True,
        "worker_prefetch_multiplier": 1,
        "task_ignore_result": True,
        "task_default_queue": "maintain",
        "task_queues": [Queue(name) for name in ("replicate", "maintain", "carry")],
        "task_routes": {
            "replication.tasks.drain_lane": {"queue": "replicate"},
            "replication.tasks.carry": {"queue": "carry"},
        },
        "task_publish_retry": False,
        "worker_pool": "threads",
        "worker_concurrency": settings.RS3GW_WORKER_THREADS,
        "worker_hijack_root_logger": False,
        "worker_cancel_long_running_tasks_on_connection_loss": False,
        "worker_send_task_events": False,
        "enable_utc": True,
        "timezone": "UTC",
        "beat_schedule": _schedule(),
        "beat_scheduler": "rs3gw.server.beat:NodeScheduler",
    }


def _schedule() -> dict[str, object]:
    """Return the scheduled tasks of a node."""
    return {
        "heartbeat": _tick(
            "cluster.tasks.heartbeat", "pulse", settings.RS3GW_HEARTBEAT_INTERVAL_SECONDS
        ),
        "gossip": _tick("cluster.tasks.gossip", "pulse", settings.RS3GW_GOSSIP_INTERVAL_SECONDS),
        "sweep": _tick(
            "replication.tasks.sweep", "replicate", settings.RS3GW_SWEEP_INTERVAL_SECONDS
        ),
        "close-gaps": _tick(
            "replication.tasks.close_gaps", "maintain", settings.RS3GW_GAP_CHECK_SECONDS
        ),
        "carry-out-comparisons": _tick("replication.tasks.compare", "maintain", 5.0),
        "sum-index": _tick("replication.tasks.sum_index", "maintain", 10.0),
        "work-on-jobs": _tick("replication.tasks.work_on_jobs", "maintain", 5.0),
        "canaries": _tick(
            "replication.tasks.send_canaries", "maintain", settings.RS3GW_CANARY_INTERVAL_SECONDS
        ),
        **_comparisons(),
        # Three times a minute: the first run of each minute saves the sample.
        "take-history": _tick("replication.tasks.take_history", "maintain", 20.0),
        "watch-for-alerts": _tick("rs3gw.alerts.tasks.watch", "maintain", 15.0),
        "send-alerts": _tick("rs3gw.alerts.tasks.send", "maintain", 15.0),
        "share-people": _tick("rs3gw.console.tasks.share_people", "maintain", 10.0),
        "end-pauses": _tick("rs3gw.console.tasks.end_pauses", "maintain", 10.0),
        "look-again": _tick("replication.tasks.look_again", "maintain", 15.0),
        "trim-log": _tick(
            "replication.tasks.trim_log", "maintain", settings.RS3GW_TRIM_INTERVAL_SECONDS
        ),
        "forget": _tick(
            "replication.tasks.forget", "maintain", settings.RS3GW_TRIM_INTERVAL_SECONDS
        ),
        "tidy": _tick(
            "replication.tasks.tidy", "maintain", 10 * settings.RS3GW_TRIM_INTERVAL_SECONDS
        ),
        "heal": _tick("replication.tasks.heal", "maintain", settings.RS3GW_HEAL_INTERVAL_SECONDS),
        "scrub": _tick("replication.tasks.scrub", "maintain", settings.RS3GW_HEAL_INTERVAL_SECONDS),
        "trim-audit-log": _tick("rs3gw.audit.tasks.trim", "maintain", 3600.0),
        "collect-bodies": _tick("rs3gw.storage.tasks.collect_unused_blobs", "maintain", 300.0),
        "make-room": _tick("rs3gw.storage.tasks.make_room", "maintain", 15.0),
        "tend-conflicts": _tick("rs3gw.storage.tasks.tend_conflicts", "maintain", 10.0),
        "measure-buckets": _tick("rs3gw.storage.tasks.measure_buckets", "maintain", 30.0),
        "update-usage": _tick("rs3gw.usage.tasks.update_history", "maintain", 30.0),
        "deliver-access-logs": _tick("rs3gw.s3.tasks.deliver_access_logs", "maintain", 60.0),
        "expire-objects": _tick(
            "rs3gw.s3.tasks.expire_objects",
            "maintain",
            settings.RS3GW_LIFECYCLE_INTERVAL_SECONDS,
        ),
    }


def _comparisons() -> dict[str, object]:
    """Return the schedule of comparisons; none when they are switched off."""
    interval_seconds = settings.RS3GW_COMPARE_INTERVAL_SECONDS
    if not interval_seconds:
        return {}
    tick = _tick("replication.tasks.compare", "maintain", interval_seconds)
    return {"compare": {**tick, "kwargs": {"by_schedule": True}}}


@task_prerun.connect
def _begin_ids(*, task: Any, **_: object) -> None:
    request_ids.begin(task=task.name)


@task_postrun.connect
def _end_ids(**_: object) -> None:
    request_ids.end()
    release_connections()


app = make_app(MAIN)
