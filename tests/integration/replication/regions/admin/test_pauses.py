"""A pause has an author, a reason and an expiry; the backlog is the same number everywhere."""

from datetime import timedelta

import pytest

from replication.core.filters import ReplicationFilter
from replication.log import event_log
from replication.log.status import link_samples, rule_backlog, selectors
from replication.models import Lane, ReplicationEventRecord, ReplicationRegion
from replication.regions import tasks
from replication.regions.connections import region_writes
from replication.regions.pauses import region_pauses
from replication.regions.rules import rule_writes
from rs3gw.alerts import measuring
from rs3gw.common import clock
from rs3gw.people import services as people
from rs3gw.storage import clock_shards

FORM = {"until": "in 2 h", "reason": "<b>New router</b>", "regions": "eu-west-1"}


def pass_hours(monkeypatch, hours):
    then = clock.utcnow() + timedelta(hours=hours)
    monkeypatch.setattr(clock, "utcnow", lambda: then)
    tasks.end_pauses()


def test_pause_shows_reason_survives_edit_and_expires(console, region, monkeypatch):
    page = console.post("/admin/pause/", FORM, follow=True)
    assert page.context["verdict"].tone == "info"
    assert "Paused by olga since" in page.text
    assert "“&lt;b&gt;New router" in page.text
    console.patch("/api/regions/eu-west-1/", {"label": "Cork"}, "application/json")
    pass_hours(monkeypatch, 1)
    assert console.get("/api/regions/eu-west-1/").json()["pause"]["reason"] == FORM["reason"]

    pass_hours(monkeypatch, 1)

    assert ReplicationRegion.objects.get().is_enabled
    assert console.post("/api/regions/eu-west-1/pause").json()["pause"]["until"] is None


def test_expiry_of_global_pause_keeps_earlier_region_pause(api, region, monkeypatch):
    region_writes.save_region(name="ap-1", endpoints=["127.0.0.1:9"], pairing_key="p" * 40)
    api.post("/api/regions/ap-1/pause")
    api.post("/api/replication/pause", {"until": clock.utcnow() + timedelta(hours=1)})
    assert region_pauses.current_pauses().keys() == {"ap-1", "eu-west-1"}
    pass_hours(monkeypatch, 2)
    assert region_pauses.current_pauses().keys() == {"ap-1"}
    assert all(row["is_enabled"] for row in api.post("/api/replication/resume").json())


def test_invalid_or_unauthorized_pause_is_refused(console, region):
    assert "next 90 days" in console.post("/admin/pause/", FORM | {"until": "1 h ago"}).text
    console.force_login(people.make_person(username="vera", role="viewer"))
    for path in ("/admin/pause/", "/admin/resume/", "/api/replication/pause"):
        assert console.post(path, {}).status_code == 403
    assert not region_pauses.current_pauses()


@pytest.mark.parametrize("judged_max", [1, 1000])
def test_backlog_counts_only_changes_matching_a_rule(
    console, bucket, region, put_object, monkeypatch, judged_max
):
    monkeypatch.setattr(rule_backlog, "EVALUATED_EVENTS_MAX", judged_max)
    cursors = [event_log.last_position(shard) for shard in range(clock_shards.shard_count())]
    for key in ("tmp/1", "eu/1", "eu/2", "tmp/2", "eu/3"):
        put_object(bucket, key)
    ReplicationEventRecord.objects.update(created_at=clock.utcnow() - timedelta(days=1))
    chosen = ReplicationFilter.prefix("eu/")
    rule_writes.save_rule(name="out", bucket="photos", region=region, filter=chosen)
    for shard, cursor in enumerate(cursors):
        Lane.objects.create(
            destination_kind="region", destination=region.name, shard=shard, cursor=cursor
        )
    region_pauses.pause([region], author="olga")
    link_samples.write_samples()

    link = console.get("/admin/").context["links"][0].link
    assert (link.waiting, link.waiting_bytes) == (3, 15)
    assert link.lag_seconds < 3600, "the rule is new, whatever the age of the objects"
    assert console.get("/api/rules/out/").json()["waiting"] == 3
    assert console.get("/api/rules/").json()["results"][0]["waiting"] == 3
    assert (
        'events_pending{destination="eu-west-1",kind="region"} 3.0' in console.get("/metrics").text
    )
    assert sum(one.pending for one in selectors.lanes_overview(events_read_max=0)) == 3
    assert sum(one.pending for one in selectors.lanes_overview(counts_all=True)) > 5
    then = clock.utcnow() + timedelta(seconds=89)
    monkeypatch.setattr(clock, "utcnow", lambda: then)
    assert measuring.measure_all()["oldest_waiting", "eu-west-1"] >= 89, "alerts use no old sample"
