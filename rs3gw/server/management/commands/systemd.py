"""`manage.py systemd`: services that run a node on this machine."""

from typing import Any

from django.core.management.base import CommandError, CommandParser

from rs3gw.common.environment.systemd_node import SETTINGS, UNITS
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.management_command import NodeCommand
from rs3gw.server import systemd


class Command(NodeCommand):
    help = "Print the systemd services of a node of this installation, or install them."
    requires_system_checks: list[str] = []

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument(
            "--install",
            action="store_true",
            help=(
                "install the services, and create the user rs3gw, its folders, settings and "
                "secrets if they are missing; starts nothing"
            ),
        )

    def handle(self, *args: Any, **options: Any) -> None:
        self.keep_long_lines()
        if not options["install"]:
            for name in UNITS:
                self.stdout.write(f"# {systemd.UNIT_DIR / name}\n{systemd.unit(name)}")
            return
        try:
            systemd.install()
        except (Rs3gwError, OSError) as error:
            raise CommandError(str(error)) from error
        names = " ".join(name.removesuffix(".service") for name in UNITS)
        self.stdout.write(
            "The services are installed. For a new node, go on with: rs3gw setup --systemd\n"
            f"After an upgrade: systemctl daemon-reload && systemctl restart {names}\n"
            f"Or write the settings into {SETTINGS} yourself, and start the node with:\n"
            f"systemctl daemon-reload && systemctl enable --now {names}"
        )
