"""Which web processes should run. The supervisor keeps the pool, and the processes call it.

A process has a number, which indexes shared memory, and keeps it until it has exited.
"""

from collections.abc import Collection
from itertools import count

# A process that grows again this soon after a replacement waits twice as long for the next one.
REGROWTH_SECONDS = 600.0
DOUBLINGS_MAX = 6


class ProcessPool:
    """Between `count_min` and `count_max` processes, and one more during a replacement.

    Attributes:
        wanted: The numbers of the processes that should run, each with the index of its home core.
        is_node_ready: Whether the node was ready when a process last asked for another one.
    """

    def __init__(self) -> None:
        self.configure(count_min=1, count_max=1, numbers=1)

    def configure(self, *, count_min: int, count_max: int, numbers: int) -> None:
        self._count_min, self._count_max, self._numbers = count_min, count_max, numbers
        self.wanted = {number: number for number in range(count_min)}
        self.is_node_ready = False
        self._ending: set[int] = set()
        self._replaced_at = float("-inf")
        self._doublings = 0

    def add_process(self, *, is_node_ready: bool) -> None:
        """Start another process, unless the maximum is running."""
        if len(self.wanted) < self._count_max:
            self._add(is_node_ready=is_node_ready)

    def add_replacement(self, now: float, *, is_node_ready: bool) -> None:
        """Start a process, so that one which has grown may end."""
        if len(self.wanted) <= self._count_min:
            self._replaced_at = now
            self._add(is_node_ready=is_node_ready)

    def replacement_delay_factor(self, now: float) -> int:
        """Return how many quiet times a process that has just grown waits for its replacement.

        Otherwise a scrape or a click each minute would load the admin again each time.
        """
        is_soon = now - self._replaced_at < REGROWTH_SECONDS
        self._doublings = min(DOUBLINGS_MAX, self._doublings + 1) if is_soon else 0
        return 1 << self._doublings

    def request_end(self, number: int, accepting: Collection[int]) -> bool:
        """Return whether a process may end, because enough others accept connections."""
        if len(self.wanted.keys() & set(accepting) - {number}) < self._count_min:
            return False
        self.wanted.pop(number, None)
        self._ending.add(number)
        return True

    def on_exit(self, number: int) -> None:
        self._ending.discard(number)

    def _add(self, *, is_node_ready: bool) -> None:
        free = set(range(self._numbers)) - self.wanted.keys() - self._ending
        if free:
            self.wanted[min(free)] = next(n for n in count() if n not in self.wanted.values())
            self.is_node_ready = is_node_ready
