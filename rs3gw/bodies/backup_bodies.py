"""The copies of bodies in the region's backups, for reads and for healing."""

from collections.abc import Iterator, Sequence

from rs3gw.bodies.core.body_spans import Span
from rs3gw.common.slots import Slot

PATH = "/_cluster/backups/body"

# Whether any node can read a backup.
exist: Slot[[], bool] = Slot()
# Those of some hashes that the backups have.
find: Slot[[Sequence[str]], set[str]] = Slot()
# Yields a checked span, as far as a backup has it and can be read.
read: Slot[[Span], Iterator[bytes]] = Slot()
