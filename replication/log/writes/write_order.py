"""Orders a write after every write of its key that was acknowledged before it began.

A write gets its timestamp once, after this node has fetched the earlier writes. So a write that has
seen another write always has the later timestamp, and no write can return over its successor.

Usually the members' promises show without a request that nothing is missing here. A `quorum` or
`sync` write asks a majority when a promise is missing. But a promise can break unnoticed, and
covers no writes of jobs. So if a member does not serve a write that it has confirmed, the write
that wins there is checked afterwards.
"""

import enum
from collections.abc import Iterable
from dataclasses import dataclass

from django.conf import settings
from django.db import OperationalError

from cluster.core.config import ReplicationMode
from replication.core.events import UNNOTED, ReplicationEvent
from replication.log.errors import ReadRefused
from replication.log.visibility import change_notes, latest_changes, promise_requests
from replication.log.writes import bucket_consistency, quorum_reads
from rs3gw.common.errors import Rs3gwError
from rs3gw.storage import key_heads, rows, selectors
from rs3gw.storage.core import write_causes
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
        try:
            timeout_seconds = settings.RS3GW_WRITE_TIMEOUT_SECONDS
            quorum_reads.merge_key(self.bucket, event.key, timeout_seconds=timeout_seconds)
            rivals = _overtaking_writes_of_region(self.bucket, event)
            if self.evidence is Evidence.NONE:
                return not rivals
            return _were_all_promised(self.bucket, rivals)
        except (Rs3gwError, OperationalError):
            # The write is stored, so its client must not be told that it was refused.
            return False


def fetch_earlier_writes(bucket: Bucket, key: str) -> WriteOrder:
    """Try to fetch every acknowledged write of a key, before a `quorum` or `sync` write.

    The write may go on if too few members answer, because its confirmations can prove its order.
    """
    if fetch_promised_writes(bucket, key):
        return WriteOrder(bucket, Evidence.PROMISES)
    return WriteOrder(bucket, _fetch_from_majority(bucket, key))


def fetch_earlier_writes_of_keys(bucket: Bucket, keys: Iterable[str]) -> dict[str, WriteOrder]:
    """Call `fetch_earlier_writes` for each key, but wait only once for a missing majority."""
    orders, last = {}, None
    for key in keys:
        if last is None or last.evidence is not Evidence.NONE:
            last = fetch_earlier_writes(bucket, key)
        orders[key] = last
    return orders


def fetch_promised_writes(bucket: Bucket, key: str) -> bool:
    """Fetch the writes of a key that other nodes have announced under their promises.

    Returns:
        Whether every member's promise holds and all announced writes are here. Always False for a
        job and in a bucket with local reads, because neither asks for promises.
    """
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
    # An expiry loses against every write that it has not seen, whatever its time.
    return [
        entry
        for entry in entries
        if entry.origin_region == settings.RS3GW_REGION and not write_causes.is_expiry(entry)
    ]


def _were_all_promised(bucket: Bucket, writes: list[Entry]) -> bool:
    """Return whether promises that their writers have kept cover these writes.

    This node would then have fetched each write, had the write been acknowledged in time.

    Raises:
        PeerError: A writer does not answer.
    """
    members = promise_requests.ask_again({entry.origin_node for entry in writes})
    for entry in writes:
        member = members.get(entry.origin_node)
        if member is None or not member.held.has_promised(entry.actor, entry.seq):
            return False
        event = latest_changes.read_event(member, bucket.name, entry.key, (entry.actor, entry.seq))
        if event is None or UNNOTED in event.payload:
            return False
    return True
