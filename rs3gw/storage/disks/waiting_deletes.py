"""How long the queue keeps the delete of an unused body waiting.

The length says why it waits, so that `wake` finds those whose reason has ended. An early look does
no harm.
"""

from collections.abc import Sequence

from rs3gw.common.slots import Slot

GRACE_SECONDS_MAX = 86_400.0
HELD_SECONDS = 7 * 86_400.0
UNKNOWN_SECONDS = 30 * 86_400.0
# Makes those deletes on these disks due that have to wait between so many seconds and so many.
wake: Slot[[Sequence[str], float, float], None] = Slot()
