"""Endpoints for promises, notes and the latest changes. None of them waits for this node's disk."""

from django.conf import settings

from cluster import conf
from cluster.peer.serving import Caller, RequestRefused, serve
from replication.log import event_log
from replication.log.core.batch_encoding import Batch, encode_batch
from replication.log.core.promises import Promise
from replication.log.member_endpoints import (
    NOTE_CHANGES,
    PROMISE,
    READ_CHANGES,
    ChangeNotes,
    ChangesRequest,
)
from replication.log.receiving.copy_on_join import PAGE_ROWS, inline_bodies_of
from replication.log.sending.event_transport import bucket_records
from replication.log.status import member_progress
from replication.log.visibility import change_notes, promise_table
from rs3gw.common import database, identity

PAGE_BYTES_MAX = 4 * 2**20
# One request searches no more of a backlog for settings or for a prefix.
SEARCHED_EVENTS_MAX = 50_000


class UnknownMember(RequestRefused):
    default_message = "This node has not heard of the sender yet. Retry in a moment."


@serve(PROMISE)
def promise(caller: Caller, _: None) -> Promise:
    answer = change_notes.give_promise(caller.node_id)
    database.answer_without_sync()
    return answer


@serve(NOTE_CHANGES)
def note_changes(caller: Caller, request: ChangeNotes) -> Promise | None:
    member = promise_table.find_member(caller.node_id)
    if member is None:
        raise UnknownMember
    member.record_notes(request["notes"])
    answer = change_notes.give_promise(caller.node_id) if request.get("renew") else None
    database.answer_without_sync()
    return answer


@serve(READ_CHANGES)
def read_changes(_: Caller, request: ChangesRequest) -> bytes:
    """Return a page of events; its `through` has the number up to which it is complete."""
    if member_progress.is_rejoining():
        raise RequestRefused("This node was evicted, and sends nothing until it has joined again.")
    is_search = request["is_prefix"] or not request["bucket"]
    if is_search and request["through"] - request["after"] > SEARCHED_EVENTS_MAX:
        # A writer can have skipped far more numbers than pages could cover.
        first = event_log.next_logged(request["actor"], request["after"]) or request["through"]
        request["through"] = min(request["through"], first - 1 + SEARCHED_EVENTS_MAX)
    limit = min(PAGE_ROWS, 1 + PAGE_BYTES_MAX // (1 + settings.RS3GW_INLINE_BODY_MAX_BYTES))
    events = event_log.read_changes(request, limit)
    batch = Batch(
        sender_node=identity.load().node_id,
        sender_region=settings.RS3GW_REGION,
        cluster_id=conf.cluster_id(),
        events=tuple(events),
        inline_bodies=inline_bodies_of(events),
        through={request["actor"]: events[-1].seq if len(events) == limit else request["through"]},
        bucket_records=bucket_records({event.bucket_incarnation for event in events}),
    )
    # Members hear only the numbers of changes that are on the disk already.
    database.answer_without_sync()
    return encode_batch(batch)
