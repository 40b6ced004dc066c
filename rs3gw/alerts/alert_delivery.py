"""Sends alerts to webhooks and mail addresses, in order; failed ones are retried for a day."""

import logging
import secrets
from collections.abc import Mapping, Sequence
from typing import Any

from django.conf import settings

from rs3gw.alerts import alert_causes, channel_list, last_deliveries, mail, webhook
from rs3gw.alerts.core import alert_message
from rs3gw.alerts.core.alert_message import RETRY_PERIOD_SECONDS
from rs3gw.alerts.core.alert_rules import Rule
from rs3gw.alerts.core.channel_choice import Channel
from rs3gw.alerts.core.decisions import Transition
from rs3gw.alerts.core.service_formats import JSON, PAGERDUTY, SERVICES, format_of_address
from rs3gw.alerts.errors import ChannelError, PartlyDelivered
from rs3gw.alerts.models import AlertMessage, ChannelKind, MessageState
from rs3gw.alerts.selectors import SHOWN_SECONDS
from rs3gw.common import clock, identity
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.environment.mail_server import MailServer
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.prepared_query import prepared
from rs3gw.conditions.core import declared

logger = logging.getLogger(__name__)
PENDING_MAX = 200
BATCH_SIZE_MAX = 20
_TEST_ADVICE = {
    "teams": "Teams answers before it posts. If no card appears, see the workflow's run history.",
    PAGERDUTY: "The test's incident was resolved at once.",
}
_any_pending = cached_while_quiet(
    prepared(AlertMessage.objects.filter(state=MessageState.WAITING).values_list("id")[:1])
)


def origin_fields(now: float) -> dict[str, str]:
    return {"at": alert_message.iso_time(now), **node_fields()}


def node_fields() -> dict[str, str]:
    return {
        "node": identity.load().node_id,
        "region": settings.RS3GW_REGION,
        "page": f"{mail.admin_url()}alerts/",
    }


def enqueue(rule: Rule, step: Transition, listeners: Sequence[Channel], now: float) -> None:
    """Store a message for each channel; one that is stored already is not repeated."""
    old = AlertMessage.objects.filter(created_at__lt=now - SHOWN_SECONDS)
    old.exclude(state=MessageState.WAITING).delete()
    failure = alert_causes.UNKNOWN
    if step.state.fires:
        failure = alert_causes.failure_of(rule.measure, step.state.about)
    origin, drive = origin_fields(now), alert_causes.drive_of(rule.measure, step.state)
    if rule.measure == declared.DISK_FAILED.id:
        origin["page"] = f"{mail.admin_url()}disks/"
    document = alert_message.build_message(rule, step, origin, *failure, drive=drive)
    for channel in listeners:
        AlertMessage.objects.get_or_create(
            message_id=alert_message.message_id(channel.name, step),
            defaults={"channel": channel.name, "document": document, "created_at": now},
        )


def send_pending(now: float, *, is_borrowed: bool = False) -> None:
    """Send what waits for own or for borrowed channels. After a failure, later messages wait."""
    if not _any_pending():
        return
    waiting = AlertMessage.objects.filter(state=MessageState.WAITING)
    channels = [channel for channel in channel_list.all_channels() if channel.is_enabled]
    waiting.exclude(channel__in=[channel.name for channel in channels]).delete()
    for channel in (one for one in channels if bool(one.region) == is_borrowed):
        _expire_messages(channel, now)
        for message in waiting.filter(channel=channel.name).order_by("pk")[:BATCH_SIZE_MAX]:
            if message.next_attempt_at > now or not _send(channel, message):
                break


def _expire_messages(channel: Channel, now: float) -> None:
    """Stop retrying messages older than a day, and the oldest when too many wait."""
    waiting = AlertMessage.objects.filter(state=MessageState.WAITING, channel=channel.name)
    too_many = waiting.order_by("-pk").values_list("pk", flat=True)[PENDING_MAX:][:1]
    given_up = {"state": MessageState.GIVEN_UP, "settled_at": now}
    waiting.filter(created_at__lt=now - RETRY_PERIOD_SECONDS).update(**given_up)
    for last in list(too_many):
        waiting.filter(pk__lte=last).update(**given_up)


def _send(channel: Channel, message: AlertMessage) -> bool:
    message.attempts += 1
    try:
        deliver(channel, message.document, message.message_id)
    except PartlyDelivered as error:
        # Another attempt would repeat the mail for the others, and hold back later alerts.
        message.state, message.last_error = MessageState.SENT, error.message
        message.settled_at = clock.now()
        logger.warning("the channel %s missed recipients: %s", channel.name, error.message)
    except Rs3gwError as error:
        message.last_error = error.message
        asked_seconds = error.retry_after_seconds if isinstance(error, ChannelError) else 0.0
        wait_seconds = max(asked_seconds, alert_message.retry_seconds(message.attempts))
        message.next_attempt_at = clock.now() + wait_seconds
        logger.warning("the channel %s did not accept an alert: %s", channel.name, error.message)
    else:
        message.state, message.last_error = MessageState.SENT, ""
        message.settled_at = clock.now()
    message.save()
    last_deliveries.record(channel, message.last_error)
    return message.state == MessageState.SENT


def deliver(channel: Channel, document: Mapping[str, Any], message_id: str) -> str:
    """Send a document now, and return a webhook's answer; raises `ChannelError`."""
    stored = channel.secrets
    # Another region's mail never goes through this region's server.
    if channel.problem or (channel.region and not stored):
        raise ChannelError(channel.problem or mail.NO_SERVER_MESSAGE)
    if channel.kind == ChannelKind.MAIL:
        server = MailServer(**stored["server"]) if "server" in stored else None
        headers = {"X-Rs3gw-Alert": message_id}
        mail.send(channel.recipients, document["text"], _mail_text(document), headers, server)
        return ""
    service = SERVICES.get(channel.format, SERVICES[JSON])
    post = service.write(stored["url"], {"id": message_id, **document})
    answer = webhook.post(post.url, stored["secret"], post.body, post.headers, channel.format)
    if answer.text == webhook.WEB_PAGE and channel.format != JSON:
        raise ChannelError(f"{answer} Enter the address of a webhook of {service.title}.")
    return str(answer)


def send_test(channel: Channel) -> str:
    """Send a test now, and return a webhook's answer with advice; raises `ChannelError`."""
    now, message_id = clock.now(), secrets.token_hex(alert_message.ID_DIGITS // 2)
    text = f"Test: {identity.load().node_id} reaches this channel"
    document = {"kind": "test", "text": text, **origin_fields(now), "alert": None}
    refusal, answer = None, ""
    try:
        answer = deliver(channel, document, message_id)
        if channel.format == PAGERDUTY:
            deliver(channel, {**document, "kind": "resolved"}, message_id)
    except PartlyDelivered as error:
        refusal = error
    AlertMessage.objects.create(
        message_id=message_id,
        channel=channel.name,
        document=document,
        state=MessageState.SENT,
        attempts=1,
        created_at=now,
        settled_at=now,
        last_error=refusal.message if refusal else "",
    )
    if refusal:
        raise refusal
    return f"{answer} {_advice_after_test(channel)}".strip()


def try_before_saving(draft: Channel) -> str:
    try:
        return send_test(draft)
    except ChannelError as error:
        raise ChannelError(f"{error.message} Nothing was saved.") from None


def record_passed_test(channel: Channel) -> None:
    """Note that a stored channel works, and make the messages that wait for it due."""
    last_deliveries.record(channel)
    waiting = AlertMessage.objects.filter(state=MessageState.WAITING, channel=channel.name)
    waiting.update(next_attempt_at=0.0, last_error="")


def _advice_after_test(channel: Channel) -> str:
    if channel.format == JSON and (fitting := format_of_address(channel.secrets["url"])) != JSON:
        return f"If no message appears, change the channel's format from json to {fitting}."
    return _TEST_ADVICE.get(channel.format, "")


def _mail_text(document: Mapping[str, Any]) -> str:
    details = alert_message.detail_lines(document)
    return "\n".join([f"{document['text']}.", "", *details, document["page"], ""])
