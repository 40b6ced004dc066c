"""Makes sure that a write wins over every write of its key that was acknowledged before it began.

Any node of a region (a cluster, whose nodes are its *members*) accepts writes, and of two writes of
a key the one with the later timestamp wins. Suppose that a client writes a key on node A, and then
again on node B, whose clock is behind. The second write must still win. So B first fetches A's
write, and gives its own write a later timestamp.

B could always ask a majority of the members for the key, but *promises* usually save that request.
A promise is a short lease: A undertakes to notify B of each write before A answers its own client.
While B has a valid promise from every member, B knows which writes it must fetch.

Promises have two gaps. They do not cover the writes of background jobs and commands. And if A has
left out a notification, B learns of that only from A's next promise. So `object_writes`, on B,
calls this module twice:

1. Before the write, `fetch_earlier_writes` fetches the key's writes and returns a `WriteOrder`.
2. After the write, if a member reports that another version of the key may win there,
   `WriteOrder.follows_earlier_writes` checks whether step 1 has missed an earlier write.

Both steps apply to the write modes `quorum` and `sync`, in which a majority or all of the members
must confirm a write. A write in the mode `async` only calls `fetch_promised_writes`.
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
    """The means by which this node made sure, before a write, of having all earlier writes."""

    MAJORITY = "a majority of the members had reported the key"
    PROMISES = "every member had promised to report its writes, and none was missing"
    NONE = "neither all promises nor a majority could be had"


@dataclass(frozen=True, slots=True)
class WriteOrder:
    """The result of fetching a key's earlier writes, with a check for after the new write."""

    bucket: Bucket
    evidence: Evidence

    def follows_earlier_writes(self, event: ReplicationEvent) -> bool:
        """Return whether the write `event` certainly keeps the order of acknowledged writes.

        A *rival* is a write that wins over `event`, although neither write has seen the other. That
        is fine if the two overlapped in time, but not if the rival was acknowledged before `event`
        began. The result depends on the evidence from before the write:

        - `MAJORITY`: True. Any two majorities share a member, so no earlier write was missed.
        - `PROMISES`: True if a promise covers each rival, which proves the overlap.
        - `NONE`: True only if there is no rival.

        False means that the order is unknown, or that the check itself has failed. The client then
        gets an error. The fetched rivals stay on this node, so a retry of the write will get a
        later timestamp than theirs.
        """
        if self.evidence is Evidence.MAJORITY:
            return True
        try:
            timeout_seconds = settings.RS3GW_WRITE_TIMEOUT_SECONDS
            # Fetch the key's versions from a majority, so that the rivals are on this node.
            quorum_reads.merge_key(self.bucket, event.key, timeout_seconds=timeout_seconds)
            rivals = _rivals_in_region(self.bucket, event)
            if self.evidence is Evidence.NONE:
                return not rivals
            return _are_all_covered_by_promises(self.bucket, rivals)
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
    """Fetch the acknowledged changes of a key's tags, ACLs and locks.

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


def _rivals_in_region(bucket: Bucket, event: ReplicationEvent) -> list[Entry]:
    """Return the rivals of `event` (see `follows_earlier_writes`) written in this region."""
    current_bucket = selectors.find_bucket(bucket.name) or bucket
    # Concurrent writes leave several values (`Sibling`s) of a key. Read the values that can win.
    stored_values = key_heads.read_heads(current_bucket.pk, event.key, [event.version_id])
    # Express `event` as such a value: its ID (`actor`, `seq`), its timestamp (`hlc`), and the
    # vector clock of the writes that it has seen (`context`).
    own_value = Sibling(Stamp(event.actor, event.seq, event.hlc), event.context)
    rival_values = overtaking_values(stored_values, own_value)
    # Load the full record (`Entry`) of each rival, which says where and why it was written.
    entries = rows.read_entries([rival.row_id for rival in rival_values])
    # An expiry (a delete by a lifecycle rule) is no rival: it loses against every write that it has
    # not seen, whatever its timestamp.
    return [
        entry
        for entry in entries
        if entry.origin_region == settings.RS3GW_REGION and not write_causes.is_expiry(entry)
    ]


def _are_all_covered_by_promises(bucket: Bucket, rivals: list[Entry]) -> bool:
    """Return whether each rival is covered by a promise of the node that wrote the rival.

    A covered rival that was acknowledged before this node's write began would have been fetched by
    `fetch_earlier_writes`. It was not, so the two writes overlapped in time, and the rival may win.

    Raises:
        PeerError: The node that wrote one of the rivals does not answer.
    """
    # Get a new promise from each rival's node. It shows whether the node left out a notification.
    answering_members = promise_requests.ask_again({entry.origin_node for entry in rivals})
    for entry in rivals:
        member = answering_members.get(entry.origin_node)
        if member is None:
            return False
        promises_from_member = member.held
        # `actor` and `seq` are the rival's ID: its writer, and its number in that writer's log.
        if not promises_from_member.has_promised(entry.actor, entry.seq):
            # The member may have acknowledged the rival without notifying this node.
            return False
        # Promises do not cover the writes of jobs and commands, which the member's log marks as
        # `UNNOTED`. If the log no longer has the rival (None), it may have been such a write.
        event = latest_changes.read_event(member, bucket.name, entry.key, (entry.actor, entry.seq))
        if event is None or UNNOTED in event.payload:
            return False
    return True
