"""Django application of the processes of a node."""

import gc

from django.apps import AppConfig
from django.core.checks import Tags, register


class ServerConfig(AppConfig):

    name = "rs3gw.server"
    label = "server"
    verbose_name = "Server"

    def ready(self) -> None:
        """Load the Celery application and register the system checks."""
        import rs3gw.celery
        from rs3gw.server import background, checks, resealing

        assert rs3gw.celery.app
        background.follow_celery()
        register(resealing.check, Tags.database)
        register(checks.check_names, "server")
        # This is the last app. The garbage collector need not scan what is loaded by now.
        gc.freeze()
        gc.enable()
