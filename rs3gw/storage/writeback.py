"""Lets the disk write a large file while it grows, so that the final `fsync` has little to do."""

import ctypes

STEP_BYTES = 2 * 2**20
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
