"""Jobs and held deletes by REST, in the admin and on the command line."""

import json

import pytest
from django.contrib.auth import get_user_model

from replication.log.writes import object_writes
from replication.models import CopyJob, DeleteHold
from replication.regions.copying import job_scheduler
from replication.regions.rules import rule_writes
from rs3gw.common import clock
from tests.helpers.command_lines import CommandFailed, call_rs3gw
from tests.integration.replication.regions.region_pair import WEST, deliver


@pytest.fixture
def console(client, regions):
    client.force_login(get_user_model().objects.create_superuser("olga", password="open sesame"))
    return client


@pytest.fixture
def rule(west, old):
    return rule_writes.save_rule(name="out", bucket="photos", region=west)


def post(console, path, body=None):
    return console.post(path, json.dumps(body or {}), content_type="application/json")


def test_job_is_started_paused_and_cancelled_via_rest(console, rule, finish):
    url = "/api/jobs/backfill:out/"
    assert post(console, f"{url}pause/").json()["state"] == "paused"
    refused = post(console, f"{url}pause/")
    assert (refused.status_code, "paused" in refused.json()["message"]) == (400, True)
    assert post(console, f"{url}resume/").json()["changed_by"] == "olga"
    finish("backfill:out")
    told = console.get(url).json()
    assert (told["percent"], told["seconds_left"], told["done_objects"]) == (100, None, 5)
    order = {"kind": "verify", "region": WEST, "bucket": "photos", "is_dry_run": True}
    made = post(console, "/api/jobs/", order)
    assert (made.status_code, made.json()["name"]) == (201, "verify:eu-west-1:photos")
    assert post(console, "/api/jobs/", order).status_code == 400
    assert post(console, "/api/jobs/", {**order, "bucket": "other"}).status_code == 400
    assert post(console, "/api/jobs/verify:eu-west-1:photos/cancel").json()["state"] == "cancelled"


def test_rule_is_paused_and_resumed_via_rest(console, rule):
    assert post(console, "/api/rules/out/pause/").json()["is_paused"]
    told = post(console, "/api/rules/out/resume/").json()
    assert (told["is_paused"], told["waiting"]) == (False, 0)


def test_admin_shows_and_controls_jobs_and_rules(console, rule, finish):
    page = "/admin/replication/copyjob/"
    job = CopyJob.objects.get()
    assert "Copy the objects of a rule: out" in console.get(page).content.decode()
    console.post(page, {"action": "pause", "_selected_action": job.pk})
    job.refresh_from_db()
    assert job.state == "paused"
    assert "Compared" in console.get(f"{page}{job.pk}/change/").content.decode()
    rules = "/admin/replication/bucketreplicationconfig/"
    for action in ("pause", "resume", "compare"):
        console.post(rules, {"action": action, "_selected_action": rule.pk})
    assert CopyJob.objects.filter(name="verify:eu-west-1:photos", is_dry_run=True).exists()


def test_held_deletes_are_listed_and_can_be_rejected(console, old, rule, finish, settings):
    settings.RS3GW_DELETE_GUARD_COUNT = 1
    settings.RS3GW_DELETE_GUARD_SENDING = True
    finish("backfill:out")
    for key in ("k0", "k1"):
        object_writes.delete_object(bucket=old, key=key)
    deliver(WEST)
    hold = DeleteHold.objects.get()
    [told] = console.get("/api/held-deletes/?state=held").json()["results"]
    assert (told["name"], told["held"], told["sample"]) == (hold.name, 2, ["k0", "k1"])
    assert "deletes from another region wait" in console.get("/admin/").content.decode()
    page = "/admin/replication/deletehold/"
    assert "photos, to eu-west-1" in console.get(page).content.decode()
    console.post(page, {"action": "reject", "_selected_action": hold.pk})
    hold.refresh_from_db()
    assert (hold.state, hold.decided_by) == ("rejected", "olga")
    assert post(console, f"/api/held-deletes/{hold.name}/release/").status_code == 400


def test_delete_guard_is_configured_via_rest(console, old):
    url = "/api/buckets/photos/delete-guard/"
    put = console.put(url, json.dumps({"count": 7}), content_type="application/json")
    assert (put.status_code, console.get(url).json()) == (200, {"count": 7})
    bad = console.put(url, json.dumps({"count": "many"}), content_type="application/json")
    assert bad.status_code == 400
    assert console.delete(url).status_code == 204
    assert console.get(url).json() == {}


def test_commands_compare_buckets_and_control_jobs(regions, rule, finish, capsys, monkeypatch):
    call_rs3gw("jobs", "--pause", "backfill:out")
    assert "paused" in capsys.readouterr().out
    call_rs3gw("jobs", "--resume", "backfill:out")
    with pytest.raises(CommandFailed):
        call_rs3gw("jobs", "--cancel", "nothing")
    finish("backfill:out")
    capsys.readouterr()
    # A worker would take the job up while the command waits.
    monkeypatch.setattr(clock, "sleep", lambda _: job_scheduler.run_job_round())
    call_rs3gw("compare", "--region", WEST, "--bucket", "photos", "--json")
    told = json.loads(capsys.readouterr().out)
    assert (told["state"], told["done_objects"], told["differing"]) == ("done", 5, 0)
    with pytest.raises(CommandFailed):
        call_rs3gw("compare", "--region", WEST, "--bucket", "unknown")
