"""Lets the disk write a large file while it grows, so that the final `fsync` has little to do."""

import contextlib
import ctypes
import os

STEP_BYTES = 2 * 2**20
# The disk is given time to write this much; pages that it has not written cannot be dropped.
CACHED_BYTES = 4 * STEP_BYTES
# A slow disk is further behind, so earlier pages are tried again.
RETRIED_BYTES = 64 * STEP_BYTES
_SYNC_FILE_RANGE_WRITE = 2
_sync_file_range = ctypes.CDLL(None).sync_file_range
_sync_file_range.argtypes = [ctypes.c_int, ctypes.c_int64, ctypes.c_int64, ctypes.c_uint]


def start_writeback(descriptor: int, before_bytes: int, after_bytes: int) -> None:
    """Start writing the whole steps that a file has gained by growing between these sizes.

    This makes nothing durable. The kernel keeps any error for the next `fsync`.
    """
    start, end = (size - size % STEP_BYTES for size in (before_bytes, after_bytes))
    if end > start:
        _sync_file_range(descriptor, start, end - start, _SYNC_FILE_RANGE_WRITE)


def drop_written_pages(descriptor: int, before_bytes: int, after_bytes: int) -> None:
    """Drop all but the end of a growing file from the page cache, once for each step.

    The next bytes reuse these pages, instead of pushing out the index and what clients read.
    """
    start, end = (size - size % STEP_BYTES for size in (before_bytes, after_bytes))
    if end > max(start, CACHED_BYTES):
        first = max(0, start - RETRIED_BYTES)
        with contextlib.suppress(OSError):
            os.posix_fadvise(descriptor, first, end - CACHED_BYTES - first, os.POSIX_FADV_DONTNEED)
