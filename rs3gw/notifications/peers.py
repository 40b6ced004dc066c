"""What nodes tell each other about a target: who sends, what is done, and what waits."""

import json
from collections.abc import Sequence
from functools import partial
from typing import Any, NamedTuple

from django.conf import settings
from django.http import HttpRequest, JsonResponse

from cluster import selectors as cluster
from cluster import transport
from cluster.core.node import Liveness, NodeInfo
from cluster.peer.auth import signed
from cluster.services import LeaveProgress
from replication.log import ask_members
from replication.log.errors import ControlError
from replication.log.peer_views import refuse
from rs3gw.common import clock, process_state
from rs3gw.notifications import queue
from rs3gw.notifications.models import Notification, NotificationTarget
from rs3gw.notifications.queue import Item
from rs3gw.storage import commit

ASK_SECONDS = 5.0
_silent_since: dict[str, float] = process_state.resettable({})


class RegionQueue(NamedTuple):
    """The queue of a target on all nodes that answer.

    Attributes:
        head: The oldest notifications that are not done, in order.
        senders: The other nodes that send to the target, or are about to.
        is_complete: False while it is worth waiting for a node that did not answer.
    """

    head: list[Item]
    senders: list[str]
    is_complete: bool


@signed()
def answer(request: HttpRequest) -> JsonResponse:
    """Take what a member knows of a target's queue, and answer with this node's."""
    try:
        question = json.loads(request.peer_body)  # type: ignore[attr-defined]
        name, items = str(question["target"]), [Item(*item) for item in question["items"]]
        if items:
            commit.run(partial(queue.add, name, items))
        # Read first: a sender saves what it has done before it gives up its lease.
        leased = NotificationTarget.objects.filter(name=name, sending_until__gt=clock.now())
        is_sending = leased.exists()
        queue.merge(name, [dict(question["done"])])
    except (ValueError, KeyError, TypeError):
        return refuse(400, "MalformedRequest", "Send {'target': ..., 'done': {}, 'items': []}.")
    return JsonResponse({"sending": is_sending, "head": queue.head(name), "done": queue.done(name)})


def exchange(target: str, *, asks_failed: bool = False) -> RegionQueue:
    """Exchange with the members what is done, and merge the heads of all queues."""
    nodes = [node for node in cluster.peers() if node.liveness != Liveness.FAILED]
    answers = _ask(cluster.peers() if asks_failed else nodes, target)
    done = queue.merge(target, [one["done"] for one in answers.values()])
    items = {*queue.head(target), *(Item(*row) for one in answers.values() for row in one["head"])}
    # Cut first: a node may have more items that belong before the later ones.
    head = [
        item
        for item in sorted(items)[: queue.HEAD_ROWS]
        if item.stream not in done or not done[item.stream].contains(item.number)
    ]
    now = clock.monotonic()
    for node_id in answers:
        _silent_since.pop(node_id, None)
    silent = [_silent_since.setdefault(n.node_id, now) for n in nodes if n.node_id not in answers]
    is_complete = all(now - since > settings.RS3GW_HEARTBEAT_TIMEOUT_SECONDS for since in silent)
    return RegionQueue(head, [name for name in answers if answers[name]["sending"]], is_complete)


def hand_over(progress: LeaveProgress) -> None:
    """Copy the queues to the members before this node leaves: newer members lack older items."""
    total, count = Notification.objects.count(), 0
    for target in NotificationTarget.objects.all() if cluster.registered_peers() else ():
        rows, last = queue.waiting(target.name).order_by("pk").values_list("pk", *Item._fields), 0
        while page := list(rows.filter(pk__gt=last)[: queue.HEAD_ROWS]):
            progress.report("handing over waiting notifications", min(count, total), total)
            nodes = [node for node in cluster.routable() if not node.is_self]
            if not _ask(nodes, target.name, [Item(*row[1:]) for row in page]):
                raise ControlError("No other node accepts the waiting notifications. Try again.")
            last, count = page[-1][0], count + len(page)


def _ask(nodes: Sequence[NodeInfo], target: str, items: Sequence[Item] = ()) -> dict[str, Any]:
    body = json.dumps({"target": target, "done": queue.done(target), "items": items}).encode()

    def question(client: transport.PeerClient) -> bytes:
        path = "/_cluster/notifications"
        return client.request("POST", path, body=body, timeout_seconds=ASK_SECONDS).body

    answers = ask_members.ask(
        nodes, question, is_enough=lambda _: False, timeout_seconds=ASK_SECONDS, skips_failed=False
    )
    return {node_id: json.loads(text) for node_id, text in answers.items()}
