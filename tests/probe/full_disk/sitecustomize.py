"""Makes a node's disk look full while its data directory has a file named `full`.

Python imports a module of this name at its start, because `PYTHONPATH` names this folder.
"""

import runpy
import shutil
from pathlib import Path

# This module hides the guard, which has the same name.
runpy.run_path(str(Path(__file__).parents[2] / "guard" / "sitecustomize.py"))
_real_disk_usage = shutil.disk_usage


def _disk_usage(path):
    usage = _real_disk_usage(path)
    return usage._replace(used=usage.total, free=0) if Path(path, "full").exists() else usage


shutil.disk_usage = _disk_usage
