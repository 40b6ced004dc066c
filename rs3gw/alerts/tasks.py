"""Scheduled tasks of alerts."""

import logging
import threading
from collections.abc import Mapping, Sequence

from celery import shared_task

from cluster import selectors as cluster
from replication.log.publishing import put_register
from rs3gw.alerts import mail, measuring, replicated, selectors, sending
from rs3gw.alerts.core.decisions import Facts, Key, Step, decide
from rs3gw.alerts.core.episodes import CALM_SECONDS, GAP_SECONDS
from rs3gw.common import clock, identity
from rs3gw.common.errors import Rs3gwError

logger = logging.getLogger(__name__)
_sending = threading.Lock()


@shared_task(time_limit=60)
def watch(**_: object) -> None:
    """Measure, and decide which alerts begin and end."""
    values, now = measuring.take(), clock.now()
    measuring.store(values, now)
    steps = decide(_facts(values, now), now)
    _act(steps, now)
    mail.offer_own_server()


@shared_task(time_limit=600)
def send(**_: object) -> None:
    """Send waiting messages, unless the previous run is still sending."""
    if _sending.acquire(blocking=False):
        try:
            sending.send_waiting(clock.now())
        finally:
            _sending.release()


def _facts(values: Mapping[Key, float], now: float) -> Facts:
    """Return the input of `decide`. History is read only for rules that may fire or end."""
    rules, channels, firing = selectors.rules(), selectors.channels(), selectors.standings()
    own, routable = identity.load().node_id, [node.node_id for node in cluster.routable()]
    names = {standing.rule for standing in firing}
    hot = [
        rule
        for rule in rules
        if rule.name in names
        or any(
            name == rule.measure and value > rule.threshold for (name, _), value in values.items()
        )
    ]
    longest = max((rule.for_seconds for rule in hot), default=0.0)
    since = now - longest - CALM_SECONDS - GAP_SECONDS
    return Facts(
        node=own,
        nodes={node.node_id for node in cluster.members()},
        reports_for_region=own == min(routable, default=own),
        rules=rules,
        with_channels={rule.name for rule in rules if selectors.listeners(rule, channels)},
        spans=measuring.spans({rule.measure for rule in hot}, since=since),
        standings=firing,
    )


def _act(steps: Sequence[Step], now: float) -> None:
    """Queue messages and replicate the alerts.

    If an alert cannot be replicated now, the next round decides the same again, and its message has
    the same id.
    """
    if not steps:
        return
    rules, channels = {rule.name: rule for rule in selectors.rules()}, selectors.channels()
    for step in steps:
        standing = step.standing
        if step.notification is not None:
            rule = rules[standing.rule]
            sending.queue(rule, step, selectors.listeners(rule, channels), now)
        try:
            put_register(
                scope=replicated.STANDING_SCOPE,
                name=replicated.standing_name(standing),
                value=replicated.standing_value(standing),
            )
        except Rs3gwError as error:
            logger.warning("an alert cannot be replicated now: %s", error.message)
