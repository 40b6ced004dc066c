"""Alerts in the formats of chat and paging services."""

import json

import pytest

from rs3gw.alerts import alert_delivery, alert_registers, channel_list, selectors, services
from rs3gw.alerts.core import alert_message
from rs3gw.alerts.core.decisions import AlertState, Notification, Transition
from rs3gw.alerts.core.service_formats import format_of_address
from tests.helpers.command_lines import run
from tests.integration.alerts.chat_services import STAND_INS, Answering
from tests.integration.alerts.receivers import serving


@pytest.fixture
def service(node, settings):
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    with serving(Answering, taken=[], answer=(200, "ok")) as server:
        server.url = f"http://127.0.0.1:{server.port}"
        yield server


def add(service, name):
    return run(f"alerts add '{service.url}{STAND_INS[name][1]}' --format {name}")


def send(kind=Notification.FIRES, *, reporter="node-1", node="node-2", detail=""):
    rule = selectors.get_rule("Rs3gwDiskFull")
    state = AlertState(rule=rule.name, node=node, about="", value=93.0, since=1.0)
    origin = alert_delivery.origin_fields(2.0) | {"node": reporter}
    document = alert_message.build_message(rule, Transition(state, kind, 0.0), origin, "", detail)
    alert_delivery.deliver(channel_list.find("webhook"), document, f"id-{kind}")


@pytest.mark.parametrize("name", STAND_INS)
def test_service_shows_the_test_and_a_long_alert(service, name):
    host, path, shown, service.answer = STAND_INS[name]
    assert format_of_address(f"https://{host}{path}") == name

    status, printed = add(service, name)
    send(detail="ü" * 5000)

    assert status == 0 and "secret" not in printed
    assert all(str(part) in printed for part in service.answer)
    assert shown(service.taken[0][1]).startswith("[us-east-1] Test: node-1")
    assert shown(service.taken[-1][1]).startswith("[us-east-1] The disk of node-2 is 93 % full")


def test_pagerduty_resolves_the_test_and_what_another_node_has_triggered(service):
    add(service, "pagerduty")
    send()
    send(node="node-3")
    send(Notification.RESOLVED, reporter="node-4")

    last = {event["dedup_key"]: event for event in (json.loads(b) for _, b in service.taken)}
    assert [one["event_action"] for one in last.values()] == ["resolve", "resolve", "trigger"]
    assert {request.path for request, _ in service.taken} == {"/v2/enqueue"}


def test_ntfy_gets_token_and_priority_as_headers(service):
    add(service, "ntfy")
    send()
    request, _ = service.taken[-1]
    assert (request.path, request.headers["Priority"]) == ("/disks", "5")
    assert request.headers["Authorization"] == "Bearer tk_1"


@pytest.mark.parametrize(
    ("name", "mention"),
    [("slack", "<!here>"), ("mattermost", "@all"), ("google-chat", "<users/all>")],
)
def test_alert_mentions_nobody(service, name, mention):
    add(service, name)
    send(detail=mention)
    assert mention not in json.loads(service.taken[-1][1])["text"]


@pytest.mark.parametrize(
    ("answer", "reason"),
    [((404, "no_service\x1b T0KEN"), "404: no_service ***"), ((200, "<html>"), "a web page")],
)
def test_refusal_is_reported_without_secrets(service, answer, reason):
    service.answer = answer
    status, printed = add(service, "slack")
    assert status == 1 and reason in printed
    assert channel_list.all_channels() == []


def test_incomplete_address_and_unknown_format_are_explained(service):
    for name, advice in (("Telegram", "chat_id="), ("pagerduty", "routing_key="), ("irc", "ntfy")):
        assert advice in run(f"alerts add {service.url}/x --format {name}")[1]
    assert service.taken == []


def test_channel_of_an_earlier_release_keeps_its_format_until_told(service):
    url = service.url + STAND_INS["teams"][1]
    fields = {"kind": "webhook", "place": service.url, "is_enabled": True}
    alert_registers.put_channel("webhook", fields, {"url": url, "secret": "s" * 16}, "olga")
    services.save_webhook("webhook", url=url, author="olga")

    assert "to teams" in " ".join(run("alerts test webhook")[1].split())
    assert json.loads(service.taken[-1][1])["kind"] == "test"
    add(service, "teams")
    assert [one.format for one in channel_list.all_channels()] == ["teams"]


def test_admin_recognises_the_service_and_shows_its_answer(service, console):
    form = {"name": "chat", "url": f"<{service.url}{STAND_INS['mattermost'][1]}>"}
    assert console.post("/admin/alerts/channel/", form).status_code == 302
    assert "As it is: Mattermost" in console.get("/admin/alerts/channel/?channel=chat").text
    page = console.post("/admin/alerts/channel/test/", {"channel": "chat"}, follow=True)
    assert "answered with status 200: ok" in page.text
