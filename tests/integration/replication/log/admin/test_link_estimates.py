"""A link's round trip and times left, in the admin and by REST."""

import pytest
from django.urls import reverse

from replication.log.sending import link_breakers
from replication.log.writes import bucket_writes, object_writes
from replication.models import CopyJob, Lane, LinkCanary, LinkSample, PeerLink, Span
from rs3gw.common import clock
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from rs3gw.storage.models import BucketUsage


def add_lane(kind, destination):
    lane = Lane.objects.create(destination_kind=kind, destination=destination)
    link_breakers.ensure_rows()
    return lane


def estimate(console):
    return console.get("/api/cluster/links").json()["links"][0]["estimate"]


def pages(console):
    urls = [
        reverse("admin:replication_peerlink_changelist"),
        reverse("admin:replication_peerlink_change", args=[PeerLink.objects.first().pk]),
        reverse("admin:replication_lane_change", args=[Lane.objects.first().pk]),
    ]
    return [console.get(url).content.decode() for url in urls]


def test_round_trip_is_that_of_the_last_canary(console, node):
    add_lane("member", "node-2")
    assert estimate(console)["round_trip_ms"] is None
    LinkCanary.objects.create(
        kind="member", destination="node-2", sent_at=clock.utcnow(), round_trip_ms=81.2
    )
    assert estimate(console)["round_trip_ms"] == 81.2
    assert all("81 ms" in page for page in pages(console))


def test_backlog_has_a_time_only_while_it_moves(one_shard, console, node, monkeypatch):
    add_lane("member", "node-2")
    assert estimate(console)["backlog_seconds_left"] == 0
    bucket, body = bucket_writes.create_bucket(name="waiting"), blobs.stage([b"x" * 600_000])
    object_writes.put_object(bucket=bucket, key="k", body=body, headers=ObjectHeaders())
    assert estimate(console)["backlog_seconds_left"] is None

    now = clock.utcnow()
    monkeypatch.setattr(clock, "utcnow", lambda: now)
    Lane.objects.update(rate_bytes_per_second=1000, last_success_at=now)
    assert estimate(console)["backlog_seconds_left"] == pytest.approx(600, rel=0.01)
    assert all("about 10 min left" in page for page in pages(console))

    Lane.objects.update(last_success_at=None)
    sample = {"span": Span.MINUTE, "at": now, "waiting": 1, "rate_bytes_per_second": 2000}
    LinkSample.objects.create(kind="member", destination="node-2", **sample)
    assert estimate(console)["backlog_seconds_left"] == pytest.approx(300, rel=0.01)

    Lane.objects.update(state="paused")
    assert all("time unknown" in page for page in pages(console))


def test_first_copy_includes_buckets_whose_turn_has_not_come(console, node):
    later = bucket_writes.create_bucket(name="later")
    BucketUsage.objects.update_or_create({"version_count": 2100}, bucket=later)
    add_lane("region", "far")
    job = {"kind": "backfill", "region": "far", "started_at": clock.utcnow()}
    CopyJob.objects.create(name="a", total_objects=1000, done_objects=100, worked_seconds=10, **job)
    CopyJob.objects.create(name="b", bucket="later", **job)

    assert estimate(console)["first_copy_seconds_left"] == 300
    assert all("3,000 objects" in page and "about 5 min left" in page for page in pages(console))
