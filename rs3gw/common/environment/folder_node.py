"""Lets `rs3gw COMMAND` act on the node that `rs3gw setup` made in the current folder."""

import os
import sys
from pathlib import Path

from rs3gw.common import path_checks
from rs3gw.common.environment import env_file

SETTINGS = "rs3gw.env"
SECRETS = "rs3gw-secrets"
CHOOSE_A_NODE = (env_file.VARIABLE, "RS3GW_DATA_DIR", "RS3GW_DATABASE_URL")
OTHER_COMMANDS = frozenset({"systemd", "demo", "devcluster"})


def find(folder: Path) -> Path | None:
    """Return the settings of the node in a folder; exit if it is another user's."""
    if not all(path_checks.seems_to_exist(folder / name) for name in (SETTINGS, SECRETS)):
        return None
    settings = folder.resolve() / SETTINGS
    # Settings can name code to run.
    if settings.lstat().st_uid != os.geteuid():
        sys.exit(f"rs3gw: {settings} belongs to another user. Run the command as that user.")
    return settings


def use_node_settings(command: str) -> None:
    """Use the settings in the current folder, unless the environment names a node."""
    is_chosen = any(name in os.environ or f"{name}_FILE" in os.environ for name in CHOOSE_A_NODE)
    if not is_chosen and command not in OTHER_COMMANDS and (settings := find(Path())):
        os.environ[env_file.VARIABLE] = str(settings)
