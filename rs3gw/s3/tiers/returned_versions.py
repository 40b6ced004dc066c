"""Remembers up to which sequence number a mirror has given back versions that were lost here.

Every object version is identified by its *writer* (in the code `actor`, a number for the node that
wrote it) and by that writer's sequence number (`seq`). A *region* is a cluster of nodes, and its
*index* is its database of versions. A region that has lost its data gets its versions back from its
*mirror*, a second region with a copy of everything. A *lost writer* is a writer of this region
whose versions were lost in that way.

A region normally knows which versions it has had from the replicated changes (*events*) that it has
applied. But returned versions are copied without events. Once such a version is deleted, nothing
else would show that this region ever had it.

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
    this_region = region_identity.load_own()
    # `lost_before_hlc` is the time (of a hybrid logical clock) before which changes were lost. It
    # is 0 if there was no loss.
    if not this_region.lost_before_hlc:
        return
    remote_writers = set(
        AppliedActor.objects.filter(is_remote=True).values_list("actor", flat=True)
    )
    recorded_seqs = highest()
    for newest in _newest_version_of_each_writer():
        if newest.actor in remote_writers:
            continue
        # A version that the region had lost, and that is in the index now, must have come back.
        has_come_back = this_region.has_lost(newest)
        if has_come_back and newest.seq > recorded_seqs.get(newest.actor, 0):
            write_register(RETURNED, str(newest.actor), Highest(seq=newest.seq))


def _newest_version_of_each_writer() -> Iterator[Stamp]:
    """Yield the identity and the timestamp of each writer's newest version in the index.

    Each writer costs one lookup by `actor` and `seq`, so the table is never scanned.
    """
    rows = ObjectVersion.objects.order_by("-actor", "-seq").values_list("actor", "seq", "hlc")
    row = rows.first()
    while row:
        actor, seq, hlc = row
        yield Stamp(actor, seq, hlc)
        # Skip this writer's other versions. The next row is the newest of the next lower writer.
        row = rows.filter(actor__lt=actor).first()
