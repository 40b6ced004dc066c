"""Remembers which object versions a region has got back from its mirror after a loss of data.

A storage class keeps the bytes of object versions at an external S3 endpoint. The module
`class_reports` tells whether a node still needs such bytes. If the database lacks their version,
there are two cases:

- The version was deleted. Its bytes may be deleted too.
- The database has never seen the version, as when the region (a cluster of nodes) was restored from
  a backup that is older than the version. The bytes may be all that is left, and must be kept.

A version is identified by its *writer* (`actor`, a number for the node that wrote it) and by that
writer's sequence number (`seq`). Normally a version counts as seen if the node has applied one of
the writer's replicated changes with that number or a higher one. But a region that has lost data
gets versions back from its *mirror*, a second region, without those changes. If such a version is
then deleted, it looks as if it was never seen, and its bytes would stay at the endpoint.

So the job that moves objects to storage classes calls `record`, which saves for each writer the
highest sequence number that has come back. `class_reports` reads the numbers with `highest`, and
counts all versions up to them as seen, even a version that has not come back. Such gaps are left to
`unknown_copies`: the job first has that module list the bytes whose version the database lacks
after the loss, and listed bytes are kept whatever their number, until a person releases them.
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

    A saved number is never lowered. Nothing is saved in a region that has never lost its data.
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
        # `class_reports` counts all versions of another region's writer as seen, without a number.
        if newest.actor in remote_writers:
            continue
        # A version that the region had lost, and that is in the database now, must have come back.
        # If the writer has written again since the loss, nothing needs saving: the new change is
        # applied normally, and its higher number makes the returned versions count as seen.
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
