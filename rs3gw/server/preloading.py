"""Does once, before the fork, what each child process would otherwise do in its own memory."""

from importlib import import_module

from django.apps import apps
from django.conf import settings

from rs3gw.celery import app

# Celery imports them by name when a worker starts.
WORKER_MODULES = (
    "billiard.pool",
    "celery.app.amqp",
    "celery.app.control",
    "celery.app.events",
    "celery.app.log",
    "celery.backends.base",
    "celery.concurrency.thread",
    "celery.events.dispatcher",
    "celery.events.receiver",
    "celery.loaders.app",
    "celery.worker.components",
    "celery.worker.consumer",
    "celery.worker.strategy",
    "rs3gw.server.management.commands.worker",
)
# The admin and the API take a second and 25 MiB to import. More processes than this share them.
LAZY_PROCESSES_MAX = 2
# Up to this many web processes of a cluster's node load the admin and the REST API only when
# needed. With more, the code is loaded before the fork, because every process needs it sooner or
# later: the admin of any node sends requests to all nodes.
LAZY_PROCESSES_MAX_IN_CLUSTER = 1


def preload(*, has_worker: bool) -> None:
    if has_worker:
        preload_for_worker()
    import_module("awscrt.checksums")
    import_module("encodings.idna")
    is_in_cluster = settings.RS3GW_CLUSTER_ENABLED
    lazy_max = LAZY_PROCESSES_MAX_IN_CLUSTER if is_in_cluster else LAZY_PROCESSES_MAX
    if lazy_max < settings.RS3GW_WEB_PROCESSES:
        import_module(settings.ROOT_URLCONF)
    for model in apps.get_models():
        model._meta.get_fields()


def preload_for_worker() -> None:
    if settings.CELERY_BROKER_URL.startswith("redis"):
        import_module("kombu.transport.redis")
    for name in WORKER_MODULES:
        import_module(name)
    app.finalize()
