"""Runs a function on several items in parallel, each in a forked process.

This is for CPU-bound work, which threads cannot speed up because of Python's global interpreter
lock. The scan of MinIO's drives uses it. The child processes inherit the function and the items, so
only the results must be picklable.
"""

import os
import sys
import traceback
from collections.abc import Callable, Sequence
from multiprocessing.connection import Connection, Pipe

from rs3gw.common import clock

# How long to wait for a child to exit after it has sent its result, and how often to look.
EXIT_SECONDS_MAX = 1.0
POLL_SECONDS = 0.001


def map_in_forks[Item, Result](
    work: Callable[[Item], Result], items: Sequence[Item]
) -> list[Result]:
    """Return `work(item)` for each item, in order, each computed in a process of its own.

    `work` must use neither the database nor a lock that another thread may hold at the fork. All
    processes start at once. If `work` raises an exception, the child prints its traceback.

    Raises:
        ChildProcessError: A process has failed, or was killed.
    """
    children = [_start(work, item) for item in items]
    try:
        return [pipe.recv() for _, pipe in children]
    except EOFError:
        raise ChildProcessError("a process has ended without a result") from None
    finally:
        for _, pipe in children:
            pipe.close()
        # After a failure, a child may still be blocked in `send`. It ends when all reading ends of
        # its pipe are closed, and the children that were forked later have inherited one each.
        # So the children can end only from the last to the first, and are reaped in that order.
        for pid, _ in reversed(children):
            _wait_briefly(pid)


def _wait_briefly(pid: int) -> None:
    """Reap a child process, but give up after `EXIT_SECONDS_MAX`.

    A child cannot exit while one of its threads is stuck in a read from a drive that hangs.
    """
    deadline = clock.monotonic() + EXIT_SECONDS_MAX
    while True:
        reaped_pid, _status = os.waitpid(pid, os.WNOHANG)  # The ID is 0 while the child runs.
        if reaped_pid != 0 or clock.monotonic() >= deadline:
            return
        clock.sleep(POLL_SECONDS)


def _start[Item, Result](work: Callable[[Item], Result], item: Item) -> tuple[int, Connection]:
    """Fork a child that sends back `work(item)`; return its process ID and the pipe to read."""
    reader, writer = Pipe(duplex=False)
    pid = os.fork()
    if pid == 0:
        # This is the child. It exits without running the parent's cleanup code.
        try:
            reader.close()
            writer.send(work(item))
        except BrokenPipeError:
            # The parent has given up, and has closed its end of the pipe.
            pass
        except Exception:  # noqa: BLE001  (the parent raises)
            traceback.print_exc(file=sys.stderr)
        finally:
            # The status is always 0. The parent notices a failure by the missing result.
            os._exit(0)
    writer.close()
    return pid, reader
