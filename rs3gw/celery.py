"""The Celery application and its beat schedule, which is made from the declared tasks.

`manage.py worker` is all that a node needs. `celery -A rs3gw worker` adds further workers, and
`celery -A rs3gw beat` runs the schedule (`rs3gw.server.beat`) where no `manage.py worker` does.

A message only says that there is something to do: losing, repeating or delaying one is harmless.
So no results are kept, and nothing waits long for the broker.
"""

import os
import sys
from functools import partial
from typing import Any, ClassVar

import django
from celery import Celery, Task
from celery.signals import import_modules, task_postrun, task_prerun
from django.apps import apps
from django.conf import settings
from django.utils.functional import SimpleLazyObject
from kombu import Queue as BrokerQueue
from kombu.exceptions import OperationalError
from kombu.transport import TRANSPORT_ALIASES

from rs3gw.common import path_checks, trusted_authorities
from rs3gw.common.background_tasks import declarations, message_threads, run_records
from rs3gw.common.background_tasks.broker_fallback import BrokerFallback
from rs3gw.common.background_tasks.declarations import Declaration, Queue
from rs3gw.common.database import release_connections
from rs3gw.common.environment import folder_node
from rs3gw.common.environment.broker_url import socket_path
from rs3gw.common.environment.socket_directory import socket_directory
from rs3gw.common.errors import SettingError
from rs3gw.common.installation import HOME, IS_INSTALLED
from rs3gw.common.logs import request_ids
from rs3gw.start import drive_layout

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rs3gw.settings")
TRANSPORT_ALIASES["pipe"] = "rs3gw.server.pipe_transport:Transport"

BROKER_TIMEOUT_SECONDS = 2.0
MAIN = "rs3gw"


class NodeTask(Task):  # type: ignore[type-arg]
    """The base of all tasks: it runs them as declared, and records each run."""

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        declared = declarations.find(self.name) or Declaration(name=self.name, description="")
        work = partial(super().__call__, *args, **kwargs)
        run = partial(run_records.run, declared, work, repr(sorted(kwargs.items())))
        is_from_message = not (self.request.called_directly or self.request.is_eager)
        return message_threads.run(declared, run) if is_from_message else run()


class NodeApp(Celery):
    """In `rs3gw worker`, its tasks run even if the broker does not take their messages."""

    fallback: ClassVar[BrokerFallback | None] = None

    def send_task(  # type: ignore[override]
        self, name: str, args: Any = None, kwargs: Any = None, **options: Any
    ) -> Any:
        publish = partial(super().send_task, name, args, kwargs, **options)
        if self.fallback is None:
            _require_socket(self.conf.broker_url)
            return publish()
        delay_seconds = options.get("countdown") or 0.0
        return self.fallback.send(publish, self.tasks[name], kwargs or {}, delay_seconds)


def _require_socket(broker_url: str) -> None:
    """Fail before Redis's client is loaded, if no worker has started the embedded broker yet."""
    path = socket_path(settings.RS3GW_DATA_DIR)
    if broker_url == f"redis+socket://{path}" and not path_checks.seems_to_exist(path):
        raise OperationalError(f"No broker listens at {path}.")


def make_app(name: str) -> Celery:
    """Return a Celery application with the tasks and the schedule of a node.

    The worker process makes two: an application knows only one choice of queues to consume, and
    lanes must not wait behind large bodies.
    """
    # Celery's stubs know fixups by name only.
    fixups: Any = [_set_up_django]
    application: Celery = NodeApp(
        name, set_as_current=name == MAIN, fixups=fixups, task_cls=NodeTask
    )
    if name == MAIN:
        # For all threads, such as the one that rings the doorbell; `current` is for one only.
        application.set_default()
    application.conf.update(_configuration())
    return application


def _set_up_django(application: Celery) -> None:
    """Load Django before the tasks are imported, also under the `celery` command.

    This replaces Celery's fixup for Django, which closes the thread's database connection before
    and after each task. A connection to SQLite that is reopened reads the whole schema.
    """
    import_modules.connect(lambda **_: django.setup(), sender=application, weak=False)


def _configuration() -> dict[str, object]:
    return {
        "broker_url": trusted_authorities.redis_url(settings.CELERY_BROKER_URL),
        "broker_connection_retry_on_startup": True,
        "broker_connection_max_retries": None,
        "broker_connection_timeout": BROKER_TIMEOUT_SECONDS,
        "broker_transport_options": {
            "socket_timeout": 10.0,
            "socket_connect_timeout": BROKER_TIMEOUT_SECONDS,
            "retry_policy": {"max_retries": 0, "timeout": BROKER_TIMEOUT_SECONDS},
            "directory": str(socket_directory(settings.RS3GW_DATA_DIR)),
        },
        "task_acks_late": True,
        "task_reject_on_worker_lost": True,
        "worker_prefetch_multiplier": 1,
        "task_ignore_result": True,
        "task_default_queue": Queue.MAINTAIN.value,
        "task_queues": [BrokerQueue(queue.value) for queue in Queue if queue is not Queue.PULSE],
        "task_routes": [_route_task],
        "imports": settings.TASK_MODULES,
        "task_publish_retry": False,
        "worker_pool": "threads",
        "worker_concurrency": settings.RS3GW_WORKER_THREADS,
        "worker_hijack_root_logger": False,
        "worker_cancel_long_running_tasks_on_connection_loss": False,
        "worker_send_task_events": False,
        "enable_utc": True,
        "timezone": "UTC",
        # Lazy, because the modules of the tasks can be imported only after Django's setup.
        "beat_schedule": SimpleLazyObject(_beat_schedule),
        "beat_scheduler": "rs3gw.server.beat:NodeScheduler",
    }


def _declared_tasks() -> list[Declaration]:
    if not apps.ready:
        django.setup()
    return declarations.load_all()


def _beat_schedule() -> dict[str, object]:
    """Return the scheduled tasks of a node, in the format of Celery beat."""
    return {
        entry.entry_name: {
            "task": task.name,
            "schedule": entry.interval_seconds,
            "kwargs": dict(entry.arguments),
            "options": {
                "queue": str(task.queue),
                "expires": max(0.05, entry.interval_seconds * 0.9),
            },
        }
        for task in _declared_tasks()
        for entry in task.schedule
    }


def _route_task(
    name: str, args: object, kwargs: object, options: dict[str, Any], **_: object
) -> dict[str, str] | None:
    """Send a message that names no queue to the declared queue of its task."""
    if options.get("queue"):
        return None
    queue = next((task.queue for task in _declared_tasks() if task.name == name), None)
    return None if queue in (None, Queue.PULSE) else {"queue": str(queue)}


@task_prerun.connect
def _begin_request_ids(*, task: Any, **_: object) -> None:
    request_ids.begin(task=task.name)


@task_postrun.connect
def _end_request_ids(**_: object) -> None:
    request_ids.end()
    release_connections()


def _find_node() -> None:
    """Find the node's data directory and load its settings, for the `celery` command.

    The `rs3gw` command does the same by itself. The process exits if a setting is wrong.
    """
    if not IS_INSTALLED:
        # Celery has the current folder on Python's path only while it imports this module.
        sys.path.append(str(HOME))
    drive_layout.follow_data_dir_variable()
    folder_node.use_node_settings("worker")
    try:
        settings.INSTALLED_APPS  # noqa: B018  (the first use reads the settings)
    except SettingError as error:
        sys.exit(f"rs3gw: {error.message}")


if not settings.configured:
    _find_node()
app = make_app(MAIN)
