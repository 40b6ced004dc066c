"""Lets `rs3gw COMMAND` act on a node of the demo.

The demo's `activate` script names the node's settings in `RS3GW_ENV_FILE`. Where nothing is set and
there is no other node, commands find the demo in its default directory.
"""

import contextlib
import os
import sys
from collections.abc import Sequence
from pathlib import Path

from rs3gw.command_line.catalog import MANAGEMENT_NAMES
from rs3gw.command_line.routing import URL, uses_api
from rs3gw.common.environment import env_file
from rs3gw.common.environment.offline_commands import is_offline
from rs3gw.common.environment.systemd_node import SETTINGS as SYSTEMD_SETTINGS
from rs3gw.common.installation import HOME, IS_INSTALLED

DIRECTORY = "rs3gw-demo"
DIRECTORY_OF_MAKE = ".demo"
SUFFIX = ".demo-settings"
FIRST_NODE = f"secrets/first{SUFFIX}"
# These commands start or create nodes of their own, or need none.
OTHER_COMMANDS = (
    *("demo", "devcluster", "serve", "worker", "init_node", "join", "migrate", "systemd"),
    *("backup restore", "version", "--version"),
)


def use_node_settings(args: Sequence[str]) -> None:
    """Use the settings of the demo's node, unless the command is meant for another node."""
    if _is_for_other_node(args):
        if is_active():
            del os.environ[env_file.VARIABLE]
        return
    if found := _find_demo_settings():
        os.environ[env_file.VARIABLE] = str(found)
        sys.stderr.write(f"rs3gw: using the demo in {found.parents[1]}\n")
    if not is_active():
        return
    settings = os.environ[env_file.VARIABLE]
    if not Path(settings).exists():
        sys.exit("rs3gw: this shell uses a demo that was moved or deleted. Start the demo again.")
    # The settings have RS3GW_URL, with which `jobs` and others would not print as on a node.
    if uses_api(args) and args[0] not in MANAGEMENT_NAMES:
        env_file.load(settings)


def is_active() -> bool:
    """Return whether the environment points at a demo, as it does after `activate`."""
    return os.environ.get(env_file.VARIABLE, "").endswith(SUFFIX)


def _is_for_other_node(args: Sequence[str]) -> bool:
    return (
        is_offline(args)
        or any(" ".join(args[:words]) in OTHER_COMMANDS for words in (1, 2))
        or any(word.split("=")[0] == "--url" for word in args)
        or any(name in os.environ for name in ("RS3GW_DATA_DIR", "RS3GW_DATABASE_URL", URL))
    )


def _find_demo_settings() -> Path | None:
    """Return the settings of a demo in a default directory, if nothing points to another node."""
    home = Path() if IS_INSTALLED else HOME
    if any(name.startswith("RS3GW_") for name in os.environ):
        return None
    # The directory, because a user who forgot sudo cannot see the file in it.
    if any(os.access(path, os.F_OK) for path in (home / "data", SYSTEMD_SETTINGS.parent)):
        return None
    for directory in (home / DIRECTORY_OF_MAKE, Path(DIRECTORY)):
        # Settings can name code to run, so those of other users are not used implicitly.
        with contextlib.suppress(OSError):
            if (directory / FIRST_NODE).stat().st_uid == os.geteuid():
                return directory / FIRST_NODE
    return None
