"""Runs a function on several items in parallel, each in a forked process.

This is for computing work, for which threads would only wait for Python's global interpreter lock.
The children inherit the function and the items, so only the results must be picklable.
"""

import os
import sys
import traceback
from collections.abc import Callable, Sequence
from multiprocessing.connection import Connection, Pipe
from typing import TypeVar

from rs3gw.common import clock

# How long to wait for a child to exit after it has sent its result, and how often to look.
EXIT_SECONDS_MAX = 1.0
POLL_SECONDS = 0.001
Item = TypeVar("Item")
Result = TypeVar("Result")


def map_in_forks(work: Callable[[Item], Result], items: Sequence[Item]) -> list[Result]:
    """Return `work(item)` for each item, in order, each computed in a process of its own.

    `work` must use neither the database nor a lock that another thread may hold at the fork.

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
        for child, _ in reversed(children):
            _wait_briefly(child)


def _wait_briefly(child: int) -> None:
    """Reap a child, but give up after a moment: a thread that hangs on a drive keeps it alive."""
    deadline = clock.monotonic() + EXIT_SECONDS_MAX
    while not os.waitpid(child, os.WNOHANG)[0] and clock.monotonic() < deadline:
        clock.sleep(POLL_SECONDS)


def _start(work: Callable[[Item], Result], item: Item) -> tuple[int, Connection]:
    """Fork a child that sends back `work(item)`; return its process ID and the pipe to read."""
    ours, theirs = Pipe(duplex=False)
    child = os.fork()
    if child == 0:
        # This is the child. It exits without running the parent's cleanup code.
        try:
            ours.close()
            theirs.send(work(item))
        except BrokenPipeError:
            pass
        except Exception:  # noqa: BLE001  (the parent raises)
            traceback.print_exc(file=sys.stderr)
        finally:
            os._exit(0)
    theirs.close()
    return child, ours
