"""Makes a node's disk look full while its data directory has a file named `full`.

`SMALL_DISK_BYTES` gives the disk that many bytes instead, which only bodies and `ballast` use.
Python imports a module of this name at its start, because `PYTHONPATH` names this folder.
"""

import os
import runpy
import shutil
from contextlib import suppress
from pathlib import Path

# This module hides the guard, which has the same name.
runpy.run_path(str(Path(__file__).parents[2] / "guard" / "sitecustomize.py"))
_real_disk_usage = shutil.disk_usage


def _body_bytes(path):
    size_bytes = 0
    for pattern in ("ballast", "incoming/*", "blobs/*/*", "trash/*"):
        for file in Path(path).glob(pattern):
            with suppress(FileNotFoundError):
                size_bytes += file.stat().st_size
    return size_bytes


def _disk_usage(path):
    usage = _real_disk_usage(path)
    if total := int(os.environ.get("SMALL_DISK_BYTES", "0")):
        used = min(total, _body_bytes(path))
        return usage._replace(total=total, used=used, free=total - used)
    return usage._replace(used=usage.total, free=0) if Path(path, "full").exists() else usage


shutil.disk_usage = _disk_usage
