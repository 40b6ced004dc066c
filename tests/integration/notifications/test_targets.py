"""Targets in the admin, the REST API and the configuration file."""

import pytest
from django.contrib.auth import get_user_model

from replication.log.writes import register_writes
from rs3gw.audit.models import AuditEntry
from rs3gw.common import clock
from rs3gw.config import services as config
from rs3gw.config.core.document import BadConfiguration
from rs3gw.notifications import delivery, queue, status, targets
from rs3gw.notifications.delivery import deliver_to_target
from rs3gw.notifications.webhook_and_broker_clients import TargetFailed
from rs3gw.people import services as people
from tests.helpers.webhooks import rule, subscribe
from tests.integration.admin_messages import said_after, with_shown_secret

API = "/api/notification-targets/"
JSON = "application/json"


def test_admin_adds_a_target_and_a_rule(hook, admin_client):
    form = {"name": "second", "endpoint": hook.url, "secret": "only the receiver knows"}
    form |= {"accounts": "*", "retention_days": 3, "queue_limit": 100, "is_enabled": "on"}
    assert admin_client.post("/admin/notifications/target/", form).status_code == 302
    assert b"is taken" in admin_client.post("/admin/notifications/target/", form).content
    path = "/admin/buckets/setting/?bucket=photos&name=notification"
    admin_client.post(path, {"target": "second", "events": "s3:ObjectCreated:*", "end": ".jpg"})
    assert b"*.jpg to second" in admin_client.get("/admin/buckets/settings/?bucket=photos").content
    found = admin_client.get(f"{API}second/").json()
    assert found["buckets"] == ["photos"]
    audited = str(list(AuditEntry.objects.values()))
    assert "notification target" in audited
    assert form["secret"] not in f"{audited} {found} {config.export()}"
    admin_client.post(f"{path}&rule=0", {"remove": ""})
    admin_client.post("/admin/notifications/target/second/remove/")
    assert admin_client.get(f"{API}second/").status_code == 404


def test_operator_has_read_only_access_to_targets(hook, client):
    person = get_user_model().objects.create_user("operator", is_staff=True)
    people.set_role(person, "operator")
    client.force_login(person)
    assert b"arn:aws:sqs:us-east-1::hook" in client.get("/admin/notifications/").content
    assert client.put(f"{API}hook/", {"accounts": ["*"]}, JSON).status_code == 403
    for path in ("/admin/notifications/target/", "/admin/notifications/target/hook/remove/"):
        assert client.post(path).status_code == 403


def test_invalid_targets_are_refused(hook, admin_client):
    for problem, fields in {
        "begins with": {"endpoint": "ftp://127.0.0.1"},
        "password out": {"endpoint": "redis://:p@127.0.0.1:9"},
        "number of a database": {"endpoint": "redis://127.0.0.1:9?db=1"},
        "Enter a topic": {"endpoint": "nats://127.0.0.1:9", "topic": "a b"},
        "user's password": {"endpoint": "amqp://u@127.0.0.1:9", "topic": "a"},
        "16 characters": {"secret": "short"},
        "no team nobody": {"accounts": "root,nobody"},
        "between 1": {"queue_limit": 0},
    }.items():
        answer = admin_client.put(f"{API}hook/", fields, JSON)
        assert answer.status_code == 400
        assert problem in answer.json()["message"]


@pytest.mark.parametrize("start", ["http://", "nats://", "amqp://u@", "redis://"])
def test_loopback_target_requires_local_targets_setting(hook, settings, start):
    settings.RS3GW_LOCAL_TARGETS = []
    fields = {"endpoint": f"{start}127.0.0.1:{hook.server_port}", "secret": "s" * 16}
    targets.save("local", fields | {"topic": "" if "http" in start else "s3"}, author="")
    with pytest.raises(TargetFailed, match="RS3GW_LOCAL_TARGETS"):
        targets.send_test(targets.get("local"))


def test_configuration_file_creates_and_prunes_targets(hook):
    wanted = {
        "bus": {"endpoint": "nats://127.0.0.1:9", "topic": "s3"},
        "web": {"endpoint": hook.url},
    }
    with pytest.raises(BadConfiguration, match="^notification target web.*secret_from_env"):
        config.plan({"notification_targets": wanted})
    wanted["web"]["secret_from_env"] = "KEY"
    plan = config.plan({"notification_targets": wanted}, is_pruning=True)
    config.apply(plan, secret_of={"KEY": "k" * 16}.get, author="")
    assert [target.name for target in status.all_target_statuses()] == ["bus", "web"]
    assert config.plan(config.export()).changes == ()


def test_target_is_pruned_together_with_its_bucket(s3, hook):
    subscribe(s3, rule())
    plan = config.plan({"buckets": {}, "notification_targets": {}}, is_pruning=True)
    config.apply(plan, secret_of=str, author="")
    assert status.all_target_statuses() == []


@pytest.mark.parametrize("is_added_again", [False, True])
def test_long_queue_of_a_removed_target_is_deleted(hook, admin_client, monkeypatch, is_added_again):
    monkeypatch.setattr(targets, "DELETED_AT_ONCE_MAX", 1)
    fields = {"endpoint": hook.url, "accounts": ["*"]}
    assert admin_client.put(f"{API}second/", fields, JSON).status_code < 300
    queue.add("second", [queue.Item(number, "s", number, "", "{}") for number in (1, 2, 3)])
    # As when another node has removed it.
    register_writes.write_register(targets.TARGETS, "second", None)
    assert queue.pending_rows("second").count() == 2
    if is_added_again:
        admin_client.put(f"{API}second/", fields, JSON)
    else:
        targets.delete_abandoned_queues()
    assert not queue.pending_rows("second").exists()


def test_admin_tests_a_target_when_it_is_saved(hook, admin_client):
    url = "/admin/notifications/target/"
    form = {"endpoint": hook.url, "retention_days": 3, "queue_limit": 100, "is_enabled": "on"}
    form |= {"accounts": "root"}
    assert said_after(admin_client, f"{url}?name=hook", form).startswith("success")
    minio = form | {"message_format": "minio"}
    assert "not tested" in said_after(admin_client, f"{url}?name=hook", minio)
    assert len(hook.messages) == 1
    pasted = form | {"endpoint": f'"{hook.url}"', "retention_days": "1 week", "accounts": ""}
    assert "No bucket can use it" in said_after(admin_client, f"{url}?name=hook", pasted)
    hook.status = 404
    shown = admin_client.post(url, form | {"name": "wrong"})
    assert admin_client.get(f"{API}wrong/").status_code == 404
    said = said_after(admin_client, url, with_shown_secret(shown))
    assert said.startswith("warning: Saved wrong") and "404" in said
    assert "Up to date" not in admin_client.get("/admin/notifications/").text


def test_rule_says_why_its_target_gets_nothing(hook, s3, admin_client):
    def warnings():
        return str(
            admin_client.get("/api/buckets/photos/settings/notification/").json()["warnings"]
        )

    subscribe(s3, rule(prefix="/in/"), rule(prefix="out/"))
    assert "begin with /" in warnings()
    hook.status = 500
    s3.put_object(Bucket="photos", Key="out/a", Body=b"")
    deliver_to_target("hook")
    assert "is failing" in warnings()
    targets.save("hook", {"is_enabled": False}, author="")
    assert "paused the target" in warnings()
    targets.save("hook", {"accounts": []}, author="")
    assert "may not use" in warnings()


def test_list_shows_a_failed_test_until_the_target_accepts_a_message(hook, s3, admin_client):
    def page_after_test(status_code):
        hook.status = status_code
        admin_client.post(f"{API}hook/test/")
        return admin_client.get("/admin/notifications/").text

    subscribe(s3, rule())
    page = page_after_test(404)
    assert "Test failed" in page and "status 404" in page
    hook.status = 200
    s3.put_object(Bucket="photos", Key="a", Body=b"")
    deliver_to_target("hook")
    assert "Up to date" in admin_client.get("/admin/notifications/").text
    assert "Up to date" not in page_after_test(404)
    assert "Up to date" in page_after_test(200)


@pytest.mark.parametrize(("header", "seconds"), [("120", 120), ("86400", 300), ("soon", 1)])
def test_webhook_is_retried_when_it_asks_for_that(hook, s3, monkeypatch, header, seconds):
    subscribe(s3, rule())
    hook.status, hook.retry_after = 429, header
    s3.put_object(Bucket="photos", Key="a", Body=b"")
    now, started = float(int(clock.now()) + 1), []
    monkeypatch.setattr(clock, "now", lambda: now)
    deliver_to_target("hook")
    monkeypatch.setattr(delivery, "_start_unless_running", lambda label, _: started.append(label))

    for step, is_due in ((0, False), (seconds - 0.5, False), (1, True)):
        now += step
        delivery.start_due_deliveries()
        assert any("hook" in label for label in started) is is_due
