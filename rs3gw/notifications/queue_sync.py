"""Synchronizes a target's queue between members: lease, done ranges and pending items."""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import NamedTuple, TypedDict

from django.conf import settings

from cluster import selectors as cluster
from cluster.core.node import Liveness, NodeInfo
from cluster.peer.serving import Caller, serve
from cluster.rpc import Endpoint, call_many, json_of, start_calls
from cluster.services import LeaveProgress
from replication.log.errors import ControlError
from replication.log.status import selectors as log
from replication.models import MemberFrontier
from rs3gw.common import clock, process_state
from rs3gw.notifications import queue
from rs3gw.notifications.core.event_messages import EventFacts
from rs3gw.notifications.models import Notification, NotificationTarget
from rs3gw.notifications.queue import Item
from rs3gw.storage import commit

# How long each round waits for a member that has been silent for longer than the heartbeat timeout.
UNRESPONSIVE_WAIT_SECONDS = 0.1
_silent_since: dict[str, float] = process_state.resettable({})
_Row = tuple[int, str, int, str, str]


class QueueRequest(TypedDict):
    target: str
    done: Mapping[str, queue.Ranges]
    items: Sequence[_Row]


class QueueResponse(TypedDict):
    sending: bool
    head: Sequence[_Row]
    done: Mapping[str, queue.Ranges]


#: Takes a `target`, the numbers that are `done` by stream, and `items` to queue; answers its own
#: `done`, the `head` of its queue, and whether it is `sending`.
QUEUE = Endpoint(
    "POST",
    "/_cluster/notifications",
    request=json_of(QueueRequest),
    answer=json_of(QueueResponse),
    timeout_seconds=5.0,
)


class RegionQueue(NamedTuple):
    """The queue of a target on all nodes that answer.

    Attributes:
        head: The oldest notifications that are not done, in order.
        senders: The other nodes that send to the target, or are about to.
        is_complete: False while it is worth waiting for a node that did not answer.
        missing_on: For items of `head`, the members that are up and lack their change, if any.
    """

    head: list[Item]
    senders: list[str]
    is_complete: bool
    missing_on: Mapping[Item, list[str]]


@serve(QUEUE)
def handle_queue_request(caller: Caller, request: QueueRequest) -> QueueResponse:
    """Merge a member's state of a queue, and return this node's."""
    name = request["target"]
    if items := [Item(*row) for row in request["items"]]:
        commit.run(partial(queue.add, name, items))
    # Read first: a sender saves its done ranges before it releases its lease.
    leased = NotificationTarget.objects.filter(name=name, sending_until__gt=clock.now())
    is_sending = leased.exists()
    queue.merge_done_ranges(name, [request["done"]])
    return {
        "sending": is_sending,
        "head": queue.oldest_pending(name),
        "done": queue.done_ranges(name),
    }


def sync_with_members(
    target: str, *, include_failed: bool = False, wait_for_unresponsive: bool = True
) -> RegionQueue:
    """Exchange done ranges with the members, and merge the heads of all queues.

    Args:
        wait_for_unresponsive: Give the whole timeout even to members that are unresponsive.
    """
    nodes = [node for node in cluster.peers() if node.liveness != Liveness.FAILED]
    answers = _query_members(
        cluster.peers() if include_failed else nodes,
        target,
        wait_for_unresponsive=wait_for_unresponsive,
    )
    done = queue.merge_done_ranges(target, [one["done"] for one in answers.values()])
    heads = {name: {Item(*row) for row in one["head"]} for name, one in answers.items()}
    heads[cluster.self_info().node_id] = set(queue.oldest_pending(target))
    # Cut first: a node may have more items that belong before the later ones.
    head = [
        item
        for item in sorted(set[Item]().union(*heads.values()))[: queue.HEAD_ROWS]
        if item.stream not in done or not done[item.stream].contains(item.number)
    ]
    for node in nodes:
        if node.node_id not in answers:
            _silent_since.setdefault(node.node_id, clock.monotonic())
    for node_id in answers:
        _silent_since.pop(node_id, None)
    is_complete = all(node.node_id in answers or _is_unresponsive(node) for node in nodes)
    senders = [name for name in answers if answers[name]["sending"]]
    return RegionQueue(head, senders, is_complete, _members_missing_items(head, heads))


def _query_members(
    nodes: Sequence[NodeInfo], target: str, *, wait_for_unresponsive: bool
) -> dict[str, QueueResponse]:
    request: QueueRequest = {"target": target, "done": queue.done_ranges(target), "items": []}
    silent = [node for node in nodes if not wait_for_unresponsive and _is_unresponsive(node)]
    pending = start_calls(QUEUE, [(node, request) for node in silent])
    answers = call_many([node for node in nodes if node not in silent], QUEUE, request).answers
    return answers | pending.wait(seconds_max=UNRESPONSIVE_WAIT_SECONDS).answers


def _is_unresponsive(node: NodeInfo) -> bool:
    now = clock.monotonic()
    silent_seconds = now - _silent_since.get(node.node_id, now)
    return bool(silent_seconds > settings.RS3GW_HEARTBEAT_TIMEOUT_SECONDS)


def _members_missing_items(
    head: Sequence[Item], heads: Mapping[str, set[Item]]
) -> dict[Item, list[str]]:
    """Return the members that are up and lack the change of an item.

    A member queues an item in the transaction that applies its change, so its own head is the
    proof. If it got the change in another way, such as by joining, its reported progress shows it.
    """
    missing: dict[Item, list[str]] = {}
    for node in cluster.registered_members():
        has = heads.get(node.node_id, set())
        absent = [
            one for one in head if one not in has and not one.stream.endswith(queue.READS_SUFFIX)
        ]
        if absent and (node.is_routable or node.node_id in heads):
            frontiers = _member_frontiers(node)
            for item in absent:
                facts = EventFacts.from_text(item.facts)
                if not 0 < facts.seq <= frontiers.get(facts.actor, 0):
                    missing.setdefault(item, []).append(node.node_id)
    return missing


def _member_frontiers(node: NodeInfo) -> Mapping[int, int]:
    """Return the number up to which a member is known to have each writer's changes."""
    if node.is_self:
        return log.frontiers()
    row = MemberFrontier.objects.filter(node_id=node.node_id, actor=node.actor).first()
    return {int(actor): seq for actor, seq in row.frontiers.items()} if row else {}


def hand_over_queues(progress: LeaveProgress) -> None:
    """Copy the queues to the members before this node leaves: newer members lack older items."""
    total, count = Notification.objects.count(), 0
    for target in NotificationTarget.objects.all() if cluster.registered_peers() else ():
        name = target.name
        rows, last = queue.pending_rows(name).order_by("pk").values_list("pk", *Item._fields), 0
        while page := list(rows.filter(pk__gt=last)[: queue.HEAD_ROWS]):
            progress.report("handing over waiting notifications", min(count, total), total)
            nodes = [node for node in cluster.routable() if not node.is_self]
            items = [Item(*fields) for _pk, *fields in page]
            request: QueueRequest = {
                "target": name,
                "done": queue.done_ranges(name),
                "items": items,
            }
            if not call_many(nodes, QUEUE, request).answers:
                raise ControlError("No other node accepts the waiting notifications. Try again.")
            last, count = page[-1][0], count + len(page)
