"""Sends the alert about failing writes while the database cannot record it, or cannot be read."""

import logging
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from django.db import Error as DatabaseError

from rs3gw.alerts import alert_delivery, alert_registers
from rs3gw.alerts.core import alert_message
from rs3gw.alerts.core.alert_rules import Rule
from rs3gw.alerts.core.channel_choice import Channel
from rs3gw.alerts.core.decisions import AlertState, EvaluationInput, Transition, evaluate_rules
from rs3gw.alerts.core.firing_periods import Span
from rs3gw.alerts.errors import ChannelError, PartlyDelivered
from rs3gw.common import clock, identity, process_state
from rs3gw.common.errors import Rs3gwError
from rs3gw.conditions.core.declared import WRITES_FAIL

logger = logging.getLogger(__name__)
KEY = (WRITES_FAIL.id, "")


@dataclass(slots=True)
class _Memory:
    """What was last read from the database, and what has been sent without it."""

    channels: Mapping[Rule, Sequence[Channel]] = field(default_factory=dict)
    stored: Sequence[AlertState] = ()
    origin: Mapping[str, str] = field(default_factory=dict)
    failing_since: float | None = None
    unstored: dict[str, AlertState] = field(default_factory=dict)
    # By channel and rule, the last message that the channel has yet to accept, and its id.
    waiting: dict[tuple[str, str], tuple[Channel, Mapping[str, object], str]] = field(
        default_factory=dict
    )
    retry_at: dict[str, float] = field(default_factory=dict)

    def clear(self) -> None:
        self.channels, self.stored, self.failing_since = {}, (), None
        self.unstored, self.waiting, self.retry_at = {}, {}, {}


_memory = process_state.resettable(_Memory())


def remember(
    rules: Sequence[Rule],
    listeners: Mapping[str, Sequence[Channel]],
    firing: Sequence[AlertState],
    origin: Mapping[str, str],
) -> None:
    own = (rule for rule in rules if rule.measure == WRITES_FAIL.id)
    _memory.channels = {rule: listeners.get(rule.name, ()) for rule in own}
    _memory.stored, _memory.origin = firing, origin


def send(now: float) -> None:
    """Notify the channels as the rules say; call it in each round in which writes fail."""
    _memory.failing_since = _memory.failing_since or now
    rules = {rule.name: rule for rule in _memory.channels}
    facts = EvaluationInput(
        node=identity.load().node_id,
        nodes=[identity.load().node_id],
        reports_for_region=False,
        rules=list(rules.values()),
        with_channels=[rule.name for rule, channels in _memory.channels.items() if channels],
        spans={KEY: [Span(_memory.failing_since, now, 1.0)]},
        states=[*_memory.stored, *_memory.unstored.values()],
    )
    for step in evaluate_rules(facts, now):
        if step.notification is not None:
            _enqueue(rules[step.state.rule], step, now)
    _send_waiting()


def _enqueue(rule: Rule, step: Transition, now: float) -> None:
    origin = {**_memory.origin, "at": alert_message.iso_time(now)}
    document = alert_message.build_message(rule, step, origin)
    _memory.unstored[rule.name] = step.state
    for channel in _memory.channels[rule]:
        message_id = alert_message.message_id(channel.name, step)
        _memory.waiting[channel.name, rule.name] = channel, document, message_id


def _send_waiting() -> None:
    for key, message in list(_memory.waiting.items()):
        if _memory.retry_at.get(key[0], 0.0) > clock.now():
            continue
        try:
            with suppress(PartlyDelivered):
                alert_delivery.deliver(*message)
        except (Rs3gwError, DatabaseError) as error:
            logger.warning("the channel %s did not accept an alert: %s", key[0], error)
            if isinstance(error, ChannelError) and error.retry_after_seconds:
                _memory.retry_at[key[0]] = clock.now() + error.retry_after_seconds
        else:
            _memory.waiting.pop(key, None)


def store() -> None:
    """Record what was sent, so that it is not sent again, and its end is."""
    for name, state in list(_memory.unstored.items()):
        # A node that refuses writes for another reason tries again in the next round.
        with suppress(Rs3gwError):
            alert_registers.put_alert_state(state)
            _memory.unstored.pop(name, None)
    _send_waiting()
    if not _memory.unstored:
        _memory.failing_since, _memory.waiting = None, {}
