"""Lets `rs3gw COMMAND` without settings act on the node that systemd runs on this machine.

Root switches to the node's user, so that the node can read the files that the command writes.
"""

import os
import pwd
from pathlib import Path

from rs3gw.common.installation import IS_INSTALLED

SETTINGS = Path("/etc/rs3gw/rs3gw.env")
DATA_DIR = Path("/var/lib/rs3gw")
USER = "rs3gw"
UNITS = ("rs3gw-web.service", "rs3gw-worker.service")
# `ProtectHome` hides them from the services. `Path.expanduser` fails where passwd lacks the user.
HOMES = (Path("/home"), Path(os.path.expanduser("~root")), Path("/run/user"))  # noqa: PTH111
SECRET_BYTES = {
    "secret_key": 32,
    "cluster_secret": 32,
    "metrics_token": 32,
    "admin_password": 16,
    "access_key": 10,
    "access_secret": 20,
}
# These commands do not act on an existing node.
OTHER_COMMANDS = frozenset({"systemd", "demo"})


def use_node_settings(command: str) -> None:
    """Use the settings and the user of this machine's node, if the command acts on a node."""
    has_settings = any(name.startswith("RS3GW_") for name in os.environ)
    if not IS_INSTALLED or has_settings or command in OTHER_COMMANDS:
        return
    if not os.access(SETTINGS, os.R_OK):
        return
    os.environ["RS3GW_ENV_FILE"] = str(SETTINGS)
    if os.geteuid() == 0:
        try:
            user = pwd.getpwnam(USER)
        except KeyError:
            # The settings were copied to a new machine, and the services are not installed yet.
            return
        os.initgroups(USER, user.pw_gid)
        os.setgid(user.pw_gid)
        os.setuid(user.pw_uid)
        os.environ["HOME"] = user.pw_dir
