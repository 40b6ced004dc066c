"""`manage.py init_node`: creates a new node without serving, and prints its credentials.

The work is done by `rs3gw.start`, which creates whatever is missing: tables, identity, first admin
and first access key. So a second run is harmless, and prints no secrets.
"""

from dataclasses import asdict
from typing import Any

from rs3gw.common import identity
from rs3gw.common.management_command import ReportCommand
from rs3gw.start import starting
from rs3gw.start.core.evidence import StartCommand


class Command(ReportCommand):
    help = "Create a new node's identity, first admin user and first access key."

    def handle(self, *args: Any, **options: Any) -> None:
        started = starting.start(StartCommand.INITIALISE, self.progress)
        node_id, key = identity.load().node_id, started.key
        lines = [f"node        {node_id}"]
        if started.admin_user:
            lines.append(f"admin user  {started.admin_user}")
        if started.admin_password:
            lines.append(f"password    {started.admin_password}   (shown this once)")
        if key.access_key:
            lines.append(f"access key  {key.access_key}")
            lines.append(f"secret key  {key.secret_key}   (shown this once)")
        if key.keys_of_region:
            lines.append(key.keys_of_region)
        login = {"admin_user": started.admin_user, "admin_password": started.admin_password}
        if options["verbosity"]:
            self.show({"node_id": node_id, **login, **asdict(key)}, lines)
