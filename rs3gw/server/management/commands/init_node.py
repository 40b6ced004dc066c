"""`manage.py init_node`: prepares a new node, once."""

from dataclasses import asdict
from typing import Any

from rs3gw.common.management_command import ReportCommand
from rs3gw.server import first_start


class Command(ReportCommand):
    help = "Create a new node's identity, first admin user and first access key."

    def handle(self, *args: Any, **options: Any) -> None:
        node = first_start.prepare(self.progress)
        lines = [f"node        {node.node_id}"]
        if node.admin_user:
            lines.append(f"admin user  {node.admin_user}")
        if node.admin_password:
            lines.append(f"password    {node.admin_password}   (shown this once)")
        if node.access_key:
            lines.append(f"access key  {node.access_key}")
            lines.append(f"secret key  {node.secret_key}   (shown this once)")
        if node.keys_of_region:
            lines.append(node.keys_of_region)
        if options["verbosity"]:
            self.show(asdict(node), lines)
