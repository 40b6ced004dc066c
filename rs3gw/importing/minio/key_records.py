"""Stores which keys from MinIO's drives need a person's decision, and what was decided.

When a node takes over the drives of a stopped MinIO, it imports MinIO's access keys and public
buckets. Each one that MinIO may have locked out gets a record here, and together these are the
"review" that `key_decisions` shows to an admin.

The records are registers, which are values that the region replicates. So every node of the region
shows the records, backups contain them, and they outlast MinIO's files and the catalog of MinIO's
objects.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum

from cluster import selectors as cluster_selectors
from replication.log import registers
from replication.log.writes.register_writes import (
    repeat_write,
    write_local_register,
    write_registers,
)
from rs3gw.common.releases import Level

# The author of everything that a takeover creates.
AUTHOR = "the takeover of MinIO's drives"
# How many records one call of `write_registers` stores.
WRITTEN_AT_ONCE = 100


class Subject(StrEnum):
    """The kind of thing that a record is about."""

    KEY = "key"
    # The policy of a bucket, which admits anonymous requests.
    BUCKET = "bucket"
    # The review as a whole. Its record has a reason only if the review is incomplete.
    REVIEW = "review"


@dataclass(frozen=True, slots=True, kw_only=True)
class Record:
    """The stored review of a key or a public bucket that MinIO may have restricted.

    Attributes:
        reason: Why MinIO may have restricted the key or the bucket.
        is_certain: Whether MinIO is known to have refused the key.
        has_arrived_off: Whether the import created the key turned off. Release 0.5.0 imported keys
            turned on, so clients may be using those keys.
        decided_by: The person who has turned the key or the bucket's public access on or off, or
            has chosen to keep its state. Empty if nobody has decided yet.
        removed_policy: The policy that a bucket had before it was made private.
    """

    reason: str = ""
    is_certain: bool = False
    has_arrived_off: bool = False
    decided_by: str = ""
    removed_policy: str = ""


# A record is named by its subject, and by the name of the key or the bucket.
Name = tuple[Subject, str]
WHOLE_REVIEW: Name = (Subject.REVIEW, "")
RECORDS = registers.Kind("minio-key", Record)


def read_all() -> dict[Name, Record]:
    """Return all records by their subject and name, in sorted order."""
    found = {}
    for text, record in sorted(RECORDS.read_all().items()):
        subject, _, name = text.partition("/")
        found[Subject(subject), name] = record
    return found


def save(records: Mapping[Name, Record], *, author: str) -> None:
    """Store the review records of imported keys and public buckets, in the given order.

    If this node cannot send the records to the other nodes now, `publish` sends them later.
    """
    named = [(f"{subject}/{name}", record) for (subject, name), record in records.items()]
    if not _can_send():
        for name, record in named:
            write_local_register(RECORDS, name, record, author=author)
        return
    for start in range(0, len(named), WRITTEN_AT_ONCE):
        write_registers(RECORDS, dict(named[start : start + WRITTEN_AT_ONCE]), author=author)


def publish() -> bool:
    """Send the records that only this node has to the other nodes of the region.

    Return False if records are waiting and cannot be sent now. The caller must then try again.
    """
    # `actor` is the ID of a value's writer, and is 0 for a value that only this node has.
    unpublished = RECORDS.current(actor=0)
    if unpublished and not _can_send():
        return False
    for write in unpublished:
        # `hlc` is a write's timestamp. A record that was written again in the meantime is skipped.
        if RECORDS.last_write_hlc(write.name) == write.hlc:
            repeat_write(write, author=write.author)
    return True


def _can_send() -> bool:
    """Return whether this node can replicate review records now.

    This node must accept writes, and all nodes must run release 0.6.0 or later, because release
    0.5.0 does not know this kind of register. The review runs while a node starts, and a node of a
    cluster accepts no writes at that time.
    """
    return not (
        cluster_selectors.write_refusal_reason() or cluster_selectors.nodes_below(Level.V0_6_0)
    )
