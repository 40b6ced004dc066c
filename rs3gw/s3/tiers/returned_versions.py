"""Remembers how far a mirror has given back the versions of this region's lost writers.

They do not count as applied, so nothing else tells after their delete that the region had them.
"""

from collections.abc import Iterator
from typing import TypedDict

from replication.log import registers
from replication.log.writes.register_writes import write_register
from replication.models import AppliedActor
from replication.regions.agreed import region_identity
from rs3gw.storage.core.siblings import Stamp
from rs3gw.storage.models import ObjectVersion


class Highest(TypedDict):
    seq: int


# The names are those of the writers.
RETURNED = registers.Kind("returned_versions", Highest)


def highest() -> dict[int, int]:
    """Return the highest number of a version that has come back, by its writer."""
    return {int(actor): value["seq"] for actor, value in RETURNED.read_all().items()}


def record() -> None:
    own = region_identity.load_own()
    if not own.lost_before_hlc:
        return
    remote = set(AppliedActor.objects.filter(is_remote=True).values_list("actor", flat=True))
    known = highest()
    for last in _last_versions():
        if last.actor not in remote and own.has_lost(last) and last.seq > known.get(last.actor, 0):
            write_register(RETURNED, str(last.actor), Highest(seq=last.seq))


def _last_versions() -> Iterator[Stamp]:
    """Yield the last version of each writer, with one step in the index for each."""
    rows = ObjectVersion.objects.order_by("-actor", "-seq").values_list("actor", "seq", "hlc")
    row = rows.first()
    while row:
        yield Stamp(*row)
        row = rows.filter(actor__lt=row[0]).first()
