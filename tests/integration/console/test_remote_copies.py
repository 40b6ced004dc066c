"""Which buckets count as having a copy in another region."""

import pytest

from replication.core.filters import ReplicationFilter
from replication.log.writes import bucket_writes
from replication.models import BucketReplicationConfig, CopyJob, JobState
from replication.regions.connections import region_writes
from replication.regions.pauses import region_pauses
from replication.regions.refusals import refused_buckets
from replication.regions.rules import rule_writes
from replication.regions.sync_status import remote_copies
from rs3gw.common import clock
from rs3gw.s3.setting_handlers import handlers
from rs3gw.storage.models import Bucket
from tests.helpers.mirrors import activate_mirror


@pytest.fixture
def region(node):
    for name in ("logs", "photos"):
        bucket_writes.create_bucket(name=name)
    return region_writes.save_region(
        name="eu-west-1", endpoints=["127.0.0.1:9"], pairing_key="p" * 40, author="olga"
    )


def add_rule(region, **options):
    rule_writes.save_rule(name="out", bucket="photos", region=region, **options)
    CopyJob.objects.update(state=JobState.DONE)


def test_buckets_without_replication_rule_are_counted(region):
    add_rule(region)
    copies = remote_copies.summary()
    assert copies.missing == ["logs"]
    assert copies.describe_missing() == "1 of 2 buckets has no copy in another region"
    assert remote_copies.summary("ap-south-1").missing == ["logs", "photos"]


def test_bucket_with_disabled_rule_counts_as_unreplicated(region):
    add_rule(region, is_enabled=False)
    assert "photos" in remote_copies.summary().missing


def test_bucket_refused_by_destination_counts_as_unreplicated(region):
    add_rule(region)
    rule = BucketReplicationConfig.objects.get().to_rule()
    refused_buckets.record_refusal(rule, "The name is taken.", since=clock.utcnow())
    assert "photos" in remote_copies.summary().missing


def test_bucket_still_counts_as_replicated_while_region_is_paused(region):
    add_rule(region)
    region_pauses.pause([region], author="olga")
    assert remote_copies.summary().missing == ["logs"]


def test_bucket_with_filtered_rule_counts_as_partially_replicated(region):
    add_rule(region, filter=ReplicationFilter.from_json({"prefix": "raw/"}))
    copies = remote_copies.summary()
    assert (copies.missing, copies.partial) == (["logs"], ["photos"])


@pytest.mark.parametrize(
    ("state", "field"), [(JobState.RUNNING, "under_way"), (JobState.CANCELLED, "lacking")]
)
@pytest.mark.parametrize("prefix", ["", "raw/"])
def test_bucket_with_unfinished_backfill_does_not_count_as_fully_replicated(
    region, state, field, prefix
):
    add_rule(region, filter=ReplicationFilter.prefix(prefix))
    fields = {"kind": "backfill", "region": "eu-west-1", "bucket": "photos", "rule": "out"}
    CopyJob.objects.update_or_create(
        **fields, defaults={"state": state, "started_at": clock.utcnow()}
    )
    assert getattr(remote_copies.summary(), field) == ["photos"]


def test_bucket_received_from_paired_region_counts_as_replicated(region):
    Bucket.objects.filter(name="photos").update(region="eu-west-1")
    Bucket.objects.filter(name="logs").update(region="removed-1")
    assert remote_copies.summary().missing == ["logs"]


def test_recreated_bucket_does_not_inherit_needs_no_copy_flag(region):
    logs = Bucket.objects.get(name="logs")
    handlers.get_handler("remote_copy").write(logs, '{"needs_no_copy": true}', author="olga")
    copies = remote_copies.summary()
    assert (copies.missing, copies.not_needed) == (["photos"], ["logs"])
    bucket_writes.delete_bucket(bucket=logs)
    bucket_writes.create_bucket(name="logs")
    assert remote_copies.summary().missing == ["logs", "photos"]


def test_new_mirrored_bucket_without_rule_counts_as_replication_in_progress(region):
    activate_mirror("eu-west-1", origin="us-east-1", exclude=("logs",))
    copies = remote_copies.summary()
    assert (copies.missing, copies.under_way) == (["logs"], ["photos"])
