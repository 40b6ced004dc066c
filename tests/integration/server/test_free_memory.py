"""The memory of a burst goes back to the system."""

import subprocess
import sys

from tests.helpers.source_files import ROOT

STAYS_BUSY_AFTER_A_BURST = """
import time, psutil
from rs3gw.server import free_memory

free_memory.CHECK_SECONDS, free_memory.BURST_SECONDS = 0.1, 0.0
free_memory.keep_for_reuse()
process = psutil.Process()
limit_bytes = process.memory_info().rss + 30 * 2**20
buffers = [b"x" * (2**20 + number) for number in range(200)]
del buffers[:-1]
assert process.memory_info().rss > limit_bytes
free_memory.release_after_bursts()
while process.memory_info().rss > limit_bytes:
    pass
"""


def test_process_that_stays_busy_returns_the_memory_of_a_burst():
    command = [sys.executable, "-c", STAYS_BUSY_AFTER_A_BURST]
    subprocess.run(command, cwd=ROOT, check=True, timeout=60)
