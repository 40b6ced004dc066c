"""Values in the memory of this process that the node's other processes may read.

`status_socket` serves them; `rs3gw.common.live_columns` uses them.
"""

import threading
from collections.abc import Mapping, Sequence
from typing import Any

from rs3gw.common import clock, process_state

VALUES_MAX = 5000
_lock = threading.Lock()
# The monotonic time at which each value was published, and the value.
_values: dict[str, Sequence[Any]] = process_state.resettable({})


def publish(name: str, value: object) -> None:
    """Publish a JSON value. If there are too many, the oldest is dropped."""
    with _lock:
        _put(name, (clock.monotonic(), value))


def merge(others: Mapping[str, Sequence[Any]]) -> None:
    """Take the newer values of another process's `copy_all`."""
    with _lock:
        for name, entry in others.items():
            if name not in _values or _values[name][0] < entry[0]:
                _put(name, entry)


def forget_all() -> None:
    with _lock:
        _values.clear()


def find(name: str) -> Any:
    return _values.get(name, (0.0, None))[1]


def copy_all() -> dict[str, Sequence[Any]]:
    with _lock:
        return dict(_values)


def _put(name: str, entry: Sequence[Any]) -> None:
    _values.pop(name, None)
    _values[name] = entry
    if len(_values) > VALUES_MAX:
        del _values[next(iter(_values))]
