"""The audit log: its entries, and the detection of tampering."""

import json
from datetime import timedelta

import pytest
from django.core.cache import cache
from django.test import Client

from rs3gw.audit import services, tasks
from rs3gw.audit.command_recording import audit_command
from rs3gw.audit.models import AuditChain, AuditEntry
from rs3gw.common.logs import audit_trail
from rs3gw.people import services as people
from rs3gw.people.core.roles import Role
from tests.helpers.command_lines import CommandFailed, call_rs3gw
from tests.helpers.fixtures.operator_node import PASSWORD


@pytest.fixture(autouse=True)
def _reset_throttling():
    cache.clear()
    yield
    cache.clear()


def do(**told):
    services.record(services.Action(who="olga", via="api", action="POST /api/rules/", **told))


def test_changes_logins_and_refusals_are_audited(api, node):
    made = api.post("/api/buckets/", {"name": "photos"}, headers={"X-Forwarded-For": "1.2.3.4"})
    assert made.status_code == 201
    secret = {"name": "eu", "endpoints": ["127.0.0.5:9"], "pairing_key": "k" * 40}
    api.post("/api/regions/", json.dumps(secret), content_type="application/json")
    api.get("/api/buckets/")
    viewer = people.make_person(username="vic", role=Role.VIEWER, password=PASSWORD)
    Client(headers={"Authorization": f"Token {people.make_token(viewer)[1]}"}).post("/api/rules/")
    Client().post("/admin/login/", {"username": "vic", "password": "wrong"})
    Client().get("/api/buckets/")

    entries = list(AuditEntry.objects.order_by("number"))
    assert [(row.who, row.outcome, row.action) for row in entries] == [
        ("olga", "done", "POST /api/buckets/"),
        ("olga", "done", "POST /api/regions/"),
        ("vic", "refused", "POST /api/rules/"),
        ("vic", "refused", "POST /admin/login/"),
    ]
    assert [row.changes[0]["what"] for row in entries[:2]] == ["bucket", "region"]
    assert entries[0].address == "127.0.0.1"
    assert "k" * 40 not in json.dumps([row.changes for row in entries])
    assert api.get("/api/audit/?who=vic").json()["count"] == 2
    assert api.get("/api/audit/check/").json() == {"entries": 4, "broken_at": None}


def delete_entries_from(number):
    """Delete the newest entries and the references to them."""
    AuditEntry.objects.filter(number__gt=number - 1).delete()
    code = AuditEntry.objects.get(number=number - 1).code
    AuditChain.objects.update(count=number - 1, code=code)


def delete_entries_until(number):
    """Delete the oldest entries as if they had expired."""
    code = AuditEntry.objects.get(number=number).code
    AuditEntry.objects.filter(number__lte=number).delete()
    AuditChain.objects.update(trimmed_count=number, trimmed_code=code)


@pytest.mark.parametrize(
    "harm",
    [
        lambda: AuditEntry.objects.filter(number=2).update(who="somebody"),
        lambda: AuditEntry.objects.filter(number=2).delete(),
        lambda: AuditEntry.objects.filter(number=3).delete(),
        lambda: AuditChain.objects.update(count=4),
        lambda: delete_entries_from(2),
        lambda: delete_entries_until(1),
        lambda: (delete_entries_from(2), do()),
    ],
)
def test_tampering_with_audit_log_is_detected(node, harm):
    for _ in range(3):
        do()
    assert services.verify_chain().broken_at is None
    harm()

    assert services.verify_chain().broken_at in (2, 3, 4)
    with pytest.raises(CommandFailed):
        call_rs3gw("audit", "check")


def test_pruning_old_entries_keeps_audit_log_verifiable(node, settings, monkeypatch):
    do()
    now = services.clock.utcnow()
    monkeypatch.setattr(services.clock, "utcnow", lambda: now + timedelta(days=2))
    do()
    settings.RS3GW_AUDIT_RETENTION_SECONDS = 86_400

    tasks.trim()

    assert services.verify_chain() == services.CheckResult(1, None)


def test_commands_are_audited_without_their_secrets(node):
    with audit_command(["create_user", "--secret-key", "very secret"]):
        audit_trail.record_change("s3 user", "ben", None, {"secret_key": "very secret"})
    with audit_command(["list_users"]):
        pass

    entry = AuditEntry.objects.get()
    assert entry.via == "command"
    assert "very secret" not in json.dumps(entry.changes) + entry.action


def test_password_change_through_django_is_audited(node):
    with audit_command(["changepassword", "olga"]):
        pass
    assert AuditEntry.objects.get().action == "changepassword"


def test_audit_log_describes_form_submissions_and_marks_invalid_ones_failed(console):
    path = "/admin/replication/bandwidthlimit/add/"
    for client, rate in ((Client(), "1 MB/s"), (console, "fast"), (console, "2 MB/s")):
        client.post(path, {"scope": "node", "bytes_per_second": rate})
    saved, wrong = AuditEntry.objects.all()
    assert (str(wrong), wrong.outcome) == ("Bandwidth limit › add", "failed")
    assert (str(saved), saved.outcome) == ("Created bandwidth “node”", "done")
    assert "2 MiB/s" in console.get(f"/admin/audit/auditentry/{saved.pk}/change/").text
