"""Counts this node's S3 requests of the last seconds, in memory that its web processes share.

Each process has a ring with a slot for each second, which only it writes. So counting needs no
lock, and reading needs no sampler that would run on an idle node.
"""

from dataclasses import dataclass

from rs3gw.common import clock, process_state, shared_state
from rs3gw.common.environment.cpu_cores import PROCESSES_MAX

WINDOW_SECONDS = 10
_SLOTS = 16
# A slot has its second, and the numbers of other responses, of 4xx and of 5xx.
_SLOT_SIZE = 4
_RING_SIZE = _SLOTS * _SLOT_SIZE
_rings = shared_state.shared_integers(PROCESSES_MAX * _RING_SIZE)


class _ThisProcess:
    ring_start = 0


@dataclass(frozen=True, slots=True)
class Rates:
    requests_per_second: float
    client_errors_per_second: float
    errors_per_second: float


def set_process_number(number: int) -> None:
    _ThisProcess.ring_start = number * _RING_SIZE


@process_state.on_reset
def _reset() -> None:
    for slot in range(0, _RING_SIZE, _SLOT_SIZE):
        _rings[_ThisProcess.ring_start + slot] = 0


def count(status: int) -> None:
    second = int(clock.monotonic())
    slot = _ThisProcess.ring_start + second % _SLOTS * _SLOT_SIZE
    if _rings[slot] != second:
        _rings[slot + 1] = _rings[slot + 2] = _rings[slot + 3] = 0
        _rings[slot] = second
    _rings[slot + (1 if status < 400 else 2 if status < 500 else 3)] += 1


def recent_rates() -> Rates:
    """Return the averages over the last complete seconds."""
    now = int(clock.monotonic())
    slots = [
        slot
        for slot in range(0, len(_rings), _SLOT_SIZE)
        if now - WINDOW_SECONDS <= _rings[slot] < now
    ]
    others, refused, failed = (sum(_rings[slot + kind] for slot in slots) for kind in (1, 2, 3))
    return Rates(
        (others + refused + failed) / WINDOW_SECONDS,
        refused / WINDOW_SECONDS,
        failed / WINDOW_SECONDS,
    )
