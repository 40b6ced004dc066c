"""`manage.py init_node`: make what a new node needs, once."""

from dataclasses import asdict
from typing import Any

from django.core.management.base import CommandError, CommandParser

from rs3gw.common.errors import Rs3gwError
from rs3gw.common.report import ReportCommand, add_json
from rs3gw.server import first_start


class Command(ReportCommand):
    help = "Create a new node's identity, first admin user and first access key."

    def add_arguments(self, parser: CommandParser) -> None:
        add_json(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            made = first_start.prepare()
        except Rs3gwError as error:
            raise CommandError(error.message) from error
        if options["json"]:
            self.write_json(asdict(made))
            return
        self.stdout.write(f"node        {made.node_id}")
        if made.admin_user:
            self.stdout.write(f"admin user  {made.admin_user}")
        if made.admin_password:
            self.stdout.write(f"password    {made.admin_password}   (shown this once)")
        if made.access_key:
            self.stdout.write(f"access key  {made.access_key}")
            self.stdout.write(f"secret key  {made.secret_key}   (shown this once)")
        if made.keys_of_region:
            self.stdout.write(made.keys_of_region)
