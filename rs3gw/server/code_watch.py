"""Restarts the development server when a source file changes.

Under `manage.py runserver`, the node's main process (the supervisor) forks a child that calls
`run`. The child polls the files' modification times, and asks the supervisor for the restart.
"""

import logging
import sys
from contextlib import suppress
from pathlib import Path

from rs3gw.common import clock
from rs3gw.common.installation import HOME
from rs3gw.server import supervisor

logger = logging.getLogger(__name__)
# The pause between two checks of the files.
CHECK_SECONDS = 1.0


def run() -> None:
    """Wait until a loaded module of this project changes, and then ask for a restart."""
    # The supervisor forks its children with signals blocked.
    supervisor.unblock_signals()
    names = (getattr(module, "__file__", None) or "" for module in list(sys.modules.values()))
    homes = [HOME / package for package in ("rs3gw", "cluster", "replication")]
    files = [file for file in map(Path, names) if any(map(file.is_relative_to, homes))]
    before = _change_times(files)
    while (now := _change_times(files)) == before:
        clock.sleep(CHECK_SECONDS)
    changed = next(file for file in files if now.get(file) != before.get(file))
    logger.info("%s has changed, so the node restarts", changed)
    supervisor.ask_for_restart()


def _change_times(files: list[Path]) -> dict[Path, int]:
    """Return each file's modification time in nanoseconds. Missing files are left out."""
    times = {}
    for file in files:
        with suppress(OSError):
            times[file] = file.stat().st_mtime_ns
    return times
