"""Lets `rs3gw COMMAND` without settings act on the node that systemd runs on this machine.

Root switches to the node's user, so that the node can read the files that the command writes.
"""

import os
import pwd
from collections.abc import Iterable
from pathlib import Path

from rs3gw.common.installation import IS_INSTALLED

SETTINGS = Path("/etc/rs3gw/rs3gw.env")
DATA_DIR = Path("/var/lib/rs3gw")
USER = "rs3gw"
UNITS = ("rs3gw-web.service", "rs3gw-worker.service")
# `ProtectHome` hides them from the services. `Path.expanduser` fails where passwd lacks the user.
HOMES = (Path("/home"), Path(os.path.expanduser("~root")), Path("/run/user"))  # noqa: PTH111
HIDDEN_FROM_SERVICES = (*HOMES, Path("/tmp"), Path("/var/tmp"))  # noqa: S108
# `ProtectSystem` makes them read-only.
SYSTEM_FOLDERS = (Path("/usr"), Path("/boot"), Path("/efi"), Path("/etc"))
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


def is_within(path: Path, folders: Iterable[Path]) -> bool:
    """Return whether an absolute path, or the place that it links to, is in one of the folders."""
    places = (path, Path(os.path.realpath(path))) if path.is_absolute() else ()
    return any(place.is_relative_to(folder) for folder in folders for place in places)


def is_beside_services() -> bool:
    """Return whether this is a command for the services' node, which sees more than they do."""
    try:
        is_their_user = pwd.getpwnam(USER).pw_uid == os.geteuid()
    except KeyError:
        return False
    return is_their_user and os.access(SETTINGS, os.R_OK) and "STATE_DIRECTORY" not in os.environ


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
