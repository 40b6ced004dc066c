"""Remembers up to which sequence number a mirror has given back versions that were lost here.

Every version is identified by its writer (the "actor", a number for the node that wrote it) and
that writer's sequence number. A region that has lost its data gets its versions back from its
mirror, a second region with a copy of everything. A region normally knows which
versions it has had from the replicated changes ("events") that it has applied. But returned
versions are copied without events. Once such a version is deleted, nothing else would show that
this region ever had it.

So the highest returned number of each lost writer is kept in a register, a small value that is
replicated to all nodes. The job that moves objects to storage classes calls `record`, and
`class_reports` uses `highest` together with the numbers of the applied events.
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
    """The value of a register: the highest sequence number of one writer that has come back."""

    seq: int


# Each register is named by the number of its writer.
RETURNED = registers.Kind("returned_versions", Highest)


def highest() -> dict[int, int]:
    """Return the highest sequence number that has come back, for each lost writer."""
    return {int(actor): value["seq"] for actor, value in RETURNED.read_all().items()}


def record() -> None:
    """Raise each lost writer's register to the newest version of that writer in the index.

    This does nothing in a region that has never lost its data. Writers of other regions are
    skipped.
    """
    own = region_identity.load_own()
    # `lost_before_hlc` is the timestamp before which changes were lost; 0 if there was no loss.
    if not own.lost_before_hlc:
        return
    remote = set(AppliedActor.objects.filter(is_remote=True).values_list("actor", flat=True))
    known = highest()
    for last in _last_versions():
        if last.actor not in remote and own.has_lost(last) and last.seq > known.get(last.actor, 0):
            write_register(RETURNED, str(last.actor), Highest(seq=last.seq))


def _last_versions() -> Iterator[Stamp]:
    """Yield the identity and the timestamp of each writer's newest version in the index.

    Each writer costs one lookup in a database index, so the table is never scanned.
    """
    rows = ObjectVersion.objects.order_by("-actor", "-seq").values_list("actor", "seq", "hlc")
    row = rows.first()
    while row:
        yield Stamp(*row)
        row = rows.filter(actor__lt=row[0]).first()
