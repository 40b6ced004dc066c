"""Decides whether replication may send new bodies without first asking if the receiver has them.

A body is the bytes of an object, stored once under its SHA-256 hash. Before a node sends bodies to
another region (another cluster), it normally makes an "offer": it lists their hashes, and the
receiver answers which bodies it lacks. The receiver is unlikely to have a body that was written
moments ago, so the offer can then be skipped, which saves a round trip.

The offer is still needed if the receiver may have a body in whole or in part, as after a copy or
rename of an object, a repair, or a transfer that was broken off. A wrong guess in either direction
costs only time or bytes.

`region_sender` calls `begin_sending` for each batch, which is a group of events (records of
changes) that are sent together. A very small body is "inline": it is kept with its object's
metadata, and is never offered. This module calls all other bodies "files". The type `Body` is the
pair of a hash and a size in bytes.
"""

import threading
from collections import OrderedDict
from collections.abc import Collection, Sequence

from django.conf import settings

from replication.core.events import ReplicationEvent
from replication.log import entry_conversion
from rs3gw.bodies import body_reads
from rs3gw.bodies.core.body_spans import SPANS_MAX
from rs3gw.bodies.transfers.span_streams import CHECKED_AT_ONCE_BYTES_MAX
from rs3gw.common import clock, database, process_state
from rs3gw.storage.disks.body_locations import Body

# For this many milliseconds a write and its body count as new. Replication normally begins much
# sooner. For a write that has waited longer, one more round trip makes little difference.
NEW_MS = 3000
# The most entries in `begun`. This is more bodies than a process sends within `NEW_MS`.
REMEMBERED_MAX = 4096
# This query returns a row if one of the given bodies is not new, for either of two reasons:
# - The body has two or more uses, as an object version or as a part of a multipart object.
# - The table of this region's bodies has listed the body since before a given time.
# `NOT (sha256 = '')` repeats the condition of the partial index on that column. `_has_known_body`
# replaces `{marks}` with one SQL placeholder for each hash.
_KNOWN_BODY = (
    "SELECT sha256 FROM ("
    "SELECT sha256 FROM storage_objectversion WHERE sha256 IN ({marks}) AND NOT (sha256 = '') "
    "UNION ALL SELECT sha256 FROM storage_partreference WHERE sha256 IN ({marks}) LIMIT %s"
    ") AS uses GROUP BY sha256 HAVING COUNT(*) > 1 "
    "UNION ALL SELECT sha256 FROM replication_regionbody "
    "WHERE sha256 IN ({marks}) AND since_ms < %s LIMIT 1"
)
# The bodies that this process has begun to send, as an ordered set of (receiving region, SHA-256)
# with the oldest first.
begun: OrderedDict[tuple[str, str], None] = process_state.resettable(OrderedDict())
_lock = threading.Lock()


def begin_sending(
    region: str, events: Sequence[ReplicationEvent], attached: Collection[str] = ()
) -> bool:
    """Record that these events are being sent to a region; return whether to skip the offer.

    The offer is skipped only if all of the following is true of the batch's files:

    - This process has not begun to send any of the files to that region before.
    - All files belong to writes that were made in this region within the last `NEW_MS`.
    - There is at least one file that is not attached, and those files fit into a single request.
    - None of those unattached files is shared with another object, or was in this region earlier.

    Args:
        region: The name of the receiving region.
        events: The records of the changes in the batch.
        attached: The hashes of the files whose bytes are packed into the batch itself. These files
            need no offer anyway.
    """
    oldest_ms = clock.now_ms() - NEW_MS
    events_with_files = [event for event in events if _files_of([event])]
    recent_events = [event for event in events_with_files if event.created_at_ms >= oldest_ms]
    are_all_recent = len(recent_events) == len(events_with_files)
    # The files of older events need not be remembered: their age alone will cause an offer.
    files = _files_of(recent_events)
    is_first_attempt = _remember(region, files)
    unattached = [(sha256, size_bytes) for sha256, size_bytes in files if sha256 not in attached]
    return (
        is_first_attempt
        and are_all_recent
        and all(map(_is_local_write, recent_events))
        and _fit_one_request(unattached)
        and not _has_known_body([sha256 for sha256, _ in unattached], oldest_ms)
    )


def _fit_one_request(files: Collection[Body]) -> bool:
    """Return whether there is at least one file, and a single request can carry all the files."""
    total_bytes = sum(size_bytes for _, size_bytes in files)
    return 0 < len(files) <= SPANS_MAX and total_bytes <= CHECKED_AT_ONCE_BYTES_MAX


def _files_of(events: Sequence[ReplicationEvent]) -> set[Body]:
    """Return the hash and size of the events' bodies, leaving out the inline bodies."""
    bodies = (body for event in events for body in entry_conversion.event_bodies(event))
    return {(sha256, size) for sha256, size in bodies if not body_reads.is_inline(size)}


def _is_local_write(event: ReplicationEvent) -> bool:
    """Return whether an event is the original record of a write that was made in this region.

    `is_copy` is true for an event that was rebuilt from a stored version long after the write.
    """
    return event.origin_region == settings.RS3GW_REGION and not entry_conversion.is_copy(event)


def _remember(region: str, files: Collection[Body]) -> bool:
    """Add the bodies to `begun`, and return whether all of the bodies were new to `begun`.

    The oldest entries beyond `REMEMBERED_MAX` are forgotten.
    """
    keys = dict.fromkeys((region, sha256) for sha256, _ in files)
    with _lock:
        is_first_attempt = not any(key in begun for key in keys)
        begun.update(keys)
        while len(begun) > REMEMBERED_MAX:
            begun.popitem(last=False)
    return is_first_attempt


def _has_known_body(hashes: Sequence[str], oldest_ms: int) -> bool:
    """Return whether any of these hashes is used twice, or was in the region before `oldest_ms`."""
    query = _KNOWN_BODY.format(marks=", ".join(["%s"] * len(hashes)))
    # Limit the rows that the query reads, since a body may have very many uses. The limit hides
    # nothing: if N bodies have N + 1 uses, then at least one body is used twice among those.
    uses_max = len(hashes) + 1
    # The query has the hashes three times: for objects, for parts, and for the table of bodies.
    parameters = (*hashes, *hashes, uses_max, *hashes, oldest_ms)
    return database.fetch_one(query, parameters) is not None
