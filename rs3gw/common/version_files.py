"""Small files in the data directory that all processes of a node map into memory.

One process writes new random bytes, and the others see at once that their caches are out of date.
"""

import ctypes
import logging
import mmap
import os
from functools import cache
from pathlib import Path

from django.conf import settings
from django.core.signals import setting_changed
from django.dispatch import receiver

logger = logging.getLogger(__name__)
VERSION_BYTES = 8


@cache
def mapped(name: str) -> mmap.mmap:
    """Return the bytes of a file; if the disk fails, bytes that only this process sees."""
    path = Path(settings.RS3GW_DATA_DIR) / name
    try:
        with os.fdopen(os.open(path, os.O_RDWR | os.O_CREAT, 0o600), "r+b", buffering=0) as file:
            file.write(os.urandom(VERSION_BYTES))
            return mmap.mmap(file.fileno(), VERSION_BYTES)
    except OSError as error:
        logger.warning("changes of buckets, users and keys may take a second to apply: %s", error)
        return mmap.mmap(-1, VERSION_BYTES)


def renew(name: str) -> None:
    # Unlike an assignment, this does not hold the GIL while the page waits for a disk that hangs.
    target = (ctypes.c_char * VERSION_BYTES).from_buffer(mapped(name))
    ctypes.memmove(target, os.urandom(VERSION_BYTES), VERSION_BYTES)


@receiver(setting_changed)
def _reset_on_data_dir_change(setting: str, **_: object) -> None:
    if setting == "RS3GW_DATA_DIR":
        mapped.cache_clear()
