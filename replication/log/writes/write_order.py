"""Orders a write after every write of its key that was acknowledged before it began.

A write gets its timestamp once, after this node has fetched the earlier writes. So a write that has
seen another write always has the later timestamp, and no write can return over its successor.

Usually the members' promises show without a request that nothing is missing here. A `quorum` or
`sync` write asks a majority when a promise is missing. A promise can also break unnoticed, so it is
checked afterwards if a member does not serve the write that it has confirmed.
"""

import enum
from dataclasses import dataclass

from django.conf import settings

from cluster.core.config import ReplicationMode
from replication.core.events import ReplicationEvent
from replication.log.errors import ReadRefused
from replication.log.visibility import change_notes, latest_changes, promise_requests
from replication.log.writes import bucket_consistency, quorum_reads
from rs3gw.storage import key_heads, rows, selectors
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.siblings import Sibling, Stamp, overtaking_values
from rs3gw.storage.models import Bucket


class Evidence(enum.Enum):
    """How this node knew, before a write, that it had all acknowledged writes of the key."""

    MAJORITY = "a majority of the members had reported the key"
    PROMISES = "every member had promised to report its writes, and none was missing"
    NONE = "neither all promises nor a majority could be had"


@dataclass(frozen=True, slots=True)
class WriteOrder:
    """What is known about the writes that came before one write in a bucket."""

    bucket: Bucket
    evidence: Evidence

    def is_kept_by(self, event: ReplicationEvent) -> bool:
        """Return whether no write that was acknowledged before a write began wins over the write.

        False means that the order is unknown. The check fetches the key from a majority, so a retry
        of the write follows the write that has won.
        """
        if self.evidence is Evidence.MAJORITY:
            return True
        if _fetch_from_majority(self.bucket, event.key) is Evidence.NONE:
            return False
        rivals = _overtaking_writes_of_region(self.bucket, event)
        return not rivals or (self.evidence is Evidence.PROMISES and _were_all_promised(rivals))


def fetch_earlier_writes(bucket: Bucket, key: str) -> WriteOrder:
    """Fetch every acknowledged write of a key, before a `quorum` or `sync` write."""
    if fetch_promised_writes(bucket, key):
        return WriteOrder(bucket, Evidence.PROMISES)
    return WriteOrder(bucket, _fetch_from_majority(bucket, key))


def fetch_promised_writes(bucket: Bucket, key: str) -> bool:
    """Fetch the writes of a key that members have reported; return whether all have reported."""
    if not change_notes.is_client_request() or bucket_consistency.has_local_reads(bucket):
        return False
    return not latest_changes.fetch_key(bucket.name, key, is_read=False)


def fetch_earlier_attributes(bucket: Bucket, key: str, mode: ReplicationMode) -> bool:
    """Fetch the acknowledged changes of a key's tags, access lists and locks.

    These changes are rare enough to ask a majority each time, unless the mode is `async`.

    Returns:
        Whether a majority has answered.
    """
    fetch_promised_writes(bucket, key)
    waits = mode != ReplicationMode.ASYNCHRONOUS
    return waits and _fetch_from_majority(bucket, key) is Evidence.MAJORITY


def _fetch_from_majority(bucket: Bucket, key: str) -> Evidence:
    try:
        quorum_reads.merge_key(bucket, key)
    except ReadRefused:
        return Evidence.NONE
    return Evidence.MAJORITY


def _overtaking_writes_of_region(bucket: Bucket, event: ReplicationEvent) -> list[Entry]:
    """Return the writes of this region that win over a write without having seen it."""
    current = selectors.find_bucket(bucket.name) or bucket
    heads = key_heads.read_heads(current.pk, event.key, [event.version_id])
    write = Sibling(Stamp(event.actor, event.seq, event.hlc), event.context)
    entries = rows.read_entries([value.row_id for value in overtaking_values(heads, write)])
    return [entry for entry in entries if entry.origin_region == settings.RS3GW_REGION]


def _were_all_promised(writes: list[Entry]) -> bool:
    """Return whether the writers have kept their promises for these writes.

    This node would then have fetched each write, had it been acknowledged in time.
    """
    members = promise_requests.ask_again({entry.origin_node for entry in writes})
    return all(
        entry.origin_node in members
        and members[entry.origin_node].held.has_promised(entry.actor, entry.seq)
        for entry in writes
    )
