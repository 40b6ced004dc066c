"""Sends waiting notifications, from one node of the region at a time.

A node takes a lease in its own database, and then asks the others for theirs. Of two nodes that do
so at once, at least one sees the other's lease; the one with the greater name gives way.
"""

import logging
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from itertools import takewhile

from django.conf import settings

from cluster import conf
from cluster import selectors as cluster
from rs3gw.common import clock, database, identity, stopping
from rs3gw.common.background_tasks import run_records
from rs3gw.common.background_tasks.declarations import background_thread
from rs3gw.notifications import clients, peers, queue
from rs3gw.notifications.core.messages import Facts, Message, event_message
from rs3gw.notifications.core.minio_messages import minio_message
from rs3gw.notifications.core.targets import S3
from rs3gw.notifications.models import NotificationTarget
from rs3gw.notifications.targets import TARGETS_MAX

logger = logging.getLogger(__name__)
LEASE_SECONDS = 30.0
TURN_SECONDS = 30.0
# If a sender dies, the next one repeats at most what was sent in this time.
BATCH_SECONDS = 1.0
REST_SECONDS = 0.1
RETRY_SECONDS_MAX = 30
_WAITING = (
    "SELECT name, next_attempt_at FROM notifications_notificationtarget t "
    "WHERE EXISTS (SELECT 1 FROM notifications_notification n WHERE n.target = t.name)"
)
TURNS = background_thread(
    "rs3gw.notifications.threads.deliver", "Send waiting notifications to their targets."
)
# A thread for each target, so that a slow one delays neither another nor replication.
_threads = ThreadPoolExecutor(TARGETS_MAX, thread_name_prefix="notify")
_turns: dict[str, Future[None]] = {}


def wake() -> bool:
    """Start a turn for each target that is due; return whether any notification waits."""
    waiting = database.fetch_all(_WAITING, ())
    for name, next_attempt_at in waiting:
        # A longer wait means that the clock was set back.
        is_due = not 0 < next_attempt_at - clock.now() <= RETRY_SECONDS_MAX
        if is_due and (name not in _turns or _turns[name].done()):
            _turns[name] = _threads.submit(_run, name)
    return bool(waiting)


def _run(name: str) -> None:
    try:
        run_records.run(TURNS, lambda: take_turn(name), name)
    except Exception:
        logger.exception("sending notifications to %s failed", name)
    finally:
        database.release_connections()


def take_turn(name: str) -> None:
    """Send to a target for a while, unless another node does."""
    row = NotificationTarget.objects.filter(name=name)
    target = row.first()
    if target is None or cluster.closed_because():
        return
    # A node that was stopped takes the others for failed, while they have sent what it still has.
    region = peers.exchange(name, asks_failed=not cluster.is_quorum_available())
    queue.trim(target)
    now = clock.now()
    if not target.is_enabled:
        row.filter(is_enabled=False).update(next_attempt_at=now + RETRY_SECONDS_MAX)
        return
    free = row.exclude(sending_until__range=(now, now + 2 * LEASE_SECONDS))
    if region.senders or not region.head or not free.update(sending_until=now + LEASE_SECONDS):
        return
    try:
        _send_rounds(target, region.head)
    except clients.TargetFailed as error:
        failures = row.values_list("failures", flat=True).first() or 0
        if not failures:
            logger.warning("the target %s does not accept events: %s", name, error.message)
        retry_at = clock.now() + min(2 ** min(failures, 10), RETRY_SECONDS_MAX)
        row.update(error=error.message, failures=failures + 1, next_attempt_at=retry_at)
    finally:
        row.update(sending_until=0.0)


def _send_rounds(target: NotificationTarget, seen: list[queue.Item]) -> None:
    # Each change of a target seals its secret anew, which ends the turn.
    unchanged = NotificationTarget.objects.filter(pk=target.pk, sealed_secret=target.sealed_secret)
    ends_at, send = clock.monotonic() + TURN_SECONDS, None
    with ExitStack() as stack:
        while unchanged.update(sending_until=clock.now() + LEASE_SECONDS):
            region = peers.exchange(target.name)
            is_over = clock.monotonic() > ends_at or stopping.is_stopping()
            must_yield = any(other < identity.load().node_id for other in region.senders)
            if is_over or must_yield or not region.head or not region.is_complete:
                return
            # Nodes answer at different moments. Only if the previous round saw an item, this round
            # has seen everything that was written before it.
            ready, seen = list(takewhile(set(seen).__contains__, region.head)), region.head
            database.release_connections()
            if ready and not region.senders:
                send = send or stack.enter_context(clients.connect(target))
                _send_batch(target, ready, send)
            elif region.senders or len(seen) < queue.HEAD_ROWS:
                clock.sleep(REST_SECONDS)


def _send_batch(target: NotificationTarget, items: list[queue.Item], send: clients.Send) -> None:
    ends_at, sent = clock.monotonic() + BATCH_SECONDS, []
    try:
        for item in items:
            send(_message(target, item))
            sent.append(item)
            if clock.monotonic() > ends_at:
                return
    finally:
        queue.finish(target.name, sent)


def _message(target: NotificationTarget, item: queue.Item) -> Message:
    facts, name, region = Facts.from_text(item.facts), target.name, settings.RS3GW_REGION
    if target.message_format == S3:
        return event_message(facts, item.rule_id, target=name, region=region)
    return minio_message(
        facts, target=name, region=region, cluster_id=conf.cluster_id(), endpoint=conf.s3_url()
    )
