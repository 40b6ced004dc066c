"""Counts the bytes that this node has sent to other regions in the last seconds.

They are counted under the names of the limits that could apply to them, such as `rule/photos`,
whether there is such a limit or not. Each process counts in memory, and the others read that.
"""

import os
import secrets
import threading
from collections import Counter
from collections.abc import Iterable

from rs3gw.common import clock, live_columns, process_state

WINDOW_SECONDS = 10
_PREFIX = "sent-bytes/"
# Two containers may have the same process id, and forked processes have the same token.
_TOKEN = secrets.token_hex(4)
# By whole monotonic second. Another thread may be reading a value, so none is changed in place.
_by_second: dict[int, dict[str, int]] = process_state.resettable({})
_lock = threading.Lock()


def count(names: Iterable[str], size_bytes: int) -> None:
    """Count bytes that were sent just now under each of these names."""
    if not size_bytes:
        return
    second = int(clock.monotonic())
    with _lock:
        before = _by_second.get(second, {})
        _by_second[second] = before | {name: before.get(name, 0) + size_bytes for name in names}
        for old in [one for one in _by_second if one < second - WINDOW_SECONDS]:
            del _by_second[old]
        live_columns.keep_value(f"{_PREFIX}{_TOKEN}-{os.getpid()}", list(_by_second.items()))


def rates() -> dict[str, float]:
    """Return the bytes per second that all processes of this node have sent lately, by name."""
    counted = live_columns.find_values(_PREFIX)
    began = clock.monotonic() - WINDOW_SECONDS
    sums: Counter[str] = Counter()
    for of_process in counted:
        for second, sizes in of_process:
            # The oldest second is in the window only in part.
            weight = min(1.0, second + 1 - began)
            if weight > 0:
                sums.update({name: size * weight for name, size in sizes.items()})
    return {name: size_bytes / WINDOW_SECONDS for name, size_bytes in sums.items()}
