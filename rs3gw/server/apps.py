"""Django application of the processes of a node."""

import gc
from typing import Any

from django.apps import AppConfig
from django.conf import settings
from django.core.checks import CheckMessage, Tags, Warning, register
from django.db.backends.signals import connection_created

from rs3gw.common import postgresql_session
from rs3gw.common.environment import env


class ServerConfig(AppConfig):
    name = "rs3gw.server"
    label = "server"
    verbose_name = "Server"

    def ready(self) -> None:
        """Connect the packages, load the Celery application and register the system checks."""
        import rs3gw.celery
        from rs3gw import wiring
        from rs3gw.server import background, rehearsal_guards, secret_key_change

        if settings.IS_REHEARSAL:
            rehearsal_guards.install()
        wiring.connect()
        assert rs3gw.celery.app
        background.connect_celery_signals()
        connection_created.connect(postgresql_session.configure)
        register(secret_key_change.check, Tags.database)
        register(check_unknown_settings, "server")
        # This is the last app. The garbage collector need not scan what is loaded by now.
        gc.freeze()
        gc.enable()


def check_unknown_settings(app_configs: Any, **_: Any) -> list[CheckMessage]:
    """Warn of RS3GW_* variables that this release does not read, such as misspelled ones."""
    return [
        Warning(
            f"{name} is not a setting of this release, and has no effect.",
            hint=f"Did you mean {likely}?"
            if likely
            else "docs/reference/settings.md names all settings.",
            id="server.W002",
        )
        for name, likely in env.unknown_variables().items()
    ]
