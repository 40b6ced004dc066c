"""A busy web process must not confine the supervisor, whose next child would inherit that."""

import subprocess
import sys
from pathlib import Path

PROGRAM = """
import os
from rs3gw.common.environment.cpu_cores import Affinity

cores = os.sched_getaffinity(0)
if not os.fork():
    Affinity(0).rebalance(Affinity.BUSY_REQUESTS)
    os._exit(len(os.sched_getaffinity(0)))
child_cores = os.waitstatus_to_exitcode(os.wait()[1])
print(child_cores, os.sched_getaffinity(0) == cores)
"""


def test_forked_process_moves_itself_and_not_its_parent():
    root = Path(__file__).parents[3]
    assert subprocess.check_output([sys.executable, "-c", PROGRAM], cwd=root) == b"1 True\n"
