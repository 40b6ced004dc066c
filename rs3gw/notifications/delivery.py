"""Sends waiting notifications, from one node of the region at a time.

A node takes a lease in its own database, and then asks the others for theirs. Of two nodes that do
so at once, at least one sees the other's lease; the one with the greater name backs off.
"""

import logging
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from itertools import takewhile

from django.conf import settings
from django.db.models import F

from cluster import conf
from cluster import selectors as cluster
from rs3gw.common import clock, database, hlc, identity, process_state, stopping
from rs3gw.common.background_tasks import run_records
from rs3gw.common.background_tasks.declarations import background_thread
from rs3gw.notifications import queue, queue_sync, recovery, webhook_and_broker_clients
from rs3gw.notifications.core.event_messages import EventFacts, Message, event_message
from rs3gw.notifications.core.minio_messages import minio_message
from rs3gw.notifications.core.target_settings import S3, TARGETS_MAX
from rs3gw.notifications.core.wait_for_replicas import HoldPeriod
from rs3gw.notifications.models import NotificationTarget

logger = logging.getLogger(__name__)
LEASE_SECONDS = 30.0
TURN_SECONDS = 30.0
# If a sender dies, the next one repeats at most what was sent in this time.
BATCH_SECONDS = 1.0
IDLE_SLEEP_SECONDS = 0.1
RETRY_SECONDS_MAX = 30
RETRY_AFTER_SECONDS_MAX = 300
_SELECT_PENDING_TARGETS = (
    "SELECT name, next_attempt_at FROM notifications_notificationtarget t "
    "WHERE EXISTS (SELECT 1 FROM notifications_notification n WHERE n.target = t.name)"
)
_ANY_SCAN = "SELECT 1 FROM notifications_logscan LIMIT 1"
DELIVERY = background_thread(
    "rs3gw.notifications.threads.deliver", "Send waiting notifications to their targets."
)
RECOVERY = background_thread(
    "rs3gw.notifications.threads.recover", "Queue the notifications of rules that arrived late."
)
# A thread for each target, so that a slow one delays neither another nor replication.
_threads = ThreadPoolExecutor(TARGETS_MAX + 1, thread_name_prefix="notify")
_running: dict[str, Future[None]] = {}
_holds: dict[str, HoldPeriod] = process_state.resettable({})


def start_due_deliveries() -> bool:
    """Start delivery to each target that is due; return whether any work is pending."""
    waiting = database.fetch_all(_SELECT_PENDING_TARGETS, ())
    for name, next_attempt_at in waiting:
        # A longer wait means that the clock was set back.
        is_due = not 0 < next_attempt_at - clock.now() <= RETRY_AFTER_SECONDS_MAX
        if is_due:
            turn = partial(run_records.run, DELIVERY, partial(deliver_to_target, name), name)
            _start_unless_running(f"sending notifications to {name}", turn)
    if has_scans := database.fetch_one(_ANY_SCAN, ()) is not None:
        _start_unless_running(
            "recovering notifications", partial(run_records.run, RECOVERY, recovery.run_scans)
        )
    return bool(waiting) or has_scans


def _start_unless_running(label: str, work: Callable[[], object]) -> None:
    """Run work in a thread, unless it is still running."""
    if label not in _running or _running[label].done():
        _running[label] = _threads.submit(_run_in_thread, label, work)


def _run_in_thread(label: str, work: Callable[[], object]) -> None:
    try:
        work()
    except Exception:
        logger.exception("%s failed", label)
    finally:
        database.release_connections()


def deliver_to_target(name: str) -> None:
    """Send to a target for a while, unless another node does."""
    row = NotificationTarget.objects.filter(name=name)
    target = row.first()
    if target is None or cluster.write_refusal_reason():
        return
    # A node that was stopped considers the others failed, though they have sent its queued events.
    region = queue_sync.sync_with_members(name, include_failed=not cluster.is_quorum_available())
    queue.trim(target)
    now = clock.now()
    if not target.is_enabled:
        row.filter(is_enabled=False).update(next_attempt_at=now + RETRY_SECONDS_MAX)
        return
    free = row.exclude(sending_until__range=(now, now + 2 * LEASE_SECONDS))
    if region.senders or not region.head or not free.update(sending_until=now + LEASE_SECONDS):
        return
    try:
        _send_pending_batches(target, region.head)
    except webhook_and_broker_clients.TargetFailed as error:
        failures = row.values_list("failures", flat=True).first() or 0
        if not failures:
            logger.warning("the target %s does not accept events: %s", name, error.message)
        asked_seconds = min(error.retry_after_seconds, RETRY_AFTER_SECONDS_MAX)
        retry_at = clock.now() + max(asked_seconds, min(2 ** min(failures, 10), RETRY_SECONDS_MAX))
        row.update(error=error.message, failures=failures + 1, next_attempt_at=retry_at)
    finally:
        row.update(sending_until=0.0)


def _send_pending_batches(target: NotificationTarget, seen: list[queue.Item]) -> None:
    # Each change of a target encrypts its secret again, which ends this loop.
    unchanged = NotificationTarget.objects.filter(pk=target.pk, sealed_secret=target.sealed_secret)
    ends_at, send = clock.monotonic() + TURN_SECONDS, None
    with ExitStack() as stack:
        while unchanged.update(sending_until=clock.now() + LEASE_SECONDS):
            region = queue_sync.sync_with_members(target.name, wait_for_unresponsive=False)
            sendable = _sendable_items(target.name, region)
            is_over = clock.monotonic() > ends_at or stopping.is_stopping()
            must_yield = any(other < identity.load().node_id for other in region.senders)
            if is_over or must_yield or not region.head or not region.is_complete:
                return
            # Nodes answer at different moments. Only if the previous round saw an item, this round
            # has seen everything that was written before it.
            ready, seen = list(takewhile(set(seen).__contains__, sendable)), region.head
            database.release_connections()
            if ready and not region.senders:
                send = send or stack.enter_context(webhook_and_broker_clients.connect(target))
                _send_batch(target, ready, send, region)
            elif region.senders or len(sendable) < queue.HEAD_ROWS:
                clock.sleep(IDLE_SLEEP_SECONDS)


def _sendable_items(name: str, region: queue_sync.RegionQueue) -> list[queue.Item]:
    """Return the head of a queue, up to the first event that has to wait for a member."""
    hold, now = _holds.setdefault(name, HoldPeriod()), clock.now()
    is_whole_queue = len(region.head) < queue.HEAD_ROWS
    hold.update(now, is_any_missing=bool(region.missing_on), is_whole_queue=is_whole_queue)

    def is_sendable(item: queue.Item) -> bool:
        if item not in region.missing_on:
            return True
        facts = EventFacts.from_text(item.facts)
        size_bytes = facts.size_bytes if facts.name.startswith("ObjectCreated") else 0
        return now >= hold.ends_at(hlc.physical_ms(item.hlc) / 1000, size_bytes or 0)

    return list(takewhile(is_sendable, region.head))


def _send_batch(
    target: NotificationTarget,
    items: list[queue.Item],
    send: webhook_and_broker_clients.Send,
    region: queue_sync.RegionQueue,
) -> None:
    ends_at, sent = clock.monotonic() + BATCH_SECONDS, []
    try:
        for item in items:
            send(_build_message(target, item))
            sent.append(item)
            if clock.monotonic() > ends_at:
                return
    finally:
        queue.mark_done(target.name, sent)
        if early := [region.missing_on[item] for item in sent if item in region.missing_on]:
            nodes = ", ".join(sorted(set().union(*early)))
            logger.warning("sent %d events to %s before %s had them", len(early), target, nodes)
            row = NotificationTarget.objects.filter(pk=target.pk)
            row.update(sent_early=F("sent_early") + len(early))


def _build_message(target: NotificationTarget, item: queue.Item) -> Message:
    facts, name, region = EventFacts.from_text(item.facts), target.name, settings.RS3GW_REGION
    if target.message_format == S3:
        return event_message(facts, item.rule_id, target=name, region=region)
    return minio_message(
        facts, target=name, region=region, cluster_id=conf.cluster_id(), endpoint=conf.s3_url()
    )
