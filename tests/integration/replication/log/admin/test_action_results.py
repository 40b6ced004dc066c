"""An action is not green if it passes rows over, or if nothing is sent after it."""

from django.urls import reverse

from replication.log.sending import lanes, link_breakers, operator_actions
from replication.log.writes import bandwidth_limits, bucket_writes
from replication.models import BandwidthLimit, CopyJob, DeliveryState, Lane, PeerLink
from replication.regions.pauses import region_pauses
from replication.regions.rules import rule_writes
from rs3gw.storage.models import Bucket
from tests.integration.admin_messages import said_after


def act(console, action, *rows):
    fields = {"action": action, "_selected_action": [row.pk for row in rows]}
    return said_after(console, f"/admin/replication/{type(rows[0]).__name__.lower()}/", fields)


def test_retry_on_a_paused_lane_says_that_nothing_is_sent(console, lane, park, make_events):
    assert act(console, "retry_now", lane).startswith("success")
    operator_actions.pause_lane(lane)
    for said in (
        act(console, "retry_now", lane),
        act(console, "retry", *park(make_events(1))),
        said_after(console, "/admin/links/retry/", {"link": "member:node-2"}),
    ):
        assert said.startswith("warning") and "node-2 is paused" in said
    assert act(console, "resume", lane) == "success: 1 resumed."


def test_resume_names_what_else_stops_the_lane(console, region):
    lane, _ = Lane.objects.get_or_create(
        destination_kind="region", destination=region.name, shard=0
    )
    region_pauses.pause([region], author="olga")
    assert "The region eu-west-1 is paused" in act(console, "resume", lane)
    link_breakers.ensure_rows()
    assert "forced off" in act(console, "force_open", PeerLink.objects.get(kind="region"))
    said = said_after(console, reverse("admin:resume"), {"regions": region.name})
    assert said.startswith("warning: Resumed") and "is forced off" in said
    assert act(console, "evict", lane).startswith("warning: Passed over")


def test_skip_counts_the_changes_that_it_passes_over(console, park, make_events):
    first, second = make_events(2)
    rows = [*park([first]), *park([second], state=DeliveryState.RETRY)]
    said = act(console, "skip", *rows)
    assert said.startswith("warning: Changes skipped: 1") and "Passed over: 1" in said
    assert "Nothing has changed" in act(console, "skip", *rows)


def test_limit_of_a_deleted_bucket_cannot_be_lifted_but_the_others_can(console, bucket):
    bandwidth_limits.save_limit(scope="bucket", name="photos", bytes_per_second=9000)
    bandwidth_limits.save_limit(scope="node", bytes_per_second=9000)
    bucket_writes.delete_bucket(bucket=bucket)
    url = reverse("admin:limit", args=["lift"])
    assert "There is no bucket" in said_after(console, url, {"limit": "bucket/photos"})
    assert said_after(console, url, {"limit": "node/"}).startswith("success: Lifted")


def test_limit_of_a_bucket_without_rules_gets_a_warning(console, bucket):
    fields = {"scope": "bucket", "name": "photos", "bytes_per_second": "1 MB/s"}
    said = said_after(console, "/admin/replication/bandwidthlimit/add/", fields)
    assert said.startswith("warning: Created") and "No rule copies photos" in said


def test_limit_that_limits_nothing_gets_a_warning(console, bucket, region):
    def save(**fields):
        BandwidthLimit.objects.all().delete()
        return said_after(console, "/admin/replication/bandwidthlimit/add/", fields)

    to_region = {"scope": "region", "name": region.name, "bytes_per_second": "1 MB/s"}
    assert "No rule copies to eu-west-1" in save(**to_region)
    rule_writes.save_rule(name="out", bucket="photos", region=region)
    assert save(**to_region).startswith("success")
    assert "It limits nothing" in save(scope="node")
    assert save(scope="node", schedule="Mon-Fri 08:00-18:00, 10 MB/s").startswith("success")
    Bucket.objects.update(writes_held_for=region.name)
    assert "Set the limit in eu-west-1" in save(**to_region)


def test_pause_of_a_lane_says_that_a_job_goes_on(console, bucket, region):
    rule_writes.save_rule(name="out", bucket="photos", region=region)
    lanes.ensure_lanes()
    lane = Lane.objects.filter(destination=region.name).first()
    assert "Jobs still copy to eu-west-1" in act(console, "pause", lane)
    link = {"link": "region:eu-west-1"}
    overview = console.post(reverse("admin:link", args=["pause"]), link, follow=True)
    assert "Jobs still copy to eu-west-1" in overview.text
    CopyJob.objects.update(state="done")
    assert act(console, "pause", lane).startswith("success")
