"""Only a message that a channel has accepted ticks "Alerts reach somebody"."""

from dataclasses import replace

import pytest

from rs3gw.alerts import channel_list, selectors, services
from rs3gw.alerts.models import AlertMessage
from rs3gw.console.checklist import readiness
from tests.integration.admin_messages import said_after, with_shown_secret
from tests.integration.alerts.receivers import MailServer, Receiver, serving
from tests.integration.rest_requests import send

FORM = "/admin/alerts/channel/"
SECRET = "only the receiver knows"


@pytest.fixture
def hook(node, settings):
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    with serving(Receiver, taken=[], status=200) as server:
        server.url = f"http://127.0.0.1:{server.port}/hook"
        yield server


def save(console, url, query=""):
    form = {"name": "ops", "url": url, "is_enabled": "on"} | ({} if query else {"secret": SECRET})
    return console.post(FORM + query, form, follow=True).text


def is_ticked():
    return readiness.alerts() is None


def test_form_saves_only_a_webhook_that_accepts_the_test(console, hook):
    hook.status = 404
    page = save(console, hook.url)
    assert "status 404. Nothing was saved." in page and hook.url in page
    assert channel_list.all_channels() == [] and not is_ticked()
    hook.status = 200
    assert "It accepted a test" in save(console, hook.url) and is_ticked()
    hook.status = 404
    assert "Nothing was saved" in save(console, f"{hook.url}/typo", "?channel=ops")
    assert channel_list.find("ops").recipients == [hook.url] and is_ticked()


def test_last_message_to_the_present_address_decides(console, hook):
    save(console, hook.url)
    send(console, "put", "/api/alert-channels/ops/", {"kind": "webhook", "url": f"{hook.url}/new"})
    assert readiness.alerts().command == "rs3gw alerts test ops"
    assert "Not tested yet" in console.get("/admin/alerts/").text
    for hook.status in (200, 404, 200):
        console.post("/api/alert-channels/ops/test/")
        # Other nodes never have these rows, and this one deletes them after a week.
        AlertMessage.objects.all().delete()
        assert is_ticked() == (hook.status == 200)


def test_rule_that_notifies_only_a_disabled_channel_is_named(console, hook):
    save(console, hook.url)
    services.save_webhook("old", url=hook.url, is_enabled=False, author="")
    services.save_rule(replace(selectors.get_rule("Rs3gwDiskFull"), channels=("old",)), author="")
    assert "Rs3gwDiskFull" in readiness.alerts().advice
    for rule in selectors.rules():
        services.save_rule(replace(rule, is_enabled=False), author="")
    assert "All alert rules are off" in readiness.alerts().advice


def test_mail_counts_only_with_the_server_that_took_it(console, hook, settings):
    settings.EMAIL_BACKEND = "rs3gw.alerts.mail_backend.EmailBackend"
    channel = {"name": "ops", "recipients": "ops@example.com", "is_enabled": "on"}
    server = {"host": "127.0.0.1", "security": "none", "sender": "s3@example.com"}
    assert "ops@example.com" in console.post(f"{FORM}?kind=mail", channel, follow=True).text
    with serving(MailServer, mails=[], refused=["typo@"]) as smtp:
        console.post(
            "/admin/alerts/mail/", server | {"port": smtp.port, "test_to": "ops@example.com"}
        )
        refused = console.post(f"{FORM}?channel=ops", channel | {"recipients": "typo@example.com"})
    assert "Nothing was saved" in refused.text and is_ticked()
    assert (
        "four numbers" in console.post("/admin/alerts/mail/", server | {"host": "127.0.0.x"}).text
    )
    console.post("/admin/alerts/mail/", server | {"port": 9})
    assert not is_ticked()


def save_rule(console, **changes):
    fields = {"title": "Mine", "measure": "disk_used", "threshold": "90 %", "severity": "warning"}
    fields |= {"for_seconds": "0", "repeat_seconds": "0", "is_enabled": "on"}
    return said_after(console, "/admin/alerts/rule/?rule=Rs3gwDiskFull", fields | changes)


def test_rule_that_notifies_nobody_is_saved_with_a_warning(console, hook):
    assert "No working channel" in save_rule(console)
    assert save_rule(console, is_enabled="").startswith("success")
    save(console, hook.url)
    services.save_webhook("old", url=hook.url, is_enabled=False, author="")
    assert save_rule(console).startswith("success")
    assert "No working channel" in save_rule(console, channels="old")
    services.mute("Rs3gwDiskFull", seconds=3600, author="")
    assert "is muted" in save_rule(console)


@pytest.mark.parametrize(("measure", "threshold"), [("disk_used", "100 %"), ("worker_down", "1")])
def test_rule_that_cannot_fire_is_saved_with_a_warning(console, hook, measure, threshold):
    save(console, hook.url)
    said = save_rule(console, measure=measure, threshold=threshold)
    assert said.startswith("warning: Saved") and "never fires" in said


def test_address_of_a_web_page_gets_a_warning(console, hook):
    hook.answer = b"<!DOCTYPE html><title>Log in</title>"
    shown = console.post(FORM, {"name": "ops", "url": hook.url, "is_enabled": "on"})
    assert channel_list.all_channels() == [] == hook.taken
    saved = said_after(console, FORM, with_shown_secret(shown))
    assert channel_list.find("ops").secrets["secret"] in shown.text
    for said in (saved, said_after(console, f"{FORM}test/", {"channel": "ops"})):
        assert said.startswith("warning:") and "may not be a webhook" in said
