"""Alerts from measurement to notification: recipients, deduplication and operator actions."""

import json
import threading
from dataclasses import replace
from http.server import HTTPServer
from io import StringIO

import pytest
from django.contrib.auth import get_user_model
from django.core import mail
from django.db import connection
from django.test import Client
from django.test.utils import CaptureQueriesContext

from cluster import selectors as cluster
from rs3gw.alerts import measuring, selectors, services, tasks
from rs3gw.alerts.core.alert_message import signature
from rs3gw.alerts.core.alert_rules import Rule
from rs3gw.alerts.models import AlertMessage, AlertStanding, Reading
from rs3gw.common import clock
from rs3gw.common.environment.mail_server import mail_server
from rs3gw.common.errors import Rs3gwError
from rs3gw.people import services as people
from tests.helpers.command_lines import call_rs3gw
from tests.integration.alerts.chat_services import Answering
from tests.integration.alerts.receivers import Receiver, serving

SECRET = "a secret that both know"


@pytest.fixture
def receiver(settings):
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    server = HTTPServer(("127.0.0.1", 0), Receiver)
    server.taken, server.status = [], 200
    server.url = f"http://127.0.0.1:{server.server_port}/hook/T0KEN"
    thread = threading.Thread(target=server.serve_forever, args=(0.02,))
    thread.start()
    yield server
    server.shutdown()
    thread.join()
    server.server_close()


@pytest.fixture
def later(node, monkeypatch):
    """Advance time, evaluating alerts periodically, with a given disk usage."""
    now, values = [clock.now()], {}
    monkeypatch.setattr(clock, "now", lambda: now[0])
    monkeypatch.setattr(measuring, "measure_all", lambda: dict(values))

    def go_on(seconds, *, disk=None, every=30):
        if disk is not None:
            values["disk_used", ""] = disk
        for _ in range(seconds // every):
            now[0] += every
            tasks.watch()
            tasks.send()

    return go_on


def received_notifications(receiver):
    return [json.loads(body)["kind"] for _, body in receiver.taken]


def test_full_disk_alert_fires_once_repeats_and_resolves(later, receiver):
    services.save_webhook("ops", url=receiver.url, secret=SECRET, author="olga")
    later(60, disk=60.0)
    later(270, disk=93.0)
    assert received_notifications(receiver) == []
    later(60)
    assert received_notifications(receiver) == ["fires"]
    headers, body = receiver.taken[0]
    proof = signature(SECRET, headers["X-Rs3gw-Webhook-Time"], body)
    assert headers["X-Rs3gw-Webhook-Signature"] == proof
    message = json.loads(body)
    assert message["text"] == "The disk of node-1 is 93 % full"
    assert message["alert"]["rule"] == "Rs3gwDiskFull"
    # What a restart forgets is in no row, and nothing is said again.
    later(3600, disk=87.0, every=150)
    assert received_notifications(receiver) == ["fires"]
    later(4 * 3600, every=150)
    assert received_notifications(receiver) == ["fires", "still_fires"]
    later(120, disk=70.0)
    assert received_notifications(receiver) == ["fires", "still_fires", "resolved"]
    assert AlertStanding.objects.get().ended_at
    # Three values, and a row for each time that one of them held.
    assert Reading.objects.count() == 4


def test_failed_alert_delivery_is_retried_and_shown_in_admin(later, receiver, console):
    services.save_webhook("ops", url=receiver.url, secret=SECRET, author="olga")
    receiver.status = 302
    later(600, disk=95.0)
    attempts = len(receiver.taken)
    assert 2 <= attempts <= 6
    page = console.get("/admin/alerts/").content.decode()
    assert "redirects to another address" in page
    assert "T0KEN" not in page and SECRET not in page
    receiver.status = 204
    later(900, every=300)
    assert len({json.loads(body)["id"] for _, body in receiver.taken}) == 1
    assert AlertMessage.objects.get().state == "sent"
    receiver.status = 500
    later(120, disk=10.0)
    later(25 * 3600, every=9000)
    assert AlertMessage.objects.filter(state="given_up").count() == 1


def test_muted_alert_notifies_only_after_mute_expires(later, receiver):
    services.save_webhook("ops", url=receiver.url, secret=SECRET, author="olga")
    services.mute("Rs3gwDiskFull", seconds=3600, author="olga")
    later(1800, disk=95.0, every=150)
    assert received_notifications(receiver) == []
    assert [alert.text for alert in selectors.firing_alerts()] == [
        "The disk of node-1 is 95 % full"
    ]
    later(1950, every=150)
    assert received_notifications(receiver) == ["fires"]


def test_node_alert_ends_when_its_rule_switches_to_region_wide_metric(later):
    later(600, disk=95.0, every=150)
    assert len(selectors.firing_alerts()) == 1
    rule = replace(selectors.get_rule("Rs3gwDiskFull"), measure="quota_used")
    services.save_rule(rule, author="olga")
    later(300, every=150)
    assert selectors.firing_alerts() == []


def test_mail_is_sent_through_the_configured_smtp_server(later, settings, mailoutbox):
    services.save_mail("people", recipients=["ops@example.com"], author="olga")
    with pytest.raises(Rs3gwError, match="RS3GW_SMTP_URL"):
        services.test_channel("people")
    settings.RS3GW_MAIL = mail_server(
        "smtp+tls://rs3gw@127.0.0.1:9", password="secret", sender="rs3gw@example.com"
    )
    later(600, disk=95.0)
    [message] = mail.outbox
    assert message.subject == "[us-east-1] The disk of node-1 is 95 % full"
    assert message.to == ["ops@example.com"] and message.from_email == "rs3gw@example.com"


def test_webhook_to_local_machine_is_refused(node, receiver, settings):
    settings.RS3GW_LOCAL_TARGETS = []
    services.save_webhook("inside", url=receiver.url, author="olga")
    with pytest.raises(Rs3gwError, match="RS3GW_LOCAL_TARGETS"):
        services.test_channel("inside")
    assert receiver.taken == []
    for url in ("ftp://127.0.0.1/", "https://olga:pw@127.0.0.1/", "https://a b/", "http://[x"):
        with pytest.raises(Rs3gwError):
            services.save_webhook("other", url=url, author="olga")


def test_node_measures_its_backlog_and_disk_usage(node, lane, make_events, park, monkeypatch):
    monkeypatch.setattr("cluster.services.disk_space.measure", lambda: (25, 100))
    park(make_events(3, age_seconds=500))
    found = measuring.measure_all()
    assert found["parked", "node-2"] == 3
    assert found["oldest_waiting", "node-2"] >= 490
    assert found["disk_used", ""] == 75
    tasks.watch()
    assert Reading.objects.filter(is_current=True).count() == len(found)


def test_alert_rules_are_previewed_edited_and_reset_to_defaults(console, later):
    later(900, disk=80.0, every=150)
    later(300, disk=20.0, every=60)
    page = console.get("/admin/alerts/").content.decode()
    assert page.count("<tr>") == len(selectors.rules()) + 1
    form = {
        "title": "A disk fills up",
        "measure": "disk_used",
        "threshold": "75 %",
        "for_seconds": "5m",
        "severity": "warning",
        "repeat_seconds": "1d",
        "is_enabled": "on",
    }
    address = "?rule=Rs3gwDiskFull"
    preview = console.post(f"/admin/alerts/preview/{address}", form).content.decode()
    assert "1 time</strong>" in preview and "above 75 % for 5 min" in preview
    invalid = console.post(f"/admin/alerts/preview/{address}", {**form, "clears_at": "80"})
    assert "Fill in all fields" in invalid.content.decode()
    wrong = console.post(f"/admin/alerts/rule/{address}", {**form, "clears_at": "80"})
    assert "between 0 and the threshold" in wrong.content.decode()
    console.post(f"/admin/alerts/rule/{address}", form)
    assert selectors.get_rule("Rs3gwDiskFull").threshold == 75
    console.post("/admin/alerts/mute/", {"rule": "Rs3gwDiskFull", "until": "2099-01-01T10:00"})
    assert not selectors.get_rule("Rs3gwDiskFull").muted_until
    console.post("/admin/alerts/mute/", {"mute": "Rs3gwDiskFull:3600"})
    assert selectors.get_rule("Rs3gwDiskFull").muted_until
    console.post("/admin/alerts/remove/", {"rule": "Rs3gwDiskFull"})
    assert selectors.get_rule("Rs3gwDiskFull").threshold == 90
    console.post("/admin/alerts/rule/", {**form, "name": "Disk75"})
    assert selectors.get_rule("Disk75").title == "A disk fills up"


@pytest.mark.usefixtures("lasting_caches")
def test_firing_alerts_are_shown_with_constant_query_count(console, later):
    later(600, disk=95.0)
    assert "The disk of node-1 is 95 % full" in console.get("/admin/").content.decode()

    def queries():
        with CaptureQueriesContext(
            connection,
        ) as captured:
            console.get("/admin/alerts/?live")
        return len(captured)

    few = queries()
    AlertStanding.objects.bulk_create(
        AlertStanding(rule="Rs3gwEventsParked", node=f"n{number}", since=1.0)
        for number in range(50)
    )
    assert queries() == few


def test_alerts_are_managed_by_rest_and_by_command(api, receiver):
    def call(method, path, **body):
        return api.generic(method, f"/api/{path}", json.dumps(body), "application/json")

    found = call("GET", "alerts/").json()
    assert found["firing"] == [] and found["rules"][0]["name"] == "Rs3gwNodeFailed"
    rule = {"title": "Late", "measure": "oldest_waiting", "threshold": 600}
    assert call("POST", "alerts/preview/", **rule).json() == {"times": 0, "episodes": []}
    saved = call("PUT", "alerts/Late/", **rule).json()
    assert (saved["threshold"], saved["unit"], saved["is_own"]) == (600, "seconds", True)
    assert call("POST", "alerts/Late/mute/", seconds=60).json()["muted_until"]
    assert call("PUT", "alerts/Bad/", **{**rule, "measure": "weather"}).status_code == 400
    assert call("POST", "alerts/Nobody/mute/").status_code == 404
    made = call("PUT", "alert-channels/ops/", kind="webhook", url=receiver.url).json()
    assert made["secret"] and made["place"].startswith("http://127.0.0.1:")
    assert call("PUT", "alert-channels/ops/", kind="webhook").json()["secret"] == ""
    assert call("POST", "alert-channels/ops/test/").status_code == 204
    assert received_notifications(receiver) == ["test"]
    assert "T0KEN" not in call("GET", "alert-channels/").content.decode()
    out = StringIO()
    call_rs3gw("alerts", "--unmute", "Late", "--json", stdout=out)
    assert json.loads(out.getvalue())["rules"][-1]["muted_until"] is None
    assert call("DELETE", "alert-channels/ops/").status_code == 204
    assert call("DELETE", "alerts/Late/").status_code == 204


def test_operators_edit_rules_but_only_admins_edit_channels(node):
    person = get_user_model().objects.create_user("otto", password="open sesame 42", is_staff=True)
    people.set_role(person, "operator")
    client = Client()
    client.force_login(person)
    assert client.post("/admin/alerts/mute/", {"mute": "Rs3gwDiskFull:60"}).status_code == 302
    assert client.get("/admin/alerts/channel/").status_code == 403
    assert client.post("/api/alert-channels/ops/test/").status_code == 403
    assert client.post("/api/alerts/Rs3gwDiskFull/mute/").status_code == 200


def test_mail_server_password_is_never_revealed(console, later, settings):
    def save(**more):
        server = {"host": "127.0.0.1", "port": 9, "user": "rs3gw", "sender": "s3@example.com"}
        return console.put("/api/mail-server/", server | more, "application/json")

    settings.RS3GW_LOCAL_TARGETS = []
    assert "RS3GW_LOCAL_TARGETS" in save(password=SECRET, test_to="ops@example.com").text
    assert console.get("/api/mail-server/").status_code == 404
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    assert "only sent with STARTTLS" in save(password=SECRET, security="none").text
    assert save(password=SECRET).status_code == 200
    assert "Enter the password" in save(host="127.0.0.2").text
    assert save(admin_url="https://s3.example.com").status_code == 200
    for path in ("/api/mail-server/", "/api/audit/", "/admin/alerts/mail/"):
        assert SECRET not in console.get(path).text
    services.save_mail("people", recipients=["ops@example.com"], author="olga")
    later(600, disk=95.0)
    assert "https://s3.example.com/admin/alerts/" in mail.outbox[0].body
    console.force_login(people.make_person(username="otto", role="operator"))
    assert save().status_code == console.get("/admin/alerts/mail/").status_code == 403


def test_node_uses_mail_server_of_peer_or_reports_none(node, settings, monkeypatch):
    monkeypatch.setattr(cluster, "quorum_size", lambda: 2)
    services.save_mail("people", recipients=["ops@example.com"], author="olga")
    assert ("channel_fails", "people") in measuring.measure_all()
    none = settings.RS3GW_MAIL
    settings.RS3GW_MAIL = mail_server("smtp://127.0.0.1:9", password="", sender="s3@example.com")
    tasks.watch()
    settings.RS3GW_MAIL = none
    services.test_channel("people")
    assert mail.outbox[0].from_email == "s3@example.com"
    tasks.watch()
    assert ("channel_fails", "people") in measuring.measure_all(), (
        "a node withdraws what it no longer has"
    )


def test_growing_scrub_age_is_stored_only_when_it_passes_a_threshold(node):
    rules = [Rule("old", "Old", "scrub_age", threshold=7000.0, clears_at=7000.0)]
    for age in range(100, 9000, 100):
        measuring.store_readings({("scrub_age", ""): float(age)}, 1e9 + age, rules)

    assert list(Reading.objects.order_by("pk").values_list("value", flat=True)) == [100, 7100]
    assert measuring.current_values() == {("scrub_age", ""): 8900}
    [spans] = measuring.load_reading_history(["scrub_age"], since=1e9).values()
    assert [(span.value, span.until - 1e9) for span in spans] == [
        (100, 3700),
        (3700, 7000),
        (7100, 8900),
    ]


@pytest.mark.parametrize("status", [200, 429])
def test_throttled_alert_is_sent_again_when_the_service_allows_it(later, settings, status):
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    answer = status, "Microsoft Teams endpoint returned HTTP error 429", ("Retry-After", "1200")
    with serving(Answering, taken=[], answer=answer) as teams:
        url = f"http://127.0.0.1:{teams.port}/"
        services.save_webhook("ops", url=url, format_name="teams", author="olga")
        later(1500, disk=95.0, every=150)
        assert (len(teams.taken), AlertMessage.objects.get().state) == (1, "waiting")
        teams.answer = 200, "1"
        later(450, every=150)
        assert (len(teams.taken), AlertMessage.objects.get().state) == (2, "sent")
