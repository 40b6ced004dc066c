"""Makes sure that a write wins over every write of its key that was acknowledged before it began.

Any node of a region (a cluster, whose nodes are its *members*) accepts writes, and of two writes of
a key the one with the later timestamp wins. Suppose that a client writes a key on node A, and then
again on node B, whose clock is behind. The second write must still win. So `object_writes` calls
this module in two steps:

1. Before the write, `fetch_earlier_writes` fetches the key's earlier writes from the other members.
   The new write then gets a later timestamp than theirs.
2. After the write, `WriteOrder.is_kept_by` checks that step 1 has missed nothing. It is called only
   if a member has confirmed the write, but may serve another version of the key.

Step 1 usually needs no request, thanks to *promises*. A promise is a short lease in which a member
undertakes to notify this node of each write before it answers its own client. If every member's
promise is valid, this node knows which writes it lacks. Otherwise it asks a majority of the members
for the key. A promise can break unnoticed, and does not cover the writes of background jobs, which
is why step 2 is needed.

Both steps apply to the write modes `quorum` and `sync`, in which a majority or all of the members
must confirm a write. A write in the mode `async` waits for no confirmation, and fetches only the
writes of which this node was notified (`fetch_promised_writes`).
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
    """How this node made sure, before a write, that it had the key's earlier writes."""

    MAJORITY = "a majority of the members had reported the key"
    PROMISES = "every member had promised to report its writes, and none was missing"
    NONE = "neither all promises nor a majority could be had"


@dataclass(frozen=True, slots=True)
class WriteOrder:
    """The result of fetching a key's earlier writes, kept for a check after the new write."""

    bucket: Bucket
    evidence: Evidence

    def is_kept_by(self, event: ReplicationEvent) -> bool:
        """Return whether the write `event` certainly follows all writes acknowledged before it.

        A *rival* is a write that wins over `event`, although neither write has seen the other. A
        rival is harmless if it was concurrent. It violates the order if it was acknowledged before
        `event` began. To find the rivals, the key is now fetched from a majority, unless that was
        done before the write.

        False means that the order is unknown, or that the check itself has failed. The client then
        gets an error. The fetched rivals stay on this node, so a retry of the write will get a
        later timestamp than theirs.
        """
        if self.evidence is Evidence.MAJORITY:
            # Any two majorities share a member, so the fetch before the write has found every
            # write that a majority had confirmed.
            return True
        try:
            timeout_seconds = settings.RS3GW_WRITE_TIMEOUT_SECONDS
            quorum_reads.merge_key(self.bucket, event.key, timeout_seconds=timeout_seconds)
            rivals = _overtaking_writes_of_region(self.bucket, event)
            if self.evidence is Evidence.NONE:
                # Without promises, nothing can show that a rival was concurrent.
                return not rivals
            # The evidence is `PROMISES`. Without rivals, the result is True.
            return _were_all_promised(self.bucket, rivals)
        except Rs3gwError, OperationalError:
            # The write is stored already. Raising would tell its client that it was refused.
            return False


def fetch_earlier_writes(bucket: Bucket, key: str) -> WriteOrder:
    """Try to fetch every acknowledged write of a key, before a `quorum` or `sync` write.

    The members' promises are used if possible, and otherwise a majority is asked. If too few
    members answer, the evidence is `NONE`. The write may still go on, because each member that
    confirms the write also tells whether it has a newer version of the key.
    """
    if fetch_promised_writes(bucket, key):
        return WriteOrder(bucket, Evidence.PROMISES)
    return WriteOrder(bucket, _fetch_from_majority(bucket, key))


def fetch_earlier_writes_of_keys(bucket: Bucket, keys: Iterable[str]) -> dict[str, WriteOrder]:
    """Call `fetch_earlier_writes` for each key, and return the results by key.

    Once a majority could not be reached, the remaining keys get the same result without another
    attempt, so that the request waits for only one timeout.
    """
    orders = {}
    failed_order: WriteOrder | None = None
    for key in keys:
        order = failed_order or fetch_earlier_writes(bucket, key)
        if order.evidence is Evidence.NONE:
            failed_order = order
        orders[key] = order
    return orders


def fetch_promised_writes(bucket: Bucket, key: str) -> bool:
    """Fetch the writes of a key that other nodes have announced under their promises.

    Returns:
        Whether every member's promise holds and all announced writes are here. Always False for a
        background job, and in a bucket that is set to answer reads from each node's own data
        ("local reads"), because neither asks for promises.
    """
    if not change_notes.is_client_request() or bucket_consistency.has_local_reads(bucket):
        return False
    # The result names each member whose promise is not valid, or whose announced writes could not
    # all be fetched. With `is_read=False`, a slow fetch counts as failed, and raises no error.
    members_with_missing_writes = latest_changes.fetch_key(bucket.name, key, is_read=False)
    return not members_with_missing_writes


def fetch_earlier_attributes(bucket: Bucket, key: str, mode: ReplicationMode) -> bool:
    """Fetch the acknowledged changes of a key's tags, access lists and locks.

    The changes that were announced under promises are fetched in every mode. A majority is then
    asked too, even if all promises hold, because such changes are rare enough for that.

    Returns:
        Whether a majority has answered. Always False in the mode `async`, which asks no majority.
    """
    fetch_promised_writes(bucket, key)
    if mode == ReplicationMode.ASYNCHRONOUS:
        return False
    return _fetch_from_majority(bucket, key) is Evidence.MAJORITY


def _fetch_from_majority(bucket: Bucket, key: str) -> Evidence:
    """Fetch a key's versions from a majority of the members; return `NONE` if too few answer."""
    try:
        quorum_reads.merge_key(bucket, key)
    except ReadRefused:
        return Evidence.NONE
    return Evidence.MAJORITY


def _overtaking_writes_of_region(bucket: Bucket, event: ReplicationEvent) -> list[Entry]:
    """Return the rivals of `event` (see `is_kept_by`) that were written in this region."""
    current_bucket = selectors.find_bucket(bucket.name) or bucket
    # A key can have several concurrent values, called siblings. Its "heads" are the siblings that
    # decide which value wins.
    heads = key_heads.read_heads(current_bucket.pk, event.key, [event.version_id])
    # `actor` and `seq` identify a write by its writer's ID and that writer's sequence number. `hlc`
    # is the write's timestamp, and `context` says which other writes its writer had seen.
    own_write = Sibling(Stamp(event.actor, event.seq, event.hlc), event.context)
    winners = overtaking_values(heads, own_write)
    # An entry is the full record of one version of an object.
    entries = rows.read_entries([winner.row_id for winner in winners])
    # An expiry (a delete by a lifecycle rule) is no rival: it loses against every write that it has
    # not seen, whatever its timestamp.
    return [
        entry
        for entry in entries
        if entry.origin_region == settings.RS3GW_REGION and not write_causes.is_expiry(entry)
    ]


def _were_all_promised(bucket: Bucket, writes: list[Entry]) -> bool:
    """Return whether each of these rival writes was made under a promise that its writer kept.

    If so, this node would have been notified of any rival that was acknowledged before this node's
    own write began. The rivals were therefore concurrent, and may win.

    Raises:
        PeerError: The node that made one of the writes does not answer.
    """
    # Ask the writers for a new promise. The result has only those that have answered.
    members = promise_requests.ask_again({entry.origin_node for entry in writes})
    for entry in writes:
        member = members.get(entry.origin_node)
        if member is None:
            return False
        # `held` has the promises that this node has received from the member. `has_promised` is
        # False if the member may have acknowledged this write without notifying this node.
        promises_from_member = member.held
        if not promises_from_member.has_promised(entry.actor, entry.seq):
            return False
        # Read the write from its writer's log; None if the log no longer has it. `UNNOTED` marks a
        # write of a job or a command, of which no member is notified.
        event = latest_changes.read_event(member, bucket.name, entry.key, (entry.actor, entry.seq))
        if event is None or UNNOTED in event.payload:
            return False
    return True
