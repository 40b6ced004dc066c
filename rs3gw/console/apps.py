"""Django apps of the console."""

from importlib import import_module
from typing import Any

from django.apps import AppConfig
from django.conf import settings

# As a module: Django takes every AppConfig class it finds here for one of ours.
from django.contrib.admin import apps as admin_apps
from django.contrib.admin import checks as admin_checks
from django.core import checks


class ConsoleConfig(AppConfig):
    name = "rs3gw.console"
    label = "console"
    verbose_name = "Console"


class ConsoleAdminConfig(admin_apps.SimpleAdminConfig):
    """Django's admin with our own site.

    `rs3gw.urls` loads its pages. Commands and the worker need none and start faster without them.
    """

    default_site = "rs3gw.console.site.Rs3gwAdminSite"
    # The settings name this one in full; the app itself is ConsoleConfig.
    default = False

    def ready(self) -> None:
        checks.register(admin_checks.check_dependencies, checks.Tags.admin)
        checks.register(check_pages, checks.Tags.admin)


def check_pages(**options: Any) -> list[checks.CheckMessage]:
    import_module(settings.ROOT_URLCONF)
    problems: list[checks.CheckMessage] = admin_checks.check_admin_app(**options)
    return problems
