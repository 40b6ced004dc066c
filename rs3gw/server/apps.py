"""Django application of the processes of a node."""

import gc

from django.apps import AppConfig
from django.core.checks import Tags, register


class ServerConfig(AppConfig):
    """Web server, worker, embedded broker, development clusters."""

    name = "rs3gw.server"
    label = "server"
    verbose_name = "Server"

    def ready(self) -> None:
        """Make the Celery application the one that tasks are sent with; add the checks."""
        import rs3gw.celery
        from rs3gw.server import background, checks, resealing

        assert rs3gw.celery.app
        background.follow_celery()
        register(resealing.check, Tags.database)
        register(checks.check_names, "server")
        # This is the last app. What is loaded now stays, so no collection needs to walk it.
        gc.freeze()
        gc.enable()
