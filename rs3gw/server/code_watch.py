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
    # The supervisor forks its children with signals blocked, and this child must be stoppable.
    supervisor.unblock_signals()
    files = _loaded_project_files()
    first_times = _change_times(files)
    latest_times = _change_times(files)
    while latest_times == first_times:
        clock.sleep(CHECK_SECONDS)
        latest_times = _change_times(files)
    changed = next(file for file in files if latest_times.get(file) != first_times.get(file))
    logger.info("%s has changed, so the node restarts", changed)
    supervisor.ask_for_restart()


def _loaded_project_files() -> list[Path]:
    """Return the source files of those modules of this project that are imported by now."""
    # `HOME` is the root folder of the checkout.
    packages = [HOME / package for package in ("rs3gw", "cluster", "replication")]
    files = []
    for module in list(sys.modules.values()):
        # A built-in module has no file, and its empty path lies in none of the packages.
        file = Path(getattr(module, "__file__", None) or "")
        if any(file.is_relative_to(package) for package in packages):
            files.append(file)
    return files


def _change_times(files: list[Path]) -> dict[Path, int]:
    """Return each file's modification time in nanoseconds. Missing files are left out."""
    times = {}
    for file in files:
        with suppress(OSError):
            times[file] = file.stat().st_mtime_ns
    return times
