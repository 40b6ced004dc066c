"""A webhook hears of each new object that it has asked for, and of a node that is down."""

import time

from tests.life import s3_users
from tests.life.feature_kit import (
    at_rest,
    at_start,
    client_episode,
    early_step,
    episode,
    must,
    only_if,
    option,
    step,
)
from tests.life.features import members, outages, resting
from tests.life.model import Place
from tests.life.world.webhook import Webhook

MESSAGES = option("messages")
RULE = b"""<NotificationConfiguration><QueueConfiguration>
<Queue>arn:aws:sqs:us-east-1::hook</Queue><Event>s3:ObjectCreated:*</Event>
</QueueConfiguration></NotificationConfiguration>"""


class Expected(list):
    """The key, the time and a witness of each write since the last rest."""


@at_start
def subscribe(life):
    if life.installation.has(MESSAGES):
        node, url = life.main.admin, life.state(Webhook).url
        must(node.post("alert-channels/", target=f"{url}/alerts", name="hook"))
        must(
            node.rest(
                "PUT", "notification-targets/hook/", endpoint=f"{url}/events", accounts=["alice"]
            )
        )
        must(s3_users.ask(life, node, "PUT", Place("plain", ""), {"notification": ""}, body=RULE))


def _is_subscribed(life):
    """Another site, or one that was built again, has its own targets."""
    is_first_site = life.main is life.sites[0] and not life.model.has_doubts
    return life.installation.has(MESSAGES) and is_first_site


@step
def put_with_event(life, via):
    only_if(_is_subscribed(life))
    place, body = (
        Place("plain", f"event-{life.step_count}-"),
        s3_users.new_body(life, "plain", "tiny"),
    )
    only_if(s3_users.put_object(life, s3_users.balanced(life, via), place, body))
    life.state(Expected).append((place.key, time.time(), life.model.witness()))


@step
def webhook_fails(life):
    only_if(life.installation.has(MESSAGES))
    webhook = life.state(Webhook)
    life.disturb(webhook, lambda: setattr(webhook, "status", 200))
    webhook.status = 503


@at_rest
def each_event_has_arrived(life):
    def missing():
        keys = [key for key in due if not life.state(Webhook).has_heard("/events", key)]
        return f"no event: {keys}" if keys else ""

    # Events are given up after some days.
    oldest, expected = time.time() - resting.DAY, life.state(Expected)
    due = [key for key, at, witness in expected if at > oldest and not witness.is_in_doubt]
    expected.clear()
    assert life.wait_until(lambda: not missing(), 400), missing()


@early_step
def await_alert(life, node):
    only_if(life.is_calm and _is_subscribed(life) and not life.procedures)
    only_if(node.site is life.main and node.site.nodes[1:])
    (webhook := life.state(Webhook)).messages["/alerts"].clear()
    outages.lose_power(life, node)
    is_told = life.wait_until(lambda: webhook.has_heard("/alerts", node.node_id), 600)
    assert is_told, f"no alert: {node} is down"


@client_episode(lambda one: one.has(MESSAGES))
def writing_with_an_event(lot):
    return [f"put_with_event {lot.number(5)}"]


@episode(lambda one: one.has(MESSAGES), weight=2)
def the_webhook_fails(lot):
    return ["webhook_fails", f"put_with_event {lot.number(5)}", lot.pause()]


@episode(lambda one: one.has(MESSAGES) and members.has_several(one))
def an_alert_is_awaited(lot):
    return [f"await_alert {lot.node('east')}"]
