"""`rs3gw reader`: a web process of release 0.1.0 calls it, also after its files were upgraded."""

from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser


class Command(BaseCommand):
    help = "Tell a web process of release 0.1.0 that it needs a restart."
    requires_system_checks: list[str] = []

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--release", default="", help="release of the web process")

    def handle(self, *args: Any, **options: Any) -> None:
        raise CommandError("RS3GW_WEB_PROCESSES has replaced readers: restart `rs3gw serve`")
