"""Remembers which object versions a region has got back from its mirror after a loss of data.

A storage class keeps the bytes of object versions at an external S3 endpoint. Bytes there may be
deleted once their version is deleted. But a region (a cluster of nodes) must keep the bytes of a
version that it has never seen, so `class_reports` must tell "deleted" from "never seen".

A version is identified by its *writer* (`actor`, a number for the node that wrote it) and by that
writer's sequence number (`seq`). Normally a version counts as seen if the region has applied the
writer's replicated changes up to that number. That fails for a region that has lost its data, and
gets the versions back from its *mirror*, a second region with a copy of everything. Those versions
are copied without the replicated changes. Once such a version is deleted, nothing would show that
the region ever had it.

So `record` saves, for each writer whose versions were lost, the highest sequence number that has
come back. The job that moves objects to storage classes calls `record`, and `class_reports` reads
the numbers with `highest`.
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


# A register is a small value that is replicated to all nodes. There is one register for each
# writer, named by the writer's number.
RETURNED = registers.Kind("returned_versions", Highest)


def highest() -> dict[int, int]:
    """Return the highest sequence number that has come back, by the number of its writer."""
    return {int(actor): value["seq"] for actor, value in RETURNED.read_all().items()}


def record() -> None:
    """Save the sequence number of each writer's newest version, if that version has come back.

    A saved number is never lowered. Nothing is saved in a region that has never lost its data, or
    for the writers of other regions.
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
        # A version that the region had lost, and that is in the database now, must have come back.
        has_come_back = this_region.has_lost(newest)
        if has_come_back and newest.seq > recorded_seqs.get(newest.actor, 0):
            write_register(RETURNED, str(newest.actor), Highest(seq=newest.seq))


def _newest_version_of_each_writer() -> Iterator[Stamp]:
    """Yield the identity and the timestamp of each writer's newest version in the database.

    Each writer costs one lookup by `actor` and `seq`, so the table is never scanned.
    """
    rows = ObjectVersion.objects.order_by("-actor", "-seq").values_list("actor", "seq", "hlc")
    row = rows.first()
    while row:
        actor, seq, hlc = row
        yield Stamp(actor, seq, hlc)
        # Skip this writer's other versions. The next row is the newest of the next lower writer.
        row = rows.filter(actor__lt=actor).first()
